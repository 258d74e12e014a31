//! The write-ahead log on a separate disk: from the first start, moved later, missing, or owned by another member.

use client::Client;
use offline::Restore;
use proto::etcdserverpb::{PutRequest, RangeRequest};
use std::path::{Path, PathBuf};
use std::process::Command;
use testkit::{Cluster, Member, TIMEOUT, command};

async fn put(client: &Client, key: &str) {
    let put = PutRequest { key: key.to_owned().into(), ..PutRequest::default() };
    client.put(put).await.expect("a put");
}

/// Starts the member and checks that it has these keys.
async fn start_and_expect(cluster: &mut Cluster, keys: &[&str]) {
    cluster.start_all();
    cluster.leader().await;
    for key in keys {
        let range = RangeRequest { key: (*key).to_owned().into(), ..RangeRequest::default() };
        assert_eq!(cluster.client().range(range).await.expect("a range").count, 1, "{key}");
    }
}

/// Starts a member that must exit with an error. Returns its last log line.
async fn refuses(member: &mut Member) -> String {
    member.start();
    assert_eq!(member.ended().await.code(), Some(1));
    member.output().lines().next_back().expect("a reason").to_owned()
}

fn set_wal_dir(member: &mut Member, wal_dir: &Path) {
    member.flags(&["--wal-dir", &wal_dir.display().to_string()]);
}

fn unset_wal_dir(member: &mut Member) -> PathBuf {
    let at = member.arguments.iter().position(|argument| argument == "--wal-dir").expect("the flag is set");
    let dir = member.arguments.drain(at..at + 2).next_back().expect("its value");
    PathBuf::from(dir)
}

/// Whether a shell command succeeds.
fn run(script: &str) -> bool {
    command::run(Command::new("sh").args(["-ec", script]), b"").status.success()
}

fn files(dir: &Path) -> usize {
    std::fs::read_dir(dir).map_or(0, Iterator::count)
}

#[tokio::test]
async fn from_the_first_start() {
    let mut cluster = Cluster::plan("wal-dir", 1, &[]);
    let wal = cluster.directory.join("wal");
    set_wal_dir(&mut cluster.members[0], &wal);
    start_and_expect(&mut cluster, &[]).await;
    put(&cluster.client(), "first").await;
    assert_eq!(files(&wal.join("log")), 1);

    // A copy of the data directory refers to the same log.
    let copy = cluster.directory.join("copy");
    command::copy(&cluster.members[0].data, &copy);
    let mut other = Cluster::plan("wal-dir-copy", 1, &[]);
    other.members[0].flags(&["--data-dir", &copy.display().to_string()]);
    let output = refuses(&mut other.members[0]).await;
    assert!(output.contains("cannot use the write-ahead log in") && output.contains("already in use"), "{output}");

    // Without the flag, the member still finds the log.
    cluster.members[0].kill();
    unset_wal_dir(&mut cluster.members[0]);
    start_and_expect(&mut cluster, &["first"]).await;
    put(&cluster.client(), "second").await;
    cluster.members[0].kill();
    set_wal_dir(&mut cluster.members[0], &wal);
    start_and_expect(&mut cluster, &["first", "second"]).await;
    cluster.members[0].kill();

    // The disk is not mounted.
    let aside = cluster.directory.join("aside");
    std::fs::rename(&wal, &aside).expect("a directory can be renamed");
    let missing = "is missing in";
    let output = refuses(&mut cluster.members[0]).await;
    assert!(output.contains(missing), "{output}");
    unset_wal_dir(&mut cluster.members[0]);
    let output = refuses(&mut cluster.members[0]).await;
    assert!(output.contains(missing) && !wal.exists(), "{output}");
    // It is mounted elsewhere from now on.
    set_wal_dir(&mut cluster.members[0], &aside);
    start_and_expect(&mut cluster, &["first", "second"]).await;

    // Another member cannot use the same directory.
    let mut other = Cluster::plan("wal-dir-taken", 1, &[]);
    set_wal_dir(&mut other.members[0], &aside);
    let output = refuses(&mut other.members[0]).await;
    assert!(output.contains("of a member whose data is not in --data-dir"), "{output}");
    assert!(!other.members[0].data.exists());
}

#[tokio::test]
async fn moved_as_the_error_says() {
    let mut cluster = Cluster::start("wal-dir-later", 1, &[]).await;
    put(&cluster.client(), "first").await;
    cluster.members[0].kill();
    // Move the log out of the data directory, then to another directory.
    for name in ["it's a disk", "other"] {
        let wal = cluster.directory.join(name);
        set_wal_dir(&mut cluster.members[0], &wal);
        let output = refuses(&mut cluster.members[0]).await;
        assert!(!wal.exists(), "nothing was written");
        let command = output.split('`').nth(1).unwrap_or_else(|| panic!("no command: {output}"));
        // The move is interrupted during the copy, then repeated.
        let (begun, _) = command.split_once(" && sync").expect("it syncs the copy");
        assert!(run(begun), "{begun}");
        assert_eq!(refuses(&mut cluster.members[0]).await, output);
        assert!(run(command), "{command}");
        assert_eq!(files(&wal), 1, "only the log");

        // A start without the flag changes nothing.
        unset_wal_dir(&mut cluster.members[0]);
        let output = refuses(&mut cluster.members[0]).await;
        assert!(output.contains("give --wal-dir DIR"), "{output}");
        set_wal_dir(&mut cluster.members[0], &wal);
        start_and_expect(&mut cluster, &["first"]).await;
        cluster.members[0].kill();
        assert_eq!(unset_wal_dir(&mut cluster.members[0]), wal);
        assert_eq!(files(&wal.join("log")), 1);
    }
    // The same directory under another path.
    let alias = cluster.directory.join("alias");
    std::os::unix::fs::symlink(cluster.directory.join("other"), &alias).expect("a link");
    set_wal_dir(&mut cluster.members[0], &alias);
    start_and_expect(&mut cluster, &["first"]).await;
}

#[tokio::test]
async fn interrupted_before_the_old_log_was_deleted() {
    let mut cluster = Cluster::start("wal-dir-both", 1, &[]).await;
    put(&cluster.client(), "first").await;
    cluster.members[0].kill();
    set_wal_dir(&mut cluster.members[0], &cluster.directory.join("wal"));
    let output = refuses(&mut cluster.members[0]).await;
    let (begun, delete) = output.split('`').nth(1).and_then(|all| all.rsplit_once(" && ")).expect("a command");
    assert!(run(begun), "{begun}");
    let output = refuses(&mut cluster.members[0]).await;
    assert!(output.contains("it is complete there: delete "), "{output}");
    assert!(!run(&format!("{begun} && {delete}")), "a log that is complete is not replaced");
    assert!(run(delete), "{delete}");
    start_and_expect(&mut cluster, &["first"]).await;
}

#[tokio::test]
async fn restored_with_the_same_flag() {
    let mut old = Cluster::start("wal-dir-backup", 1, &[]).await;
    put(&old.client(), "first").await;
    old.members[0].kill();
    let mut cluster = Cluster::plan("wal-dir-restored", 1, &[]);
    let wal = cluster.directory.join("wal");
    let member = &mut cluster.members[0];
    offline::restore(&Restore {
        snapshot: old.members[0].data.clone(),
        data_dir: member.data.clone(),
        wal_dir: Some(wal.clone()),
        name: member.name.clone(),
        initial_cluster: member.pair(),
        initial_cluster_token: "wal-dir-restored".to_owned(),
        initial_advertise_peer_urls: member.peer_url(),
        skip_hash_check: false,
        bump_revision: 0,
        lock_timeout: Some(TIMEOUT),
    })
    .expect("the data directory is valid");
    set_wal_dir(member, &wal);
    start_and_expect(&mut cluster, &["first"]).await;
    assert_eq!(files(&wal.join("log")), 1);

    // `cp -aL` creates a data directory that contains the log.
    cluster.members[0].kill();
    unset_wal_dir(&mut cluster.members[0]);
    let (data, copy) = (cluster.members[0].data.clone(), cluster.directory.join("copy"));
    command::succeed(Command::new("cp").arg("-aL").arg(&data).arg(&copy), b"");
    std::fs::remove_dir_all(&wal).expect("it can be removed");
    std::fs::remove_dir_all(&data).expect("it can be removed");
    std::fs::rename(&copy, &data).expect("the rename succeeds");
    start_and_expect(&mut cluster, &["first"]).await;
}
