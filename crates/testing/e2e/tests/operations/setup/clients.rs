//! `add-client`, and what a client's certificate allows.

use super::{Setup, connect};
use client::Tls;
use testkit::until;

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
            connect(url.clone(), Tls { pair, ..own.clone() }).version_page().await.expect_err(side);
        }
        let message = format!("rejected connection on {side} endpoint");
        let is_logged = |line: &str| line.contains(&message) && line.contains("unknown authority");
        until(&message, async || member.output().lines().any(is_logged).then_some(())).await;
    }
}
