//! What a member that lags has learned from the members of its history.
//!
//! A [`Card`] says who has not run in a history, and a peer that contradicts it counts as a stranger. But the member may
//! only have missed that peer's first start. If the peer leads, nothing would ever bring the member up to date.

use super::card::Card;
use crate::ids::MemberId;
use std::collections::BTreeSet;
use store::Relation;
use store::roster::Member;

/// What the member would know if it had caught up with its witnesses. It never becomes untrue.
#[derive(Debug, Default)]
pub struct Testimony {
    listed: BTreeSet<MemberId>,
    ran: BTreeSet<MemberId>,
    /// Whether the history is no longer [native](store::Lineage::is_native).
    is_mixed: bool,
}

impl Testimony {
    /// Records the member list and the card of a witness: a member that has run according to this member's own roster.
    /// Returns false if it has another history.
    pub fn record(&mut self, own: &Card, listed: &[Member], card: Option<&Card>) -> bool {
        if card.is_some_and(|card| matches!(own.relation(card), Relation::Apart { .. })) {
            return false;
        }
        self.listed.extend(listed.iter().map(|member| member.id));
        self.ran.extend(listed.iter().filter(|member| member.has_run()).map(|member| member.id));
        self.is_mixed |=
            card.is_some_and(|card| own.lineage.is_ancestor_of(&card.lineage) && !card.lineage.is_native());
        true
    }

    /// Whether a witness has listed this member.
    pub fn lists(&self, id: MemberId) -> bool {
        self.listed.contains(&id)
    }

    /// Removes from the member's own card what the witnesses have refuted.
    pub fn amend(&self, mut card: Card) -> Card {
        card.awaited.retain(|id| !self.ran.contains(id));
        if self.is_mixed {
            card.lineage.end_native();
        }
        card
    }
}
