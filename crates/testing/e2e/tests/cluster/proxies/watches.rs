//! Watches and renewals through the gRPC proxy.

use super::*;
use crate::SHORT;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, WatchProgressRequest};
use testkit::{put, put_request};

const MEMBER_WATCHERS: &str = "etcd_debugging_mvcc_watcher_total";

#[tokio::test]
async fn watchers_of_one_range_share_a_watcher_of_the_member() {
    let cluster = Cluster::start("proxy-coalescing", 1, &[]).await;
    let (proxy, member) = (grpc_proxy(&cluster, &[]).await, &cluster.members[0]);
    let first = put(&proxy.client(), "k", "1").await;
    let (mut live, _) = watch(&proxy, &[], WatchCreateRequest { watch_id: 7, ..create("k") }).await;
    let (mut past, _) = watch(&proxy, &[], WatchCreateRequest { start_revision: first, ..create("k") }).await;
    let (mut future, _) = watch(&proxy, &[], WatchCreateRequest { start_revision: first + 2, ..create("k") }).await;
    let coalescing = async || metric(&proxy, "/proxy/metrics", "etcd_grpc_proxy_watchers_coalescing_total").await;
    let counts = async || (metric(member, "/metrics", MEMBER_WATCHERS).await, coalescing().await);
    until("one watcher serves three", async || (counts().await == (1, 2)).then_some(())).await;

    put(&proxy.client(), "k", "2").await;
    let last = put(&proxy.client(), "k", "3").await;
    assert_eq!(live.next().await.watch_id, 7);
    assert_eq!(revisions_until(&mut past, last).await, [first, first + 1, last]);
    assert_eq!(revisions_until(&mut future, last).await, [last]);

    let other = put(&proxy.client(), "other", "").await;
    until("the progress is reported", async || {
        past.send(request(RequestUnion::ProgressRequest(WatchProgressRequest {})));
        let progress = past.next().await;
        (progress.watch_id == -1 && progress.header?.revision == other).then_some(())
    })
    .await;
    drop((live, past, future));
    until("no watcher remains", async || (counts().await == (0, 0)).then_some(())).await;
}

/// Each member is killed once while puts continue, so the proxy loses every stream that it has.
async fn kill_each_member(mut cluster: Cluster) {
    let proxy = grpc_proxy(&cluster, &[]).await;
    let client = proxy.client();
    let id = cluster.client().lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    let mut renewals: Stream<_, LeaseKeepAliveResponse> =
        Stream::open(&proxy, path::LEASE_KEEP_ALIVE, &[], LeaseKeepAliveRequest { id }).await;
    let start_revision = put(&cluster.client(), "k", "").await;
    let mut streams = Vec::new();
    // A put in flight fails with its member. At etcd it may then take seconds to time out.
    let try_put = async || Some(client.put(put_request("k", "")).await.ok()?.header?.revision);
    let puts = async {
        loop {
            try_put().await;
        }
    };
    let kills = async {
        for number in 0..3 {
            streams.push(watch(&proxy, &[], WatchCreateRequest { start_revision, ..create("k") }).await.0);
            assert_eq!(renewals.next().await.ttl, 600);
            until("a put succeeds", try_put).await;
            cluster.members[number].crash();
            cluster.leader().await;
            renewals.send(LeaseKeepAliveRequest { id });
            cluster.members[number].start();
            cluster.leader().await;
        }
    };
    tokio::select! {
        () = puts => {}
        () = kills => {}
    }
    assert_eq!(renewals.next().await.ttl, 600);
    let last = until("a put succeeds", try_put).await;
    assert!(last > start_revision + 3);
    for stream in &mut streams {
        let revisions = revisions_until(stream, last).await;
        assert_eq!(revisions, (start_revision..=revisions[revisions.len() - 1]).collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn no_event_is_missed_or_repeated_when_members_are_killed() {
    kill_each_member(Cluster::start("proxy-kills", 3, &testkit::ELECTIONS).await).await;
}

#[tokio::test]
async fn a_stream_that_requires_a_leader_ends_without_one() {
    let mut cluster = Cluster::start("proxy-leader", 3, &SHORT).await;
    let proxy = grpc_proxy(&cluster, &[]).await;
    let (mut strict, _) = watch(&proxy, &[("hasleader", "true")], create("k")).await;
    cluster.members[..2].iter_mut().for_each(Member::crash);
    let status = strict.try_next().await.expect_err("the stream ends");
    assert_eq!((status.code(), status.message()), (tonic::Code::Unavailable, "etcdserver: no leader"));
}

#[tokio::test]
async fn clients_that_do_not_read_delay_no_other_and_take_bounded_memory() {
    const VALUES: i64 = 160;
    let cluster = Cluster::start("proxy-slow", 1, &[]).await;
    let (proxy, direct) = (grpc_proxy(&cluster, &[]).await, cluster.client());
    let (mut slow, _) = watch(&proxy, &[], create("k")).await;
    let (mut fast, _) = watch(&proxy, &[], create("k")).await;
    let before = proxy.memory_bytes("RssAnon");
    for _ in 0..VALUES {
        let revision = put(&direct, "k", vec![0; 512 << 10]).await;
        assert_eq!(revisions_until(&mut fast, revision).await, [revision]);
    }
    let grown = proxy.memory_bytes("RssAnon").saturating_sub(before);
    assert!(grown < 32 << 20, "{grown} bytes for 80 MiB of unread events");
    assert_eq!(revisions_until(&mut slow, VALUES + 1).await, (2..=VALUES + 1).collect::<Vec<_>>());
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn no_event_is_missed_or_repeated_when_members_of_etcd_are_killed() {
        for program in [testkit::etcd_3_5("etcd"), testkit::etcd_3_7("etcd")] {
            let mut cluster = Cluster::plan_of("proxy-kills-etcd", vec![program; 3], &testkit::ELECTIONS);
            cluster.start_all();
            cluster.leader().await;
            kill_each_member(cluster).await;
        }
    }
}
