//! A replica serves clients like a follower, and never counts towards a quorum or takes the place of a learner.

use crate::proxies::metric;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{self as pb, MemberListRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use proto::methods::path;
use rustix::process::Signal;
use serde_json::Value;
use std::path::PathBuf;
use testkit::manual::{Page, advised};
use testkit::{Cluster, ELECTIONS, get_request, grant_lease, grpc, http1, in_time, put, put_request, until};

const GUIDE: &str = "replicas.md";
const FLAGS: [&str; 4] =
    ["--auto-promote-learners", "--auto-rejoin", "--auto-rejoin-interval=100ms", "--bcrypt-cost=4"];

/// Starts the first of `count` members as the only voter.
async fn start(title: &str, count: u16) -> (Cluster, Page) {
    let mut cluster = Cluster::plan(title, count, &[&FLAGS[..], &ELECTIONS].concat());
    cluster.start_first(1).await;
    let page = Page::named(GUIDE, &cluster);
    (cluster, page)
}

/// Starts a member that was added. Its settings name no other member than the first.
async fn join(cluster: &mut Cluster, number: usize) {
    let pairs = [0, number].map(|it| cluster.members[it].pair()).join(",");
    cluster.members[number].flags(&["--initial-cluster", &pairs]);
    cluster.members[number].start();
    cluster.leader().await;
}

async fn add_replica(cluster: &mut Cluster, number: usize) {
    let urls = vec![cluster.members[number].peer_url()];
    cluster.members[0].client().member_add_as_replica(urls).await.expect("a replica");
    join(cluster, number).await;
}

/// The members as the first one lists them.
async fn members(cluster: &Cluster) -> Vec<pb::Member> {
    cluster.members[0].client().member_list(MemberListRequest { linearizable: true }).await.expect("a list").members
}

async fn replicas(cluster: &Cluster) -> Vec<u64> {
    members(cluster).await.iter().filter(|it| it.is_replica()).map(|it| it.id).collect()
}

async fn is_ready(cluster: &Cluster, number: usize) -> bool {
    http1::get(cluster.members[number].client_port, "/readyz").await.status.is_success()
}

#[tokio::test]
async fn a_client_needs_no_other_endpoint_than_a_replica() {
    let (mut cluster, page) = start("replica-serves", 2).await;
    let added = page.run(&page.commands("Add a replica by hand")[0].replace("10.0.1.1", "10.0.0.2")).await;
    assert!(added.contains("added as replica"), "{added}");
    join(&mut cluster, 1).await;
    assert!(is_ready(&cluster, 1).await);

    let [voter, replica] = [0, 1].map(|number| cluster.members[number].client());
    let create = WatchCreateRequest { key: "key".into(), ..WatchCreateRequest::default() };
    let mut watch = replica.watch_stream(create).await.expect("a stream");
    in_time("the watch is created", watch.recv()).await.expect("a response");
    for writer in [&voter, &replica].repeat(10) {
        let revision = put(writer, "key", "").await;
        assert_eq!(replica.range(get_request("key")).await.expect("a read").kvs[0].mod_revision, revision);
        let response = in_time("an event", watch.recv()).await.expect("a response").expect("the watch is open");
        assert_eq!(response.events[0].kv.as_ref().expect("a key").mod_revision, revision);
    }

    grant_lease(&replica, 7, 600).await;
    assert_eq!(replica.lease_keep_alive_once(7).await.expect("a renewal").ttl, 600);

    let session = "export ETCDCTL_ENDPOINTS=10.0.0.2:2379
        etcdctl user add root:secret; etcdctl auth enable
        export ETCDCTL_USER=root:secret
        etcdctl lock name -- etcdctl put key locked; etcdctl snapshot save backup.db; etcdctl doctor";
    let output = page.run(session).await;
    assert!(output.contains("replica") && !output.contains("learner"), "{output}");
}

#[tokio::test]
async fn replicas_are_not_promoted_and_leave_the_place_of_a_learner_free() {
    let (mut cluster, page) = start("replica-stays", 4).await;
    add_replica(&mut cluster, 1).await;
    add_replica(&mut cluster, 2).await;
    let ids = replicas(&cluster).await;
    assert_eq!(ids.len(), 2);

    let client = cluster.members[0].client();
    client.member_add_as_learner(vec![cluster.members[3].peer_url()]).await.expect("a learner");
    let second = client.member_add_as_learner(vec!["http://127.0.0.1:1".to_owned()]).await.expect_err("the limit");
    assert!(second.has_message("etcdserver: too many learner members in cluster"), "{second}");

    // The replicas have been ready for longer than this learner.
    join(&mut cluster, 3).await;
    until("the learner is promoted", async || (!cluster.members[3].status().await?.is_learner).then_some(())).await;
    assert_eq!(replicas(&cluster).await, ids);

    let voters = [0, 3].map(|number| cluster.members[number].pair()).join(",");
    page.run(&format!("etcdctl member resize {voters}")).await;
    assert_eq!(replicas(&cluster).await, ids);

    let mistaken = [0, 1].map(|number| cluster.members[number].pair()).join(",");
    let refusal = page.try_run(&format!("etcdctl member resize {mistaken}")).await.expect_err("a voter would leave");
    assert!(refusal.contains("It is a replica"), "{refusal}");

    // An operator can still promote one.
    let promote = format!("etcdctl member promote {:x}", ids[0]);
    until("the replica is promoted", async || page.try_run(&promote).await.ok()).await;
    assert_eq!(replicas(&cluster).await, ids[1..]);
}

#[tokio::test]
async fn a_replica_that_is_cut_off_is_not_ready_and_ends_the_watches_that_need_a_leader() {
    let (mut cluster, _) = start("replica-cut-off", 2).await;
    add_replica(&mut cluster, 1).await;
    let channel = grpc::channel(&cluster.members[1]);
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest::default())) };
    let mut watch = grpc::stream_requiring_leader::<_, WatchResponse>(&channel, path::WATCH, create).await.unwrap();
    in_time("the watch is created", watch.message()).await.expect("a response");

    // The connections stay open, so only the silence tells the replica.
    cluster.members[0].signal(Signal::STOP);
    let ended = in_time("the watch ends", watch.message()).await.expect_err("there is no leader");
    assert_eq!(ended.message(), "etcdserver: no leader");
    assert!(!is_ready(&cluster, 1).await);

    cluster.members[0].signal(Signal::CONT);
    until("the replica is ready again", async || is_ready(&cluster, 1).await.then_some(())).await;
}

#[tokio::test]
async fn the_leader_tells_what_a_replica_lacks_also_while_it_is_down() {
    let (mut cluster, page) = start("replica-lag", 2).await;
    add_replica(&mut cluster, 1).await;
    let lag = async || {
        let output = page.run("etcdctl doctor -w json 2>/dev/null || true").await;
        let lag = serde_json::from_str::<Value>(&output).ok()?["members"][1]["replica_lag"].take();
        Some((lag["revisions"].as_u64()?, lag["seconds"].as_f64()?))
    };
    until("the lag is measured", async || lag().await.filter(|it| *it == (0, 0.0))).await;

    cluster.members[1].crash();
    for _ in 0..5 {
        put(&cluster.members[0].client(), "key", "").await;
    }
    until("the lag grows", async || lag().await.filter(|(revisions, seconds)| *revisions == 5 && *seconds >= 1.0))
        .await;
    let label = format!("{{replica=\"{}\"}}", cluster.members[1].name);
    let gauge =
        async |unit| metric(&cluster.members[0], "/metrics", &format!("quorate_replica_lag_{unit}{label}")).await;
    assert_eq!(gauge("revisions").await, 5);
    assert!(gauge("seconds").await >= 1);

    let report = page.run("etcdctl doctor || true").await;
    assert!(report.contains("unreachable (replica)") && report.contains("its lag is 5 revisions"), "{report}");
    assert!(!report.contains("CRITICAL"), "{report}");

    cluster.members[0].terminate().await;
    cluster.members[0].start();
    let is_unknown = async || page.run("etcdctl doctor || true").await.contains("unknown for").then_some(());
    until("a restarted leader does not take the replica for current", is_unknown).await;

    cluster.members[1].start();
    until("the replica has caught up", async || lag().await.filter(|it| *it == (0, 0.0))).await;
}

#[tokio::test]
async fn a_replica_that_has_lost_its_data_returns_as_a_replica() {
    let (mut cluster, page) = start("replica-lost", 2).await;
    add_replica(&mut cluster, 1).await;
    let revision = put(&cluster.members[0].client(), "key", "").await;

    for is_replaced_by_hand in [false, true] {
        let old = cluster.id(1).await;
        cluster.members[1].crash();
        std::fs::remove_dir_all(&cluster.members[1].data).expect("the data exists");
        if is_replaced_by_hand {
            let replace = format!("etcdctl member replace {old:x} http://10.0.0.2:2380");
            page.run(&replace).await;
            let repeated = page.try_run(&replace).await.expect_err("it is gone");
            assert!(!repeated.contains("promote"), "{repeated}");
        }

        cluster.members[1].start();
        cluster.leader().await;
        assert_ne!(cluster.id(1).await, old);
        assert_eq!(replicas(&cluster).await, [cluster.id(1).await]);
        let found = cluster.members[1].client().range(get_request("key")).await.expect("a read");
        assert_eq!(found.kvs[0].mod_revision, revision);
    }
}

#[tokio::test]
async fn the_replacement_of_a_replica_is_finished_as_advised() {
    let mut cluster = Cluster::plan("replica-replaced", 3, &ELECTIONS);
    cluster.start_all();
    cluster.make_leader(0).await;
    let page = Page::named(GUIDE, &cluster);
    let add = "etcdctl member add r1 --replica --peer-urls=http://127.0.0.1:1";
    until("a replica is added", async || page.try_run(add).await.ok()).await;
    let replace = |id: u64| format!("etcdctl member replace {id:x} http://127.0.0.1:2");

    // At other URLs, the old one stays until the operator removes it.
    let first = replicas(&cluster).await[0];
    let output = page.run(&replace(first)).await;
    assert_eq!(replicas(&cluster).await.len(), 2);
    page.run(advised(&output, "member remove")).await;
    let second = replicas(&cluster).await[0];
    assert_ne!(second, first);

    // At the same URLs, it leaves first. The new one is refused while a voter is down.
    cluster.members[2].crash();
    let refusal = page.try_run(&replace(second)).await.expect_err("a voter is down");
    cluster.members[2].start();
    until("the new replica is added", async || page.try_run(advised(&refusal, "member add")).await.ok()).await;
    assert!(matches!(replicas(&cluster).await[..], [third] if third != second));
}

#[tokio::test]
async fn only_the_quota_of_the_leader_stops_the_writes_of_all() {
    let mut cluster =
        Cluster::plan("replica-quota", 2, &["--quota-backend-bytes=1000000", "--auto-disarm-nospace=false"]);
    cluster.members[1].flags(&["--quota-backend-bytes=100000"]);
    cluster.start_first(1).await;
    let page = Page::named(GUIDE, &cluster);
    add_replica(&mut cluster, 1).await;

    let replica = cluster.members[1].client();
    for (bytes, has_alarm) in [(200_000, false), (1_100_000, true)] {
        let refusal = replica.put(put_request("key", vec![0; bytes])).await.expect_err("it exceeds a quota");
        assert!(refusal.has_message("etcdserver: mvcc: database space exceeded"), "{refusal}");
        assert_eq!(page.run("etcdctl alarm list").await.contains("NOSPACE"), has_alarm, "{bytes}");
    }
}

/// The second of three voters runs `program`. Neither it nor its peer adds a replica.
async fn expect_refusal_beside(title: &str, program: PathBuf, reason: &str) {
    let ours = testkit::our_program;
    let mut cluster = Cluster::plan_of(title, vec![ours(), program, ours()], &[]);
    cluster.start_all();
    cluster.leader().await;
    let page = Page::named(GUIDE, &cluster);

    for (number, reason) in [(1, reason), (2, "this endpoint runs etcd, or a build of Quorate without replicas")] {
        let add =
            format!("etcdctl --endpoints 10.0.0.{number}:2379 member add r --replica --peer-urls http://127.0.0.1:1");
        // A new cluster refuses every addition for five seconds.
        let refusal = async || Some(page.try_run(&add).await.expect_err("a refusal")).filter(|it| it.contains(reason));
        until(reason, refusal).await;
    }
    assert_eq!(members(&cluster).await.len(), 3);
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn an_etcd_that_joins_later_replays_no_addition_beyond_its_limit() {
        let programs = vec![testkit::our_program(), testkit::etcd_3_7("etcd")];
        let mut cluster = Cluster::plan_of("replica-replay", programs, &ELECTIONS);
        cluster.start_first(1).await;
        let client = cluster.members[0].client();
        let replica = client.member_add_as_replica(vec!["http://127.0.0.1:1".to_owned()]).await.expect("a replica");
        let learner = client.member_add_as_learner(vec!["http://127.0.0.1:2".to_owned()]).await.expect("a learner");
        for added in [replica, learner] {
            client.member_remove(added.member.expect("a member").id).await.expect("a removal");
        }

        client.member_add_as_learner(vec![cluster.members[1].peer_url()]).await.expect("a learner");
        join(&mut cluster, 1).await;
        let log = cluster.members[1].terminate().await.log;
        assert!(log.contains("restored snapshot"), "{log}");
    }

    #[tokio::test]
    async fn no_replica_is_added_beside_etcd() {
        expect_refusal_beside("replica-etcd", testkit::etcd_3_7("etcd"), "runs etcd (switch it").await;
    }
}

#[cfg(feature = "all")]
mod with_tools {
    #[tokio::test]
    async fn no_replica_is_added_beside_the_released_build() {
        super::expect_refusal_beside("replica-released", testkit::released("etcd"), "without replicas (upgrade").await;
    }
}
