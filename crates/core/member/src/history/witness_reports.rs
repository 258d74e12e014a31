//! What a member that lags has learned from the members of its history.
//!
//! A [`HistorySummary`] says who has not run in a history, and a peer that contradicts it counts as a stranger. But the
//! member may only have missed that peer's first start. If the peer leads, nothing would ever bring the member up to
//! date.

use super::summary::HistorySummary;
use crate::ids::MemberId;
use std::collections::BTreeSet;
use store::Relation;
use store::roster::Member;

/// What the member would know if it had caught up with its witnesses. It never becomes untrue.
#[derive(Debug, Default)]
pub struct WitnessReports {
    listed: BTreeSet<MemberId>,
    ran: BTreeSet<MemberId>,
    /// Whether the history is no longer [native](store::Lineage::is_native).
    is_mixed: bool,
}

impl WitnessReports {
    /// Records the member list and the summary of a witness: a member that has run according to this member's own
    /// roster. Returns false if it has another history.
    pub fn record(&mut self, own: &HistorySummary, listed: &[Member], summary: Option<&HistorySummary>) -> bool {
        if summary.is_some_and(|summary| matches!(own.relation(summary), Relation::Apart { .. })) {
            return false;
        }

        self.listed.extend(listed.iter().map(|member| member.id));
        self.ran.extend(listed.iter().filter(|member| member.has_run()).map(|member| member.id));

        if let Some(summary) = summary
            && own.lineage.is_ancestor_of(&summary.lineage)
            && !summary.lineage.is_native()
        {
            self.is_mixed = true;
        }
        true
    }

    /// Whether a witness has listed this member.
    pub fn lists(&self, id: MemberId) -> bool {
        self.listed.contains(&id)
    }

    /// Removes from the member's own summary what the witnesses have refuted.
    pub fn amend(&self, mut summary: HistorySummary) -> HistorySummary {
        summary.awaited.retain(|id| !self.ran.contains(id));
        if self.is_mixed {
            summary.lineage.end_native();
        }
        summary
    }
}
