//! The keys in the v2 store of etcd 3.5 are never dropped without the operator's consent.

use crate::import::{expect_etcdutl, files, refused};
use testkit::load::Load;
use testkit::manual::Page;
use testkit::{Cluster, until, v2};

/// A member of etcd with three v2 keys, and a member of Quorate that is not started. With a `snapshot`, etcd's log no
/// longer has the requests for the first keys.
async fn with_keys(title: &str, snapshot: bool) -> Cluster {
    let programs = vec![testkit::etcd_3_5("etcd"), testkit::our_program()];
    let mut cluster = Cluster::plan_of(title, programs, &testkit::ELECTIONS);
    cluster.members[0].flags(&[v2::ENABLE, "--snapshot-count", "1000"]);
    cluster.start_first(1).await;
    let port = cluster.members[0].client_port;
    for line in ["PUT /a value=%ff", "PUT /dir/_hidden value=1", "PUT /gone/b value=1", "PUT /lock?ttl=1 value=1"] {
        v2::succeed(port, line).await;
    }
    if snapshot {
        let load = Load::start(&cluster, "load", 32, &[0]);
        load.wait_for_writes(6500).await;
        load.stop().await;
    }
    for line in ["POST /queue value=1", "DELETE /gone?recursive=true"] {
        v2::succeed(port, line).await;
    }
    until("the lock has expired", async || (!v2::ask(port, "GET /lock").await.status.is_success()).then_some(())).await;
    cluster
}

async fn import_and_join(title: &str, snapshot: bool) {
    let mut cluster = with_keys(title, snapshot).await;
    let learner = vec![cluster.members[1].peer_url()];
    cluster.client_of(&[0]).member_add_as_learner(learner).await.expect("a learner");
    for _ in 0..2 {
        let output = refused(&mut cluster.members[1]).await;
        assert!(output.contains("etcd has 3 keys of API version 2"), "{output}");
    }
    cluster.members[1].flags(&["--discard-v2-keys"]);
    cluster.members[1].start();
    cluster.leader().await;

    v2::succeed(cluster.members[0].client_port, "PUT /a value=later").await;
    cluster.members[1].logged("that this member does not keep").await;

    let member = &mut cluster.members[0];
    assert_eq!(member.terminate().await.log.contains("sending merged snapshot"), snapshot);
    let before = files(&member.data);
    expect_etcdutl(member, &["import", "--dry-run"], 1, "etcd has 3 keys of API version 2");
    expect_etcdutl(member, &["import", "--dry-run", "--discard-v2-keys"], 0, "can be imported");
    member.program = testkit::our_program();
    let output = refused(member).await;
    assert!(output.contains("etcd has 3 keys of API version 2") && output.contains("copy-v2"), "{output}");
    assert_eq!(files(&member.data), before);
    member.environment.push(("ETCD_DISCARD_V2_KEYS".to_owned(), "true".to_owned()));
    member.start();
    cluster.leader().await;
}

#[tokio::test]
async fn in_the_log() {
    import_and_join("v2-keys-log", false).await;
}

#[tokio::test]
async fn in_a_snapshot() {
    import_and_join("v2-keys-snapshot", true).await;
}

#[tokio::test]
async fn hidden_nodes_that_a_copy_has_missed_are_not_discarded() {
    let mut cluster = with_keys("v2-keys-hidden", false).await;
    let (page, data) = (Page::read(&cluster), cluster.members[0].data.display().to_string());
    let copy = format!("etcdctl --endpoints {0} copy-v2 --overwrite --from {0}", cluster.members[0].client_url());
    v2::succeed(cluster.members[0].client_port, "PUT /a value=text").await;
    page.run(&format!("{copy} --skip-hidden")).await;

    let member = &mut cluster.members[0];
    member.terminate().await;
    let missed = "lacks 1 of the hidden nodes, such as /dir/_hidden.";
    expect_etcdutl(member, &["import", "--dry-run", "--discard-v2-keys"], 1, missed);
    let etcd = std::mem::replace(&mut member.program, testkit::our_program());
    member.environment.push(("ETCD_DISCARD_V2_KEYS".to_owned(), "true".to_owned()));
    assert!(refused(member).await.contains(missed));

    member.program = etcd;
    cluster.start_first(1).await;
    page.run(&format!("{copy} --from-data-dir {data}")).await;
    cluster.members[0].terminate().await;
    cluster.members[0].program = testkit::our_program();
    cluster.start_first(1).await;
    let port = cluster.members[0].client_port;
    until("it is served", async || v2::ask(port, "GET /dir/_hidden").await.status.is_success().then_some(())).await;
}
