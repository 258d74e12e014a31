//! Acknowledged writes must not be lost.

use super::fixture::{Fixture, drop_events_from, header, put, swap, valid};
use crate::check::check;
use crate::history::{Nanos, Outcome, Request, Response, WatchRecord};
use proto::etcdserverpb::WatchResponse;
use proto::mvccpb::{Event, KeyValue};

#[test]
fn a_lost_write() {
    let mut fixture = valid();
    drop_events_from(&mut fixture, 9);
    fixture.assert_violation("an acknowledged write is lost");
    assert_eq!(check(&fixture.history).lost, 1);
}

#[test]
fn a_lost_deletion_with_another_write_in_its_place() {
    let mut fixture = valid();
    let mut other = valid();
    let lost =
        fixture.history.ops.iter().position(|op| matches!(op.request, Request::Delete(_)) && op.changed()).unwrap();
    let revision = other.history.ops[lost].revision().unwrap();
    for watch in &mut other.history.watches {
        for event in watch.responses.iter_mut().flat_map(|(_, response)| &mut response.events) {
            let kv = event.kv.as_mut().unwrap();
            if kv.mod_revision == revision {
                *kv = KeyValue { key: "r/9".into(), mod_revision: revision, ..KeyValue::default() };
            }
        }
    }
    other.assert_violation("an acknowledged write is lost");
    fixture.assert_valid();
    fixture.history.ops.remove(lost);
    fixture.assert_violation("matches no request:");
}

/// Clients observed the writes, but they are missing from the final replay.
#[test]
fn observed_writes_are_lost() {
    let mut fixture = valid();
    let mut replay = WatchRecord { is_replay: true, ..fixture.history.watches[0].clone() };
    replay.responses.retain(|(_, response)| response.header.as_ref().is_some_and(|header| header.revision < 7));
    // Another write reuses the revision of a lost one.
    let kv =
        KeyValue { key: "r/4".into(), value: "f".into(), mod_revision: 7, create_revision: 7, version: 1, lease: 0 };
    let event = Event { kv: Some(kv), ..Event::default() };
    replay.responses.push((Nanos::MAX, WatchResponse { header: header(7), events: vec![event], ..Default::default() }));
    fixture.history.watches.push(replay);
    fixture.assert_violation("an acknowledged write is lost: revision 7");
    fixture.assert_violation("revision 7 is");
}

/// The writes were observed and lost, and their revisions have not been reused yet.
#[test]
fn the_last_writes_are_lost() {
    let mut fixture = valid();
    let mut replay = WatchRecord { is_replay: true, ..fixture.history.watches[0].clone() };
    replay.responses.retain(|(_, response)| response.header.as_ref().is_some_and(|header| header.revision < 7));
    fixture.history.watches.push(replay);
    fixture.assert_violation("witnesses received revision 9, and no member has one above 6");
    assert_eq!(check(&fixture.history).lost, 3);
}

/// An acknowledged transaction is missing, and another write has its revision.
#[test]
fn a_lost_transaction() {
    let mut fixture = Fixture::new();
    fixture.request(put("r/1", "a"));
    let index = fixture.request(swap("r/1", 2, "b"));
    fixture.assert_valid();
    let Outcome::Answered(Response::Txn(response)) = fixture.history.ops[index].outcome.clone() else {
        panic!("a txn")
    };
    let mut other = Fixture::new();
    other.request(put("r/1", "a"));
    other.request(put("r/2", "c"));
    other.record(swap("r/1", 2, "b"), Outcome::Answered(Response::Txn(response)));
    other.assert_violation("an acknowledged write is lost: revision 3");
    assert_eq!(check(&other.history).lost, 1);
}
