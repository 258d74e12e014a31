//! One request deletes all keys of a member with little memory.

use crate::bulk_load;
use crate::memory::{self, MIB};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    WatchCreateRequest,
};
use quorate_client::WatchStream;
use std::path::PathBuf;
use testkit::{Cluster, Member, http1, in_time, put_request};

const LIMIT: &str = "--memory-limit-bytes=268435456";
/// What a deletion may add to the memory of a member, and what a start may need beyond the index.
const WORKING_BYTES: u64 = 64 * MIB;
/// The entries that have written the keys.
const LOG_BYTES: u64 = 25 * MIB;
const LEASE: i64 = 7;

fn key(number: usize) -> String {
    format!("k/{number:08}")
}

fn deletion() -> DeleteRangeRequest {
    DeleteRangeRequest { key: "k/".into(), range_end: "k0".into(), prev_kv: false }
}

async fn loaded(title: &str, members: u16, keys: usize, lease: i64) -> Cluster {
    let cluster = Cluster::start(title, members, &[LIMIT]).await;
    let client = cluster.client();
    client.lease_grant(LeaseGrantRequest { id: LEASE, ttl: 3_600 }).await.expect("a lease");

    let put = move |number| PutRequest { key: key(number).into(), value: "v".into(), lease, ..Default::default() };
    bulk_load::in_parts(keys, move |numbers| {
        let client = client.clone();
        async move { bulk_load::put_all(&client, numbers.map(put)).await }
    })
    .await;
    cluster
}

/// The number of keys, once the member has applied all that is committed.
async fn count(member: &Member) -> usize {
    let DeleteRangeRequest { key, range_end, .. } = deletion();
    let range = RangeRequest { key, range_end, count_only: true, ..Default::default() };
    member.client().range(range).await.expect("a count").count as usize
}

/// Resets the peak, and returns a function that checks its growth.
fn measure<'a>(member: &'a Member, what: &'a str) -> impl FnOnce() + 'a {
    memory::reset_peak(member);
    let before = memory::resident(member);
    move || memory::check(what, memory::peak(member).saturating_sub(before), WORKING_BYTES)
}

async fn index_bytes(member: &Member) -> u64 {
    let page = http1::get(member.client_port, "/metrics").await.text();
    let value = page.lines().find_map(|line| line.strip_prefix("quorate_index_memory_bytes "));
    value.expect("the metric exists").parse::<f64>().expect("a number") as u64
}

/// Kills and starts the only member, and checks its peak.
async fn restart(cluster: &mut Cluster, what: &str, bytes_max: u64, while_stopped: impl FnOnce()) {
    cluster.crash_all();
    while_stopped();
    cluster.start_all();
    cluster.leader().await;

    count(&cluster.members[0]).await;
    memory::check(what, memory::anonymous_peak(&cluster.members[0]), bytes_max);
}

fn last_segment(member: &Member) -> PathBuf {
    let files = std::fs::read_dir(member.data.join("member/store")).expect("the store exists");
    let paths = files.map(|file| file.expect("a file").path());
    paths.filter(|path| path.file_stem().is_some_and(|name| name != "index")).max().expect("a segment")
}

async fn watch(member: &Member, start_revision: i64) -> WatchStream {
    let DeleteRangeRequest { key, range_end, .. } = deletion();
    let create =
        WatchCreateRequest { key, range_end, start_revision, prev_kv: true, fragment: true, ..Default::default() };
    let mut stream = member.client().watch_stream(create).await.expect("a stream");
    assert!(stream.recv().await.expect("no error").expect("a response").created);
    stream
}

async fn read_deletions(mut stream: WatchStream, keys: usize) {
    let mut number = 0;
    while number < keys {
        for event in in_time("events", stream.recv()).await.expect("no error").expect("a response").events {
            assert_eq!(event.kv.expect("a key").key, key(number));
            assert_eq!(event.prev_kv.expect("a previous value").value, "v");
            number += 1;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_prefix_is_deleted_watched_replayed_and_compacted() {
    let keys = memory::number("KEYS", 1_300_000);
    let mut cluster = loaded("scale-deletion", 1, keys, 0).await;
    let member = &cluster.members[0];
    // A start also holds the entries of the write-ahead log.
    let start_bytes = index_bytes(member).await + LOG_BYTES + WORKING_BYTES;

    let live = watch(member, 0).await;
    let check = measure(member, "a deletion with a watcher");
    let response = member.client().delete(deletion()).await.expect("a deletion");
    assert_eq!(response.deleted as usize, keys);
    read_deletions(live, keys).await;
    check();

    // The crash interrupts the last frame, so the entry is applied again.
    let segment = std::fs::File::options().write(true).open(last_segment(member)).expect("a segment");
    let tear = || segment.set_len(segment.metadata().expect("a length").len() - 1).expect("a truncation");
    restart(&mut cluster, "a start that replays the write-ahead log", start_bytes, tear).await;
    assert_eq!(count(&cluster.members[0]).await, 0);
    restart(&mut cluster, "a start that loads the deletion", start_bytes, || ()).await;

    let member = &cluster.members[0];
    let revision = response.header.expect("a header").revision;
    let check = measure(member, "a watcher of a deletion in history");
    read_deletions(watch(member, revision).await, keys).await;
    check();

    let check = measure(member, "a compaction");
    member.client().put(put_request("later", "")).await.expect("a put");
    member.client().compact(CompactionRequest { revision: revision + 1, physical: true }).await.expect("a compaction");
    check();
    restart(&mut cluster, "a start after the compaction", start_bytes, || ()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_txn_returns_previous_values_only_if_they_fit_in_memory() {
    let keys = 700_000;
    let returned = 200_000;
    let cluster = loaded("scale-deletion-txn", 1, keys, 0).await;
    let member = &cluster.members[0];
    let client = cluster.client();
    let txn = |deletion| {
        let success = vec![RequestOp { request: Some(Request::RequestDeleteRange(deletion)) }];
        client.txn(TxnRequest { success, ..Default::default() })
    };

    let all = DeleteRangeRequest { prev_kv: true, ..deletion() };
    for error in [client.delete(all.clone()).await.unwrap_err(), txn(all.clone()).await.unwrap_err()] {
        assert!(error.to_string().contains("request less data"), "{error}");
    }
    assert_eq!(count(member).await, keys);

    let check = measure(member, "a deletion with previous values");
    let response = client.delete(DeleteRangeRequest { range_end: key(returned).into(), ..all }).await;
    assert!(
        response.expect("a deletion").prev_kvs.iter().map(|kv| &kv.key).eq(&Vec::from_iter((0..returned).map(key)))
    );
    check();

    let check = measure(member, "a deletion in a txn");
    txn(deletion()).await.expect("a txn");
    check();
    assert_eq!(count(member).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_with_many_keys_counts_as_index_and_is_revoked_on_all_members() {
    let keys = 500_000;
    let mut cluster = loaded("scale-deletion-lease", 3, keys, LEASE).await;
    assert_eq!(count(&cluster.members[0]).await, keys);
    let index_bytes = index_bytes(&cluster.members[0]).await;
    assert!(index_bytes > 64 * MIB, "`doctor` warns from a quarter of the limit on, but the index has {index_bytes}");

    cluster.members[0].crash();
    cluster.members[0].start();
    cluster.leader().await;
    assert_eq!(count(&cluster.members[0]).await, keys);
    memory::check(
        "a start with many leased keys",
        memory::anonymous_peak(&cluster.members[0]),
        index_bytes + WORKING_BYTES,
    );

    let checks: Vec<_> = cluster.members.iter().map(|member| measure(member, "a revocation")).collect();
    cluster.client().lease_revoke(LEASE).await.expect("a revocation");
    for (member, check) in cluster.members.iter().zip(checks) {
        assert_eq!(count(member).await, 0);
        check();
    }
}
