//! Nodes are keys of version 3: restarts, compaction and the quota apply to them.

use super::{start, stored};
use crate::single::Single;
use futures_util::future::join_all;
use proto::etcdserverpb::{AlarmRequest, DeleteRangeRequest, RangeRequest};
use testkit::v2::{self, succeed, wait};
use testkit::{put_request, until};

/// Writes a key of version 3 this many times.
async fn overwrite(member: &Single, key: &str, count: usize) {
    let client = member.client();
    for _ in 0..count / 100 {
        assert!(join_all((0..100).map(|_| client.put(put_request(key, "")))).await.iter().all(Result::is_ok));
    }
}

async fn is_cleared(member: &Single, index: i64) -> bool {
    match member.client().range(RangeRequest { key: "a".into(), revision: index - 1, ..Default::default() }).await {
        Ok(_) => false,
        Err(error) if error.has_message(quorate_client::COMPACTED) => true,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test]
async fn the_stored_format_is_stable() {
    let member = start(&[]).await;
    for line in ["PUT /d/a value=1", "PUT /d/a?prevExist=true value=2", "POST /d", "PUT /b", "DELETE /b?prevIndex=5"] {
        succeed(member.client_port, line).await;
    }
    let pairs = stored(&member).await.kvs;
    let pairs: Vec<String> =
        pairs.iter().map(|kv| String::from_utf8_lossy(&[&kv.key[..], b" = ", &kv.value].concat()).into()).collect();
    let expected = [
        "/quorate/v2/keys/d = dir 2d06800538d394c2 0 create 0\n",
        "/quorate/v2/keys/d/00000000000000000004 = file 2d06800538d394c2 0 create 0\n",
        "/quorate/v2/keys/d/a = file fb95a7322f5da314 2 update 0\n2",
        "/quorate/v2/order/d = 00000000000000000004",
        "/quorate/v2/removal = compareAndDelete",
    ];
    assert_eq!(pairs, expected);
}

#[tokio::test]
async fn other_values_below_the_prefix_are_keys() {
    let member = start(&[]).await;
    for (key, value) in [("keys/a", "dir text"), ("keys//b", ""), ("keys/c/orphan", ""), ("offset", "5000")] {
        member.client().put(put_request(format!("/quorate/v2/{key}"), value)).await.expect("a put");
    }
    let listed = succeed(member.client_port, "GET /?recursive=true").await;
    let expected = serde_json::json!([{ "key": "/a", "value": "dir text", "modifiedIndex": 2, "createdIndex": 2 }]);
    assert_eq!(listed["node"]["nodes"], expected);
    assert_eq!(succeed(member.client_port, "PUT /a value=1").await["prevNode"]["value"], "dir text");
    assert_eq!(succeed(member.client_port, "POST /q").await["node"]["key"], "/q/00000000000000005007");
}

#[tokio::test]
async fn a_long_listing_is_complete() {
    let member = start(&[]).await;
    let value = "x".repeat(5_000);
    for number in 0..100 {
        succeed(member.client_port, &format!("PUT /d/{}/{number:02} value={value}", number % 2)).await;
    }
    let listed = succeed(member.client_port, "GET /d?recursive=true").await;
    for (parity, directory) in listed["node"]["nodes"].as_array().expect("nodes").iter().enumerate() {
        let keys: Vec<_> =
            directory["nodes"].as_array().expect("nodes").iter().map(|node| node["key"].clone()).collect();
        assert_eq!(keys, (0..50).map(|half| format!("/d/{parity}/{:02}", 2 * half + parity)).collect::<Vec<_>>());
    }
    assert_eq!(listed["node"]["nodes"][1]["nodes"][49]["value"], value);
}

#[tokio::test]
async fn a_ttl_ends_after_a_restart_and_during_the_nospace_alarm() {
    let mut member = start(&["--auto-disarm-nospace=false"]).await;
    let port = member.client_port;
    succeed(port, "PUT /kept").await;
    succeed(port, "PUT /a?ttl=2").await;
    let alarm = AlarmRequest { action: 1, member_id: member.cluster.id(0).await, alarm: 1 };
    member.client().alarm(alarm).await.expect("the alarm is raised");
    member.cluster.crash_all();
    member.cluster.start_all();
    member.cluster.leader().await;
    until("the key expires", async || (v2::ask(port, "GET /a").await.status == 404).then_some(())).await;
    assert_eq!(v2::ask(port, "PUT /b").await.json()["cause"], "etcdserver: mvcc: database space exceeded");
    succeed(port, "DELETE /kept?prevIndex=2").await;
}

#[tokio::test]
async fn keys_that_are_too_long_to_remove_do_not_stop_the_expiry_of_others() {
    let member = start(&["--max-request-bytes=2000"]).await;
    let client = member.client();
    let expired = |number| client.put(put_request(format!("/quorate/v2/keys/{number:01500}"), "file 0 0 set 1\n"));
    assert!(join_all((0..520).map(expired)).await.iter().all(Result::is_ok));
    let mut events = wait(member.client_port, "/a?wait=true&stream=true").await;
    succeed(member.client_port, "PUT /a?ttl=0").await;
    assert_eq!([events.next().await.as_deref(), events.next().await.as_deref()], [Some("set /a"), Some("expire /a")]);
}

#[tokio::test]
async fn only_a_cluster_of_v2_keys_without_compaction_flags_compacts_itself() {
    // More than half of this quota is used, so a compaction is due within seconds.
    const QUOTA: &str = "--quota-backend-bytes=2000000";
    let starts = [&[QUOTA][..], &[QUOTA], &[QUOTA, "--auto-compaction-retention=0"], &[QUOTA]].map(start);
    let members = join_all(starts).await;
    let [unused, shared, configured, only_v2] = &members[..] else { unreachable!() };
    let large = "x".repeat(1_100_000);
    // Only the key `removal` remains of these.
    succeed(unused.client_port, "PUT /a").await;
    succeed(unused.client_port, "DELETE /a?prevIndex=2").await;
    unused.client().put(put_request("key", &large)).await.expect("a put");
    overwrite(unused, "key", 1_200).await;
    unused.client().delete(DeleteRangeRequest { key: "key".into(), ..Default::default() }).await.expect("a deletion");
    shared.client().put(put_request("key", "")).await.expect("a put");
    for member in [shared, configured, only_v2] {
        succeed(member.client_port, &format!("PUT /large value={large}")).await;
        overwrite(member, "/quorate/v2/keys/a", 1_200).await;
    }
    until("history is compacted", async || is_cleared(only_v2, 2).await.then_some(())).await;
    overwrite(only_v2, "/quorate/v2/keys/a", 100).await;
    until("history is compacted again", async || is_cleared(only_v2, 302).await.then_some(())).await;
    assert_eq!(wait(only_v2.client_port, "/a?wait=true&waitIndex=303").await.next().await.as_deref(), Some("set /a"));
    for member in [unused, shared, configured] {
        assert!(!is_cleared(member, 2).await);
    }
    assert_eq!(stored(unused).await.header.expect("a header").revision, 1_205, "the member has written nothing");
}
