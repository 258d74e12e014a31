//! Every change matches a request, which takes effect once and atomically.

use super::fixture::{Fixture, SECOND, changed, delete, put, valid};
use crate::history::{Op, Outcome, Request, Response};
use proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op};

#[test]
fn a_value_that_was_never_written() {
    let mut fixture = valid();
    changed(&mut fixture, |kv| {
        if kv.value == "e" {
            kv.value = "never written".into();
        }
    });
    fixture.assert_violation("matches no write:");
}

#[test]
fn a_previous_value_that_is_wrong() {
    let mut fixture = valid();
    let Outcome::Answered(Response::Put(response)) = &mut fixture.history.ops[2].outcome else { unreachable!("a put") };
    response.prev_kv = None;
    fixture.assert_violation("the answer at revision 3 should be");
}

#[test]
fn a_revision_answered_twice() {
    let mut fixture = valid();
    let twice = fixture.history.ops[2].clone();
    let Request::Put(request) = twice.request.clone() else { unreachable!("a put") };
    let request = Request::Put(PutRequest { value: "another".into(), ..request });
    fixture.history.ops.push(Op { request, ..twice });
    fixture.assert_violation("revision 3 was answered twice");
}

#[test]
fn a_refused_write_that_took_effect() {
    let mut fixture = valid();
    let unknown = fixture.history.ops.iter_mut().find(|op| matches!(op.outcome, Outcome::Unknown(_))).unwrap();
    unknown.outcome = Outcome::Refused("no space".to_owned());
    fixture.assert_violation("a write was refused (no space) and took effect");
}

#[test]
fn a_write_that_took_effect_twice() {
    let mut fixture = Fixture::new();
    fixture.request_unanswered(put("r/1", "a"));
    fixture.request(delete("r/1"));
    fixture.execute(&put("r/1", "a"));
    fixture.assert_violation("a write took effect twice, at revisions 2 and 4");
}

#[test]
fn a_write_that_took_effect_before_it_began() {
    let mut fixture = valid();
    let unknown = fixture.history.ops.iter_mut().find(|op| matches!(op.outcome, Outcome::Unknown(_))).unwrap();
    unknown.begin = 100 * SECOND;
    fixture.assert_violation("was known before this began, and it took effect at 5");
}

#[test]
fn half_a_transaction() {
    let mut fixture = Fixture::new();
    let op = |request| match request {
        Request::Put(put) => RequestOp { request: Some(request_op::Request::RequestPut(put)) },
        _ => unreachable!("only puts"),
    };
    let success = vec![op(put("r/1", "a")), op(put("r/2", "b"))];
    fixture.request(Request::Txn(TxnRequest { success, ..TxnRequest::default() }));
    fixture.assert_valid();
    for watch in &mut fixture.history.watches {
        watch.responses[0].1.events.truncate(1);
    }
    fixture.assert_violation("but the request produces");
}

#[test]
fn witnesses_that_differ() {
    let mut fixture = valid();
    let event = &mut fixture.history.watches[1].responses[2].1.events[0];
    event.kv.as_mut().unwrap().version = 77;
    fixture.assert_violation("for the witness on m2, but");
}

/// Both halves are committed, each in its own revision.
#[test]
fn a_transaction_in_two_revisions() {
    let mut fixture = Fixture::new();
    let op = |request| match request {
        Request::Put(put) => Some(RequestOp { request: Some(request_op::Request::RequestPut(put)) }),
        _ => None,
    };
    let (first, second) = (put("r/1", "a"), put("r/2", "b"));
    let success = [first.clone(), second.clone()].into_iter().filter_map(op).collect();
    fixture.execute(&first);
    fixture.execute(&second);
    let request = Request::Txn(TxnRequest { success, ..TxnRequest::default() });
    fixture.record(request, Outcome::Unknown("timed out".to_owned()));
    fixture.assert_violation("a write took effect twice, at revisions 2 and 3");
    fixture.assert_violation("but the request produces");
}

/// The witnesses received the whole transaction, but another watch only half.
#[test]
fn a_watch_receives_half_a_transaction() {
    let mut fixture = Fixture::new();
    let (Request::Put(first), Request::Put(second)) = (put("r/1", "a"), put("r/2", "b")) else { panic!("puts") };
    let success = [first, second].map(|put| RequestOp { request: Some(request_op::Request::RequestPut(put)) }).to_vec();
    fixture.request(Request::Txn(TxnRequest { success, ..TxnRequest::default() }));
    fixture.history.watches[2].responses[0].1.events.truncate(1);
    fixture.assert_violation("the watch of client 2");
}
