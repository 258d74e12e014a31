//! Calls and streams that require a leader (`hasleader`) are refused immediately if there is none.

use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::methods::path;
use rustix::process::Signal;
use std::time::{Duration, Instant};
use testkit::{Cluster, ELECTIONS, grpc, put_request};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

fn get() -> RangeRequest {
    RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() }
}

fn watch() -> WatchCreateRequest {
    WatchCreateRequest { key: "k".into(), ..WatchCreateRequest::default() }
}

/// Sends five calls to a member without a leader. Returns their duration.
async fn refuse_without_a_leader() -> Duration {
    let mut cluster = Cluster::start("require-leader", 3, &ELECTIONS).await;
    let (client, channel) = (cluster.members[0].client(), grpc::channel(&cluster.members[0]));
    client.put(put_request("k", "before")).await.expect("a put");
    let served = async || grpc::requiring_leader(&channel, path::RANGE, get()).await.ok();
    let found: RangeResponse = testkit::until("a call is served while there is a leader", served).await;
    assert_eq!(found.count, 1);
    let mut watched = client.watch_stream(watch()).await.expect("a stream");
    let created = testkit::in_time("a response", watched.recv()).await;
    assert!(created.expect("the stream is open").expect("the stream is open").created);

    cluster.members[1].crash();
    cluster.members[2].crash();
    let gone = async || served().await.is_none().then_some(());
    testkit::until("the remaining member has no leader", gone).await;
    let begun = Instant::now();
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(watch())) };
    let refused: [Option<Status>; 5] = [
        grpc::requiring_leader::<_, RangeResponse>(&channel, path::RANGE, get()).await.err(),
        grpc::requiring_leader::<_, PutResponse>(&channel, path::PUT, put_request("k", "lost")).await.err(),
        grpc::requiring_leader::<_, LeaseLeasesResponse>(&channel, path::LEASE_LEASES, LeaseLeasesRequest {})
            .await
            .err(),
        grpc::requiring_leader::<_, WatchResponse>(&channel, path::WATCH, create).await.err(),
        grpc::requiring_leader::<_, LeaseKeepAliveResponse>(
            &channel,
            path::LEASE_KEEP_ALIVE,
            LeaseKeepAliveRequest { id: 7 },
        )
        .await
        .err(),
    ];
    for (number, status) in refused.into_iter().enumerate() {
        let status = status.unwrap_or_else(|| panic!("call {number} was answered"));
        assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"), "call {number}");
    }
    let took = begun.elapsed();

    // Other clients still get serializable reads, and keep their streams.
    let found: RangeResponse = grpc::unary(&channel, path::RANGE, get()).await.expect("it may be stale");
    assert_eq!(&found.kvs[0].value[..], b"before");
    cluster.members[1].start();
    cluster.leader().await;
    client.put(put_request("k", "after")).await.expect("a put");
    let response = testkit::in_time("a response", watched.recv()).await;
    let response = response.expect("the stream is open").expect("the stream is open");
    assert_eq!(&response.events[0].kv.as_ref().expect("a key").value[..], b"after");
    took
}

#[tokio::test]
async fn calls_that_require_a_leader_fail_immediately_without_one() {
    refuse_without_a_leader().await;
}

/// Opens a watch that requires a leader.
async fn watch_requiring_leader(channel: &Channel) -> Streaming<WatchResponse> {
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(watch())) };
    grpc::stream_requiring_leader(channel, path::WATCH, create).await.expect("a stream")
}

/// The Go client resumes a watch on another member after any error except "no leader".
#[tokio::test]
async fn shutdown_does_not_end_watches_with_no_leader() {
    let mut cluster = Cluster::start("require-leader-stop", 3, &[]).await;
    let leader = cluster.leader().await;
    // A follower, and then the leader.
    for chosen in [cluster.others(leader)[0], leader] {
        let channel = grpc::channel(&cluster.members[chosen]);
        let mut watches = Vec::new();
        for _ in 0..20 {
            let mut watching = watch_requiring_leader(&channel).await;
            let created = testkit::in_time("a response", watching.message()).await;
            assert!(created.expect("the stream is open").expect("the stream is open").created);
            watches.push(watching);
        }
        cluster.members[chosen].signal(Signal::TERM);
        for mut watching in watches {
            let ended = testkit::in_time("a response", watching.message()).await;
            let status = ended.expect_err("a watch ends with an error");
            assert_ne!(status.message(), "etcdserver: no leader");
        }
        cluster.members[chosen].ended().await;
    }
}

/// Clients resume their watches as soon as the leader's connections close, which is during the election.
#[tokio::test]
async fn a_watch_is_accepted_while_a_killed_leader_is_replaced() {
    let mut cluster = Cluster::start("require-leader-kill", 3, &["--election-timeout=3000"]).await;
    let leader = cluster.leader().await;
    let [remaining, paused] = cluster.others(leader)[..] else { unreachable!() };
    let channel = grpc::channel(&cluster.members[remaining]);
    cluster.members[remaining].client().put(put_request("k", "before")).await.expect("a put");
    // The election cannot end without this member.
    cluster.members[paused].signal(Signal::STOP);
    cluster.members[leader].crash();
    let gone = async || (cluster.members[remaining].status().await?.leader == 0).then_some(());
    testkit::until("the member has no leader", gone).await;
    let mut watching = watch_requiring_leader(&channel).await;
    cluster.members[paused].signal(Signal::CONT);
    let created = testkit::in_time("a response", watching.message()).await;
    assert!(created.expect("the stream is open").expect("the stream is open").created);
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn refusals_do_not_wait_for_a_leader() {
        testkit::assert_in_time("the refusals", refuse_without_a_leader().await, Duration::from_secs(3));
    }
}
