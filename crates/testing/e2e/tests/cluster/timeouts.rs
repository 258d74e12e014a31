//! Requests whose leader is lost, and the errors for a failed leader transfer and a stopped member.

use crate::{SHORT, SHORT_ELECTION};
use proto::etcdserverpb::{MoveLeaderRequest, MoveLeaderResponse, PutResponse};
use proto::methods::path;
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use testkit::{Cluster, ELECTIONS, get_request, grpc, http1, put_request};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Status};

type Waiting = JoinHandle<Result<PutResponse, Status>>;

/// Starts a put in the background.
fn put(channel: &Channel) -> Waiting {
    let channel = channel.clone();
    let put = put_request("k", "");
    tokio::spawn(async move { grpc::unary(&channel, path::PUT, put).await })
}

/// Waits until this member has a pending proposal.
async fn is_pending(cluster: &Cluster, number: usize) {
    let port = cluster.members[number].client_port;
    testkit::until("a proposal is pending", async || {
        http1::get(port, "/metrics").await.text().contains("\netcd_server_proposals_pending 1\n").then_some(())
    })
    .await;
}

async fn outcome(waiting: Waiting) -> (Code, String) {
    match waiting.await.expect("no panic") {
        Ok(_) => (Code::Ok, String::new()),
        Err(status) => (status.code(), status.message().to_owned()),
    }
}

/// Pauses the leader and sends a put through a follower. Returns the cluster, both indexes and the pending put.
async fn lose(title: &str, count: u16, timing: &[&str]) -> (Cluster, [usize; 2], Waiting) {
    let cluster = Cluster::start(title, count, timing).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(leader)[0];
    let channel = grpc::channel(&cluster.members[follower]);
    assert_eq!(outcome(put(&channel)).await.0, Code::Ok, "all members are up");
    cluster.members[leader].pause();
    let waiting = put(&channel);
    (cluster, [leader, follower], waiting)
}

/// The member that received the request proposes it again to the next leader.
#[tokio::test]
async fn a_proposal_lost_with_the_leader_is_applied_once() {
    let (cluster, [leader, follower], waiting) = lose("timeout-leader", 3, &ELECTIONS).await;
    assert_eq!(outcome(waiting).await, (Code::Ok, String::new()));
    // The old leader's copy has no effect when it resumes.
    cluster.members[leader].signal(Signal::CONT);
    assert_eq!(versions(&cluster, follower).await, 2, "two puts were sent");
    assert_eq!(versions(&cluster, leader).await, 2);
}

/// A proposal is also applied once if the majority returns only after a while.
#[tokio::test]
async fn a_proposal_that_waits_for_a_majority_is_applied_once() {
    let (mut cluster, [leader, follower], waiting) = lose("timeout-links", 2, &SHORT).await;
    let begun = Instant::now();
    is_pending(&cluster, follower).await;
    cluster.members[leader].crash();
    tokio::time::sleep_until(begun + 3 * SHORT_ELECTION).await;
    cluster.members[leader].start();
    assert_eq!(outcome(waiting).await, (Code::Ok, String::new()));
    assert_eq!(versions(&cluster, follower).await, 2, "two puts were sent");
}

/// The key's version, as read through this member.
async fn versions(cluster: &Cluster, number: usize) -> i64 {
    let range = get_request("k");
    let read = cluster.members[number].client().range(range).await.expect("the cluster serves");
    read.kvs.first().map_or(0, |kv| kv.version)
}

#[tokio::test]
async fn a_transfer_to_a_paused_member_times_out() {
    let cluster = Cluster::start("timeout-transfer", 3, &ELECTIONS).await;
    let target = cluster.others(cluster.leader().await)[0];
    let request = MoveLeaderRequest { target_id: cluster.id(target).await };
    cluster.members[target].pause();
    let status = testkit::until("the leader has tried the transfer", async || {
        for other in cluster.others(target) {
            let channel = grpc::channel(&cluster.members[other]);
            let moved = grpc::unary::<_, MoveLeaderResponse>(&channel, path::MOVE_LEADER, request).await;
            let status = moved.expect_err("the transfer fails");
            if status.message() != "etcdserver: not leader" {
                return Some(status);
            }
        }
        None
    })
    .await;
    let message = "etcdserver: request timed out, leader transfer took too long";
    assert_eq!((status.code(), status.message()), (Code::Unknown, message));
    cluster.members[target].signal(Signal::CONT);
}

/// Stops a member with a pending put. Returns the error of the put.
async fn stop_with_a_pending_put() -> Status {
    let mut cluster = Cluster::start("timeout-stopped", 3, &ELECTIONS).await;
    cluster.members[1].crash();
    cluster.members[2].crash();
    let gone = async || (cluster.members[0].status().await?.leader == 0).then_some(());
    testkit::until("there is no leader", gone).await;
    let waiting = put(&grpc::channel(&cluster.members[0]));
    is_pending(&cluster, 0).await;
    cluster.members[0].signal(Signal::TERM);
    let status = waiting.await.expect("no panic").expect_err("there is no majority");
    assert_eq!(cluster.members[0].ended().await.status.signal(), Some(15));
    status
}

const STOPPED: (Code, &str) = (Code::Unavailable, "etcdserver: server stopped");

/// A request that is pending at shutdown fails. Its outcome is unknown.
#[tokio::test]
async fn pending_requests_fail_at_shutdown() {
    let status = stop_with_a_pending_put().await;
    // The member waits only 100 ms for its last responses. On a busy machine, the connection may close first.
    let is_closed = std::error::Error::source(&status).is_some();
    assert!(is_closed || (status.code(), status.message()) == STOPPED, "{status:?}");
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn pending_requests_are_answered_before_the_exit() {
        let status = stop_with_a_pending_put().await;
        assert_eq!((status.code(), status.message()), STOPPED);
    }
}
