//! Checks the order of the store driver's effects.
//!
//! The simulator executes the effects of a batch without interruption, but in production other threads run between any
//! two of them. This checker inspects the state that those threads would see at the time of a response.

use member::ids::Index;
use store::{Refusal, Reply, View};

/// What other threads would see of a member.
pub struct Visible {
    /// The applied index of the published View.
    pub published: Index,
    /// The applied index that Core knows.
    pub reported: Index,
    /// The number of leases that Keeper tracks.
    pub leases: usize,
}

/// Checks a member that is about to send the responses of the batch that it has just applied. `view` is its Store.
///
/// # Panics
/// If a client could not yet read its write or renew its new lease, or if Core already knows that the batch is applied.
/// Core could then report the unanswered requests as superseded, and they would be applied twice.
pub fn responds(view: &View, visible: &Visible, outcomes: &[(u64, Result<Reply, Refusal>)]) {
    let index = view.applied();
    assert_eq!(visible.published, index, "a response is sent before its View is published");
    assert!(visible.reported < index, "index {index} is reported to Core before its responses are sent");
    if outcomes.iter().any(|(_, outcome)| matches!(outcome, Ok(Reply::LeaseGrant { .. }))) {
        assert_eq!(visible.leases, view.leases().count(), "a lease is granted before Keeper tracks it");
    }
}
