//! etcd and Quorate members form one cluster. Each member leads in turn and is killed as leader. Every kind of request
//! goes through every member. All watchers receive the same events, and all members have the same hash at every checked
//! revision.

use crate::migration::cluster_version;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::downgrade_request::DowngradeAction;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, DowngradeRequest, DowngradeResponse, LeaseGrantRequest,
    LeaseTimeToLiveRequest, MemberListRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
};
use proto::methods::path;
use proto::mvccpb::Event;
use quorate_client::{Client, Watcher};
use std::collections::BTreeSet;
use std::path::PathBuf;
use testkit::load::{Load, expect_all};
use testkit::{Cluster, get_request, grpc, http1, put_request};

/// Sends every kind of request through this member. `tag` separates the keys of different rounds.
async fn one_of_each(client: &Client, tag: &str, lease: i64) {
    let found = async |key: String| {
        let range = get_request(key);
        let response = client.range(range).await.expect("a range");
        response.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned())
    };
    for number in 0..5 {
        client.put(put_request(format!("{tag}/key{number}"), format!("value{number}"))).await.expect("a put");
    }
    let two = DeleteRangeRequest {
        key: format!("{tag}/key3").into(),
        range_end: format!("{tag}/key5").into(),
        prev_kv: true,
    };
    let deleted = client.delete(two).await.expect("a delete");
    assert_eq!((deleted.deleted, deleted.prev_kvs.len()), (2, 2));
    let guard = Compare {
        key: format!("{tag}/key0").into(),
        target: CompareTarget::Value.into(),
        result: CompareResult::Equal.into(),
        target_union: Some(TargetUnion::Value("value0".into())),
        ..Compare::default()
    };
    let op = |request| RequestOp { request: Some(request) };
    let txn = TxnRequest {
        compare: vec![guard],
        success: vec![
            op(Request::RequestPut(put_request(format!("{tag}/key0"), "swapped"))),
            op(Request::RequestDeleteRange(DeleteRangeRequest {
                key: format!("{tag}/key1").into(),
                ..Default::default()
            })),
            op(Request::RequestRange(get_request(format!("{tag}/key2")))),
        ],
        failure: vec![op(Request::RequestPut(put_request(format!("{tag}/wrong"), String::new())))],
    };
    assert!(client.txn(txn.clone()).await.expect("a txn").succeeded);
    assert!(!client.txn(txn).await.expect("a txn").succeeded);
    assert_eq!(found(format!("{tag}/key0")).await.as_deref(), Some("swapped"));
    assert_eq!(found(format!("{tag}/key1")).await, None);

    client.lease_grant(LeaseGrantRequest { id: lease, ttl: 600 }).await.expect("a lease");
    client.put(PutRequest { lease, ..put_request(format!("{tag}/leased"), "with a lease") }).await.expect("a put");
    let renewed = client.lease_keep_alive_once(lease).await.expect("a renewal");
    assert_eq!((renewed.id, renewed.ttl), (lease, 600));
    let left =
        client.lease_time_to_live(LeaseTimeToLiveRequest { id: lease, keys: true }).await.expect("the remaining TTL");
    assert_eq!(left.keys, [format!("{tag}/leased")]);
    if lease % 2 == 0 {
        client.lease_revoke(lease).await.expect("a revocation");
        assert_eq!(found(format!("{tag}/leased")).await, None);
    }
}

/// One watcher of all keys on each member, with the events that it received.
struct Watchers(Vec<(Watcher, Vec<Event>)>);

impl Watchers {
    fn of(clients: &[Client]) -> Watchers {
        let everything = WatchCreateRequest {
            range_end: "\0".into(),
            start_revision: 2,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        Watchers(clients.iter().map(|client| (client.watch(everything.clone()), Vec::new())).collect())
    }

    /// Checks that all watchers received the same events up to this revision, without gaps.
    async fn agree(&mut self, revision: i64) {
        let last = |seen: &[Event]| seen.last().and_then(|event| event.kv.as_ref()).map_or(1, |kv| kv.mod_revision);
        for (watcher, seen) in &mut self.0 {
            while last(seen) < revision {
                let response = testkit::in_time("a response", watcher.recv()).await;
                seen.extend(response.expect("the watch is open").expect("the watch is open").events);
            }
        }
        let mut revisions: Vec<i64> =
            self.0[0].1.iter().flat_map(|event| &event.kv).map(|kv| kv.mod_revision).collect();
        assert!(revisions.is_sorted());
        revisions.dedup();
        assert_eq!(revisions, (2..=revision).collect::<Vec<_>>());
        for (number, (_, seen)) in self.0.iter().enumerate() {
            assert!(seen == &self.0[0].1, "members {number} and 0 sent different events");
        }
    }
}

/// The current revision, once this member has applied it.
async fn present(client: &Client) -> i64 {
    let range = RangeRequest { key: "any".into(), count_only: true, ..RangeRequest::default() };
    client.range(range).await.expect("a range").header.expect("a header").revision
}

/// All members have the same hash at each of these revisions, and the same leases.
async fn agree_at(clients: &[Client], revisions: &[i64]) {
    let mut leases = Vec::new();
    for client in clients {
        present(client).await;
        let listed = client.lease_list().await.expect("a list");
        leases.push(listed.leases.iter().map(|lease| lease.id).collect::<BTreeSet<_>>());
    }
    assert!(leases.iter().all(|listed| listed == &leases[0]), "{leases:?}");
    for &revision in revisions {
        let mut hashes = Vec::new();
        for client in clients {
            let hash = client.hash_kv(revision).await.expect("a hash");
            hashes.push((hash.hash, hash.compact_revision));
        }
        assert!(hashes.iter().all(|hash| hash == &hashes[0]), "at {revision}: {hashes:?}");
    }
}

/// Tests three members, of which `ours` run Quorate and the rest run etcd.
async fn three(title: &str, ours: usize) {
    let programs = (0..3).map(|number| if number < ours { testkit::our_program() } else { testkit::etcd_3_5("etcd") });
    let mut cluster = Cluster::plan_of(title, programs.collect(), &[]);
    cluster.start_all();
    cluster.leader().await;
    let clients: Vec<Client> = cluster.members.iter().map(|member| member.client()).collect();
    let mut watchers = Watchers::of(&clients);
    let mut lease = 100;
    for leader in 0..3 {
        cluster.make_leader(leader).await;
        let mut checked = Vec::new();
        for (number, client) in clients.iter().enumerate() {
            lease += 1;
            one_of_each(client, &format!("led by {leader} through {number}"), lease).await;
            checked.push(present(client).await);
        }
        watchers.agree(*checked.last().expect("three")).await;
        agree_at(&clients, &checked).await;
        // Compact once through each member, physically on the followers.
        for (number, client) in clients.iter().enumerate() {
            let revision = checked[number] - 1;
            client.compact(CompactionRequest { revision, physical: number != leader }).await.expect("a compaction");
            agree_at(&clients, &[0, revision + 1, *checked.last().expect("three")]).await;
        }
        // The loss of the leader loses no write. etcd 3.5.1 can skip an entry of its own log after SIGKILL, so it is paused.
        let load = Load::start(&cluster, &format!("after {leader}"), 2, &[0, 1, 2]);
        load.wait_for_writes(20).await;
        let lost = &mut cluster.members[leader];
        if leader < ours {
            lost.crash()
        } else {
            lost.pause()
        }
        load.wait_for_writes(50).await;
        if leader >= ours {
            lost.signal(rustix::process::Signal::CONT);
            lost.terminate().await;
        }
        lost.start();
        cluster.leader().await;
        load.wait_for_writes(20).await;
        let acknowledged = load.stop().await;
        for client in &clients {
            expect_all(client, &format!("after {leader}"), &acknowledged).await;
        }
        cluster.wait_until_consistent().await;
        let now = present(&clients[leader]).await;
        watchers.agree(now).await;
        agree_at(&clients, &[0, checked[2] + 1, (checked[2] + now) / 2, now]).await;
    }
    // All data survives a restart of all members.
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    let now = present(&clients[0]).await;
    agree_at(&clients, &[0, now - 1, now]).await;
}

#[tokio::test]
async fn one_of_ours_among_two_of_etcd() {
    three("mixed-one", 1).await;
}

#[tokio::test]
async fn two_of_ours_with_one_of_etcd() {
    three("mixed-two", 2).await;
}

/// A member that was down gets a snapshot from a leader of the other kind.
async fn snapshot(title: &str, ours: [bool; 3], from: usize, to: usize) {
    let program = |ours| if ours { testkit::our_program() } else { testkit::etcd_3_5("etcd") };
    let programs = ours.map(program).to_vec();
    let mut cluster = Cluster::plan_of(title, programs, &["--snapshot-count", "50"]);
    for member in cluster.members.iter_mut().filter(|member| member.program == testkit::our_program()) {
        member.flags(&["--snapshot-catchup-entries", "5"]);
    }
    cluster.start_all();
    cluster.make_leader(from).await;
    cluster.members[to].crash();
    let client = cluster.members[from].client();
    for number in 0..300 {
        client.put(put_request(format!("key{}", number % 40), format!("value{number}"))).await.expect("a put");
    }
    one_of_each(&client, "before", 33).await;
    // etcd keeps 5000 entries in memory for slow followers, regardless of flags. After a restart it has only those
    // since its last snapshot.
    cluster.crash_all();
    for member in cluster.others(to) {
        cluster.members[member].start();
    }
    cluster.make_leader(from).await;
    cluster.members[to].start();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    one_of_each(&cluster.members[to].client(), "after", 34).await;
    // The snapshot includes the membership.
    let members = cluster.members[to].client().member_list(MemberListRequest { linearizable: false }).await;
    let members = members.expect("a list").members;
    assert_eq!(members.len(), 3);
    for member in members {
        let named = cluster.members.iter().find(|one| one.name == member.name);
        let named = named.unwrap_or_else(|| panic!("no member is called {:?}", member.name));
        assert_eq!(member.peer_urls, [named.peer_url()]);
        // 3.5 sends the client URLs outside the database file.
        assert_eq!(member.client_urls, [named.client_url()]);
    }
    cluster.wait_until_consistent().await;
    cluster.members[to].logged("applied snapshot").await;
}

#[tokio::test]
async fn a_snapshot_from_etcd_to_ours() {
    snapshot("mixed-to-ours", [true, false, false], 1, 0).await;
}

#[tokio::test]
async fn a_snapshot_from_ours_to_etcd() {
    snapshot("mixed-to-etcd", [true, true, false], 0, 2).await;
}

/// A downgrade is enabled through an etcd member, carried out by a Quorate leader, and cancelled.
async fn downgrade(title: &str, real: PathBuf) {
    let programs = vec![testkit::our_program(), real.clone(), real];
    let mut cluster = Cluster::plan_of(title, programs, &[]);
    cluster.start_all();
    cluster.make_leader(0).await;
    // The cluster version is that of the oldest member.
    let real = cluster.members[1].status().await.expect("a status").version;
    let mut numbers = real.split('.').map(|number| number.parse::<u32>().expect("a number"));
    let (major, minor) = (numbers.next().expect("a major version"), numbers.next().expect("a minor version"));
    let (present, target) = (format!("{major}.{minor}.0"), format!("{major}.{}.0", minor - 1));
    let wait_for_version = async |version: &str| {
        for member in &cluster.members {
            testkit::until(version, async || (cluster_version(member).await == version).then_some(())).await;
        }
    };
    wait_for_version(&present).await;

    let enabled = async || http1::get(cluster.members[0].peer_port, "/downgrade/enabled").await.text();
    assert_eq!(enabled().await, "false");
    let follower = grpc::channel(&cluster.members[1]);
    let ask = async |action: DowngradeAction| {
        let asked = DowngradeRequest { action: action.into(), version: format!("{major}.{}", minor - 1) };
        let answer = grpc::unary::<_, DowngradeResponse>(&follower, path::DOWNGRADE, asked).await;
        // 3.5.1 applies the request but never responds.
        assert!(answer.is_ok() || minor < 6, "{answer:?}");
    };
    ask(DowngradeAction::Enable).await;
    assert_eq!(enabled().await, "true");
    if minor < 6 {
        // Members of 3.5 would exit on a lower cluster version.
        cluster.members[0].logged("invalid downgrade target").await;
        wait_for_version(&present).await;
    } else {
        wait_for_version(&target).await;
    }
    ask(DowngradeAction::Cancel).await;
    assert_eq!(enabled().await, "false");
    wait_for_version(&present).await;
    cluster.wait_until_consistent().await;
}

#[tokio::test]
async fn a_downgrade_beside_etcd_3_5_is_refused_while_ours_leads() {
    downgrade("mixed-downgrade-3.5", testkit::etcd_3_5("etcd")).await;
}

#[tokio::test]
async fn a_downgrade_beside_etcd_3_7_is_carried_out_while_ours_leads() {
    downgrade("mixed-downgrade-3.7", testkit::etcd_3_7("etcd")).await;
}
