//! Checks that all members have the same state, and that it matches the committed log.

use super::auth::accounts_of;
use crate::check::record::{Held, Record};
use crate::model::Model;
use member::ids::Index;
use prost::Message;
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use store::{Header, View};

/// Compares the revisions, key hashes, leases, rosters and alarms of all members.
pub fn check(views: &[View]) {
    let first = views.first().expect("a cluster has members");
    let hash = first.hash_kv(0).expect("a healthy disk is readable");
    for view in views {
        assert_eq!(view.applied(), first.applied(), "members have applied the same entries");
        assert_eq!(view.revision(), first.revision(), "members are at the same revision");
        assert_eq!(view.compacted(), first.compacted(), "members have compacted to the same revision");
        assert_eq!(view.hash_kv(0).expect("a healthy disk is readable"), hash, "members hold the same keys");
        assert_eq!(Held::of(view), Held::of(first), "members hold the same leases and alarms");
        assert_eq!(view.roster(), first.roster(), "members know the same roster");
    }
}

/// Checks that each member's current state equals the model.
pub fn with_model(views: &[View], model: &Model) {
    for view in views {
        assert!(compare_if_readable(view, model), "the current revision is readable");
    }
    assert!(model.orphans().is_empty(), "keys are deleted with their leases");
}

/// Compares the leases and alarms that members held at `index` with the model at that index. The end of a run cannot
/// show a wrong lease, because all have expired by then.
pub fn held_at(record: &Record, index: Index, model: &Model) {
    record.held.get(&index).into_iter().flatten().for_each(|held| compare_held(held, index, model));
}

fn compare_held(held: &Held, index: Index, model: &Model) {
    assert_eq!(held.leases, model.leases, "a member's leases match the committed log at index {index}");
    assert_eq!(held.alarms, model.alarms, "a member's alarms match the committed log at index {index}");
}

/// Compares a member's state with the model. Returns false if its keys cannot be read.
pub fn compare_if_readable(view: &View, model: &Model) -> bool {
    let everything =
        RangeRequest { key: (&b"\0"[..]).into(), range_end: (&b"\0"[..]).into(), ..RangeRequest::default() };
    let expected = model.range(&everything).expect("the current revision is readable");
    compare_held(&Held::of(view), view.applied(), model);
    assert_eq!(accounts_of(view.auth()), model.accounts, "a member's users and roles match the committed log");
    let Ok(reply) = view.range(&everything) else { return false };
    let held = RangeResponse::decode(&reply.encode(&Header::default())[..]).expect("the response decodes");
    assert_eq!(held, expected, "a member's keys match the committed log");
    true
}
