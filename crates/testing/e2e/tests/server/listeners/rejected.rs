//! Log records about rejected connections.

use crate::caller::{expect_no_response, get, handshake, http2, tcp};
use serde_json::{Value, json};
use testkit::certificates::{authority, flags, sign};
use testkit::http2::Client;
use testkit::{Cluster, Member};
use tls::Stream;

/// Waits for the record of a rejected connection whose error contains `reason`.
async fn record(member: &Member, reason: &str) -> Value {
    let line = member.log.line_where(reason, |line| {
        let record = serde_json::from_str::<Value>(line).unwrap_or_default();
        record["msg"].as_str().is_some_and(|message| message.starts_with("rejected"))
            && record["error"].as_str().is_some_and(|error| error.contains(reason))
    });
    serde_json::from_str(&line.await).expect("a record")
}

#[tokio::test]
async fn each_kind_is_logged_once() {
    let mut cluster = Cluster::plan("rejected", 1, &[]);
    let authority = authority(&cluster.directory);
    let own = sign(&authority, "member", &["localhost", "127.0.0.1"]);
    let far = sign(&authority, "far", &["10.9.9.9"]);
    let ports = testkit::Ports::reserve();
    let (secure, metrics) = (ports.port(0), ports.port(1));
    let trusted = format!("--trusted-ca-file={}", authority.certificate().display());
    let member = &mut cluster.members[0];
    let plain = member.client_port;
    member.arguments.extend(flags("", &own));
    member.flags(&["--client-cert-auth", &trusted]);
    member.flags(&["--listen-client-urls", &format!("http://127.0.0.1:{plain},https://127.0.0.1:{secure}")]);
    member.flags(&["--listen-metrics-urls", &format!("https://127.0.0.1:{metrics}")]);
    cluster.start_all();
    cluster.leader().await;
    let member = &cluster.members[0];

    for _ in 0..3 {
        expect_no_response(Stream::Plain(tcp(secure).await)).await;
    }
    let record_of_plain = record(member, "first record does not look like a TLS handshake").await;
    assert_eq!(record_of_plain["msg"], "rejected connection on client endpoint");
    assert!(record_of_plain["remote-addr"].as_str().unwrap().starts_with("127.0.0.1:"), "{record_of_plain}");

    let refused = handshake(tcp(plain).await, &[], None).await.unwrap_err();
    assert_eq!(refused.to_string(), "the other side does not speak TLS");
    record(member, "TLS handshake at a port for plain text").await;

    // The metrics port checks the certificate against the remote address. The client port does not.
    let stream = handshake(tcp(secure).await, &[], Some(&far)).await.expect("a handshake");
    get(stream, "/health").await;
    let stream = handshake(tcp(metrics).await, &["h2"], Some(&own)).await.expect("a handshake");
    assert_eq!(http2(&mut Client::new(stream).await, "GET", "/health").await.status, 200);
    get(handshake(tcp(metrics).await, &["http/1.1"], Some(&own)).await.expect("a handshake"), "/health").await;
    expect_no_response(handshake(tcp(metrics).await, &[], Some(&far)).await.expect("a handshake")).await;
    let mismatch = record(member, "not for 127.0.0.1").await;
    assert_eq!(mismatch["server-name"], "localhost");
    assert_eq!((&mismatch["ip-addresses"], &mismatch["dns-names"]), (&json!(["10.9.9.9"]), &json!([])));

    // With TLS 1.3, a client sees the rejection only when it reads.
    expect_no_response(handshake(tcp(secure).await, &[], None).await.expect("a handshake")).await;
    assert_eq!(record(member, "sent no certificate").await["server-name"], "localhost");
    let output = cluster.members[0].terminate().await.log;
    assert_eq!(output.matches("first record does not look like a TLS handshake").count(), 1, "{output}");
}

#[tokio::test]
async fn a_start_with_certificates_logs_etcds_messages() {
    let mut cluster = Cluster::plan("tls-log", 1, &["--client-cert-auth", "--peer-client-cert-auth"]);
    let authority = authority(&cluster.directory);
    let pair = sign(&authority, "member", &["localhost"]);
    let member = &mut cluster.members[0];
    let port = member.client_port;
    let trusted = authority.certificate().display().to_string();
    member.arguments.extend([flags("", &pair), flags("peer-", &pair)].concat());
    member.flags(&["--trusted-ca-file", &trusted, "--peer-trusted-ca-file", &trusted]);
    member.flags(&["--listen-client-urls", &format!("http://127.0.0.1:{port},https://127.0.0.1:{port}")]);
    member.flags(&["--listen-peer-urls", &format!("{},https://127.0.0.1:0", member.peer_url())]);
    cluster.start_all();
    cluster.leader().await;
    let (certificate, key) = (pair.certificate.display(), pair.key.display());
    let info = format!(
        "\"tls-info\":\"cert = {certificate}, key = {key}, client-cert=, client-key=, trusted-ca = {trusted}, \
         client-cert-auth = true, crl-file = \",\"cipher-suites\":[]"
    );
    for message in [
        format!("\"starting with peer TLS\",{info}"),
        format!("\"starting with client TLS\",{info}"),
        "scheme is HTTP while key and cert files are present; ignoring key and cert files\",\"peer-url\":".to_owned(),
        "scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL".to_owned(),
        "scheme is http or unix while key and cert files are present; ignoring key and cert files\",\"client-url\":"
            .to_owned(),
        "scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL".to_owned(),
        format!("\"serving client traffic securely\",\"traffic\":\"grpc+http\",\"address\":\"127.0.0.1:{port}\""),
        "serving client traffic insecurely; this is strongly discouraged!".to_owned(),
    ] {
        cluster.members[0].logged(&message).await;
    }
}
