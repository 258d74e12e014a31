//! backup.md on a cluster with TLS and users.

use crate::guide::{back_up_and_restore, secured};
use testkit::Cluster;

#[tokio::test]
async fn a_backup_is_restored_on_all_machines() {
    let (cluster, mut page) = secured::start(Cluster::plan("secured-backup", 3, &[])).await;
    // The commands must set all variables themselves.
    let environment = std::mem::take(&mut page.environment);
    let _cluster = back_up_and_restore(cluster, &page, &page.commands("Back up with TLS and users")[0]).await;
    page.environment = environment;
    assert!(page.run("etcdctl auth status").await.contains("Authentication Status: true"));
}

#[tokio::test]
async fn without_a_quorum_a_certificate_or_a_restart_allows_a_backup() {
    let (mut cluster, page) = secured::start(Cluster::plan("secured-minority", 2, &testkit::ELECTIONS)).await;
    // After a crash, a member that may have missed the commit of `auth enable` waits for a quorum.
    page.run("etcdctl put last write").await;
    cluster.members[1].crash();
    let as_root = "unset ETCDCTL_USER; ETCDCTL_CERT=root.pem ETCDCTL_KEY=root-key.pem etcdctl snapshot save backup.db";
    assert!(page.run(as_root).await.contains("may be stale"));
    cluster.members[0].crash();
    cluster.members[0].start();

    page.run("rm backup.db").await;
    let failure = page.try_run(&page.commands("Back up with TLS and users")[0]).await.expect_err("it may be stale");
    assert!(failure.contains("has had no quorum since its start"), "{failure}");
    page.run("etcdutl snapshot status backup.db").await;
}
