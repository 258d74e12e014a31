//! `add-client`, and what a client's certificate allows.

use super::{Setup, connect, expect_logged, mint, probe};
use serde_json::{Value, json};
use testkit::http1;
use tls::Pair;

#[tokio::test]
async fn a_client_has_only_its_permission() {
    let setup = Setup::start("setup-clients", 1, "").await;
    assert!(setup.admin(&setup.page.commands("Add an application")[0]).await.ends_with("OK\n"));
    setup.admin("etcdutl cluster add-client reader --prefix /app/ --read-only").await;
    setup.admin("etcdutl cluster add-client all --root").await;
    let read = setup.try_as("reader", "etcdctl get /app/greeting").await;
    assert_eq!(read.as_deref(), Ok("/app/greeting\nhello\n"));
    for (folder, line) in
        [("app", "put /app0 x"), ("app", "get /app"), ("app", "user list"), ("reader", "put /app/a x")]
    {
        let refusal = setup.try_as(folder, &format!("etcdctl {line}")).await.expect_err(line);
        assert!(refusal.contains("permission denied"), "{folder}: {line}: {refusal}");
    }
    assert_eq!(setup.try_as("all", "etcdctl user list").await.as_deref(), Ok("all\napp\nreader\nroot\n"));

    // A second certificate of a user must not carry more than was asked for.
    setup.admin("etcdutl cluster add-client app --output cluster/second --prefix /app/").await;
    assert_eq!(setup.try_as("second", "etcdctl put /app/a x").await.as_deref(), Ok("OK\n"));
    let state = "ls cluster; etcdctl role list; etcdctl role get app; etcdctl user get app; etcdctl user get all";
    let before = setup.admin(state).await;
    for (user, permission) in [("app", "/other/"), ("app", "/app/ --read-only"), ("all", "/app/"), ("root", "/app/")] {
        let line = format!("etcdutl cluster add-client {user} --output cluster/third --prefix {permission}");
        setup.refused(&line, if user == "root" { "may do everything" } else { "other permissions" }).await;
    }
    assert_eq!(setup.admin(state).await, before);
}

#[tokio::test]
async fn each_port_refuses_the_certificates_of_the_other() {
    let setup = Setup::start("setup-ports", 1, "").await;
    let member = &setup.cluster.members[0];
    let (admin, peer) = (setup.tls("cluster/admin"), setup.peer_tls(0));
    for (side, url, own, other) in
        [("peer", member.peer_url(), &peer, &admin), ("client", member.client_url(), &admin, &peer)]
    {
        connect(url.clone(), own.clone()).version_page().await.expect("the port accepts its own certificates");
        for pair in [other.pair.clone(), None] {
            let mut tls = own.clone();
            tls.pair = pair;
            connect(url.clone(), tls).version_page().await.expect_err(side);
        }
        expect_logged(member, &[&format!("rejected connection on {side} endpoint"), "unknown authority"]).await;
    }
}

#[tokio::test]
async fn a_certificate_without_a_user_cannot_use_leases() {
    let setup = Setup::start("setup-no-user", 1, "").await;
    let lease = setup.admin("etcdctl lease grant 600 | cut -d' ' -f2").await;
    setup.admin("cp -r cluster/admin nobody").await;
    mint::client(&setup.path("cluster/admin"), "nobody", &setup.pair("nobody"));
    for call in ["grant 600".to_owned(), format!("revoke {lease}"), format!("keep-alive --once {lease}")] {
        let refusal = setup.try_as("../nobody", &format!("etcdctl lease {call}")).await.expect_err(&call);
        assert!(refusal.contains("permission denied"), "{call}: {refusal}");
    }
    assert_eq!(setup.admin("etcdctl lease list | tail -n +2").await, lease);
}

fn gateway_pair(setup: &Setup) -> Pair {
    Pair { certificate: setup.path("cluster/app/gateway-cert.pem"), key: setup.path("cluster/app/gateway-key.pem") }
}

/// Asserts that `app` can write with JSON, but only after a login and only below its prefix.
pub(super) async fn expect_json_access(setup: &Setup) {
    let post = async |path: &str, headers: &[(&str, &str)], body: Value| {
        let stream = probe::handshake(setup.cluster.members[0].client_port, &gateway_pair(setup), &[]).await;
        let request = http1::request("POST", path, headers, body.to_string());
        http1::send(stream.expect("a handshake"), request).await.expect("a response")
    };
    let password = std::fs::read_to_string(setup.path("cluster/app/password")).expect("the file exists");
    let login = post("/v3/auth/authenticate", &[], json!({ "name": "app", "password": password.trim() })).await.json();
    let token = [("authorization", login["token"].as_str().unwrap_or_else(|| panic!("{login}")))];
    // The keys are `/app/k` and `a`.
    for (headers, key, is_allowed) in
        [(&token[..], "L2FwcC9r", true), (&token[..], "YQ==", false), (&[][..], "L2FwcC9r", false)]
    {
        let answer = post("/v3/kv/put", headers, json!({ "key": key })).await;
        assert_eq!(answer.status.is_success(), is_allowed, "{answer:?}");
    }
}

#[tokio::test]
async fn a_folder_for_json_works_after_a_rotation_and_until_its_removal() {
    let setup = Setup::start("setup-gateway", 1, "").await;
    setup.admin("umask 0; etcdutl cluster add-client app --prefix /app/ --gateway").await;
    assert_eq!(setup.page.run("stat -c %a cluster/app/{password,gateway-key.pem}").await, "600\n600\n");
    expect_json_access(&setup).await;
    setup.expect_access("app").await;
    for step in ["rotate", "rotate --finish"] {
        setup.admin(&format!("etcdutl cluster {step}")).await;
        setup.update_host(0).await;
        expect_json_access(&setup).await;
    }
    setup.admin("etcdutl cluster remove-client app").await;
    probe::expect_refused(setup.cluster.members[0].client_port, &gateway_pair(&setup), "revoked").await;
}
