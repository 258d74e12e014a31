//! Among three voters, a follower's read or renewal involves only that follower and the leader.
//!
//! A read round sends a heartbeat to every member, so the tests count what the leader sends to the third one.

use crate::proxies::metric;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use proto::methods::path;
use quorate_client::Client;
use testkit::{Cluster, get_request, grpc, put_request, until};

const LEASE: i64 = 7;
const TTL: i64 = 600;
/// The requests of one attempt. Regular heartbeats can spoil an attempt, so the tests repeat it.
const REQUESTS: usize = 4;

/// Member 0 must lead. Returns the bytes that it sends to member 2 during `work`.
async fn sent_to_third(cluster: &Cluster, work: impl Future<Output = ()>) -> i64 {
    let name = format!("etcd_network_peer_sent_bytes_total{{To=\"{:x}\"}}", cluster.id(2).await);
    let before = metric(&cluster.members[0], "/metrics", &name).await;
    work.await;
    metric(&cluster.members[0], "/metrics", &name).await - before
}

/// Starts the cluster with member 0 as its leader, and grants the lease.
pub async fn start(mut cluster: Cluster) -> Cluster {
    cluster.start_all();
    cluster.make_leader(0).await;
    cluster.members[0].client().lease_grant(LeaseGrantRequest { id: LEASE, ttl: TTL }).await.expect("a lease");
    cluster
}

async fn read(client: &Client) -> i64 {
    let response = client.range(get_request("key")).await.expect("a read");
    response.header.expect("a header").revision
}

/// Sends all renewals at once, on one stream.
async fn renew(cluster: &Cluster, member: usize, count: usize) {
    let requests = futures_util::stream::iter(vec![LeaseKeepAliveRequest { id: LEASE }; count]);
    let channel = grpc::channel(&cluster.members[member]);
    let mut responses = grpc::bidi(&channel, path::LEASE_KEEP_ALIVE, tonic::Request::new(requests)).await.unwrap();

    for _ in 0..count {
        let response: LeaseKeepAliveResponse = responses.message().await.unwrap().expect("a response");
        assert_eq!(response.ttl, TTL);
    }
}

/// Member 1 reads what the leader has just acknowledged, and needs no round for it.
pub async fn expect_reads_without_a_round(cluster: &Cluster) {
    let [leader, follower] = [0, 1].map(|number| cluster.members[number].client());
    for _ in 0..50 {
        let written = leader.put(put_request("key", "")).await.expect("a put");
        assert_eq!(read(&follower).await, written.header.expect("a header").revision);
    }

    let reads = async || {
        for _ in 0..REQUESTS {
            read(&follower).await;
        }
    };
    until("reads cause no heartbeat", async || (sent_to_third(cluster, reads()).await == 0).then_some(())).await;
}

#[tokio::test]
async fn a_follower_of_three_reads_and_renews_without_a_round() {
    let cluster = start(Cluster::plan("no-round", 3, &[])).await;
    expect_reads_without_a_round(&cluster).await;

    let has_no_round = async || (sent_to_third(&cluster, renew(&cluster, 1, REQUESTS)).await == 0).then_some(());
    until("renewals cause no heartbeat", has_no_round).await;
}

/// Once the user root exists, a renewal also needs a round for the check of its permission.
#[tokio::test]
async fn renewals_that_arrive_together_share_the_round_of_their_permission() {
    let cluster = start(Cluster::plan("shared-round", 3, &[])).await;
    let client = cluster.members[0].client();
    client.user_add("root", "secret").await.unwrap();

    let hundred_rounds = async {
        for _ in 0..100 {
            read(&client).await;
        }
    };
    let bytes = sent_to_third(&cluster, hundred_rounds).await;
    let has_few_rounds = async || (sent_to_third(&cluster, renew(&cluster, 0, 64)).await < bytes / 10).then_some(());
    until("64 renewals take fewer than 10 rounds", has_few_rounds).await;
}
