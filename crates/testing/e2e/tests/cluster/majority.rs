//! Without a majority, a member serves neither writes nor linearizable reads, but still serves local reads. It recovers
//! automatically when the majority returns.

use proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutResponse,
    RangeRequest, RangeResponse,
};
use proto::methods::path;
use std::time::{Duration, Instant};
use testkit::{Cluster, ELECTION, ELECTIONS, grpc, put_request};
use tonic::Code;

/// As in etcd: five seconds plus two election timeouts.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5).saturating_add(ELECTION.saturating_mul(2));
/// Allows for the round trip and a coarse clock.
const SLACK: Duration = Duration::from_millis(500);

fn get(key: &'static str, serializable: bool) -> RangeRequest {
    RangeRequest { key: key.into(), serializable, ..RangeRequest::default() }
}

/// The durations of requests to a member without a majority.
struct Took {
    write: Duration,
    linearizable: Duration,
    serializable: Duration,
}

/// `leads`: whether the surviving member was the leader.
async fn lose_the_majority(title: &str, leads: bool) -> Took {
    // Only the survivor has short timeouts. As a follower, it cannot depose a stable leader.
    let survivor = if leads { 0 } else { 2 };
    let mut cluster = Cluster::plan(title, 3, &[]);
    cluster.members[survivor].flags(&ELECTIONS);
    cluster.start_all();
    cluster.make_leader(0).await;
    cluster.members[survivor].client().put(put_request("before", "value")).await.expect("all members are up");

    let lost = cluster.others(survivor);
    lost.iter().for_each(|&number| cluster.members[number].crash());
    let channel = grpc::channel(&cluster.members[survivor]);
    let begun = Instant::now();
    let write = async {
        let answer = grpc::unary::<_, PutResponse>(&channel, path::PUT, put_request("lost", "value")).await;
        (answer.map(drop), begun.elapsed())
    };
    let read = async {
        let answer = grpc::unary::<_, RangeResponse>(&channel, path::RANGE, get("before", false)).await;
        (answer.map(drop), begun.elapsed())
    };
    let stale = async {
        let answer = grpc::unary::<_, RangeResponse>(&channel, path::RANGE, get("before", true)).await;
        (answer, begun.elapsed())
    };
    let renewal = async {
        let mut answers: tonic::Streaming<LeaseKeepAliveResponse> =
            grpc::stream(&channel, path::LEASE_KEEP_ALIVE, LeaseKeepAliveRequest { id: 7 }).await?;
        answers.message().await
    };
    let time_to_live = grpc::unary::<_, LeaseTimeToLiveResponse>(
        &channel,
        path::LEASE_TIME_TO_LIVE,
        LeaseTimeToLiveRequest { id: 7, keys: false },
    );
    let (write, read, stale, renewal, time_to_live) = tokio::join!(write, read, stale, renewal, time_to_live);
    if !leads {
        // Only a leader knows lease deadlines, and there is none.
        for status in [renewal.expect_err("a renewal"), time_to_live.expect_err("the remaining TTL")] {
            assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"));
        }
    }
    let durations = Took { write: write.1, linearizable: read.1, serializable: stale.1 };
    for (what, (answer, took)) in [("write", write), ("linearizable read", read)] {
        let status = answer.expect_err(what);
        assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: request timed out"), "{what}");
        assert!(took >= REQUEST_TIMEOUT - SLACK, "the {what} timed out after {took:?}");
    }
    assert_eq!(stale.0.expect("a serializable read needs no quorum").kvs[0].value, "value");
    let status = cluster.members[survivor].status().await.expect("a status needs no quorum");
    assert_eq!((status.leader, status.errors), (0, vec!["etcdserver: no leader".to_owned()]));

    let leases = cluster.members[survivor].client().lease_list().await.expect("a list needs no quorum");
    assert_eq!(leases.leases, []);

    // A request sent before the majority returns succeeds afterwards.
    let client = cluster.members[survivor].client();
    let waiting = tokio::spawn(async move { client.range(get("before", false)).await });
    cluster.members[lost[0]].start();
    let answer = testkit::in_time("a response", waiting).await.expect("no panic");
    assert_eq!(answer.expect("the majority is back").kvs[0].value, "value");
    cluster.members[survivor].client().put(put_request("after", "value")).await.expect("the majority is back");
    cluster.members[lost[1]].start();
    cluster.leader().await;
    for member in &cluster.members {
        let found = member.client().range(get("after", false)).await.expect("all members are up");
        assert_eq!(found.count, 1);
    }
    cluster.wait_until_consistent().await;
    durations
}

#[tokio::test]
async fn a_follower_without_its_majority() {
    lose_the_majority("majority-follower", false).await;
}

#[tokio::test]
async fn a_leader_without_its_majority() {
    lose_the_majority("majority-leader", true).await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn requests_without_a_majority_end_in_time() {
        for leads in [false, true] {
            let took = lose_the_majority("majority-timed", leads).await;
            testkit::assert_in_time("the write", took.write, REQUEST_TIMEOUT + SLACK);
            testkit::assert_in_time("the linearizable read", took.linearizable, REQUEST_TIMEOUT + SLACK);
            testkit::assert_in_time("the serializable read", took.serializable, Duration::from_secs(1));
        }
    }
}
