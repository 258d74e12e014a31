//! Every revision that a client causes has one line, whatever happens to its call.

use super::fixture::{only, put_call};
use super::log::{Log, parse};
use crate::permissions::model::Span;
use crate::permissions::requests::*;
use crate::permissions::server::{Credential, send};
use futures_util::future::join_all;
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{TxnRequest, WatchCreateRequest};
use proto::methods::path;
use proto::v3lockpb::{LockRequest, UnlockRequest};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use testkit::load::Load;
use testkit::{Cluster, Member, SlowDisk, grpc, http1, http2, in_time, until, v2};

const WRITERS: i64 = 9;
const STEPS: i64 = 60;

/// Makes random changes, and abandons some of the calls. All calls but the grants of leases create a revision.
async fn write(member: &Member, writer: i64, mut rng: fastrand::Rng) {
    let channel = grpc::channel(member);
    for id in (1..=STEPS).map(|step| writer * STEPS + step) {
        let (key, shared) = (format!("own/{id}"), format!("shared/{}", rng.u8(..4)));
        let [own_put, shared_put] = [&key, &shared].map(|key| Request::RequestPut(put(key, 0, false)));
        let txn = TxnRequest {
            compare: vec![is_absent(&Span::key(&format!("own/{}", id - 1)))],
            success: branch([own_put, shared_put.clone()]),
            failure: branch([shared_put]),
        };
        let mut calls = match rng.u8(..6) {
            0 => vec![put_call(&shared)],
            1 => vec![Call::new(path::TXN, txn)],
            2 => vec![put_call(&key), Call::new(path::DELETE_RANGE, delete(&Span::key(&key), false))],
            3 => vec![lease_grant(id), Call::new(path::PUT, put(&key, id, false)), lease_revoke(id)],
            4 => vec![
                lease_grant(id),
                Call::new(path::LOCK, LockRequest { name: bytes(&key), lease: id }),
                Call::new(path::UNLOCK, UnlockRequest { key: bytes(&format!("{key}/{id:x}")) }),
            ],
            _ => {
                v2::succeed(member.client_port, &format!("PUT /{}", rng.u8(..4))).await;
                continue;
            }
        };
        let last = calls.pop().expect("a call");
        for call in calls {
            send(channel.clone(), &call, &Credential::None).await.expect("a change");
        }
        let timeout = if rng.u8(..4) == 0 { Duration::from_millis(rng.u64(..3)) } else { testkit::TIMEOUT };
        if let Ok(outcome) = tokio::time::timeout(timeout, send(channel.clone(), &last, &Credential::None)).await {
            outcome.expect("a change");
        }
    }
}

/// Writes one more key. Returns the keys that each revision up to that one has changed.
async fn history(cluster: &Cluster) -> BTreeMap<i64, Vec<String>> {
    let client = cluster.client_of(&[0]);
    let last = client.kv().put("last", "").await.expect("a put");
    let all = WatchCreateRequest { key: bytes("\0"), range_end: bytes("\0"), start_revision: 2, ..Default::default() };
    let (mut stream, mut history) = (client.watch_stream(all).await.expect("a watch"), BTreeMap::<_, Vec<_>>::new());
    while !history.contains_key(&last) {
        let response = in_time("events", stream.recv()).await.expect("no error").expect("the stream is open");
        for kv in response.events.into_iter().filter_map(|event| event.kv).filter(|kv| kv.mod_revision <= last) {
            history.entry(kv.mod_revision).or_default().push(String::from_utf8_lossy(&kv.key).into_owned());
        }
    }
    history
}

fn lists(line: &Value, key: &str) -> bool {
    line["keys"].as_array().is_some_and(|keys| keys.iter().any(|it| it["key"] == key && it["op"] != "read"))
}

#[tokio::test]
async fn each_revision_of_concurrent_writers_has_one_line_in_the_cluster() {
    let logs = [Log::new(), Log::new(), Log::new()];
    let mut cluster = Cluster::plan("audit-revisions", 3, &[v2::ENABLE]);
    cluster.members.iter_mut().zip(&logs).for_each(|(member, log)| member.flags(&[&log.flag()]));
    cluster.start_all();
    cluster.leader().await;
    let mut rng = fastrand::Rng::new();
    println!("seed {}", rng.get_seed());
    join_all((0..WRITERS).zip(cluster.members.iter().cycle()).map(|(it, member)| write(member, it, rng.fork()))).await;
    let history = history(&cluster).await;
    cluster.wait_until_consistent().await;
    // One at a time, because a leader would wait for its transfer to a member that is stopping.
    for member in &mut cluster.members {
        member.terminate().await;
    }

    let lines: Vec<Value> = logs.iter().flat_map(|log| parse(&log.text())).collect();
    let mut by_revision = BTreeMap::new();
    for line in lines.iter().filter(|line| line["result"] == "ok" && line["call"] != "Lease.LeaseGrant") {
        let other = by_revision.insert(line["revision"].as_i64().expect("a revision"), line);
        assert_eq!(other, None, "{line} has the same revision");
    }
    for (revision, keys) in history {
        let line = by_revision.get(&revision).unwrap_or_else(|| panic!("no line for revision {revision} of {keys:?}"));
        let is_listed = match line["via"] == "v2" {
            true => keys.iter().filter_map(|key| key.strip_prefix("/quorate/v2/keys")).any(|node| lists(line, node)),
            false => keys.iter().all(|key| lists(line, key)),
        };
        assert!(is_listed, "{line} has changed {keys:?}");
    }
}

#[tokio::test]
async fn after_sigterm_under_load_no_revision_lacks_its_line() {
    let log = Log::new();
    let mut cluster = Cluster::start("audit-sigterm", 1, &[&log.flag()]).await;
    let load = Load::start(&cluster, "load", 8, &[0]);
    load.wait_for_writes(300).await;
    cluster.members[0].terminate().await;
    let (acknowledged, lines) = (load.stop().await, parse(&log.text()));
    cluster.start_all();
    cluster.leader().await;
    let mut history = history(&cluster).await;
    history.pop_last();

    let by_key: BTreeMap<_, _> = lines.iter().map(|line| (line["keys"][0]["key"].as_str(), line)).collect();
    assert_eq!(by_key.len(), lines.len());
    for (revision, keys) in history {
        let line = by_key.get(&Some(&keys[0])).unwrap_or_else(|| panic!("no line for revision {revision} of {keys:?}"));
        let may_be_unknown = line["result"] == "unknown" && !acknowledged.contains_key(&keys[0]);
        assert!(may_be_unknown || line["result"] == "ok" && line["revision"] == revision, "{revision}: {line}");
    }
}

async fn wait_for_a_proposal(member: &Member) {
    let page = async || http1::get(member.client_port, "/metrics").await.text();
    let is_pending = async || page().await.contains("\netcd_server_proposals_pending 1\n").then_some(());
    until("a proposal is pending", is_pending).await;
}

/// A member that commits nothing until its disk is released, and a connection to it.
async fn stalled(log: &Log) -> (Cluster, SlowDisk, http2::Client) {
    let mut cluster = Cluster::plan("audit-stalled", 1, &[&log.flag()]);
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    cluster.leader().await;
    disk.hang(&cluster.members[0].data);
    let connection = http2::Client::connect(cluster.members[0].client_port).await;
    (cluster, disk, connection)
}

fn unanswered() -> Value {
    json!({"call": "KV.Put", "keys": only("put", "a"), "result": "ok", "revision": 2, "unanswered": true})
}

#[tokio::test]
async fn a_cancelled_write_that_commits_has_its_revision() {
    let mut log = Log::new();
    let (mut cluster, disk, mut connection) = stalled(&log).await;
    let mut call = connection.start(path::PUT, &put("a", 0, false));
    wait_for_a_proposal(&cluster.members[0]).await;
    call.send.send_reset(h2::Reason::CANCEL);
    // The member handles the frames of a connection in order.
    connection.unary::<()>(path::HEALTH_CHECK, ()).await;
    disk.release();
    log.expect(unanswered()).await;
    log.finish(&mut cluster.members[0]).await;
}

#[tokio::test]
async fn a_write_that_is_pending_at_a_stop_has_an_unknown_result() {
    let mut log = Log::new();
    let mut cluster = Cluster::plan("audit-unknown", 2, &testkit::ELECTIONS);
    cluster.members[0].flags(&[&log.flag()]);
    cluster.start_all();
    cluster.leader().await;
    cluster.members[1].crash();
    until("there is no leader", async || (cluster.members[0].status().await?.leader == 0).then_some(())).await;
    let mut connection = http2::Client::connect(cluster.members[0].client_port).await;
    let _call = connection.start(path::PUT, &put("a", 0, false));
    wait_for_a_proposal(&cluster.members[0]).await;
    cluster.members[0].terminate().await;
    log.expect(json!({"keys": only("put", "a"), "result": "unknown", "revision": null})).await;
    assert_eq!(log.try_next(), None);
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn a_write_that_commits_after_the_clients_deadline_has_its_revision() {
        let mut log = Log::new();
        let (mut cluster, disk, mut connection) = stalled(&log).await;
        let request = http2::frame(&put("a", 0, false).encode_to_vec());
        assert_eq!(connection.call(path::PUT, &[("grpc-timeout", "300m")], request).await.grpc().0, "4");
        disk.release();
        log.expect(unanswered()).await;
        log.finish(&mut cluster.members[0]).await;
    }

    /// Locks report a timeout with another status code.
    #[tokio::test]
    async fn a_put_and_an_unlock_that_commit_after_the_members_timeout_have_their_revisions() {
        let mut log = Log::new();
        let (mut cluster, disk, mut connection) = stalled(&log).await;
        let put = connection.start(path::PUT, &put("a", 0, false));
        wait_for_a_proposal(&cluster.members[0]).await;
        let unlock = connection.start(path::UNLOCK, &UnlockRequest { key: bytes("a") });
        for call in [put, unlock] {
            assert!(call.answer().await.grpc().1.contains("timed out"));
        }
        disk.release();
        log.expect(unanswered()).await;
        log.expect(json!({"call": "Lock.Unlock", "result": "ok", "revision": 3, "unanswered": true})).await;
        log.finish(&mut cluster.members[0]).await;
    }
}
