//! The guard, and an export that Quorate itself imports again.

use crate::import::{expect_etcdutl, files, refused};
use std::os::unix::fs::symlink;
use testkit::load::{Acknowledged, Load, expect_all};
use testkit::{Cluster, command};
use tokio::net::UnixDatagram;

/// A single member that was killed while it wrote.
async fn killed(mut cluster: Cluster) -> (Cluster, Acknowledged) {
    cluster.start_all();
    cluster.leader().await;
    let load = Load::start(&cluster, "load", 4, &[0]);
    load.wait_for_writes(100).await;
    cluster.crash_all();
    (cluster, load.stop().await)
}

async fn expect_data(cluster: &mut Cluster, acknowledged: &Acknowledged) {
    cluster.start_all();
    cluster.leader().await;
    expect_all(&cluster.client(), "load", acknowledged).await;
    cluster.members[0].terminate().await;
}

#[tokio::test]
async fn the_guard_is_created_and_must_not_contain_a_backup() {
    let (mut cluster, acknowledged) = killed(Cluster::plan("guard", 1, &[])).await;
    let guard = cluster.members[0].data.join("member/snap/db");
    std::fs::write(guard.join("backup.db"), "a backup").expect("the guard is a directory");
    let output = refused(&mut cluster.members[0]).await;
    assert!(output.contains("contains backup.db") && output.contains("etcdutl snapshot restore"), "{output}");

    // Earlier builds have no guard.
    std::fs::remove_dir_all(&guard).expect("it can be removed");
    expect_data(&mut cluster, &acknowledged).await;
    assert!(guard.is_dir() && cluster.members[0].data.join("member/README.txt").is_file());
    command::succeed(command::new(testkit::ours("etcdutl")).arg("hashkv").arg(&guard), b"");
}

#[tokio::test]
async fn an_export_is_checked_and_imported_again() {
    let mut cluster = Cluster::plan("round-trip", 1, &[]);
    let wal = cluster.members[0].data.join("wal").display().to_string();
    cluster.members[0].flags(&["--wal-dir", &wal]);
    let (mut cluster, acknowledged) = killed(cluster).await;
    let (export, dry_run) = (["export", "--wal-dir", &wal], ["import", "--dry-run", "--wal-dir", &wal]);
    // The path of a socket is limited to about 100 bytes, which the target directory may exceed.
    let sockets = tempfile::tempdir().expect("a directory");
    let systemd = UnixDatagram::bind(sockets.path().join("socket")).expect("a socket");
    cluster.members[0]
        .environment
        .push(("NOTIFY_SOCKET".to_owned(), sockets.path().join("socket").display().to_string()));
    for archive in ["before-export.", "before-export.2."] {
        let member = &cluster.members[0];
        expect_etcdutl(member, &dry_run, 1, "nothing to import");
        for wrong in [&export[..1], &["export", "--wal-dir", &format!("{wal}-typo")]] {
            expect_etcdutl(member, wrong, 1, "wal, here and to etcd");
        }
        expect_etcdutl(member, &export, 0, archive);
        let exported = files(&cluster.directory);
        expect_etcdutl(member, &export, 0, "already a data directory of etcd");
        expect_etcdutl(member, &dry_run[..2], 1, "give the same flag here");
        expect_etcdutl(member, &dry_run, 0, "can be imported");
        assert_eq!(files(&cluster.directory), exported);
        expect_data(&mut cluster, &acknowledged).await;
    }
    let mut received = [0; 100];
    let count = systemd.recv(&mut received).await.expect("a datagram");
    assert!(received[..count].starts_with(b"EXTEND_TIMEOUT_USEC="));

    cluster.start_all();
    cluster.leader().await;
    expect_etcdutl(&cluster.members[0], &[&export[..], &["--timeout", "1ms"]].concat(), 1, "stop the member first");
}

#[tokio::test]
async fn an_import_leaves_a_linked_log_to_other_directories() {
    let (mut cluster, acknowledged) = killed(Cluster::plan("linked-wal", 1, &[])).await;
    expect_etcdutl(&cluster.members[0], &["export"], 0, "Start etcd 3.7");
    let (link, target) = (cluster.members[0].data.join("member/wal"), cluster.directory.join("elsewhere"));
    std::fs::rename(&link, &target).and_then(|()| symlink(&target, &link)).expect("a link");
    expect_data(&mut cluster, &acknowledged).await;
    assert!(target.join("0000000000000000-0000000000000000.wal").is_file());
    expect_data(&mut cluster, &acknowledged).await;
}
