//! Checks the order of the store driver's effects.
//!
//! The simulator executes the effects of a batch without interruption, but in production other threads run between any
//! two of them. This checker inspects the state that those threads would see at the time of a response.

use crate::member::Member;
use store::{Refusal, Reply};

/// Checks a member that is about to send the responses of the batch that it has just applied.
///
/// # Panics
/// If a client could not yet read its write or renew its new lease, or if Core already knows that the batch is applied.
/// Core could then report the unanswered requests as superseded, and they would be applied twice.
pub fn responds(member: &Member, outcomes: &[(u64, Result<Reply, Refusal>)]) {
    if outcomes.is_empty() {
        return;
    }
    let view = member.current_view();
    let index = view.applied();
    assert_eq!(member.view().applied(), index, "a response is sent before its View is published");
    assert!(member.core.status().applied < index, "index {index} is reported to Core before its responses are sent");
    if outcomes.iter().any(|(_, outcome)| matches!(outcome, Ok(Reply::LeaseGrant { .. }))) {
        assert_eq!(member.leases.count(), view.leases().count(), "a lease is granted before Keeper tracks it");
    }
}
