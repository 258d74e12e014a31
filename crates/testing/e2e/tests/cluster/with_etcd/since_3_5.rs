//! Differences between etcd releases and Quorate. Each row of the table in docs/internals/exclusions.md has a test
//! of the same name, which runs against etcd 3.5.1, etcd 3.7 and Quorate.

use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::*;
use proto::methods::path;
use quorate_client::{Client, WatchStream};
use testkit::{Cluster, grpc, put, put_leased, put_request};

/// The implementation that a cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    V3_5,
    V3_7,
    Ours,
}
use Side::{Ours, V3_5, V3_7};

/// A cluster of each kind, with `count` members.
async fn sides(title: &str, count: usize, flags: fn(Side) -> &'static [&'static str]) -> Vec<(Side, Cluster)> {
    let programs =
        [(V3_5, testkit::etcd_3_5("etcd")), (V3_7, testkit::etcd_3_7("etcd")), (Ours, testkit::our_program())];
    let mut clusters = Vec::new();
    for (side, program) in programs {
        let mut cluster = Cluster::plan_of(&format!("{title}-{side:?}"), vec![program; count], flags(side));
        cluster.start_all();
        clusters.push((side, cluster));
    }
    for (_, cluster) in &clusters {
        cluster.leader().await;
    }
    clusters
}

fn no_flags(_: Side) -> &'static [&'static str] {
    &[]
}

/// Runs the same scenario against a member of each kind and returns the results.
async fn run_on_each<T>(title: &str, scenario: impl AsyncFn(&Client) -> T) -> Vec<(Side, T)> {
    let mut results = Vec::new();
    for (side, cluster) in sides(title, 1, no_flags).await {
        results.push((side, scenario(&cluster.client()).await));
    }
    results
}

fn all_keys() -> RangeRequest {
    RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() }
}

async fn next(stream: &mut WatchStream) -> WatchResponse {
    let response = testkit::in_time("a response", stream.recv()).await;
    response.expect("the stream is open").expect("the stream is open")
}

#[tokio::test]
async fn keys_only_lease() {
    let results = run_on_each("keys-only", async |client| {
        client.lease_grant(LeaseGrantRequest { id: 7, ttl: 600 }).await.expect("a lease");
        put_leased(client, "key", "value", 7).await;
        let found = client.range(RangeRequest { keys_only: true, ..all_keys() }).await.expect("a range");
        let whole = client.range(all_keys()).await.expect("a range");
        (found.kvs[0].lease, whole.kvs[0].lease)
    });
    for (side, leases) in results.await {
        assert_eq!(leases, if side == V3_5 { (7, 7) } else { (0, 7) }, "{side:?}");
    }
}

#[tokio::test]
async fn hash_revision() {
    let results = run_on_each("hash-revision", async |client| {
        for _ in 0..3 {
            put(client, "key", "value").await;
        }
        let [present, past] = [client.hash_kv(0).await.expect("a hash"), client.hash_kv(2).await.expect("a hash")];
        (present.hash_revision, past.hash_revision)
    });
    for (side, revisions) in results.await {
        assert_eq!(revisions, if side == V3_5 { (0, 0) } else { (4, 2) }, "{side:?}");
    }
}

#[tokio::test]
async fn hash_at_compacted() {
    let results = run_on_each("hash-compacted", async |client| {
        for _ in 2..=6 {
            put(client, "key", "value").await;
        }
        client.compact(CompactionRequest { revision: 4, physical: true }).await.expect("a compaction");
        (client.hash_kv(4).await, client.hash_kv(5).await.expect("a hash").hash)
    })
    .await;
    for (side, (at_compacted, after)) in &results {
        assert_eq!(*after, results[0].1.1, "{side:?}");
        if *side == V3_5 {
            let refused = at_compacted.as_ref().expect_err("refused by 3.5");
            assert!(refused.has_message("etcdserver: mvcc: required revision has been compacted"), "{refused}");
        } else {
            let hash = at_compacted.as_ref().expect("a hash");
            assert_eq!((hash.hash_revision, hash.compact_revision), (4, -1), "{side:?}: from before the compaction");
        }
    }
}

/// etcd gets the revisions to keep from its index. It treats an empty set as "no compaction", and hashes all rows that
/// are not deleted yet.
#[tokio::test]
async fn hash_while_compacting() {
    // Slows the compaction down to about five seconds.
    let slow: fn(Side) -> &'static [&'static str] = |side| match side {
        V3_5 => &["--experimental-compaction-batch-limit", "20"],
        V3_7 => &["--compaction-batch-limit", "20"],
        Ours => &[],
    };
    let (mut clusters, mut first) = (sides("hash-compacting", 1, slow).await, Vec::new());
    for (_, cluster) in &clusters {
        let client = cluster.client();
        for txn in 0..40 {
            let put = |number| put_request(format!("{txn}/{number}"), "");
            let op = |number| RequestOp { request: Some(Request::RequestPut(put(number))) };
            let txn = TxnRequest { success: (0..128).map(op).collect(), ..TxnRequest::default() };
            client.txn(txn).await.expect("a txn");
        }
        let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
        let revision = client.delete(all).await.expect("a delete").header.expect("a header").revision;
        client.compact(CompactionRequest { revision, physical: false }).await.expect("a compaction");
        first.push(client.hash_kv(0).await.expect("a hash").hash);
    }
    let (ours, at_last) = (clusters.pop().expect("ours is the last").1, first.pop().expect("it has a hash"));
    for ((side, cluster), early) in clusters.iter().zip(first) {
        assert_ne!(early, at_last, "{side:?} includes compacted rows in its hash");
        testkit::until("etcd has deleted the compacted rows", async || {
            let hash = cluster.client().hash_kv(0).await.expect("a hash").hash;
            (hash == at_last).then_some(())
        })
        .await;
    }
    assert_eq!(ours.client().hash_kv(0).await.expect("a hash").hash, at_last);
}

/// 3.5.1 ignores an unknown sort order, and crashes on an unknown sort target.
#[tokio::test]
async fn sort_option() {
    let order = RangeRequest { sort_order: 9, ..all_keys() };
    let target = RangeRequest { sort_target: 9, sort_order: SortOrder::Descend.into(), ..all_keys() };
    let ask = async |cluster: &Cluster, range: &RangeRequest| {
        grpc::unary::<_, RangeResponse>(&grpc::channel(&cluster.members[0]), path::RANGE, range.clone()).await
    };
    for (side, mut cluster) in sides("sort-option", 1, no_flags).await {
        put(&cluster.client(), "a", "value").await;
        put(&cluster.client(), "b", "value").await;
        if side == V3_5 {
            assert_eq!(ask(&cluster, &order).await.expect("3.5.1 accepts it").kvs.len(), 2);
            ask(&cluster, &target).await.expect_err("the member crashes");
            assert!(!cluster.members[0].ended().await.status.success());
            continue;
        }
        for range in [&order, &target] {
            let refused = ask(&cluster, range).await.expect_err("refused");
            assert_eq!((refused.code() as i32, refused.message()), (3, "etcdserver: invalid sort option"), "{side:?}");
        }
    }
}

#[tokio::test]
async fn watch_negative_start() {
    let results = run_on_each("watch-negative", async |client| {
        let create = WatchCreateRequest { key: "key".into(), start_revision: -5, ..WatchCreateRequest::default() };
        next(&mut client.watch_stream(create).await.expect("a stream")).await
    });
    for (side, response) in results.await {
        assert!(response.created && response.canceled == (side != V3_5), "{side:?}: {response:?}");
        if response.canceled {
            assert_eq!(response.watch_id, -1, "{side:?}");
            assert_eq!(response.cancel_reason, "etcdserver: mvcc: required revision has been compacted", "{side:?}");
        }
    }
}

/// A watcher that waits for a future revision is not synced.
#[tokio::test]
async fn progress_unsynced() {
    let results = run_on_each("progress-unsynced", async |client| {
        let create = WatchCreateRequest { key: "key".into(), start_revision: 100, ..WatchCreateRequest::default() };
        let mut stream = client.watch_stream(create).await.expect("a stream");
        let created = next(&mut stream).await;
        stream.request_progress().await;
        // A progress response would arrive before the cancel response.
        stream.cancel(created.watch_id).await;
        let answer = next(&mut stream).await;
        assert!(answer.canceled || answer.watch_id == -1, "{answer:?}");
        !answer.canceled
    });
    for (side, answered) in results.await {
        assert_eq!(answered, side == V3_5, "{side:?}");
    }
}

#[tokio::test]
async fn sort_ties() {
    let results = run_on_each("sort-ties", async |client| {
        // Every third key has been put twice.
        for number in (0..40).chain((0..40).step_by(3)) {
            put(client, &format!("{number:02}"), "value").await;
        }
        let by_version = RangeRequest { sort_target: SortTarget::Version.into(), sort_order: 1, ..all_keys() };
        let found = client.range(by_version).await.expect("a range");
        found.kvs.into_iter().map(|kv| (kv.version, kv.key)).collect::<Vec<_>>()
    });
    for (side, found) in results.await {
        assert!(found.is_sorted_by_key(|(version, _)| *version), "{side:?}");
        assert_eq!(found.is_sorted(), side == Ours, "{side:?}: etcd reorders keys that compare equal");
        assert_eq!(found.len(), 40, "{side:?}");
    }
}

/// Refusals and progress responses have the watch id -1. In 3.5, a refusal also stops the events of a watch with that
/// id.
#[tokio::test]
async fn watch_id_minus_one() {
    let results = run_on_each("watch-minus-one", async |client| {
        let watch = |watch_id| WatchCreateRequest { key: "key".into(), watch_id, ..WatchCreateRequest::default() };
        let mut stream = client.watch_stream(watch(-1)).await.expect("a stream");
        let created = next(&mut stream).await;
        assert!(created.created && created.watch_id == -1, "{created:?}");
        stream.create(watch(7)).await;
        assert_eq!(next(&mut stream).await.watch_id, 7);
        put(client, "key", "value").await;
        let mut before = [next(&mut stream).await.watch_id, next(&mut stream).await.watch_id];
        before.sort_unstable();
        assert_eq!(before, [-1, 7]);
        stream.create(watch(7)).await;
        let refused = next(&mut stream).await;
        assert_eq!(refused.cancel_reason, "mvcc: duplicate watch ID provided on the WatchStream");
        // The second event proves that the first was sent to all watches.
        put(client, "key", "value").await;
        put(client, "key", "value").await;
        let (mut seven, mut minus_one) = (0, 0);
        while seven < 2 {
            match next(&mut stream).await.watch_id {
                7 => seven += 1,
                id => minus_one -= id,
            }
        }
        minus_one
    });
    for (side, events) in results.await {
        assert_eq!(events > 0, side != V3_5, "{side:?}: {events}");
    }
}

/// 3.5 skips a txn's ranges on members that do not respond to the client, and so misses their errors.
#[tokio::test]
async fn txn_range_refused() {
    for (side, cluster) in sides("txn-range", 3, no_flags).await {
        let clients: Vec<Client> = cluster.members.iter().map(|member| member.client()).collect();
        let op = |request| RequestOp { request: Some(request) };
        let future = RangeRequest { key: "key".into(), revision: 100, ..RangeRequest::default() };
        let write = put_request("written", "");
        let ops = vec![op(Request::RequestRange(future)), op(Request::RequestPut(write))];
        let refused = clients[0].txn(TxnRequest { success: ops, ..TxnRequest::default() }).await;
        let refused = refused.expect_err("a range in the future");
        assert!(refused.has_message("etcdserver: mvcc: required revision is a future revision"), "{refused}");
        put(&clients[0], "after", "value").await;
        let mut present = Vec::new();
        for client in &clients {
            // The read is linearizable, so all earlier entries are applied.
            client.range(all_keys()).await.expect("a range");
            let written = RangeRequest { key: "written".into(), serializable: true, ..RangeRequest::default() };
            present.push(client.range(written).await.expect("a range").count);
        }
        assert_eq!(present, if side == V3_5 { [0, 1, 1] } else { [0, 0, 0] }, "{side:?}");
    }
}

/// The check for conflicts between puts and deletions misses open-ended deletions.
#[tokio::test]
async fn txn_keeps_deleted() {
    let op = |request| RequestOp { request: Some(request) };
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "\0".into(), prev_kv: false };
    let keep = PutRequest { key: "key".into(), ignore_value: true, ..PutRequest::default() };
    let txn = TxnRequest {
        success: vec![op(Request::RequestDeleteRange(delete)), op(Request::RequestPut(keep))],
        ..TxnRequest::default()
    };
    for (side, mut cluster) in sides("txn-keeps", 1, no_flags).await {
        put(&cluster.client(), "key", "value").await;
        let channel = grpc::channel(&cluster.members[0]);
        let answer = grpc::unary::<_, TxnResponse>(&channel, path::TXN, txn.clone()).await;
        if side != Ours {
            answer.expect_err("the member crashes");
            assert!(!cluster.members[0].ended().await.status.success(), "{side:?}");
            continue;
        }
        answer.expect("a response");
        let found = cluster.client().range(all_keys()).await.expect("a range");
        assert_eq!((&found.kvs[0].value[..], found.kvs[0].version), (&b"value"[..], 1));
    }
}

/// A key that a transaction deletes and puts again.
#[tokio::test]
async fn hash_put_again() {
    let results = run_on_each("put-again", async |client| {
        put(client, "a", "value").await;
        put(client, "b", "value").await;
        client.compact(CompactionRequest { revision: 3, physical: true }).await.expect("a compaction");
        let op = |request| RequestOp { request: Some(request) };
        let delete = DeleteRangeRequest { key: "a".into(), range_end: "\0".into(), prev_kv: false };
        let again = put_request("a", "again");
        let success = vec![op(Request::RequestDeleteRange(delete)), op(Request::RequestPut(again))];
        client.txn(TxnRequest { success, ..TxnRequest::default() }).await.expect("a txn");
        client.hash_kv(0).await.expect("a hash").hash
    });
    let hashes = results.await;
    let ours = hashes.last().expect("ours").1;
    for (side, hash) in hashes {
        assert_eq!(hash == ours, side != V3_5, "{side:?}");
    }
}

#[tokio::test]
async fn tombstone_at_compacted() {
    let results = run_on_each("tombstone", async |client| {
        put(client, "key", "value").await;
        let delete = DeleteRangeRequest { key: "key".into(), ..DeleteRangeRequest::default() };
        let revision = client.delete(delete).await.expect("a delete").header.expect("a header").revision;
        client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
        put(client, "key", "value").await;
        let create = WatchCreateRequest { key: "key".into(), start_revision: 3, ..WatchCreateRequest::default() };
        let mut stream = client.watch_stream(create).await.expect("a stream");
        assert!(next(&mut stream).await.created);
        let response = next(&mut stream).await;
        response.events[0].kv.as_ref().expect("an event has a key").mod_revision
    });
    for (side, first) in results.await {
        assert_eq!(first, if side == V3_5 { 4 } else { 3 }, "{side:?}");
    }
}

/// After a restart, 3.5.1 loads only leases with ids in `0..i64::MAX`.
#[tokio::test]
async fn lease_ids_at_restart() {
    for (side, mut cluster) in sides("lease-restart", 1, no_flags).await {
        for id in [i64::MIN, -1, 5, i64::MAX] {
            cluster.client().lease_grant(LeaseGrantRequest { id, ttl: 600 }).await.expect("a lease");
        }
        // A graceful shutdown flushes everything from the log to the database.
        cluster.members[0].signal(rustix::process::Signal::TERM);
        cluster.members[0].ended().await;
        cluster.members[0].start();
        cluster.leader().await;
        let listed = cluster.client().lease_list().await.expect("a list");
        let mut ids: Vec<i64> = listed.leases.iter().map(|lease| lease.id).collect();
        ids.sort_unstable();
        let kept: &[i64] = if side == V3_5 { &[5] } else { &[i64::MIN, -1, 5, i64::MAX] };
        assert_eq!(ids, kept, "{side:?}");
    }
}

/// 3.5.1 validates every token. Later versions do so only if authentication is enabled.
#[tokio::test]
async fn token_while_auth_off() {
    for (side, cluster) in sides("token", 1, no_flags).await {
        let mut request = tonic::Request::new(all_keys());
        request.metadata_mut().insert("token", tonic::metadata::MetadataValue::from_static("of.another.day"));
        let channel = grpc::channel(&cluster.members[0]);
        let answer = grpc::request::<_, RangeResponse>(&channel, path::RANGE, request).await;
        let answer = answer.map(|found| found.count).map_err(|refused| (refused.code(), refused.message().to_owned()));
        let refused = (tonic::Code::Unauthenticated, "etcdserver: invalid auth token".to_owned());
        assert_eq!(answer, if side == V3_5 { Err(refused) } else { Ok(0) }, "{side:?}");
    }
}

#[tokio::test]
async fn text_no_utf8() {
    for (side, cluster) in sides("utf8", 1, no_flags).await {
        // Has the wire format of an AuthenticateRequest with a name and password.
        let request = put_request(b"\xff", "x");
        let channel = grpc::channel(&cluster.members[0]);
        let answer = grpc::unary::<_, AuthenticateResponse>(&channel, path::AUTHENTICATE, request).await;
        let refused = answer.expect_err("no token");
        if side == V3_5 {
            assert_eq!(refused.message(), "etcdserver: authentication is not enabled");
        } else {
            assert_eq!(refused.code(), tonic::Code::Internal, "{side:?}: {refused}");
            assert!(refused.message().starts_with("grpc: error unmarshalling request"), "{side:?}: {refused}");
        }
    }
}

#[tokio::test]
async fn alarm_kind() {
    let alarm = |action, alarm| AlarmRequest { action, member_id: 5, alarm };
    for (side, mut cluster) in sides("alarm-kind", 1, no_flags).await {
        let channel = grpc::channel(&cluster.members[0]);
        let answer = grpc::unary::<_, AlarmResponse>(&channel, path::ALARM, alarm(1, 9)).await;
        if side == V3_5 {
            answer.expect_err("the member crashes");
            assert!(!cluster.members[0].ended().await.status.success());
            continue;
        }
        let raised = [AlarmMember { member_id: 5, alarm: 9 }];
        assert_eq!(answer.expect("a response").alarms, raised, "{side:?}");
        // An unknown alarm blocks nothing, survives a restart, and can be disarmed.
        put(&cluster.client(), "key", "value").await;
        cluster.crash_all();
        cluster.start_all();
        cluster.leader().await;
        let channel = grpc::channel(&cluster.members[0]);
        for (request, expected) in [(alarm(0, 0), &raised[..]), (alarm(2, 9), &raised), (alarm(0, 0), &[])] {
            let answer: AlarmResponse = grpc::unary(&channel, path::ALARM, request).await.expect("a response");
            assert_eq!(answer.alarms, expected, "{side:?}: {request:?}");
        }
    }
}

/// 3.5 checks all puts before the ranges, and a put's key before its lease.
#[tokio::test]
async fn txn_refusal_order() {
    let op = |request| RequestOp { request: Some(request) };
    let future = RangeRequest { key: "key".into(), revision: 100, ..RangeRequest::default() };
    let leased = PutRequest { key: "key".into(), lease: 99, ..PutRequest::default() };
    let neither = PutRequest { ignore_value: true, ..leased.clone() };
    let txns = [
        vec![op(Request::RequestRange(future)), op(Request::RequestPut(leased))],
        vec![op(Request::RequestPut(neither))],
    ];
    let results = run_on_each("refusal-order", async |client| {
        let mut refusals = Vec::new();
        for success in txns.clone() {
            let refused = client.txn(TxnRequest { success, ..TxnRequest::default() }).await.expect_err("refused");
            let message = ["required revision is a future revision", "requested lease not found", "key not found"];
            refusals.push(message.into_iter().find(|message| refused.to_string().contains(message)));
        }
        refusals
    });
    for (side, refusals) in results.await {
        let expected = match side {
            V3_5 => ["requested lease not found", "key not found"],
            V3_7 | Ours => ["required revision is a future revision", "requested lease not found"],
        };
        assert_eq!(refusals, expected.map(Some), "{side:?}");
    }
}

/// A NOSPACE alarm blocks puts, but 3.5.1 misses those in nested txns.
#[tokio::test]
async fn txn_nested_no_space() {
    let op = |request| RequestOp { request: Some(request) };
    let put = put_request("key", "");
    let nested = TxnRequest { success: vec![op(Request::RequestPut(put))], ..TxnRequest::default() };
    let txn = TxnRequest { success: vec![op(Request::RequestTxn(nested))], ..TxnRequest::default() };
    for (side, cluster) in sides("nested-no-space", 1, no_flags).await {
        let alarm = AlarmRequest { action: 1, member_id: 5, alarm: AlarmType::Nospace.into() };
        grpc::unary::<_, AlarmResponse>(&grpc::channel(&cluster.members[0]), path::ALARM, alarm).await.expect("raised");
        match cluster.client().txn(txn.clone()).await {
            Ok(answer) => assert!(side == V3_5 && answer.succeeded, "{side:?}"),
            Err(refused) => {
                assert_ne!(side, V3_5, "{refused}");
                assert!(refused.has_message("etcdserver: mvcc: database space exceeded"), "{side:?}: {refused}");
            }
        }
    }
}
