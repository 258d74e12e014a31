//! Backups of a real etcd, restored with either etcdutl and served by either Quorate or etcd.

use testkit::{Cluster, TIMEOUT};
use testkit::load::{Load, expect_all};
use offline::Restore;
use proto::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest};
use std::path::{Path, PathBuf};
use std::process::Command;

fn run(program: &Path, arguments: &[&str]) {
    let done = Command::new(program).args(arguments).output().expect("the program starts");
    assert!(done.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&done.stderr));
}

/// Saves a backup of a temporary cluster with some keys. Returns the last revision.
async fn backup(real: &Path, path: &Path) -> i64 {
    let mut cluster = Cluster::plan_of("backup", vec![real.to_owned()], &[]);
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.members[0].client();
    let mut revision = 0;
    for number in 0..30 {
        let put = PutRequest { key: format!("key{}", number % 7).into(), value: "old".into(), ..PutRequest::default() };
        revision = client.put(put).await.expect("a put").header.expect("a header").revision;
    }
    let endpoint = cluster.members[0].client_url();
    let path = path.display().to_string();
    run(&real.with_file_name("etcdctl"), &["--endpoints", &endpoint, "snapshot", "save", &path]);
    revision
}

/// Restores the backup for one member of an unstarted cluster, with etcd's or Quorate's etcdutl.
fn restore(cluster: &Cluster, number: usize, token: &str, backup: &Path, by: Option<&Path>, bump: u64) {
    let member = &cluster.members[number];
    let pairs: Vec<String> = cluster.members.iter().map(|member| member.pair()).collect();
    let (data, peer, pairs) = (member.data.display().to_string(), member.peer_url(), pairs.join(","));
    let Some(etcdutl) = by else {
        let restored = offline::restore(&Restore {
            snapshot: backup.to_owned(),
            data_dir: member.data.clone(),
            wal_dir: None,
            name: member.name.clone(),
            initial_cluster: pairs,
            initial_cluster_token: token.to_owned(),
            initial_advertise_peer_urls: peer,
            skip_hash_check: false,
            bump_revision: bump,
            lock_timeout: Some(TIMEOUT),
        });
        restored.expect("the backup is valid");
        return;
    };
    let (backup, bump) = (backup.display().to_string(), bump.to_string());
    let mut arguments = vec!["snapshot", "restore", &backup, "--data-dir", &data, "--name", &member.name];
    arguments.extend([
        "--initial-cluster",
        &pairs,
        "--initial-cluster-token",
        token,
        "--initial-advertise-peer-urls",
        &peer,
    ]);
    if bump != "0" {
        arguments.extend(["--bump-revision", &bump, "--mark-compacted"]);
    }
    run(etcdutl, &arguments);
}

/// For each member: whether it runs Quorate, and whether Quorate restores it.
async fn one_cluster(title: &str, members: &[(bool, bool)]) {
    let Some(real) = testkit::newest_program() else { return };
    let directory = testkit::new_directory(title);
    let path = directory.join("backup.db");
    let revision = backup(&real, &path).await;
    let program = |is_ours| if is_ours { testkit::our_program() } else { real.clone() };
    let programs: Vec<PathBuf> = members.iter().map(|(runs_ours, _)| program(*runs_ours)).collect();
    let mut cluster = Cluster::plan_of(title, programs, &[]);
    let etcdutl = real.with_file_name("etcdutl");
    for (number, (_, by_ours)) in members.iter().enumerate() {
        restore(&cluster, number, title, &path, (!by_ours).then_some(etcdutl.as_path()), 0);
    }
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    let client = cluster.members[0].client();
    let put = PutRequest { key: "new".into(), ..PutRequest::default() };
    assert_eq!(client.put(put).await.expect("a put").header.expect("a header").revision, revision + 1);
    cluster.wait_until_consistent().await;
    for member in &cluster.members {
        let range = RangeRequest { key: "key".into(), range_end: "kez".into(), ..RangeRequest::default() };
        assert_eq!(member.client().range(range).await.expect("a range").count, 7);
    }
    std::fs::remove_dir_all(directory).expect("it can be removed");
}

#[tokio::test]
async fn by_etcd_for_ours() {
    one_cluster("restored-by-etcd", &[(true, false)]).await;
}

#[tokio::test]
async fn members_of_both_kinds_form_one_cluster() {
    one_cluster("restored-by-both", &[(true, true), (false, false), (true, false)]).await;
}

/// Backup scripts for etcd 3.5 restore with etcdctl. Its flags are a subset of etcdutl's.
#[tokio::test]
async fn by_etcdctl() {
    let Some(real) = testkit::newest_program() else { return };
    let directory = testkit::new_directory("restored-by-etcdctl");
    let path = directory.join("backup.db");
    let revision = backup(&real, &path).await;
    let etcdctl = directory.join("etcdctl");
    std::os::unix::fs::symlink(testkit::our_program(), &etcdctl).expect("a link");
    let mut cluster = Cluster::plan("restored-by-etcdctl", 1, &[]);
    restore(&cluster, 0, "anew", &path, Some(&etcdctl), 0);
    cluster.start_all();
    cluster.leader().await;
    let range = RangeRequest { key: "key".into(), range_end: "kez".into(), ..RangeRequest::default() };
    let found = cluster.members[0].client().range(range).await.expect("a range");
    assert_eq!((found.count, found.header.expect("a header").revision), (7, revision));
    std::fs::remove_dir_all(directory).expect("it can be removed");
}

/// All members are killed under load, and one is lost. The more recent of the other two has all acknowledged writes.
async fn from_survivors(title: &str, program: PathBuf) {
    let mut lost = Cluster::plan_of(title, vec![program; 3], &[]);
    lost.start_all();
    lost.leader().await;
    let load = Load::start(&lost, "load", 8, &[0, 1, 2]);
    load.wait_for_writes(500).await;
    lost.kill_all();
    let acknowledged = load.stop().await;
    let left = [lost.members[1].data.clone(), lost.members[2].data.clone()];
    let found = offline::freshest(&left, Some(TIMEOUT)).expect("both can be read");
    let title = format!("{title}-anew");
    let mut cluster = Cluster::plan(&title, 1, &[]);
    restore(&cluster, 0, &title, &found[0].dir, None, 0);
    cluster.start_all();
    cluster.leader().await;
    expect_all(&cluster.members[0].client(), "load", &acknowledged).await;
}

#[tokio::test]
async fn from_surviving_quorate_members() {
    from_survivors("survivors-ours", testkit::our_program()).await;
}

#[tokio::test]
async fn from_surviving_etcd_members() {
    let Some(real) = testkit::newest_program() else { return };
    from_survivors("survivors-etcd", real).await;
}

/// The results of watches and reads at old revisions after a revision bump.
async fn seen(title: &str, program: &Path, by: Option<&Path>, backup: &Path, revision: i64) -> Vec<String> {
    let mut cluster = Cluster::plan_of(title, vec![program.to_owned()], &[]);
    restore(&cluster, 0, title, backup, by, 1000);
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.members[0].client();
    let mut seen = Vec::new();
    for from in [1, revision, revision + 1, revision + 999, revision + 1000, revision + 1001] {
        let range = RangeRequest { key: "key1".into(), revision: from, ..RangeRequest::default() };
        let range = client.range(range).await;
        seen.push(format!("range at {from}: {:?}", range.map(|found| found.kvs).map_err(|error| error.to_string())));
        let create = WatchCreateRequest { key: "key1".into(), start_revision: from, ..WatchCreateRequest::default() };
        let mut stream = client.watch_stream(create).await.expect("a stream");
        let first = stream.next().await.expect("a response").expect("a response");
        let response = if first.created && !first.canceled {
            let put = PutRequest { key: "key1".into(), ..PutRequest::default() };
            client.put(put).await.expect("a put");
            stream.next().await.expect("a response").expect("a response")
        } else {
            first
        };
        seen.push(format!(
            "watch from {from}: {} {} {}",
            response.canceled,
            response.compact_revision,
            response.events.len().min(1)
        ));
    }
    let present = client.range(RangeRequest { key: "key1".into(), ..RangeRequest::default() }).await.expect("a range");
    seen.push(format!("{:?} {:?}", present.header.expect("a header").revision, present.kvs));
    seen
}

#[tokio::test]
async fn a_revision_bump_behaves_as_in_etcd() {
    let Some(real) = testkit::newest_program() else { return };
    let directory = testkit::new_directory("raised");
    let path = directory.join("backup.db");
    let revision = backup(&real, &path).await;
    let etcdutl = real.with_file_name("etcdutl");
    let theirs = seen("raised-etcd", &real, Some(&etcdutl), &path, revision).await;
    let ours = testkit::our_program();
    assert_eq!(seen("raised-ours", &ours, None, &path, revision).await, theirs);
    assert_eq!(seen("raised-imported", &ours, Some(&etcdutl), &path, revision).await, theirs);
    std::fs::remove_dir_all(directory).expect("it can be removed");
}
