//! `etcdctl` in a shell that has loaded the file `env` of a folder.

use super::Setup;
use std::io::ErrorKind;
use std::net::TcpListener;
use testkit::until;

#[tokio::test]
async fn a_snapshot_comes_from_a_running_member_and_the_flag_selects_one() {
    let mut setup = Setup::start("operator-snapshot", 3, "").await;
    setup.cluster.make_leader(2).await;
    setup.cluster.members[0].crash();
    let saved = setup.admin("etcdctl snapshot save a.db 2>&1").await;
    assert!(saved.contains("Snapshot saved") && !saved.contains("stale"), "{saved}");
    let url = setup.cluster.members[1].client_url();
    assert!(setup.admin(&format!("etcdctl --endpoints {url} snapshot save b.db 2>&1")).await.contains(&url));

    // Other environments keep etcd's rules.
    let other = "cp $ETCDCTL_CERT .; ETCDCTL_CERT=cert.pem etcdctl";
    setup.refused(&format!("{other} snapshot save c.db"), "one selected node").await;
    setup.refused(&format!("{other} --endpoints {url} get a"), "conflicting environment variable").await;

    setup.cluster.members[1].crash();
    let save = async || setup.try_as("admin", "ETCDCTL_COMMAND_TIMEOUT=1s etcdctl snapshot save d.db 2>&1").await.ok();
    assert!(until("the last member serves a snapshot", save).await.contains("may be stale"));
}

#[tokio::test]
async fn an_expired_certificate_is_named_with_its_remedy() {
    let setup = Setup::start("operator-expired", 1, "").await;
    setup.admin("etcdutl cluster add-client app --prefix /app/").await;
    setup.admin("etcdutl cluster renew cluster/app cluster/admin --cert-lifetime 2s").await;
    let doctor = async || {
        let output = setup.try_as("admin", "etcdctl doctor").await.err()?;
        output.contains("admin/cert.pem expired at").then_some(output)
    };
    let output = until("the certificate has expired", doctor).await;
    assert!(!output.contains("--trusted-ca-file") && !output.contains("Name running members"), "{output}");

    let get = "ETCDCTL_COMMAND_TIMEOUT=100ms etcdctl get /app/a";
    let of_app = setup.try_as("app", get).await.expect_err("it has expired");
    assert!(of_app.contains("app/cert.pem expired at") && of_app.contains("Ask the operator"), "{of_app}");
    setup.refused(&format!("cp $ETCDCTL_CERT .; ETCDCTL_CERT=cert.pem {get}"), "from its authority").await;

    let renew = output.split('`').find(|part| part.starts_with("etcdutl ")).expect("a command");
    setup.page.run(&format!("{renew} --cert-lifetime 1h")).await;
    setup.admin("etcdctl user list").await;
}

#[tokio::test]
async fn a_revoked_certificate_is_named_with_its_remedy() {
    let setup = Setup::start("operator-revoked", 1, "").await;
    setup.admin("etcdutl cluster add-client app --prefix /app/; etcdctl user delete app").await;
    let commands = ["get /app/a", "endpoint status", "endpoint health", "endpoint hashkv"];
    let lines = commands.map(|command| format!("ETCDCTL_COMMAND_TIMEOUT=500ms etcdctl {command}"));
    for line in lines.iter().map(String::as_str).chain(["etcdctl doctor"]) {
        let refusal = async || setup.try_as("app", line).await.err().filter(|it| it.contains("cert.pem is revoked"));
        let output = until("the certificate is refused", refusal).await;
        assert!(output.contains("add-client") && !output.contains("--trusted-ca-file"), "{output}");
        assert!(output.lines().last().is_some_and(|last| last.contains("is revoked")), "{output}");
        assert_eq!(output.matches("cert.pem is revoked").count(), 1, "{output}");
    }
}

#[tokio::test]
async fn a_plain_url_of_a_member_gets_no_password() {
    for has_tls_url in [true, false] {
        let mut setup = Setup::plan(&format!("operator-plain-{has_tls_url}"), &["127.0.0.1"], "").await;
        let plain = TcpListener::bind("127.0.0.1:0").expect("a free port");
        plain.set_nonblocking(true).expect("it is open");
        let (address, rest) = (plain.local_addr().expect("it is bound"), if has_tls_url { r",\2" } else { "" });
        let edit = format!(r"s#^(advertise-client-urls:) (.*)#\1 http://{address}{rest}#");
        setup.page.run(&format!("sed -i -E '{edit}' hosts/m1/etcd.yaml")).await;
        setup.configure(0, "enable-v2: true\n");
        setup.start_all().await;
        setup.admin("etcdctl user add op:secret; etcdctl user grant-role op root").await;

        for line in ["migration status", "endpoint status --cluster", "endpoint health --cluster", "defrag --cluster"] {
            let line = format!("etcdctl --user op:secret {line}");
            if has_tls_url {
                setup.admin(&line).await;
            } else {
                setup.refused(&line, "it has no TLS").await;
            }
        }
        setup.admin("ETCDCTL_API=2 etcdctl --timeout=30s --total-timeout=30s -u op:secret set a b").await;
        assert_eq!(plain.accept().expect_err("nothing has connected").kind(), ErrorKind::WouldBlock);
    }
}
