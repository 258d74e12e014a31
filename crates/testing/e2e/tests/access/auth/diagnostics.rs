//! Warnings about slow requests contain keys only while authentication is disabled.

use super::fixture::{Fixture, ours};
use super::secrets::{KEY, VALUE, key, password};
use super::session::{Refusal, Session, put, range};
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, RequestOp, TxnRequest};
use proto::methods::path;
use testkit::http1;

/// Sends each kind of request for keys, and waits until all are reported as slow.
async fn send_slow_requests(fixture: &Fixture, session: &Session) {
    let compare = Compare {
        key: key("alice/key").into(),
        target: CompareTarget::Value.into(),
        target_union: Some(TargetUnion::Value(VALUE.into())),
        ..Compare::default()
    };
    let branch = |request| vec![RequestOp { request: Some(request) }];
    let (success, failure) =
        (branch(Request::RequestPut(put("alice/key"))), branch(Request::RequestRange(range("alice/key"))));
    session.change(path::PUT, put("alice/key")).await;
    session.change(path::RANGE, range("alice/key")).await;
    session.change(path::TXN, TxnRequest { compare: vec![compare], success, failure }).await;
    let delete = DeleteRangeRequest { key: key("alice/key").into(), prev_kv: true, ..Default::default() };
    session.change(path::DELETE_RANGE, delete).await;
    let member = &fixture.cluster.members[0];
    let methods = [path::PUT, path::RANGE, path::TXN, path::DELETE_RANGE];
    for method in methods {
        member.logged(method).await;
    }
    testkit::until("the requests are reported", async || {
        let page = http1::get(member.client_port, "/debug/requests").await.text();
        methods.iter().all(|method| page.contains(method)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_requests_are_reported_without_secrets() {
    let fixture = Fixture::start("slow", ours(1), &[]).await;
    send_slow_requests(&fixture, &fixture.log_in(0, "alice").await).await;
    for user in ["alice", "unknown"] {
        assert_eq!(fixture.anonymous(0).authenticate(user, &password("wrong")).await, Err(Refusal::WrongPassword));
    }
    // A client sends its password in place of a token.
    assert_eq!(fixture.with_token(0, &password("alice")).put("alice/key").await, Err(Refusal::InvalidToken));
    fixture.finish().await;
}

/// This also proves that the search finds what is there.
#[tokio::test]
async fn without_authentication_only_keys_are_reported() {
    let mut fixture = Fixture::plan("slow-disabled", ours(1), &[]);
    fixture.start_all().await;
    send_slow_requests(&fixture, &fixture.anonymous(0)).await;
    let leaks = fixture.leaks().await;
    for source in ["log", "/debug/requests"] {
        assert!(leaks.iter().any(|leak| leak.source == source), "no key in {source}");
    }
    for leak in leaks {
        let is_warning = ["request stats", "apply request took too long"].iter().any(|text| leak.line.contains(text));
        assert!(leak.secret == KEY && (is_warning || leak.source == "/debug/requests"), "{leak:?}");
    }
}
