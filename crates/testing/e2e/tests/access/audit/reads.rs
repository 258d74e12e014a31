//! `--audit-read-prefixes`

use super::fixture::{Audited, DENIED, only, put_call};
use crate::permissions::model::Span;
use crate::permissions::requests::*;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest, TxnRequest};
use proto::methods::path;
use proto::v3electionpb::LeaderRequest;
use serde_json::json;
use testkit::{Cluster, http1, v2};

const PREFIXES: &str = "--audit-read-prefixes=a/,/quorate/v2/keys/d/";

#[tokio::test]
async fn exactly_the_ranges_that_overlap_a_prefix_are_recorded() {
    let mut audited = Audited::start(&[PREFIXES]).await;
    for serializable in [false, true] {
        let call = |key, end| Call::new(path::RANGE, RangeRequest { serializable, ..range(&Span::new(key, end)) });
        for (key, end) in [("a", ""), ("a", "a/"), ("a0", ""), ("a0", "\0")] {
            audited.send(&call(key, end)).await.expect("a read");
        }
        for (key, end) in [("a/", ""), ("a/k", "z"), ("a", "a/\0"), ("a", "z"), ("\0", "\0")] {
            let line = audited.allowed(call(key, end), json!({"call": "KV.Range"})).await;
            assert_eq!(line["keys"][0]["key"], key);
        }
    }
    audited.finish().await;
}

#[tokio::test]
async fn each_way_to_read_has_one_line_with_its_user() {
    let mut audited = Audited::with_users(&[PREFIXES]).await;
    audited.log_in("alice").await;
    let key = Span::key("a/k");
    audited.allowed(lease_grant(7), json!({})).await;
    audited.allowed(put_call("a/k"), json!({"keys": only("put", "a/k")})).await;
    let txn = |request| TxnRequest { failure: branch([request]), ..Default::default() };
    let election = LeaderRequest { name: bytes("a") };
    for call in [
        Call::new(path::PUT, put("a/k", 7, true)),
        Call::new(path::RANGE, range(&key)),
        Call::new(path::RANGE_STREAM, range(&key)),
        Call::new(path::TXN, TxnRequest { compare: vec![is_absent(&key)], ..Default::default() }),
        Call::new(path::TXN, txn(Request::RequestRange(range(&key)))),
        Call::new(path::TXN, txn(Request::RequestTxn(txn(Request::RequestPut(put("a/k", 0, true)))))),
        watch(&key, 0),
        Call::new(path::ELECTION_LEADER, election.clone()),
        Call::new(path::ELECTION_OBSERVE, election),
        Call::new(path::LEASE_TIME_TO_LIVE, LeaseTimeToLiveRequest { id: 7, keys: true }),
        Call::new(path::DELETE_RANGE, delete(&key, true)),
    ] {
        let name = call.path.rsplit('.').next().expect("a service").replace('/', ".");
        let line = audited.allowed(call, json!({"call": name, "user": "alice"})).await;
        assert!(line["keys"].as_array().expect("keys").iter().any(|key| key["op"] == "read"), "{line}");
    }
    for span in [Span::key("x"), Span::new("a", "z")] {
        let fields = json!({"call": "KV.Range", "user": "alice", "error": DENIED});
        audited.refused(Call::new(path::RANGE, range(&span)), fields).await;
    }
    audited.finish().await;
}

#[tokio::test]
async fn version_2_records_reads_of_a_node_and_of_the_directories_above_it() {
    let mut audited = Audited::start(&[PREFIXES, v2::ENABLE]).await;
    let port = audited.member().client_port;
    for line in
        ["PUT /d/k value=value", "GET /other", "GET /d/k", "GET /?recursive=true", "GET /d/k?wait=true&waitIndex=2"]
    {
        http1::ask(port, v2::request(line, &[])).await;
    }
    for (op, key) in [("put", "/d/k"), ("read", "/d/k"), ("read", "/"), ("read", "/d/k")] {
        audited.log.expect(json!({"via": "v2", "keys": only(op, key), "result": "ok"})).await;
    }
    audited.finish().await;
}

#[tokio::test]
async fn the_prefixes_need_an_audit_log() {
    let mut cluster = Cluster::plan("audit-prefixes", 1, &[PREFIXES]);
    let member = &mut cluster.members[0];
    member.start();
    let stopped = member.ended().await;
    assert!(!stopped.status.success());
    assert!(stopped.log.contains("--audit-read-prefixes needs --audit-log"), "{}", stopped.tail(3));
}
