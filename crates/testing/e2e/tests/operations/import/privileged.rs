//! An export by root, of a directory that belongs to another user, with its log on another file system.

use crate::import::{expect_etcdutl, stop};
use testkit::{Cluster, command};

const NOBODY: &str = "65534";

#[tokio::test]
async fn the_new_files_get_the_owner_of_the_directory() {
    testkit::tier::require("privileged");
    let other_disk = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    let wal = other_disk.path().join("wal").display().to_string();
    let mut cluster = Cluster::start("export-by-root", 1, &["--wal-dir", &wal]).await;
    let member = &mut cluster.members[0];
    stop(member).await;
    command::succeed(command::new("chown").args(["-R", NOBODY, &wal]).arg(&member.data), b"");
    expect_etcdutl(member, &["export", "--wal-dir", &wal], 0, "/wal/log/before-export");
    let mut find = command::new("find");
    find.arg(&member.data).args([&wal, "!", "-uid", NOBODY, "!", "-name", "before-export"]);
    assert_eq!(command::succeed(&mut find, b""), "");

    // The operator deletes the archive with its parent.
    std::fs::remove_dir_all(format!("{wal}/log")).expect("it can be removed");
    member.start();
    cluster.leader().await;
}
