//! Real-time order and monotonic revisions.

use super::fixture::{Fixture, LATENCY, get, header, put, swap, valid};
use crate::history::{Op, Outcome, Request, Response};
use proto::etcdserverpb::{LeaseGrantRequest, RangeRequest};

#[test]
fn a_stale_linearizable_read() {
    let mut fixture = valid();
    let stale = fixture.history.ops[5].clone();
    fixture.request(put("r/1", "x"));
    let begin = fixture.now;
    fixture.history.ops.push(Op { begin, end: begin + LATENCY, ..stale.clone() });
    fixture.assert_violation("was known before this began, and it was answered at revision 4");
    // The same response is valid for a serializable read on another member.
    let last = fixture.history.ops.last_mut().unwrap();
    let (Request::Range(request), Outcome::Answered(Response::Range(response))) =
        (&mut last.request, &mut last.outcome)
    else {
        panic!("it reads")
    };
    request.serializable = true;
    response.header.iter_mut().for_each(|header| header.member_id += 1);
    fixture.assert_valid();
}

#[test]
fn a_read_of_a_wrong_value() {
    let mut fixture = valid();
    let Outcome::Answered(Response::Range(response)) = &mut fixture.history.ops[5].outcome else {
        unreachable!("it reads")
    };
    response.kvs[0].value = "b".into();
    fixture.assert_violation("differs from the model");
}

#[test]
fn a_comparison_that_should_have_succeeded() {
    let mut fixture = valid();
    // The failed comparison reports a revision at which it would have succeeded.
    let Outcome::Answered(Response::Txn(response)) = &mut fixture.history.ops[4].outcome else { unreachable!("a txn") };
    response.header.as_mut().unwrap().revision = 3;
    fixture.assert_violation("differs from the model");
}

#[test]
fn a_grant_answered_at_a_stale_revision() {
    let mut fixture = Fixture::new();
    fixture.request(put("r/1", "a"));
    let index = fixture.request(Request::Grant(LeaseGrantRequest { ttl: 5, id: 77 }));
    fixture.assert_valid();
    let Outcome::Answered(Response::Grant(response)) = &mut fixture.history.ops[index].outcome else {
        panic!("the lease was granted")
    };
    response.header = header(1);
    fixture.assert_violation("revision 2 was known before this began, and it was answered at revision 1");
}

/// A comparison that fails is a read, too.
#[test]
fn a_transaction_that_compares_with_stale_state() {
    let mut fixture = Fixture::new();
    fixture.request(put("r/1", "a"));
    let failed = fixture.request(swap("r/1", 1, "b"));
    let stale = fixture.history.ops[failed].clone();
    fixture.request(put("r/1", "c"));
    fixture.assert_valid();
    fixture.record(stale.request, stale.outcome);
    fixture.assert_violation("revision 3 was known before this began, and it was answered at revision 2");
}

/// A serializable read may be stale, but not older than an earlier response of the same process.
#[test]
fn a_member_whose_revision_decreases() {
    let mut fixture = Fixture::new();
    fixture.request(put("r/1", "a"));
    let index = fixture.request(serializable("r/1"));
    let old = fixture.history.ops[index].clone();
    fixture.request(put("r/1", "b"));
    fixture.request(serializable("r/1"));
    fixture.assert_valid();
    let repeated_at = fixture.now;
    fixture.record(old.request, old.outcome);
    fixture.assert_violation("a member went back from revision 3, known from");
    // A restarted process may be behind.
    fixture.history.starts = vec![vec![0, repeated_at - 1]];
    fixture.assert_valid();
    // A later restart does not explain the stale read.
    fixture.history.starts = vec![vec![0, fixture.now]];
    fixture.assert_violation("a member went back from revision 3, known from");
    // Another member may be behind.
    fixture.history.starts.clear();
    let Some(Outcome::Answered(Response::Range(response))) = fixture.history.ops.last_mut().map(|op| &mut op.outcome)
    else {
        panic!("it reads")
    };
    response.header.iter_mut().for_each(|header| header.member_id += 1);
    fixture.assert_valid();
}

#[test]
fn headers_with_uncommitted_revisions() {
    let mut fixture = valid();
    let index = fixture.request(Request::Renew(77));
    fixture.assert_valid();
    let Outcome::Answered(Response::Renew(response)) = &mut fixture.history.ops[index].outcome else {
        panic!("a renewal")
    };
    response.header = header(10);
    fixture.assert_violation("an answer is beyond the last revision, 9");
    let mut fixture = valid();
    for (_, response) in &mut fixture.history.watches[2].responses {
        response.header = header(12);
    }
    fixture.assert_violation("a watch of client 2 received revision 12, and the last is 9");
}

fn serializable(key: &str) -> Request {
    match get(key) {
        Request::Range(request) => Request::Range(RangeRequest { serializable: true, ..request }),
        other => other,
    }
}
