//! Locks and elections have one holder at a time, in arrival order. A cancelled waiter leaves nothing behind.

use prost::Message;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::{CompactionRequest, LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest};
use proto::methods::path;
use proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ProclaimResponse,
    ResignRequest, ResignResponse,
};
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use quorate_client::{Client, Op};
use std::time::Duration;
use testkit::{Cluster, ELECTIONS, Member, grpc, http2, put_request};
use tokio::task::JoinHandle;
use tonic::{Status, Streaming};

type Waiting<R> = JoinHandle<Result<R, Status>>;

/// Half the TTL of a server-granted lease. A lease that ends within this time was revoked and has not expired.
const BEFORE_EXPIRY: Duration = Duration::from_secs(30);

async fn grant(client: &Client, id: i64) {
    client.lease_grant(LeaseGrantRequest { id, ttl: 600 }).await.expect("a lease");
}

/// The key's create revision, read through this client.
async fn created(client: &Client, key: &str) -> Option<i64> {
    let range = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
    let found = client.range(range).await.expect("a range");
    found.kvs.first().map(|kv| kv.create_revision)
}

async fn appears(client: &Client, key: &str) -> i64 {
    testkit::appears(client, key).await.create_revision
}

async fn count(client: &Client, prefix: &str) -> i64 {
    let range_end = quorate_client::range::prefix_end(prefix.as_bytes());
    let range = RangeRequest { key: prefix.to_owned().into(), range_end, count_only: true, ..RangeRequest::default() };
    client.range(range).await.expect("a count").count
}

/// Waits until every member has this number of leases.
async fn wait_for_leases(cluster: &Cluster, count: usize) {
    let clients: Vec<Client> = cluster.members.iter().map(Member::client).collect();
    let mut all_agree = async || {
        for client in &clients {
            (client.lease_list().await.expect("a list").leases.len() == count).then_some(())?;
        }
        Some(())
    };
    testkit::within(&format!("there are {count} leases"), BEFORE_EXPIRY, &mut all_agree).await;
}

fn lock(member: &Member, name: &str, lease: i64) -> Waiting<LockResponse> {
    let (channel, name) = (grpc::channel(member), name.to_owned());
    tokio::spawn(async move { grpc::unary(&channel, path::LOCK, LockRequest { name: name.into(), lease }).await })
}

async fn unlock(member: &Member, key: &str) -> i64 {
    let request = UnlockRequest { key: key.to_owned().into() };
    let unlocked: UnlockResponse =
        grpc::unary(&grpc::channel(member), path::UNLOCK, request).await.expect("the call succeeds");
    unlocked.header.expect("a header").revision
}

/// Waits for the lock. Returns its key and the revision of the response.
async fn held(waiting: Waiting<LockResponse>) -> (String, i64) {
    let answer = testkit::in_time("a response", waiting).await.expect("no panic");
    let answer = answer.expect("the lock");
    (String::from_utf8(answer.key.to_vec()).expect("text"), answer.header.expect("a header").revision)
}

async fn refused<R: std::fmt::Debug>(waiting: Waiting<R>) -> String {
    let answer = testkit::in_time("a response", waiting).await.expect("no panic");
    let status = answer.expect_err("a refusal");
    assert_eq!(status.code(), tonic::Code::Unknown);
    status.message().to_owned()
}

fn campaign(member: &Member, lease: i64, value: String) -> Waiting<CampaignResponse> {
    let channel = grpc::channel(member);
    let request = CampaignRequest { name: "e".into(), lease, value: value.into() };
    tokio::spawn(async move { grpc::unary(&channel, path::ELECTION_CAMPAIGN, request).await })
}

async fn elected(waiting: Waiting<CampaignResponse>) -> LeaderKey {
    let answer = testkit::in_time("a response", waiting).await.expect("no panic");
    answer.expect("elected").leader.expect("a key")
}

/// Waiters on all members get the lock in the order of their keys' creation, whether the previous holder unlocks or
/// loses its lease.
#[tokio::test]
async fn locks_are_granted_in_arrival_order() {
    let cluster = Cluster::start("locks-order", 3, &[]).await;
    let client = cluster.client();
    let mut waiting = Vec::new();
    let mut positions = Vec::new();
    // The key order differs from the arrival order.
    for (number, lease) in [0x90, 0x10, 0x50, 0x30, 0x70, 0x20].into_iter().enumerate() {
        grant(&client, lease).await;
        waiting.push(lock(&cluster.members[number % 3], "order", lease));
        positions.push((lease, appears(&client, &format!("order/{lease:x}")).await));
    }
    assert!(positions.is_sorted_by_key(|(_, created)| *created), "{positions:?}");
    let mut last = 0;
    let mut waiting = waiting.into_iter();
    for (number, (lease, created)) in positions.into_iter().enumerate() {
        let (key, revision) = held(waiting.next().expect("one waiter per position")).await;
        assert!(waiting.as_slice().iter().all(|later| !later.is_finished()), "one holder at a time");
        assert_eq!(key, format!("order/{lease:x}"));
        assert!(revision >= created && revision > last, "held at {revision}, created at {created}");
        last = revision;
        if number % 2 == 0 {
            unlock(&cluster.members[(number + 1) % 3], &key).await;
        } else {
            client.lease_revoke(lease).await.expect("a revocation");
        }
    }
    assert_eq!(count(&client, "order/").await, 0);
}

/// The cluster's leader is killed while it has a waiter. Every waiter keeps its queue position.
#[tokio::test]
async fn queue_positions_survive_the_loss_of_a_member() {
    let mut cluster = Cluster::start("locks-loss", 3, &ELECTIONS).await;
    let leader = cluster.leader().await;
    let [one, other] = cluster.others(leader)[..] else { panic!("three members") };
    let client = cluster.client_of(&[one, other]);
    for lease in 1..=4 {
        grant(&client, lease).await;
    }
    let (first, _) = held(lock(&cluster.members[leader], "loss", 1)).await;
    let second = lock(&cluster.members[one], "loss", 2);
    appears(&client, "loss/2").await;
    let third = lock(&cluster.members[leader], "loss", 3);
    let position = appears(&client, "loss/3").await;
    let fourth = lock(&cluster.members[other], "loss", 4);
    appears(&client, "loss/4").await;

    cluster.members[leader].crash();
    assert!(third.await.expect("no panic").is_err(), "its member was killed");
    cluster.leader().await;
    unlock(&cluster.members[other], &first).await;
    let (second, _) = held(second).await;
    // The same lease gets the same position through any member.
    let third = lock(&cluster.members[other], "loss", 3);
    unlock(&cluster.members[one], &second).await;
    let (third, _) = held(third).await;
    assert_eq!(created(&client, &third).await, Some(position));
    client.lease_revoke(3).await.expect("a revocation");
    let (fourth, _) = held(fourth).await;
    assert_eq!(fourth, "loss/4");
}

/// A waiter whose lease ends gets an error immediately, without waiting for its turn.
#[tokio::test]
async fn a_waiter_whose_lease_ends_fails_immediately() {
    let cluster = Cluster::start("locks-lease", 3, &[]).await;
    let client = cluster.client();
    for lease in 1..=4 {
        grant(&client, lease).await;
    }
    held(lock(&cluster.members[0], "lease", 1)).await;
    let waiting = lock(&cluster.members[1], "lease", 2);
    appears(&client, "lease/2").await;
    let next = lock(&cluster.members[2], "lease", 3);
    appears(&client, "lease/3").await;
    client.lease_revoke(2).await.expect("a revocation");
    assert_eq!(refused(waiting).await, "mutex: session is expired");
    // The next waiter now waits for the holder.
    assert!(!next.is_finished());
    unlock(&cluster.members[0], "lease/1").await;
    assert_eq!(held(next).await.0, "lease/3");

    elected(campaign(&cluster.members[0], 1, "one".into())).await;
    let waiting = campaign(&cluster.members[1], 4, "four".into());
    appears(&client, "e/4").await;
    client.lease_revoke(4).await.expect("a revocation");
    assert_eq!(refused(waiting).await, "election: not leader");
    assert_eq!(count(&client, "e/").await, 1);
}

/// A cancelled waiter leaves no key and no server-granted lease. Later waiters are unaffected.
#[tokio::test]
async fn a_cancelled_waiter_leaves_nothing() {
    let cluster = Cluster::start("locks-leave", 3, &[]).await;
    let client = cluster.client();
    for lease in 1..=3 {
        grant(&client, lease).await;
    }
    held(lock(&cluster.members[0], "leave", 1)).await;
    // A holder that repeats its request and cancels it keeps the lock.
    let position = created(&client, "leave/1").await;
    let channel = grpc::channel(&cluster.members[0]);
    for delay_steps in 0..200 {
        let (channel, request) = (channel.clone(), LockRequest { name: "leave".into(), lease: 1 });
        let again = tokio::spawn(async move { grpc::unary::<_, LockResponse>(&channel, path::LOCK, request).await });
        for _ in 0..delay_steps {
            tokio::task::yield_now().await;
        }
        again.abort();
    }
    for member in &cluster.members {
        held(lock(member, "leave", 1)).await;
    }
    assert_eq!(created(&client, "leave/1").await, position);
    let leaving = lock(&cluster.members[1], "leave", 2);
    appears(&client, "leave/2").await;
    let staying = lock(&cluster.members[2], "leave", 3);
    appears(&client, "leave/3").await;
    leaving.abort();
    testkit::disappears(&client, "leave/2").await;
    let left = client.lease_time_to_live(LeaseTimeToLiveRequest { id: 2, keys: true }).await.expect("its lease");
    assert!(left.ttl > 0 && left.keys.is_empty(), "the client's own lease stays: {left:?}");

    let without = lock(&cluster.members[1], "leave", 0);
    testkit::keys_below(&client, "leave/", 3).await;
    wait_for_leases(&cluster, 4).await;
    // A put without a lease detaches the key. It must still be deleted on cancellation.
    let newest = RangeRequest {
        key: "leave/".into(),
        range_end: "leave0".into(),
        sort_order: SortOrder::Descend.into(),
        sort_target: SortTarget::Create.into(),
        limit: 1,
        ..RangeRequest::default()
    };
    let key = client.range(newest).await.expect("a range").kvs.remove(0).key;
    client.put(PutRequest { key, ..PutRequest::default() }).await.expect("a put");
    without.abort();
    wait_for_leases(&cluster, 3).await;
    testkit::keys_below(&client, "leave/", 2).await;

    unlock(&cluster.members[1], "leave/1").await;
    assert_eq!(held(staying).await.0, "leave/3");

    elected(campaign(&cluster.members[0], 1, "one".into())).await;
    let leaving = campaign(&cluster.members[1], 2, "two".into());
    appears(&client, "e/2").await;
    leaving.abort();
    testkit::disappears(&client, "e/2").await;
    assert_eq!(count(&client, "e/").await, 1);
}

#[tokio::test]
async fn compactions_disturb_no_waiter() {
    let cluster = Cluster::start("locks-compaction", 1, &[]).await;
    let client = cluster.client();
    grant(&client, 1).await;
    grant(&client, 2).await;
    held(lock(&cluster.members[0], "compacted", 1)).await;
    let waiting = lock(&cluster.members[0], "compacted", 2);
    appears(&client, "compacted/2").await;
    for _ in 0..20 {
        let put = put_request("other", "");
        let revision = client.put(put).await.expect("a put").header.expect("a header").revision;
        client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
    }
    unlock(&cluster.members[0], "compacted/1").await;
    assert_eq!(held(waiting).await.0, "compacted/2");
}

/// Hundreds of calls wait for one lock. Their keys and leases are deleted when their client disconnects.
#[tokio::test]
async fn many_waiters_for_one_lock() {
    const WAITERS: i64 = 500;
    let cluster = Cluster::start("locks-many", 3, &[]).await;
    let client = cluster.client();
    grant(&client, 1).await;
    held(lock(&cluster.members[0], "many", 1)).await;
    let channel = grpc::channel(&cluster.members[1]);
    let waiting: Vec<_> = (0..WAITERS)
        .map(|_| {
            let channel = channel.clone();
            let request = LockRequest { name: "many".into(), lease: 0 };
            tokio::spawn(async move { grpc::unary::<_, LockResponse>(&channel, path::LOCK, request).await })
        })
        .collect();
    testkit::keys_below(&client, "many/", WAITERS as usize + 1).await;
    wait_for_leases(&cluster, WAITERS as usize + 1).await;
    waiting.iter().for_each(JoinHandle::abort);
    drop(channel);
    wait_for_leases(&cluster, 1).await;
    testkit::keys_below(&client, "many/", 1).await;
}

/// An event above 4 MiB is read from history in pieces.
#[tokio::test]
async fn an_observer_sees_very_long_values() {
    let cluster = Cluster::start("locks-observe-long", 1, &["--max-request-bytes", "6000000"]).await;
    let member = &cluster.members[0];
    let proclaim = async |value: Vec<u8>| {
        let put = put_request("e/1", value);
        http2::Client::connect(member.client_port).await.unary::<()>(path::PUT, put).await;
    };
    let values = [vec![1], vec![2; 5_000_000], vec![3; 5_000_000], vec![4]];
    proclaim(values[0].clone()).await;
    let mut connection = http2::Client::connect(member.client_port).await;
    let mut call = connection.begin(path::ELECTION_OBSERVE, &[]);
    let request = http2::frame(&LeaderRequest { name: "e".into() }.encode_to_vec());
    call.send.send_data(request.into(), true).expect("the call is open");
    let mut seen = http2::Reader::new(call.body().await);
    for value in &values[1..] {
        proclaim(value.clone()).await;
    }
    for value in values {
        let response: LeaderResponse = seen.next().await.expect("the stream is open");
        assert!(response.kv.expect("a leader").value == value, "the value of {}", value[0]);
    }
}

/// A slow observer is served from history, and must get the same responses as one that keeps up.
#[tokio::test]
async fn a_slow_observer_sees_each_leader_at_its_revision() {
    let cluster = Cluster::start("locks-observe-slow", 1, &[]).await;
    let kv = cluster.client().kv();
    let put = async |key, bytes| (key, kv.put(key, vec![0; bytes]).await.expect("a put"));
    let delete = async |key| kv.txn().then(Op::delete(key)).commit().await.expect("a deletion").revision();
    let mut expected = vec![put("e/a", 0).await];
    let mut connection = http2::Client::connect(cluster.members[0].client_port).await;
    let mut call = connection.start(path::ELECTION_OBSERVE, &LeaderRequest { name: "e".into() });
    let mut seen = http2::Reader::new(call.body().await);
    // These values fill the flow-control window, so that the observer falls behind.
    for _ in 0..3 {
        expected.push(put("e/a", 500_000).await);
    }
    // Two candidates that share a revision are still two leaders.
    kv.txn().then(Op::put("e/b", "")).then(Op::put("e/c", "")).commit().await.expect("a txn");
    put("e/d", 0).await;
    expected.extend([("e/b", delete("e/a").await), ("e/c", delete("e/b").await)]);
    expected.extend([put("e/c", 1).await, put("e/c", 2).await, ("e/d", delete("e/c").await), put("e/d", 1).await]);
    // The lowest key of a txn also wins a vacant election.
    delete("e/d").await;
    let both = kv.txn().then(Op::put("e/f", "")).then(Op::put("e/e", "")).commit().await.expect("a txn");
    expected.extend([("e/e", both.revision()), ("e/f", delete("e/e").await)]);
    for (key, revision) in expected {
        let response: LeaderResponse = seen.next().await.expect("the stream is open");
        let found = (response.kv.expect("a leader").key, response.header.expect("a header").revision);
        assert_eq!(found, (key.into(), revision));
    }
}

/// Election leaders change rapidly, and the cluster's leader is killed meanwhile. On every member, an observer sees
/// each election leader once, in order, with all its proclamations.
#[tokio::test]
async fn observers_see_every_leader_once() {
    const LEADERS: i64 = 24;
    let mut cluster = Cluster::start("locks-observe", 3, &ELECTIONS).await;
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    let client = cluster.client_of(&others);
    let mut observers = Vec::new();
    let observing = tokio::sync::watch::Sender::new(0);
    for &number in &others {
        let (channel, observing) = (grpc::channel(&cluster.members[number]), observing.clone());
        observers.push(tokio::spawn(async move {
            let request = LeaderRequest { name: "e".into() };
            let mut seen: Streaming<LeaderResponse> = grpc::stream(&channel, path::ELECTION_OBSERVE, request).await?;
            let mut values = Vec::new();
            let mut last = 0;
            while values.len() < 2 * LEADERS as usize {
                let response = seen.message().await?.expect("the stream is open");
                let kv = response.kv.expect("a leader");
                let revision = response.header.expect("a header").revision;
                assert!(revision > last && revision >= kv.mod_revision, "at {revision} after {last}: {kv:?}");
                last = revision;
                values.push(String::from_utf8(kv.value.to_vec()).expect("text"));
                observing.send_modify(|seen| *seen += 1);
            }
            Ok::<_, Status>(values)
        }));
    }
    let mut waiting = Vec::new();
    for number in 0..LEADERS {
        grant(&client, number + 1).await;
        let member = &cluster.members[others[number as usize % 2]];
        waiting.push(campaign(member, number + 1, format!("{number}")));
        appears(&client, &format!("e/{:x}", number + 1)).await;
    }
    // An observer that starts late misses the earlier leaders.
    let started = async || (*observing.borrow() == others.len()).then_some(());
    testkit::until("each observer has seen the first leader", started).await;
    let mut expected = Vec::new();
    for (number, waiting) in waiting.into_iter().enumerate() {
        let own = elected(waiting).await;
        if number as i64 == LEADERS / 2 {
            cluster.members[leader].crash();
            cluster.leader().await;
        }
        let channel = grpc::channel(&cluster.members[others[number % 2]]);
        let proclaim = ProclaimRequest { leader: Some(own.clone()), value: format!("{number} again").into() };
        let _: ProclaimResponse = grpc::unary(&channel, path::ELECTION_PROCLAIM, proclaim).await.expect("it leads");
        expected.extend([format!("{number}"), format!("{number} again")]);
        let resign = ResignRequest { leader: Some(own.clone()) };
        let _: ResignResponse = grpc::unary(&channel, path::ELECTION_RESIGN, resign).await.expect("the call succeeds");
        // A leader that has resigned cannot proclaim.
        let proclaim = ProclaimRequest { leader: Some(own), value: "too late".into() };
        let refused = grpc::unary::<_, ProclaimResponse>(&channel, path::ELECTION_PROCLAIM, proclaim).await;
        let refused = refused.expect_err("it has resigned");
        assert_eq!((refused.code(), refused.message()), (tonic::Code::Unknown, "election: not leader"));
    }
    for observer in observers {
        let seen = testkit::in_time("a response", observer).await.expect("in order");
        assert_eq!(seen.expect("the stream outlives the leader"), expected);
    }
}
