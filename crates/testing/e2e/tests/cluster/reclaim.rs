//! Compactions and defragmentations are answered and logged when they have finished.

use crate::records::{first_records, mark, records};
use proto::etcdserverpb::{CompactionRequest, DefragmentRequest, DefragmentResponse, DeleteRangeRequest, PutRequest};
use proto::methods::path;
use quorate_client::Client;
use serde_json::Value;
use testkit::load::Load;
use testkit::{Cluster, Member, grpc, put_request};

const VALUE_BYTES: usize = 1_000_000;
const FINISHED: &str = "finished scheduled compaction";

/// Puts and deletes twenty megabytes. Returns the revision of the deletion.
async fn put_and_delete(client: &Client) -> i64 {
    for number in 0..20 {
        let (key, value) = (format!("big/{number}").into(), vec![7; VALUE_BYTES].into());
        client.put(PutRequest { key, value, ..PutRequest::default() }).await.expect("a put");
    }
    let all = DeleteRangeRequest { key: "big/".into(), range_end: "big0".into(), ..DeleteRangeRequest::default() };
    client.delete(all).await.expect("a deletion").header.expect("a header").revision
}

async fn defragment(member: &Member) {
    let _: DefragmentResponse =
        grpc::unary(&grpc::channel(member), path::DEFRAGMENT, DefragmentRequest {}).await.expect("a response");
}

async fn first_record(member: &Member, message: &str) -> Value {
    first_records(member, message, 1).await.remove(0)
}

#[tokio::test]
async fn sizes_are_final_when_the_response_arrives() {
    let cluster = Cluster::start("reclaim", 1, &[]).await;
    let (client, member) = (cluster.client(), &cluster.members[0]);
    let revision = put_and_delete(&client).await;
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
    let status = member.status().await.expect("a status");
    assert!(status.db_size_in_use < 10_000, "{status:?}");
    let record = first_record(member, FINISHED).await;
    assert_eq!((&record["compact-revision"], &record["number-of-keys-compacted"]), (&revision.into(), &20.into()));
    assert!(record["hash"].is_u64() && record["current-db-size"] == "20 MB", "{record}");

    defragment(member).await;
    let status = member.status().await.expect("a status");
    assert!(status.db_size < 10_000, "{status:?}");
    let record = first_record(member, "finished defragmenting directory").await;
    assert_eq!(record["current-db-size-bytes"], status.db_size);
    assert!(record["current-db-size-bytes-diff"].as_i64() < Some(-19_000_000), "{record}");
    let metrics = testkit::http1::get(member.client_port, "/metrics").await.text();
    assert!(metrics.contains("\netcd_disk_backend_defrag_duration_seconds_count 1\n"));
}

#[tokio::test]
async fn both_finish_under_load_and_keep_the_data() {
    let mut cluster = Cluster::start("reclaim-load", 1, &[]).await;
    let client = cluster.client();
    let revision = put_and_delete(&client).await;
    let load = Load::start(&cluster, "load", 32, &[0]);
    load.wait_for_writes(32).await;
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
    defragment(&cluster.members[0]).await;
    load.wait_for_writes(32).await;
    load.stop().await;
    let hash = async |cluster: &Cluster| {
        let request = proto::etcdserverpb::HashKvRequest { revision: revision + 32 };
        let channel = grpc::channel(&cluster.members[0]);
        let answer: proto::etcdserverpb::HashKvResponse =
            grpc::unary(&channel, path::HASH_KV, request).await.expect("a hash");
        answer.hash
    };
    let before = hash(&cluster).await;
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    assert_eq!(hash(&cluster).await, before);
}

#[tokio::test]
async fn only_an_interrupted_compaction_is_logged_after_a_restart() {
    let mut cluster = Cluster::start("reclaim-restart", 1, &[]).await;
    let client = cluster.client();
    let revision = client.put(put_request("k", "")).await.expect("a put");
    let revision = revision.header.expect("a header").revision;
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
    for (is_interrupted, lines) in [(false, 1), (true, 2)] {
        let member = &mut cluster.members[0];
        member.signal(rustix::process::Signal::TERM);
        member.ended().await;
        if is_interrupted {
            std::fs::write(member.data.join("member/compacting"), revision.to_le_bytes()).expect("a marker");
        }
        member.start();
        cluster.leader().await;
        // It waits for all earlier work.
        defragment(&cluster.members[0]).await;
        first_records(&cluster.members[0], FINISHED, lines).await;
        assert_eq!(records(&mark(&cluster.members[0]).await, FINISHED).len(), lines);
    }
    assert!(!cluster.members[0].data.join("member/compacting").exists());
}

#[tokio::test]
async fn snapshots_and_hash_checks_are_logged() {
    let flags = ["--snapshot-count=5", "--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=100ms"];
    let cluster = Cluster::start("reclaim-lines", 1, &flags).await;
    let (client, member) = (cluster.client(), &cluster.members[0]);
    for _ in 0..5 {
        client.put(put_request("k", "")).await.expect("a put");
    }
    assert!(first_record(member, "saved snapshot to disk").await["snapshot-index"].as_u64() >= Some(5));
    assert_eq!(first_record(member, "finished compaction hash check").await["number-of-hashes-checked"], 0);
    assert_eq!(first_record(member, "set initial cluster version").await["cluster-version"], "3.7");
}
