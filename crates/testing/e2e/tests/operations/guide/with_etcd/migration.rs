//! migration.md, and the advice during a migration, on clusters with TLS and users.

use crate::guide::has;
use crate::guide::secured;
use crate::import::refused;
use std::path::PathBuf;
use testkit::manual::advised;
use testkit::{Cluster, etcd_3_5, etcd_3_7, our_program, put};

const V2_TLS: &str = "--ca-file ca.pem --cert-file client.pem --key-file client-key.pem";

async fn start_as(cluster: &mut Cluster, program: PathBuf) {
    cluster.members[0].program = program;
    cluster.start_all();
    cluster.leader().await;
}

#[tokio::test]
async fn a_rollback_by_kubeadm_is_repaired() {
    let (mut cluster, page) =
        secured::start(Cluster::plan_of("rollback", vec![etcd_3_7("etcd")], &["--snapshot-count", "2"])).await;
    // kubeadm copies the directory of the running member.
    page.run("mkdir kubeadm && cp -r m1 kubeadm").await;
    cluster.members[0].terminate().await;
    start_as(&mut cluster, our_program()).await;
    put(&cluster.client(), "after the import", "v").await;

    for continues_with_etcd in [false, true] {
        let member = &mut cluster.members[0];
        member.terminate().await;
        page.try_run("cp -r kubeadm/m1/member m1").await.expect_err("the guard cannot be overwritten");
        member.program = etcd_3_7("etcd");
        refused(member).await;
        member.program = our_program();
        let refusal = refused(member).await;
        assert!(refusal.contains("Files of both programs"), "{refusal}");
        if continues_with_etcd {
            page.run_at(member, &page.commands("After a rollback by kubeadm").concat()).await;
            start_as(&mut cluster, etcd_3_7("etcd")).await;
        } else {
            let export = page.try_run(&format!("etcdutl export --data-dir {}", member.data.display())).await;
            assert_eq!(advised(&export.expect_err("it is refused"), "mv"), advised(&refusal, "mv"));
            page.run(advised(&refusal, "mv")).await;
            start_as(&mut cluster, our_program()).await;
        }
        assert!(has(&cluster.client(), "after the import").await);
    }
}

#[tokio::test]
async fn a_rollback_after_an_export_keeps_the_writes_of_etcd() {
    let (mut cluster, page) = secured::start(Cluster::plan("rollback-export", 1, &[])).await;
    cluster.members[0].terminate().await;
    page.run("cp -r m1 copy; etcdutl export --data-dir m1").await;
    start_as(&mut cluster, etcd_3_7("etcd")).await;
    put(&cluster.client(), "after the export", "v").await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    page.try_run("cp -r copy/member m1").await.expect_err("the database cannot be overwritten");
    member.program = our_program();
    // Each sign suffices: the archive, and the database.
    for change in ["true", "mv m1/member/snap/db .", "mv db m1/member/snap; rm -r m1/member/before-export"] {
        page.run(change).await;
        let refusal = refused(member).await;
        assert!(refusal.contains("may be newer") && !refusal.contains("mv "), "{refusal}");
    }
    page.run_at(member, &page.commands("Files of both programs")[0]).await;
    start_as(&mut cluster, our_program()).await;
    assert!(has(&cluster.client(), "after the export").await);

    // Here, Quorate has the current data.
    put(&cluster.client(), "after the import", "v").await;
    cluster.members[0].terminate().await;
    page.run("rm -r m1/member/snap/db; cp -r m1/member/before-import/{snap,wal} m1/member").await;
    page.run_at(&mut cluster.members[0], &page.commands("Files of both programs")[1]).await;
    start_as(&mut cluster, our_program()).await;
    assert!(has(&cluster.client(), "after the import").await);
}

#[tokio::test]
async fn a_migration_is_checked_and_finished() {
    let (mut cluster, mut page) =
        secured::start(Cluster::plan_of("secured-migration", vec![etcd_3_5("etcd")], &[testkit::v2::ENABLE])).await;
    let saved = page.run(&page.commands("Back up with TLS and users")[0]).await;
    assert!(!saved.contains("stale"), "{saved}");
    page.run(&format!("ETCDCTL_API=2 etcdctl --timeout=30s --total-timeout=30s --endpoints https://10.0.0.1:2379 {V2_TLS} set key value")).await;
    let refusal = page.try_run("etcdutl import --dry-run --data-dir m1").await.expect_err("there is a v2 key");
    page.run(&advised(&refusal, "copy-v2").replace("-dir DIR", "-dir m1")).await;
    cluster.members[0].flags(&["--discard-v2-keys"]);
    page.environment.push(("ETCD_DISCARD_V2_KEYS".to_owned(), "true".to_owned()));
    cluster.members[0].terminate().await;
    page.run_at(&mut cluster.members[0], &page.commands("Before you begin")[0]).await;
    start_as(&mut cluster, our_program()).await;
    let held = cluster.members[0].logged("the cluster version is held").await;
    page.run(advised(&held, "migration finish")).await;
    let (Ok(status) | Err(status)) = page.try_run("etcdctl migration status").await;
    assert!(status.contains("3.7") && !status.contains("3.5"), "{status}");
}
