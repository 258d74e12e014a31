//! The flags of both proxies: refusals and TLS.

use super::*;
use testkit::certificates::{client_tls, unverified_tls};
use testkit::{certificates, command, put};

#[test]
fn invalid_flags_are_refused_with_their_cause() {
    let cluster = Cluster::plan("proxy-flags", 1, &[]);
    let own = format!("--endpoints=localhost:{}", cluster.ports.port(6));
    let authority = certificates::authority(&cluster.directory);
    let named = certificates::sign(&authority, "root", &[]);
    let named = format!("--cert={} --key={}", named.certificate.display(), named.key.display());
    let cases = [
        ("gateway", "--nothing", "unknown flag: --nothing"),
        ("gateway", "--listen-addr=nowhere", "failed to validate listen address: nowhere"),
        ("gateway", "--endpoints=no-port", "error parsing endpoint \"no-port\""),
        ("gateway", &own, "should not resolve to the listen addr"),
        ("grpc-proxy", &own, "should not resolve to the listen addr"),
        ("grpc-proxy", "--resolver-prefix=p", "invalid resolver-ttl 0"),
        ("grpc-proxy", "--resolver-ttl=5", "invalid resolver-prefix \"\""),
        ("grpc-proxy", "--resolver-prefix=p --resolver-ttl=5 --advertise-client-url=", "invalid advertise-client-url"),
        ("grpc-proxy", "--experimental-leasing-prefix=l", "--experimental-leasing-prefix is not supported; use"),
        ("grpc-proxy", "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2", "is greater than max version"),
        ("grpc-proxy", "--tls-max-version=1.3", "tls-max-version is invalid"),
        ("grpc-proxy", "--cert-file=c", "--cert-file is given without --key-file"),
        ("grpc-proxy", "--trusted-ca-file=c", "--trusted-ca-file needs --cert-file"),
        ("grpc-proxy", "--cacert=missing.pem", "missing.pem"),
        ("grpc-proxy", "--metrics-addr=9000", "--metrics-addr 9000: it takes a URL"),
        ("grpc-proxy", &named, "cert has non empty Common Name (root)"),
    ];
    for (name, flags, expected) in cases {
        let proxy = plan(name, testkit::our_program(), &cluster, 0);
        let output = command::run(proxy.command().args(flags.split(' ')), b"");
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && text.contains(expected), "{name} {flags}: {text}");
    }
}

#[tokio::test]
async fn both_sides_use_tls() {
    let mut cluster = Cluster::plan("proxy-tls", 1, &[]);
    let authority = certificates::authority(&cluster.directory);
    let (server, anonymous) =
        (certificates::sign(&authority, "server", &["127.0.0.1"]), certificates::sign(&authority, "", &["127.0.0.1"]));
    let trusted = format!("--trusted-ca-file={}", authority.certificate().display());
    let [certificate, key] = certificates::flags("", &server);
    let tls = client_tls(authority.certificate(), &server);
    let member = &mut cluster.members[0];
    let url = format!("https://{}", member.endpoint());
    member.flags(&[&certificate, &key, &trusted, "--listen-client-urls", &url, "--advertise-client-urls", &url]);
    member.start();

    let to_members = [("cacert", &authority.certificate()), ("cert", &anonymous.certificate), ("key", &anonymous.key)];
    let [first, second, third] = to_members.map(|(flag, file)| format!("--{flag}={}", file.display()));
    let mut proxy = grpc_proxy(&cluster, &[&certificate, &key, &trusted, &first, &second, &third]).await;
    proxy.tls = Some(tls.clone());
    assert_eq!(put(&proxy.client(), "k", "v").await, 2);
    assert!(proxy.client().metrics().await.expect("the page").contains("etcd_server_has_leader 1"));
    proxy.tls = Some(quorate_client::Tls::default().with_authorities(authority.certificate()));
    assert!(proxy.client().metrics().await.is_err(), "a client needs a certificate");

    let data = cluster.directory.join("generated");
    let flags = ["--auto-tls", "--data-dir", &data.to_string_lossy(), "--insecure-skip-tls-verify", &second, &third];
    let mut generated = launch(plan("grpc-proxy", testkit::our_program(), &cluster, 1), &flags).await;
    generated.tls = Some(unverified_tls());
    assert_eq!(put(&generated.client(), "k", "v").await, 3);
    assert!(data.join("fixtures/proxy/cert.pem").exists());
}
