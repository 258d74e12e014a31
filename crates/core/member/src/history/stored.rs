//! What the files of a stopped member prove about its history.
//!
//! Two directories are compared by the [`HistorySummary`] of each. etcd and older builds keep no marks, so that may not
//! decide. The directories are then apart if they show facts that cannot both hold within one history.

use super::committed;
use super::summary::HistorySummary;
use crate::ids::{Index, MemberId};
use crate::log::Recovered;
use store::roster::Member;
use store::{Lineage, Relation, Roster};

/// The history in one data directory.
#[derive(Clone, Debug)]
pub struct StoredHistory {
    summary: HistorySummary,
    /// The position of the store. The summary may be ahead of it.
    applied: Index,
    revision: i64,
    roster: Option<Roster>,
    /// The marks of the committed entries in the write-ahead log. Their revisions are unknown.
    logged: Option<Lineage>,
}

impl StoredHistory {
    /// `roster` must be that at the position of `store`. Damage can leave it and the write-ahead log unknown.
    pub fn new(store: &Lineage, roster: Option<&Roster>, log: Option<&Recovered>) -> StoredHistory {
        let lineage = match log {
            Some(log) if log.base.0 <= store.applied => committed(store, &log.entries, known_commit(store, log)),
            // A log that begins after the store does not continue it.
            _ => store.clone(),
        };
        let id = log.map_or(MemberId::NONE, |log| log.identity.member_id);

        StoredHistory {
            summary: HistorySummary::new(id, lineage, roster.unwrap_or(&Roster::default())),
            applied: store.applied,
            revision: store.revision,
            roster: roster.cloned(),
            logged: log.map(|log| logged_lineage(store, log)),
        }
    }

    /// Compares two directories with the same cluster id. The result is the same in both directions.
    pub fn relation(&self, other: &StoredHistory) -> Relation {
        let relation = self.summary.relation(&other.summary);
        if relation != Relation::Unknown {
            return relation;
        }

        if self.has_other_log_than(other) || self.has_more_than(other) || other.has_more_than(self) {
            return Relation::Apart { shared: None };
        }
        Relation::Unknown
    }

    /// Whether the two write-ahead logs have committed different entries.
    fn has_other_log_than(&self, other: &StoredHistory) -> bool {
        let Some(own) = &self.logged else { return false };
        let Some(others) = &other.logged else { return false };
        own.is_apart_from(others)
    }

    /// Whether this store has something that `other` lacks, although that has applied at least as many entries.
    fn has_more_than(&self, other: &StoredHistory) -> bool {
        if self.applied == Index(0) || self.applied > other.applied {
            return false;
        }

        self.revision > other.revision || self.has_member_unseen_by(other)
    }

    /// Whether a member has run here that `other` has neither seen run nor removed.
    fn has_member_unseen_by(&self, other: &StoredHistory) -> bool {
        let Some(own) = &self.roster else { return false };
        let Some(others) = &other.roster else { return false };

        let is_seen = |id| others.is_removed(id) || others.get(id).is_some_and(Member::has_run);
        own.members().any(|member| member.has_run() && !is_seen(member.id))
    }
}

/// The index up to which the entries of `log` are known to be committed.
fn known_commit(store: &Lineage, log: &Recovered) -> Index {
    // After a snapshot, the log may still have entries that were never committed.
    let is_applied = log.entries.iter().any(|entry| (entry.index, entry.term) == (store.applied, store.term));
    if is_applied { log.hard_state.commit.max(store.applied) } else { log.hard_state.commit }
}

/// The marks of the committed entries of `log`, without those of the store.
fn logged_lineage(store: &Lineage, log: &Recovered) -> Lineage {
    let (index, term) = log.base;
    let base = Lineage::unmarked(index, term, Lineage::default().revision);
    committed(&base, &log.entries, known_commit(store, log))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Term;
    use crate::log::Identity;
    use raft::{Entry, EntryKind, HardState};

    const APART: Relation = Relation::Apart { shared: None };

    /// The directory of an older build with three initial members, of which these have run.
    fn unmarked(applied: u64, term: u64, revision: i64, ran: &[u64]) -> StoredHistory {
        let client_urls = |id| ran.contains(&id).then(|| "http://client".to_owned()).into_iter().collect();
        let members = (1..=3).map(|id| Member { id: MemberId(id), client_urls: client_urls(id), ..Member::default() });
        let roster = Roster::restore(members, [], None, None, Default::default());
        StoredHistory::new(&Lineage::unmarked(Index(applied), Term(term), revision), Some(&roster), None)
    }

    /// A store at index 3, and a log of term 2 whose first request is entry 5.
    fn logged(request: &'static str, base: (u64, u64), commit: u64) -> StoredHistory {
        let entry =
            |index, data: &'static str| Entry { index, term: Term(2), kind: EntryKind::Normal, data: data.into() };
        let entries = [entry(Index(4), ""), entry(Index(5), request), entry(Index(6), "later")];
        let log = Recovered {
            identity: Identity { member_id: MemberId(1), cluster_id: 1 },
            hard_state: HardState { term: Term(2), vote: MemberId::NONE, commit: Index(commit) },
            base: (Index(base.0), Term(base.1)),
            entries: entries.into_iter().filter(|entry| entry.index > Index(base.0)).collect(),
            torn_tail: None,
        };
        let store =
            if commit == 6 { Lineage::unmarked(Index(6), Term(2), 2) } else { Lineage::unmarked(Index(3), Term(1), 1) };
        StoredHistory::new(&store, None, Some(&log))
    }

    #[test]
    fn positions_and_members_prove_another_history_without_marks() {
        let survivor = unmarked(100, 2, 98, &[1, 2, 3]);
        for (other, expected) in [
            (unmarked(9, 3, 1, &[1, 2, 3]), APART),
            (unmarked(200, 2, 50, &[1, 2, 3]), APART),
            (unmarked(100, 2, 99, &[1, 2, 3]), APART),
            (unmarked(200, 2, 190, &[1, 2]), APART),
            (unmarked(200, 3, 190, &[1, 2, 3]), Relation::Unknown),
            (unmarked(6, 2, 1, &[1, 2]), Relation::Unknown),
        ] {
            assert_eq!([survivor.relation(&other), other.relation(&survivor)], [expected; 2], "{other:?}");
        }
    }

    #[test]
    fn only_committed_entries_of_the_logs_count() {
        for (commit, expected) in [(6, APART), (5, APART), (4, Relation::Unknown)] {
            assert_eq!(logged("one", (3, 1), 6).relation(&logged("two", (3, 1), commit)), expected, "{commit}");
        }
        assert_eq!(logged("one", (3, 1), 6).relation(&logged("one", (3, 1), 6)), Relation::Unknown);
    }

    #[test]
    fn a_log_that_begins_after_the_store_adds_no_marks() {
        assert_eq!(logged("one", (3, 1), 5).relation(&logged("one", (4, 2), 5)), Relation::Same);
    }
}
