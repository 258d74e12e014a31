//! The write-ahead log on a separate disk: from the first start, moved later, copied, missing, or owned by another member.

use offline::Restore;
use proto::etcdserverpb::RangeRequest;
use rustix::process::Signal;
use std::path::{Path, PathBuf};
use std::process::Command;
use testkit::{Cluster, Member, TIMEOUT, command, put};

/// A script that waits until the clock of the file system has advanced.
const CLOCK_ADVANCES: &str = "touch then; for _ in $(seq 10000); do touch now; [ now -nt then ] && break; done";

/// Starts the member and checks that it has these keys.
pub async fn start_and_expect(cluster: &mut Cluster, keys: &[&str]) {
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
    let stopped = member.ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    stopped.log.lines().next_back().expect("a reason").to_owned()
}

pub fn set_wal_dir(member: &mut Member, wal_dir: &Path) {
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

/// The number of entries of a directory, without the record of its owner.
fn files(dir: &Path) -> usize {
    std::fs::read_dir(dir).into_iter().flatten().flatten().filter(|entry| entry.file_name() != "owner").count()
}

/// Runs a shell script in the directory of the cluster.
pub fn run_in(cluster: &Cluster, script: &str) {
    // `cp` and `rm` fail if a member creates or renames a file after they have listed its directory.
    let running = || cluster.members.iter().filter(|member| member.is_running());
    running().for_each(Member::pause);
    command::succeed(Command::new("sh").args(["-ec", script]).current_dir(&cluster.directory), b"");
    running().for_each(|member| member.signal(Signal::CONT));
}

/// Gives the member these directories, which are relative to that of the cluster.
fn set_directories(cluster: &mut Cluster, data: &str, wal: Option<&str>) {
    let member = &mut cluster.members[0];
    member.flags(&["--data-dir", &cluster.directory.join(data).display().to_string()]);
    if member.arguments.iter().any(|argument| argument == "--wal-dir") {
        unset_wal_dir(member);
    }
    if let Some(wal) = wal {
        set_wal_dir(member, &cluster.directory.join(wal));
    }
}

/// Starts the member on these directories, checks that it has exactly these keys, puts `key`, and kills the member.
async fn serves(cluster: &mut Cluster, data: &str, wal: Option<&str>, keys: &[&str], key: &str) {
    set_directories(cluster, data, wal);
    start_and_expect(cluster, keys).await;
    let all = RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..RangeRequest::default() };
    assert_eq!(cluster.client().range(all).await.expect("a range").count, keys.len() as i64, "{data}, {wal:?}");
    put(&cluster.client(), key, "").await;
    cluster.members[0].crash();
}

async fn is_refused(cluster: &mut Cluster, data: &str, wal: Option<&str>, reason: &str) -> String {
    set_directories(cluster, data, wal);
    let output = refuses(&mut cluster.members[0]).await;
    assert!(output.contains(reason) && !output.contains("delete"), "{output}");
    output
}

/// Restores from a data directory into a new one.
pub fn restore(from: &Path, member: &Member, data: &Path, wal: Option<&Path>) -> Result<(), offline::Error> {
    let flags = Restore {
        snapshot: from.to_owned(),
        data_dir: data.to_owned(),
        wal_dir: wal.map(Path::to_owned),
        name: member.name.clone(),
        initial_cluster: member.pair(),
        initial_cluster_token: "restored".to_owned(),
        initial_advertise_peer_urls: member.peer_url(),
        skip_hash_check: false,
        bump_revision: 0,
        lock_timeout: Some(TIMEOUT),
    };
    offline::restore(&flags).map(drop)
}

#[tokio::test]
async fn from_the_first_start() {
    let mut cluster = Cluster::plan("wal-dir", 1, &[]);
    let wal = cluster.directory.join("wal");
    set_wal_dir(&mut cluster.members[0], &wal);
    start_and_expect(&mut cluster, &[]).await;
    put(&cluster.client(), "first", "").await;
    assert_eq!(files(&wal.join("log")), 1);

    // A copy of the data directory refers to the same log.
    let copy = cluster.directory.join("copy");
    run_in(&cluster, "cp -a m1 copy");
    let mut other = Cluster::plan("wal-dir-copy", 1, &[]);
    other.members[0].flags(&["--data-dir", &copy.display().to_string()]);
    let output = refuses(&mut other.members[0]).await;
    assert!(output.contains("belongs to the data directory"), "{output}");

    // Without the flag, the member still finds the log.
    cluster.members[0].crash();
    unset_wal_dir(&mut cluster.members[0]);
    start_and_expect(&mut cluster, &["first"]).await;
    put(&cluster.client(), "second", "").await;
    cluster.members[0].crash();
    set_wal_dir(&mut cluster.members[0], &wal);
    start_and_expect(&mut cluster, &["first", "second"]).await;
    cluster.members[0].crash();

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
    put(&cluster.client(), "first", "").await;
    cluster.members[0].kill_when_durable().await;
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

        if !cluster.members[0].data.join("member/log").is_symlink() {
            // A start without the flag changes nothing.
            unset_wal_dir(&mut cluster.members[0]);
            let output = refuses(&mut cluster.members[0]).await;
            assert!(output.contains("give --wal-dir DIR"), "{output}");
            set_wal_dir(&mut cluster.members[0], &wal);
        }
        start_and_expect(&mut cluster, &["first"]).await;
        cluster.members[0].crash();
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
async fn interrupted_before_the_old_log_was_moved_aside() {
    let mut cluster = Cluster::start("wal-dir-both", 1, &[]).await;
    put(&cluster.client(), "first", "").await;
    cluster.members[0].kill_when_durable().await;
    set_wal_dir(&mut cluster.members[0], &cluster.directory.join("wal"));
    let output = refuses(&mut cluster.members[0]).await;
    let (begun, aside) = output.split('`').nth(1).and_then(|all| all.rsplit_once(" && ")).expect("a command");
    assert!(run(begun), "{begun}");
    let output = refuses(&mut cluster.members[0]).await;
    assert!(output.contains(&format!("is a complete copy: run `{aside}`")), "{output}");
    assert!(!run(&format!("{begun} && {aside}")), "a log that is complete is not replaced");
    assert!(run(aside), "{aside}");
    start_and_expect(&mut cluster, &["first"]).await;
}

#[tokio::test]
async fn restored_with_the_same_flag() {
    let mut old = Cluster::start("wal-dir-backup", 1, &[]).await;
    put(&old.client(), "first", "").await;
    old.members[0].kill_when_durable().await;
    let mut cluster = Cluster::plan("wal-dir-restored", 1, &[]);
    let wal = cluster.directory.join("wal");
    let member = &mut cluster.members[0];
    restore(&old.members[0].data, member, &member.data, Some(&wal)).expect("the data directory is valid");
    set_wal_dir(member, &wal);
    start_and_expect(&mut cluster, &["first"]).await;
    assert_eq!(files(&wal.join("log")), 1);

    // `cp -aL` creates a data directory that contains the log.
    cluster.members[0].crash();
    unset_wal_dir(&mut cluster.members[0]);
    let (data, copy) = (cluster.members[0].data.clone(), cluster.directory.join("copy"));
    command::succeed(Command::new("cp").arg("-aL").arg(&data).arg(&copy), b"");
    std::fs::remove_dir_all(&wal).expect("it can be removed");
    std::fs::remove_dir_all(&data).expect("it can be removed");
    std::fs::rename(&copy, &data).expect("the rename succeeds");
    start_and_expect(&mut cluster, &["first"]).await;
}

#[tokio::test]
async fn a_copy_never_writes_to_the_log_of_the_original() {
    let cluster = &mut Cluster::plan("wal-dir-drill", 1, &[]);
    let taken = "belongs to the data directory";
    serves(cluster, "data", Some("wal"), &[], "a").await;
    run_in(cluster, "cp -a data drill; cp -a wal drill-wal; cp -a data alone; cp -a wal stale");
    is_refused(cluster, "drill", None, taken).await;
    is_refused(cluster, "drill", Some("wal"), taken).await;
    serves(cluster, "data", None, &["a"], "b").await;

    // The log has a write that the copy did not have.
    let (drill, restored) = (cluster.directory.join("drill"), cluster.directory.join("restored"));
    let refused = restore(&drill, &cluster.members[0], &restored, None).expect_err("the log is newer");
    assert!(refused.to_string().contains("another data directory has written"), "{refused}");

    serves(cluster, "drill", Some("drill-wal"), &["a"], "drill").await;
    is_refused(cluster, "drill", Some("wal"), taken).await;
    is_refused(cluster, "data", Some("drill-wal"), taken).await;
    is_refused(cluster, "data", Some("stale"), "They differ").await;

    // The advice for a copy without a log leaves the original's log alone.
    let output = is_refused(cluster, "alone", Some("new"), "To copy it there").await;
    run_in(cluster, output.split('`').nth(1).expect("a command"));
    serves(cluster, "alone", Some("new"), &["a", "b"], "alone").await;

    // The original is recognised after a rename.
    run_in(cluster, "cp -a data late; mv data renamed");
    is_refused(cluster, "late", None, taken).await;
    serves(cluster, "renamed", None, &["a", "b"], "c").await;
}

#[tokio::test]
async fn a_data_directory_can_be_moved_or_put_back_from_a_copy() {
    let cluster = &mut Cluster::plan("wal-dir-moved", 1, &[]);
    serves(cluster, "data", Some("wal"), &[], "a").await;
    // A move to another file system.
    run_in(cluster, "cp -a data moved; rm -r data; cp -a moved older");
    serves(cluster, "moved", None, &["a"], "b").await;
    // The log has all writes that the older copy lacks.
    run_in(cluster, "rm -r moved; mv older moved");
    serves(cluster, "moved", Some("wal"), &["a", "b"], "c").await;

    // An outdated log does not replace the current one.
    run_in(cluster, "cp -a wal new-wal");
    serves(cluster, "moved", Some("new-wal"), &["a", "b", "c"], "d").await;
    serves(cluster, "moved", None, &["a", "b", "c", "d"], "e").await;
    run_in(cluster, &format!("{CLOCK_ADVANCES}; cp -a moved again; rm -r moved"));
    is_refused(cluster, "again", Some("wal"), "They differ").await;
    serves(cluster, "again", None, &["a", "b", "c", "d", "e"], "f").await;
}

#[tokio::test]
async fn a_restored_directory_owns_its_log() {
    let cluster = &mut Cluster::plan("wal-dir-restored", 1, &[]);
    serves(cluster, "backup", None, &[], "a").await;
    let [backup, data, wal] = ["backup", "data", "wal"].map(|name| cluster.directory.join(name));
    restore(&backup, &cluster.members[0], &data, Some(&wal)).expect("the backup is valid");
    run_in(cluster, "mkdir far; cp -a data far/drill");
    is_refused(cluster, "far/drill", Some("wal"), "belongs to the data directory").await;
    serves(cluster, "data", Some("wal"), &["a"], "b").await;
}

/// Earlier builds record no owner.
#[tokio::test]
async fn a_log_without_an_owner() {
    let cluster = &mut Cluster::plan("wal-dir-released", 1, &[]);
    serves(cluster, "data", Some("wal"), &[], "a").await;
    run_in(cluster, &format!("rm wal/log/owner; cp -a wal drill-wal; {CLOCK_ADVANCES}"));
    run_in(cluster, "cp -a data drill; cp -r data plain; mkdir far; cp -a data far/drill");
    is_refused(cluster, "drill", None, "belongs to the data directory").await;
    is_refused(cluster, "drill", Some("wal"), "belongs to the data directory").await;
    is_refused(cluster, "plain", None, "belongs to the data directory").await;
    is_refused(cluster, "far/drill", None, "is a copy").await;
    serves(cluster, "drill", Some("drill-wal"), &["a"], "drill").await;
    serves(cluster, "data", None, &["a"], "b").await;
}

#[tokio::test]
async fn two_members_are_given_the_same_directory() {
    let cluster = &mut Cluster::plan("wal-dir-first", 1, &[]);
    serves(cluster, "data", Some("wal"), &[], "a").await;
    let wal = cluster.directory.join("wal");
    let other = &mut Cluster::plan("wal-dir-second", 1, &[]);
    serves(other, "data", Some("wal"), &[], "other").await;
    is_refused(other, "data", wal.to_str(), "belongs to the data directory").await;
    run_in(cluster, "rm wal/log/owner");
    is_refused(other, "data", wal.to_str(), "belong to different members").await;
}

#[tokio::test]
async fn a_copy_does_not_write_through_other_links() {
    for part in ["member", "member/store"] {
        let cluster = &mut Cluster::plan("linked-part", 1, &[]);
        run_in(cluster, &format!("mkdir -p disk $(dirname data/{part}); ln -s \"$PWD/disk\" data/{part}"));
        serves(cluster, "data", None, &[], "a").await;
        run_in(cluster, &format!("{CLOCK_ADVANCES}; cp -a data drill"));
        is_refused(cluster, "drill", None, "cp -aL").await;
        let refused =
            offline::defrag(&cluster.directory.join("drill"), Some(TIMEOUT), |_| ()).expect_err("it is shared");
        assert!(refused.to_string().contains("belongs to the data directory"), "{refused}");
        offline::defrag(&cluster.directory.join("data"), Some(TIMEOUT), |_| ()).expect("the original owns it");

        // Earlier builds record no owner.
        run_in(cluster, &format!("rm disk/owner; {CLOCK_ADVANCES}; cp -a data later"));
        is_refused(cluster, "later", None, "cp -aL").await;
        serves(cluster, "data", None, &["a"], "b").await;
    }
}

/// A container's entry point may link a new data directory to a volume that an earlier build has written.
#[tokio::test]
async fn a_new_link_to_data_without_an_owner() {
    let cluster = &mut Cluster::plan("new-link", 1, &[]);
    serves(cluster, "volume", None, &[], "a").await;
    run_in(cluster, "mkdir data; ln -s \"$PWD/volume/member\" data/member");
    serves(cluster, "data", None, &["a"], "b").await;
}
