//! The gRPC proxy in front of members that are down, hang, are learners, or have been restored.

use super::*;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use std::time::Duration;
use testkit::{command, put, put_request};

#[tokio::test]
async fn a_learner_serves_repeated_ranges_and_fails_no_write() {
    let mut cluster = Cluster::plan("proxy-learner", 2, &[]);
    cluster.start_first(1).await;
    let voter = cluster.members[0].client();
    put(&voter, "k", "v").await;
    voter.member_add_as_learner(vec![cluster.members[1].peer_url()]).await.expect("a learner");
    cluster.start_all();
    cluster.leader().await;
    let learner = &cluster.members[1];
    until("the learner has the key", async || (value(&learner.client(), "k").await == "v").then_some(())).await;

    let both = grpc_proxy(&cluster, &[]).await;
    let client = both.client();
    let write = put_request("other", "");
    until("the proxy has a connection to the voter", async || client.put(write.clone()).await.ok()).await;
    // A busy client would need a further connection.
    for _ in 0..20 {
        futures_util::future::join_all((0..2).map(|_| put(&client, "other", ""))).await;
    }
    let unreachable = format!(",127.0.0.1:{}", cluster.ports.port(8));
    for voter in ["", &unreachable] {
        let proxy = proxy_for(&cluster, learner.endpoint() + voter).await;
        for _ in 0..3 {
            assert_eq!(value(&proxy.client(), "k").await, "v");
        }
        let refused = proxy.client().put(put_request("k", "")).await;
        assert!(refused.expect_err("no voter").has_message("etcdserver: rpc not supported for learner"));
    }
}

#[tokio::test]
async fn a_cached_range_does_not_outlast_a_restore_to_the_same_revision() {
    let mut cluster = Cluster::start("proxy-restore", 1, &[]).await;
    let (proxy, backup) = (grpc_proxy(&cluster, &[]).await, cluster.directory.join("backup"));
    let member = &mut cluster.members[0];
    member.kill_when_durable().await;
    command::copy(&member.data, &backup);
    member.start();
    let revision = put(&member.client(), "k", "old").await;
    assert_eq!(value(&proxy.client(), "k").await, "old");

    member.crash();
    member.flags(&["--data-dir", &backup.to_string_lossy()]);
    member.start();
    assert_eq!(put(&member.client(), "k", "new").await, revision);
    assert_eq!(value(&proxy.client(), "k").await, "new");
    let keys = async || metric(&proxy, "/proxy/metrics", "etcd_grpc_proxy_cache_keys_total").await;
    until("the entry expires", async || (keys().await == 0).then_some(())).await;
}

const LEADER: [(&str, &str); 1] = [("hasleader", "true")];

/// These tests wait for the timeouts of the proxy.
#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn streams_wait_for_the_only_member() {
        let mut cluster = Cluster::start("proxy-down", 1, &[]).await;
        let (proxy, id) = (grpc_proxy(&cluster, &[]).await, lease(&cluster.client()).await);
        let (mut stream, _) = watch(&proxy, &LEADER, create("k")).await;
        cluster.crash_all();
        let mut renewals: Stream<_, LeaseKeepAliveResponse> =
            Stream::open(&proxy, path::LEASE_KEEP_ALIVE, &LEADER, LeaseKeepAliveRequest { id }).await;
        let early = tokio::time::timeout(Duration::from_secs(3), stream.try_next()).await;
        assert!(early.is_err(), "{early:?}");
        cluster.start_all();
        let revision = put(&cluster.client(), "k", "").await;
        assert_eq!(revisions_until(&mut stream, revision).await, [revision]);
        assert_eq!(renewals.next().await.ttl, 600);
    }

    #[tokio::test]
    async fn streams_leave_a_member_that_hangs() {
        let cluster = Cluster::start("proxy-hang", 3, &[]).await;
        let (leader, proxy) = (cluster.leader().await, grpc_proxy(&cluster, &[]).await);
        let (follower, direct) = (cluster.others(leader)[0], cluster.members[leader].client());
        let (member_id, renewal) = (cluster.id(follower).await, LeaseKeepAliveRequest { id: lease(&direct).await });
        let renew =
            async || Stream::<_, LeaseKeepAliveResponse>::open(&proxy, path::LEASE_KEEP_ALIVE, &[], renewal).await;
        let mut old = until("the follower serves a watch", async || {
            let (stream, created) = watch(&proxy, &LEADER, create("k")).await;
            (created.header?.member_id == member_id).then_some(stream)
        })
        .await;
        let mut renewals = until("the follower serves renewals", async || {
            let mut stream = renew().await;
            (stream.next().await.header?.member_id == member_id).then_some(stream)
        })
        .await;

        cluster.members[follower].pause();
        let start_revision = put(&direct, "k", "").await;
        let ids = [renewal.id, lease(&direct).await, lease(&direct).await];
        ids.iter().for_each(|&id| renewals.send(LeaseKeepAliveRequest { id }));
        // Each token has its own stream to a member.
        let begin = async |metadata| {
            let (mut renewals, metadata) = (renew().await, [metadata]);
            let (mut new, _) = watch(&proxy, &metadata, WatchCreateRequest { start_revision, ..create("k") }).await;
            assert_eq!(revisions_until(&mut new, start_revision).await, [start_revision]);
            assert_eq!(renewals.next().await.ttl, 600);
        };
        futures_util::future::join_all([LEADER[0], ("token", "a"), ("token", "b"), ("token", "c")].map(begin)).await;
        assert_eq!(revisions_until(&mut old, start_revision).await, [start_revision]);
        for id in ids {
            assert_eq!(renewals.next().await.id, id);
        }
    }

    /// A member of another cluster stands for one that is cut off from its peers.
    #[tokio::test]
    async fn a_watch_does_not_move_to_a_member_without_a_leader() {
        let labels = r#"grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream""#;
        let started = format!("grpc_server_started_total{{{labels}}}");
        let streams = async |member: &Member| metric(member, "/metrics", &started).await;
        let mut other = Cluster::start("proxy-cut-off", 2, &[]).await;
        other.members[1].crash();
        let (cut_off, cluster) = (&other.members[0], Cluster::start("proxy-stall", 1, &[]).await);
        let has_leader = async || metric(cut_off, "/metrics", "etcd_server_has_leader").await;
        until("the leader is lost", async || (has_leader().await == 0).then_some(())).await;
        cut_off.pause();
        let member = &cluster.members[0];
        let proxy = proxy_for(&cluster, format!("{},{}", member.endpoint(), cut_off.endpoint())).await;
        let (mut stream, _) = watch(&proxy, &[], create("k")).await;
        let before = streams(member).await;
        cut_off.signal(rustix::process::Signal::CONT);

        member.pause();
        until("the first round of probes has failed", async || (streams(cut_off).await >= 5).then_some(())).await;
        member.signal(rustix::process::Signal::CONT);
        let revision = put(&member.client(), "k", "").await;
        assert_eq!(revisions_until(&mut stream, revision).await, [revision]);
        assert_eq!(streams(member).await, before);
    }

    #[tokio::test]
    async fn a_moved_watch_outlasts_the_loss_of_the_leader() {
        let cluster = Cluster::start("proxy-moved", 3, &[]).await;
        let (leader, proxy) = (cluster.leader().await, grpc_proxy(&cluster, &["--debug"]).await);
        let (followers, direct) = (cluster.others(leader), cluster.members[leader].client());
        let member_id = cluster.id(followers[0]).await;
        let mut stream = until("a follower serves a watch", async || {
            let (stream, created) = watch(&proxy, &[], create("k")).await;
            (created.header?.member_id == member_id).then_some(stream)
        })
        .await;
        cluster.members[followers[0]].pause();
        put(&direct, "k", "").await;
        let is_at_leader = stream.next().await.header.expect("a header").member_id == cluster.id(leader).await;

        cluster.members[if is_at_leader { followers[1] } else { leader }].pause();
        proxy.logged("no leader").await;
        cluster.members.iter().for_each(|member| member.signal(rustix::process::Signal::CONT));
        let revision = put(&cluster.members[cluster.leader().await].client(), "k", "").await;
        assert_eq!(revisions_until(&mut stream, revision).await, [revision]);
    }

    #[tokio::test]
    async fn a_long_pause_of_the_only_member_ends_only_watches_that_require_a_leader() {
        let cluster = Cluster::start("proxy-pause", 1, &[]).await;
        let (proxy, direct) = (grpc_proxy(&cluster, &[]).await, cluster.client());
        let ids = [lease(&direct).await, lease(&direct).await, lease(&direct).await];
        let (mut strict, _) = watch(&proxy, &LEADER, create("k")).await;
        let (mut other, _) = watch(&proxy, &[], create("k")).await;
        cluster.members[0].pause();
        let mut renewals: Stream<_, LeaseKeepAliveResponse> =
            Stream::open(&proxy, path::LEASE_KEEP_ALIVE, &[], LeaseKeepAliveRequest { id: ids[0] }).await;
        ids[1..].iter().for_each(|&id| renewals.send(LeaseKeepAliveRequest { id }));
        let status = strict.try_next().await.expect_err("the stream ends");
        assert_eq!(status.message(), "grpc-proxy: no member answers; watch again");

        cluster.members[0].signal(rustix::process::Signal::CONT);
        for id in ids {
            assert_eq!(renewals.next().await.id, id);
        }
        let revision = put(&direct, "k", "").await;
        assert_eq!(revisions_until(&mut other, revision).await, [revision]);
    }

    /// A watch from a future revision gets no response to progress requests, and neither does a stream without watches.
    #[tokio::test]
    async fn a_quiet_member_keeps_its_streams() {
        let check = async |program| {
            let cluster = single("proxy-quiet", program, &[]).await;
            let proxy = grpc_proxy(&cluster, &[]).await;
            let (mut future, _) = watch(&proxy, &[], WatchCreateRequest { start_revision: 3, ..create("k") }).await;
            let (mut empty, _) =
                watch(&proxy, &LEADER, WatchCreateRequest { range_end: "a".into(), ..create("k") }).await;
            assert!(tokio::time::timeout(Duration::from_secs(5), empty.try_next()).await.is_err());
            let labels = r#"grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream""#;
            assert_eq!(metric(&proxy, "/metrics", &format!("grpc_server_started_total{{{labels}}}")).await, 2);
            empty.send(request(RequestUnion::CreateRequest(create("k"))));
            assert!(!empty.next().await.canceled);
            for _ in 0..2 {
                put(&cluster.client(), "k", "").await;
            }
            assert_eq!(revisions_until(&mut future, 3).await, [3]);
            assert_eq!(revisions_until(&mut empty, 3).await, [2, 3]);
        };
        let programs = [testkit::our_program(), testkit::etcd_3_5("etcd"), testkit::etcd_3_7("etcd")];
        futures_util::future::join_all(programs.map(check)).await;
    }
}
