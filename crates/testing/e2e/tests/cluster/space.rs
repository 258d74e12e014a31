//! Space management: automatic compaction, the quota and its alarm, and snapshots for backups.

use proto::etcdserverpb::{
    AlarmRequest, CompactionRequest, DeleteRangeRequest, DowngradeRequest, DowngradeResponse, PutRequest, RangeRequest,
    SnapshotRequest, SnapshotResponse,
};
use proto::methods::path;
use quorate_client::Client;
use sha2::{Digest, Sha256};
use testkit::load::Load;
use testkit::{Cluster, grpc};
use tonic::Code;

const VALUE_BYTES: usize = 100_000;
const RAISED: &str = "raised the NOSPACE alarm";

async fn put(client: &Client, key: &str) -> Result<i64, quorate_client::Error> {
    let put = PutRequest { key: key.to_owned().into(), value: vec![7; VALUE_BYTES].into(), ..PutRequest::default() };
    client.put(put).await.map(|answer| answer.header.expect("a header").revision)
}

/// Puts keys until the quota is exceeded.
async fn fill(client: &Client) -> i64 {
    let mut revision = 0;
    for number in 0..1_000 {
        match put(client, &format!("big/{number}")).await {
            Ok(written) => revision = written,
            Err(error) => {
                assert!(error.to_string().contains("mvcc: database space exceeded"), "{error}");
                return revision;
            }
        }
    }
    panic!("a hundred megabytes fit into the quota");
}

async fn alarms(client: &Client) -> usize {
    client.alarm_list().await.expect("a list").alarms.len()
}

/// Deletes everything and its history.
async fn empty(client: &Client) {
    let all = DeleteRangeRequest { key: "big/".into(), range_end: "big0".into(), ..DeleteRangeRequest::default() };
    let revision = client.delete(all).await.expect("a deletion succeeds").header.expect("a header").revision;
    let compaction = CompactionRequest { revision, physical: true };
    client.compact(compaction).await.expect("a compaction succeeds");
}

#[tokio::test]
async fn the_quota_blocks_writes_until_space_is_free() {
    let cluster = Cluster::start("quota", 3, &["--quota-backend-bytes", "4000000"]).await;
    let client = cluster.client();
    fill(&client).await;
    assert!(alarms(&client).await > 0);
    cluster.any_logged(RAISED, |line| line.contains(RAISED)).await;
    empty(&client).await;
    testkit::until("the alarms are disarmed", async || (alarms(&client).await == 0).then_some(())).await;
    // Another member's usage may still include the compacted data.
    testkit::until("writes are accepted again", async || put(&client, "after").await.ok()).await;
}

/// The refused put leaves far more than a twentieth of the quota free.
#[tokio::test]
async fn the_alarm_stays_until_space_is_freed() {
    let mut cluster = Cluster::start("quota-large-put", 1, &["--quota-backend-bytes", "390000"]).await;
    let client = cluster.client();
    fill(&client).await;
    for _ in 0..2 {
        // An early disarm would be proposed before most of these requests.
        for _ in 0..20 {
            assert_eq!(alarms(&client).await, 1);
        }
        cluster.crash_all();
        cluster.start_all();
        cluster.leader().await;
    }
    empty(&client).await;
    testkit::until("writes are accepted again", async || put(&client, "after").await.ok()).await;
}

#[tokio::test]
async fn the_alarm_stays_without_auto_disarm() {
    let flags = ["--quota-backend-bytes", "4000000", "--auto-disarm-nospace=false"];
    let cluster = Cluster::start("quota-by-hand", 1, &flags).await;
    let client = cluster.client();
    fill(&client).await;
    empty(&client).await;
    let refused = put(&client, "refused").await.expect_err("the alarm is active");
    assert!(refused.has_message("etcdserver: mvcc: database space exceeded"), "{refused}");
    let alarm = client.alarm_list().await.expect("a list").alarms.remove(0);
    let disarm = AlarmRequest { action: 2, member_id: alarm.member_id, alarm: alarm.alarm };
    client.alarm(disarm).await.expect("disarming passes");
    put(&client, "after").await.expect("there is space");
}

/// The alarm may be disarmed just after it has blocked a write. That does not mean that the quota is reached.
#[tokio::test]
async fn writers_do_not_raise_an_alarm_that_is_disarmed() {
    let mut cluster = Cluster::start("disarmed-under-load", 1, &[]).await;
    let load = Load::start(&cluster, "load", 64, &[0]);
    load.wait_for_writes(64).await;
    let (client, member_id) = (cluster.client(), cluster.id(0).await);
    for _ in 0..30 {
        for action in [1, 2] {
            let change = AlarmRequest { action, member_id, alarm: 1 };
            client.alarm(change).await.expect("alarms are changed at any time");
        }
        load.wait_for_writes(64).await;
    }
    load.stop().await;
    assert_eq!(alarms(&client).await, 0);
    assert!(!cluster.members[0].terminate().await.log.contains(RAISED), "usage is far below the quota");
}

#[tokio::test]
async fn the_alarm_of_a_removed_member_is_disarmed() {
    let mut cluster = Cluster::plan("quota-removed", 3, &[]);
    cluster.members[2].flags(&["--quota-backend-bytes", "2000000"]);
    cluster.start_all();
    cluster.make_leader(0).await;
    fill(&cluster.members[2].client()).await;
    let client = cluster.client_of(&[0, 1]);
    let id = cluster.id(2).await;
    let raised = client.alarm_list().await.expect("a list").alarms;
    assert_eq!(raised.iter().map(|alarm| alarm.member_id).collect::<Vec<_>>(), [id], "the others have space");
    testkit::until("the member is removed", async || client.member_remove(id).await.ok()).await;
    testkit::until("its alarm is disarmed", async || (alarms(&client).await == 0).then_some(())).await;
    put(&client, "after").await.expect("the remaining members have space");
}

#[tokio::test]
async fn history_is_compacted_automatically() {
    let cluster = Cluster::start("auto-compaction", 3, &["--auto-compaction-retention=1s"]).await;
    let client = cluster.client();
    let first = put(&client, "k").await.expect("a put");
    let past = RangeRequest { key: "k".into(), revision: first, ..RangeRequest::default() };
    testkit::until("the first revision is compacted", async || {
        put(&client, "k").await.expect("a put");
        client.range(past.clone()).await.err().map(|error| {
            assert!(error.to_string().contains("required revision has been compacted"), "{error}");
        })
    })
    .await;
}

#[tokio::test]
async fn a_downgrade_is_checked_begun_and_cancelled() {
    let cluster = Cluster::start("downgrade", 1, &[]).await;
    let channel = grpc::channel(&cluster.members[0]);
    testkit::until("the cluster version is set", async || {
        (cluster.members[0].status().await?.storage_version == "3.7.0").then_some(())
    })
    .await;
    let ask = async |action: i32, version: &str| {
        let request = DowngradeRequest { action, version: version.to_owned() };
        let answer = grpc::unary::<_, DowngradeResponse>(&channel, path::DOWNGRADE, request).await;
        answer.map(|answer| answer.version).map_err(|status| (status.code(), status.message().to_owned()))
    };
    let refused = |code, message: &str| Err((code, message.to_owned()));
    let (validate, enable, cancel) = (0, 1, 2);
    assert_eq!(ask(validate, "3.6").await, Ok("3.7".to_owned()));
    let wrong = refused(Code::InvalidArgument, "etcdserver: invalid downgrade target version");
    assert_eq!(ask(validate, "3.5").await, wrong);
    let malformed = refused(Code::InvalidArgument, "etcdserver: wrong downgrade target version format");
    assert_eq!(ask(enable, "x").await, malformed);
    assert_eq!(ask(7, "3.6").await, refused(Code::Unknown, "etcdserver: unknown method"));
    assert_eq!(ask(enable, "3.6.0").await, Ok("3.7".to_owned()));
    let running = refused(Code::FailedPrecondition, "etcdserver: cluster has a downgrade job in progress");
    testkit::until("the downgrade is in progress", async || {
        cluster.members[0].status().await?.downgrade_info.filter(|info| info.enabled).map(|_| ())
    })
    .await;
    let again = ask(validate, "3.6").await;
    assert!(again == running || again == wrong, "{again:?}");
    ask(cancel, "").await.expect("it is cancelled");
    let info = cluster.members[0].status().await.and_then(|status| status.downgrade_info).expect("its state");
    assert!(!info.enabled);
}

/// The stream has a point-in-time image, followed by its hash.
#[tokio::test]
async fn a_snapshot_is_streamed_with_its_hash() {
    let cluster = Cluster::start("snapshot", 1, &[]).await;
    let client = cluster.client();
    for number in 0..30 {
        put(&client, &format!("big/{number}")).await.expect("a put");
    }
    let channel = grpc::channel(&cluster.members[0]);
    let mut stream =
        grpc::stream::<_, SnapshotResponse>(&channel, path::SNAPSHOT, SnapshotRequest {}).await.expect("a stream");
    let (mut bytes, mut remaining) = (Vec::new(), None);
    while let Some(piece) = testkit::in_time("a response", stream.message()).await.expect("a piece") {
        assert!(remaining.is_none_or(|remaining| piece.remaining_bytes <= remaining), "it never grows");
        remaining = Some(piece.remaining_bytes);
        bytes.extend_from_slice(&piece.blob);
    }
    assert_eq!(remaining, Some(0));
    let (image, hash) = bytes.split_at(bytes.len() - 32);
    assert_eq!(Sha256::digest(image).as_slice(), hash);
    let reader = store::snapshot::Reader::open(&image).expect("an image of etcd");
    let mut rows = 0;
    let count = |_| {
        rows += 1;
        Ok(())
    };
    let facts = reader.rows(count).expect("its rows");
    assert_eq!((rows, facts.revision), (30, 31));
}
