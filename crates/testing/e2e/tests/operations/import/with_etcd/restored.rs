//! Backups of a real etcd, restored with either etcdutl and served by either Quorate or etcd.

use crate::import::restore;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use std::path::{Path, PathBuf};
use testkit::{Cluster, Scratch, command, get_request, in_time, put_request};

/// Saves a backup of a temporary cluster with some keys. Returns the last revision.
async fn backup(real: &Path, path: &Path) -> i64 {
    let mut cluster = Cluster::plan_of("backup", vec![real.to_owned()], &[]);
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.members[0].client();
    let mut revision = 0;
    for number in 0..30 {
        let put = put_request(format!("key{}", number % 7), "old");
        revision = client.put(put).await.expect("a put").header.expect("a header").revision;
    }
    let endpoint = cluster.members[0].client_url();
    let mut etcdctl = command::new(real.with_file_name("etcdctl"));
    command::succeed(etcdctl.args(["--endpoints", &endpoint, "snapshot", "save"]).arg(path), b"");
    revision
}

/// For each member: whether it runs Quorate, and whether Quorate restores it.
async fn one_cluster(title: &str, members: &[(bool, bool)]) {
    let real = testkit::etcd_3_7("etcd");
    let directory = Scratch::new(title);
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
    let put = put_request("new", "");
    assert_eq!(client.put(put).await.expect("a put").header.expect("a header").revision, revision + 1);
    cluster.wait_until_consistent().await;
    for member in &cluster.members {
        let range = RangeRequest { key: "key".into(), range_end: "kez".into(), ..RangeRequest::default() };
        assert_eq!(member.client().range(range).await.expect("a range").count, 7);
    }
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
    let real = testkit::etcd_3_7("etcd");
    let directory = Scratch::new("restored-by-etcdctl");
    let path = directory.join("backup.db");
    let revision = backup(&real, &path).await;
    let mut cluster = Cluster::plan("restored-by-etcdctl", 1, &[]);
    restore(&cluster, 0, "anew", &path, Some(&testkit::ours("etcdctl")), 0);
    cluster.start_all();
    cluster.leader().await;
    let range = RangeRequest { key: "key".into(), range_end: "kez".into(), ..RangeRequest::default() };
    let found = cluster.members[0].client().range(range).await.expect("a range");
    assert_eq!((found.count, found.header.expect("a header").revision), (7, revision));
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
        let first = in_time("a watch response", stream.recv()).await.expect("a response").expect("a response");
        let response = if first.created && !first.canceled {
            let put = put_request("key1", "");
            client.put(put).await.expect("a put");
            in_time("a watch response", stream.recv()).await.expect("a response").expect("a response")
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
    let present = client.range(get_request("key1")).await.expect("a range");
    seen.push(format!("{:?} {:?}", present.header.expect("a header").revision, present.kvs));
    seen
}

#[tokio::test]
async fn a_revision_bump_behaves_as_in_etcd() {
    let real = testkit::etcd_3_7("etcd");
    let directory = Scratch::new("raised");
    let path = directory.join("backup.db");
    let revision = backup(&real, &path).await;
    let etcdutl = real.with_file_name("etcdutl");
    let theirs = seen("raised-etcd", &real, Some(&etcdutl), &path, revision).await;
    let ours = testkit::our_program();
    assert_eq!(seen("raised-ours", &ours, None, &path, revision).await, theirs);
    assert_eq!(seen("raised-imported", &ours, Some(&etcdutl), &path, revision).await, theirs);
}
