//! A start on a volume that is not mounted.

use testkit::{Cluster, Member};

/// Runs `member` in a mount namespace whose `/etc/fstab` expects a file system at `point`.
fn expect_mount(member: &mut Member, point: &str) {
    let script = r#"mount -t tmpfs none /etc; echo "none $0 ext4" >/etc/fstab; exec "$@""#;
    let program = member.program.to_str().expect("a path in UTF-8");
    let before = ["--mount", "--map-root-user", "sh", "-ec", script, point, program];

    member.arguments.splice(0..0, before.map(str::to_owned));
    member.program = "unshare".into();
}

#[tokio::test]
async fn an_empty_directory_without_its_mount_is_refused() {
    testkit::tier::require("privileged");
    for flag in ["--data-dir", "--wal-dir"] {
        let mut cluster = Cluster::plan(&format!("unmounted{flag}"), 1, &[]);
        let volume = cluster.directory.join("volume").display().to_string();
        let member = &mut cluster.members[0];
        member.arguments.push(format!("{flag}={volume}/below"));
        expect_mount(member, &volume);

        member.start();
        let stopped = member.ended().await;
        assert!(stopped.log.contains(&format!("{flag} {volume}/below: {volume} is not mounted")), "{}", stopped.log);
        assert!(!std::fs::exists(&volume).unwrap());
    }
}

#[tokio::test]
async fn a_start_and_a_restore_need_a_volume_inside_the_data_directory() {
    testkit::tier::require("privileged");
    let mut cluster = Cluster::plan("unmounted-inside", 2, &[]);
    let restore = &mut cluster.members[1];
    restore.program = testkit::ours("etcdutl");
    restore.arguments = ["snapshot", "restore", "backup.db", "--data-dir"].map(str::to_owned).to_vec();
    restore.arguments.push(restore.data.display().to_string());

    for member in &mut cluster.members {
        let point = member.data.join("member").display().to_string();
        expect_mount(member, &point);
        member.start();
        let stopped = member.ended().await;
        assert!(stopped.log.contains(&format!("{point} is not mounted")), "{}", stopped.log);
    }
}

#[tokio::test]
async fn a_member_with_data_starts_despite_an_outdated_table() {
    testkit::tier::require("privileged");
    let mut cluster = Cluster::start("unmounted-data", 1, &[]).await;
    let member = &mut cluster.members[0];
    member.kill_when_durable().await;

    let point = member.data.display().to_string();
    expect_mount(member, &point);
    member.start();
    assert_eq!(cluster.leader().await, 0);
}
