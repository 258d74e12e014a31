//! Writes known values, damages them, and checks the result of the next start.

use crate::records::{first_records, mark, records};
use proto::etcdserverpb::RangeRequest;
use testkit::damage::{self, Log};
use testkit::{Cluster, Member, Stopped, command, get_request, ours, put_request, until};

pub const KEYS: usize = 30;
pub const IN_DOUBT: &str = "the write-ahead log may have lost its end";
pub const WAITING: &str = "waiting for all voters, because the write-ahead log may have lost its end";
pub const SETTLED: &str = "the write-ahead log has all committed entries";

fn value(number: usize) -> String {
    format!("value {number:03};").repeat(100)
}

/// Writes [`KEYS`] keys, and waits until they are durable on each member.
pub async fn fill(cluster: &Cluster) {
    let client = cluster.members[cluster.leader().await].client();
    for number in 0..KEYS {
        let put = put_request(format!("k{number:03}"), value(number));
        client.put(put).await.expect("a put");
    }
    cluster.wait_until_durable().await;
}

/// Makes a linearizable read.
pub async fn has_key(member: &Member, key: &'static str) -> bool {
    let range = get_request(key);
    until("a read succeeds", async || member.client().range(range.clone()).await.ok()).await.count == 1
}

/// A later sector of an unsynced write has reached the disk without the first one.
pub fn tear_unacknowledged_write(member: &Member) {
    let file = damage::segments(&member.data, Log::WriteAhead).pop().expect("a segment");
    damage::flip_bit(&file, damage::used_bytes(&file).next_multiple_of(512) + 1024);
}

/// Flips a bit in the value of one key.
pub fn flip(member: &Member, log: Log, number: usize) {
    let (file, offset) = damage::find(&member.data, log, value(number).as_bytes());
    damage::flip_bit(&file, offset);
}

/// Checks the member's own copy of all keys. This needs no quorum.
pub async fn expect_values(member: &mut Member) {
    let range = RangeRequest { key: "k".into(), range_end: "l".into(), serializable: true, ..Default::default() };
    until("the member serves", async || {
        assert_eq!(member.describe_exit(), None);
        testkit::http1::try_get(member.client_port, "/version").await.ok()
    })
    .await;
    let kvs = member.client().range(range).await.expect("a range").kvs;
    assert!(kvs.iter().map(|kv| kv.value.clone()).eq((0..KEYS).map(value)), "{} has other values", member.name);
}

/// Waits until its log has at least `count` repairs of damage. Returns the kinds of all of them.
pub async fn repairs(member: &Member, count: usize) -> Vec<String> {
    kinds(member, "repaired the data of this member; its disk may be failing", count).await
}

/// Like [`repairs`], for those that have found no damage.
pub async fn rebuilds(member: &Member, count: usize) -> Vec<String> {
    kinds(member, "repaired the data of this member; it was missing or outdated, and no file was damaged", count).await
}

async fn kinds(member: &Member, message: &str, count: usize) -> Vec<String> {
    first_records(member, message, count).await;
    let records = records(&mark(member).await, message);
    records.iter().map(|record| record["kind"].as_str().expect("a kind").to_owned()).collect()
}

/// Starts the member, and expects a refusal with these texts that leaves all segments in place.
pub async fn expect_refusal(member: &mut Member, texts: &[&str]) -> Stopped {
    let logs = |member: &Member| [Log::WriteAhead, Log::Revisions].map(|log| damage::segments(&member.data, log));
    let before = logs(member);
    member.start();
    let stopped = member.ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    let line = stopped.log.lines().rfind(|line| !line.starts_with('{')).expect("a plain line");
    assert!(texts.iter().all(|text| line.contains(text)), "expected {texts:?} in {line}");
    assert_eq!(logs(member), before);
    stopped
}

pub fn doctor(member: &Member) -> String {
    let arguments = ["--endpoints", &member.client_url(), "--command-timeout=40s", "doctor"];
    command::succeed(command::new(ours("etcdctl")).args(arguments), b"")
}
