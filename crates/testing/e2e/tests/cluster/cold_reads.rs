//! A read that waits for the disk delays no write, not even one on the same connection.

use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use proto::mvccpb::KeyValue;
use quorate_client::Client;
use testkit::{Cluster, get_request, put_request, until};

const LEASE: i64 = 7;
/// The longer one needs a reservation of memory.
const VALUE_BYTES: [usize; 2] = [10, 10_000];

#[derive(Clone, Copy, Debug)]
enum Read {
    Get,
    SerializableGet,
    TxnWithoutWrites,
    /// An update of Kubernetes that meets a conflict.
    FailedTxn,
    PutWithPrevious,
    DeleteWithPrevious,
}

const READS: [Read; 6] = [
    Read::Get,
    Read::SerializableGet,
    Read::TxnWithoutWrites,
    Read::FailedTxn,
    Read::PutWithPrevious,
    Read::DeleteWithPrevious,
];

/// Returns the KeyValue of a key.
async fn read(client: &Client, how: Read, key: String) -> KeyValue {
    let get = get_request(&key);
    let only = |request| vec![RequestOp { request: Some(request) }];
    match how {
        Read::Get | Read::SerializableGet => {
            let serializable = matches!(how, Read::SerializableGet);
            client.range(RangeRequest { serializable, ..get }).await.expect("a range").kvs.remove(0)
        }
        Read::TxnWithoutWrites | Read::FailedTxn => {
            let is_absent = Compare {
                key: get.key.clone(),
                result: CompareResult::Equal.into(),
                target: CompareTarget::Mod.into(),
                target_union: Some(TargetUnion::ModRevision(0)),
                ..Compare::default()
            };
            let success = if let Read::FailedTxn = how {
                only(Request::RequestPut(put_request(key, vec![b'v'; 1])))
            } else {
                Vec::new()
            };
            let txn = TxnRequest { compare: vec![is_absent], success, failure: only(Request::RequestRange(get)) };
            match client.txn(txn).await.expect("a txn").responses.remove(0).response {
                Some(Response::ResponseRange(mut range)) => range.kvs.remove(0),
                other => panic!("{other:?}"),
            }
        }
        Read::PutWithPrevious => {
            let response = client.put(PutRequest { prev_kv: true, ..put_request(key, "v") }).await;
            response.expect("a put").prev_kv.expect("a previous value")
        }
        Read::DeleteWithPrevious => {
            let delete = DeleteRangeRequest { key: get.key, prev_kv: true, ..DeleteRangeRequest::default() };
            client.delete(delete).await.expect("a deletion").prev_kvs.remove(0)
        }
    }
}

#[tokio::test]
async fn writes_continue_while_reads_and_a_compaction_wait_for_the_disk() {
    let mut cluster = Cluster::start("cold-reads", 1, &[]).await;
    let client = cluster.client();
    client.lease_grant(LeaseGrantRequest { id: LEASE, ttl: 600 }).await.expect("a lease");
    let cases = || READS.into_iter().flat_map(|how| VALUE_BYTES.map(|bytes| (how, bytes, format!("{how:?}{bytes}"))));
    for (_, bytes, key) in cases() {
        client
            .put(PutRequest { lease: LEASE, ..put_request(format!("leased-{key}"), vec![b'v'; 1]) })
            .await
            .expect("a put");
        client.put(put_request(key, vec![b'v'; bytes])).await.expect("a put");
    }
    // After a start, no value is in the member's memory.
    let member = &mut cluster.members[0];
    member.terminate().await;
    let (disk, store) = (member.slow_disk(), member.data.join("member/store"));
    disk.watch_reads();
    let audit_log = cluster.directory.join("audit.log");
    member.flags(&[&format!("--audit-log={}", audit_log.display())]);
    member.start();
    cluster.leader().await;
    let client = cluster.client();

    let write_and_release = async |key: String| {
        until("a read waits for the disk", async || (disk.affected_calls() > 0).then_some(())).await;
        // The member must find the lease of the old value.
        let written = client.put(put_request(key, vec![b'v'; 1])).await.expect("a put while a read waits");
        disk.release();
        written.header.expect("a header").revision
    };
    let mut revision = 0;
    for (how, bytes, key) in cases() {
        disk.hang_reads(&store);
        let found;
        (revision, found) = tokio::join!(write_and_release(format!("leased-{key}")), read(&client, how, key.clone()));
        assert_eq!((&found.key[..], found.value.len()), (key.as_bytes(), bytes));
    }
    disk.hang_reads(&store);
    let compaction = client.compact(CompactionRequest { revision, physical: true });
    tokio::join!(write_and_release("last".into()), compaction).1.expect("a compaction");

    // The outcome of a write is recorded before its reply is read.
    cluster.members[0].terminate().await;
    let lines = std::fs::read_to_string(audit_log).expect("an audit log");
    assert_eq!(lines.matches("\"succeeded\":false").count(), VALUE_BYTES.len(), "{lines}");
}
