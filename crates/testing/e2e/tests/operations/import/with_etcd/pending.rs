//! A follower that is killed after it has recorded a leader's snapshot in its log, and before the snapshot's
//! database has replaced its own.

use rustix::process::Signal;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use testkit::load::{Load, expect_all};
use testkit::{Cluster, Member, command};

/// The maximum number of attempts to catch the follower with a pending snapshot.
const STARTS_MAX: usize = 20;
/// The timeout for a follower to receive a snapshot.
const START_TIMEOUT: Duration = Duration::from_secs(10);

fn snapshot_in(dir: &Path) -> Option<PathBuf> {
    let files = std::fs::read_dir(dir).ok()?.flatten().map(|entry| entry.path());
    files.into_iter().find(|path| path.to_string_lossy().ends_with(".snap.db"))
}

/// Copies a snapshot that the member has received. None if the member has already installed it.
fn copy_pending_snapshot(member: &Member, into: &Path) -> Option<PathBuf> {
    let deadline = Instant::now() + START_TIMEOUT;
    while Instant::now() < deadline {
        let Some(path) = snapshot_in(&member.data.join("member/snap")) else {
            std::thread::sleep(Duration::from_micros(200));
            continue;
        };
        member.pause();
        let copy = into.join(path.file_name().expect("a file"));
        // If the file still exists, it is unchanged: the member renames it before writing to it.
        let is_whole = std::fs::copy(&path, &copy).is_ok() && path.exists();
        member.signal(Signal::CONT);
        return is_whole.then_some(copy);
    }
    None
}

#[tokio::test]
async fn with_an_uninstalled_leader_snapshot() {
    let real = testkit::etcd_3_7("etcd");
    let away = 2;
    let mut cluster = Cluster::plan_of("import-pending", vec![real; 3], &["--snapshot-catchup-entries", "10"]);
    for (number, member) in cluster.members.iter_mut().enumerate() {
        // The follower takes no snapshot of its own. It could not take one before the leader's is installed.
        member.flags(&["--snapshot-count", if number == away { "1000000" } else { "100" }]);
    }
    cluster.start_all();
    cluster.make_leader(0).await;
    let load = Load::start(&cluster, "load", 8, &cluster.others(away));
    let old = cluster.directory.join("old.db");
    let database = cluster.members[away].data.join("member/snap/db");
    let mut caught = None;
    for _ in 0..STARTS_MAX {
        load.wait_for_writes(50).await;
        cluster.members[away].crash();
        std::fs::copy(&database, &old).expect("a database can be copied");
        load.wait_for_writes(400).await;
        cluster.members[away].start();
        caught = copy_pending_snapshot(&cluster.members[away], &cluster.directory);
        if caught.is_some() {
            break;
        }
    }
    let caught = caught.expect("a snapshot is caught in one of many starts");
    testkit::until("the follower has caught up", async || cluster.members[away].status().await).await;
    load.wait_for_writes(100).await;
    cluster.crash_all();
    let acknowledged = load.stop().await;
    let last = cluster.members[away].data.join("member/snap").join(caught.file_name().expect("a file"));
    std::fs::rename(&old, &database).expect("the rename succeeds");
    std::fs::rename(&caught, &last).expect("the rename succeeds");

    // Check that etcd itself recovers from this state.
    let whole = cluster.members[away].data.clone();
    let copy = cluster.directory.join("copy");
    command::copy(&whole, &copy);
    let log = cluster.members[away].log.rest();
    cluster.members[away].start();
    log.line("Recovering from snapshot backend").await;
    log.line("starting etcd server").await;
    cluster.members[away].crash();
    std::fs::remove_dir_all(&whole).expect("it can be removed");
    std::fs::rename(&copy, &whole).expect("the rename succeeds");

    cluster.members[away].program = testkit::our_program();
    cluster.start_all();
    cluster.leader().await;
    expect_all(&cluster.members[away].client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
    cluster.members[away].logged("took over the data of an etcd member").await;
}

/// The database of a new member has no term until its first snapshot is installed.
#[tokio::test]
async fn with_an_uninstalled_first_snapshot() {
    let flags = ["--snapshot-count", "100", "--snapshot-catchup-entries", "10"];
    let mut cluster = Cluster::plan_of("import-first-snapshot", vec![testkit::etcd_3_7("etcd"); 2], &flags);
    cluster.start_first(1).await;
    let load = Load::start(&cluster, "load", 8, &[0]);
    load.wait_for_writes(300).await;
    let acknowledged = load.stop().await;
    // A refused join leaves the empty database.
    crate::import::refused(&mut cluster.members[1]).await;
    let (dir, empty) = (cluster.members[1].data.join("member/snap"), cluster.directory.join("empty.db"));
    std::fs::copy(dir.join("db"), &empty).expect("etcd has created a database");
    let learner = vec![cluster.members[1].peer_url()];
    cluster.client_of(&[0]).member_add_as_learner(learner).await.expect("a learner");
    cluster.members[1].start();
    cluster.leader().await;
    cluster.members[1].crash();

    let names = std::fs::read_dir(&dir).expect("a directory").flatten().map(|entry| entry.file_name());
    let index =
        names.filter_map(|name| Some(name.to_str()?.strip_suffix(".snap")?.split_once('-')?.1.to_owned())).max();
    let pending = dir.join(format!("{}.snap.db", index.expect("the member has received a snapshot")));
    std::fs::rename(dir.join("db"), pending)
        .and_then(|()| std::fs::rename(empty, dir.join("db")))
        .expect("both are moved");
    cluster.members[1].program = testkit::our_program();
    cluster.members[1].start();
    cluster.leader().await;
    let (client, id) = (cluster.client_of(&[0]), cluster.id(1).await);
    testkit::until("the learner is promoted", async || client.member_promote(id).await.ok()).await;
    cluster.wait_until_consistent().await;
    expect_all(&cluster.members[1].client(), "load", &acknowledged).await;
}
