//! What a member tells its peers about its history.

use crate::ids::{Index, MemberId};
use std::fmt;
use store::roster::Member;
use store::{Lineage, Relation, Roster};

/// The marks in the text of a summary. The member that is ahead compares them with all of its own.
const SENT_MARKS: usize = 16;

/// The history of one member.
///
/// Its text has six words: the id; `has_run`, `has_leader` and `is_confirmed` as 0 or 1; the awaited ids after a `-`
/// each; and the lineage. Later versions may add words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistorySummary {
    /// The member.
    pub id: MemberId,
    /// The entries that it knows to be committed.
    pub lineage: Lineage,
    /// Whether it knows a leader. [`HistorySummary::new`] does not set it.
    pub has_leader: bool,
    /// Whether it lacks the marker of an [unconfirmed](super::unconfirmed) history. [`HistorySummary::new`] does not
    /// set it.
    pub is_confirmed: bool,
    /// Whether it was restored, and has no [first request](super::first_request) yet. [`HistorySummary::new`] does not
    /// set it, and the text omits it: by the time that a peer reads the text, this member may have run.
    pub is_unused_restore: bool,
    /// Whether it has served in this history.
    pub(super) has_run: bool,
    /// The initial members that have not. Empty while this member itself catches up, unless the history is restored.
    pub(super) awaited: Vec<MemberId>,
}

impl HistorySummary {
    /// The summary of the member `id`, whose store has this roster.
    pub fn new(id: MemberId, lineage: Lineage, roster: &Roster) -> HistorySummary {
        let has_run = roster.get(id).is_some_and(Member::has_run);

        let mut awaited = Vec::new();
        if has_run || lineage.is_restored() {
            // Only an initial member has a name before it has run.
            let members = roster.members().filter(|member| !member.name.is_empty() && !member.has_run());
            awaited = members.map(|member| member.id).collect();
        }

        HistorySummary { id, lineage, has_run, awaited, ..HistorySummary::default() }
    }

    /// Compares the histories of two members with the same cluster id.
    ///
    /// The lineages decide, with three exceptions. A member is also apart if it was restored again, if it has only
    /// bootstrapped and the other was restored, or if the lineages cannot tell and it has run unexpectedly. Only its
    /// own summary shows that a member was restored again, so the result can depend on the direction.
    pub fn relation(&self, other: &HistorySummary) -> Relation {
        if self.is_restored_again(other) {
            return Relation::Apart { shared: None };
        }
        if self.lacks_backup_of(other) || other.lacks_backup_of(self) {
            return Relation::Apart { shared: None };
        }

        match self.lineage.relation(&other.lineage) {
            Relation::Unknown if self.rules_out_run_of(other) || other.rules_out_run_of(self) => {
                Relation::Apart { shared: None }
            }
            relation => relation,
        }
    }

    /// Whether this member was just restored, although `other` has seen it run. That peer would undo the restore, even
    /// if its history began with the same backup.
    fn is_restored_again(&self, other: &HistorySummary) -> bool {
        // Only a member that has run or was restored lists the members that it has not seen run.
        let lists_awaited = other.has_run || other.lineage.is_restored();
        self.is_unused_restore && lists_awaited && !other.awaited.contains(&self.id)
    }

    /// Whether this member has only bootstrapped, and `other` was restored. It has nothing to lose, but its log ends at
    /// the index and term of the restore. Raft would append to it, and the member would serve without the backup.
    fn lacks_backup_of(&self, other: &HistorySummary) -> bool {
        self.lineage.is_blank() && self.lineage.applied > Index(0) && other.lineage.is_restored()
    }

    /// Whether `other` has served without knowing an origin, and cannot have done so in this history.
    ///
    /// A cluster that began before an upgrade or an import has no marks as early as those of a new one, so the lineages
    /// cannot tell the two apart.
    fn rules_out_run_of(&self, other: &HistorySummary) -> bool {
        if !self.lineage.has_origin() || other.lineage.has_origin() || !other.has_run {
            return false;
        }

        // Every member that has run in a native history has known its origin.
        if self.has_run && self.lineage.is_native() {
            return true;
        }

        // Otherwise this member must still await the first start of `other`, and not be awaited by it in turn.
        let is_current = self.has_run || self.lineage.is_fresh_restore();
        is_current && self.awaited.contains(&other.id) && !other.awaited.contains(&self.id)
    }

    /// Whether this history awaits the initial member `id`, and only a minority of its `members`. If that one says that
    /// it has run, it has either done so in another history, or this member has missed it.
    pub fn is_overdue(&self, id: MemberId, members: usize) -> bool {
        self.has_run && self.lineage.has_origin() && self.awaited.contains(&id) && 2 * self.awaited.len() < members
    }

    /// Whether a peer that runs etcd or an older build, and is not among the `members`, can be a forgotten machine. In
    /// other histories such peers come and go, so this member has more likely missed an addition.
    pub fn suspects_unlisted(&self, members: usize) -> bool {
        (self.has_run && self.lineage.is_native()) || self.awaited.iter().any(|&id| self.is_overdue(id, members))
    }

    /// Whether this member confirms the history of `other`, which has begun late or has missed an operator's choice.
    pub fn confirms(&self, other: &HistorySummary) -> bool {
        self.is_confirmed && self.has_run && self.relation(other) == Relation::Same
    }

    /// Reads the text of a summary. Returns `None` if it is malformed.
    pub fn parse(text: &str) -> Option<HistorySummary> {
        let mut words = text.split(' ');
        Some(HistorySummary {
            id: parse_id(words.next()?)?,
            has_run: words.next()? == "1",
            has_leader: words.next()? == "1",
            is_confirmed: words.next()? == "1",
            is_unused_restore: false,
            awaited: words.next()?.split('-').filter(|hex| !hex.is_empty()).map(parse_id).collect::<Option<_>>()?,
            lineage: words.next()?.parse().ok()?,
        })
    }
}

fn parse_id(hex: &str) -> Option<MemberId> {
    u64::from_str_radix(hex, 16).ok().map(MemberId)
}

impl fmt::Display for HistorySummary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let awaited: Vec<String> = self.awaited.iter().map(|id| format!("{id:x}")).collect();
        let run = u8::from(self.has_run);
        let leader = u8::from(self.has_leader);
        let confirmed = u8::from(self.is_confirmed);
        let lineage = self.lineage.shortened(SENT_MARKS);

        write!(out, "{:x} {run} {leader} {confirmed} -{} {lineage}", self.id, awaited.join("-"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::WitnessReports;
    use crate::ids::Term;
    use store::{Entry, EntryKind};

    fn leaderless(id: u64, lineage: Lineage, roster: &Roster) -> HistorySummary {
        HistorySummary::new(MemberId(id), lineage, roster)
    }

    fn with_leader(id: u64, lineage: Lineage, roster: &Roster) -> HistorySummary {
        HistorySummary { has_leader: true, ..leaderless(id, lineage, roster) }
    }

    /// Three initial members, of which these have run, and member 4, which was added and has not.
    fn roster(ran: &[u64]) -> Roster {
        let member = |id| Member {
            id: MemberId(id),
            name: if id < 4 { format!("m{id}") } else { String::new() },
            client_urls: ran.contains(&id).then(|| "http://client".to_owned()).into_iter().collect(),
            ..Member::default()
        };
        Roster::restore((1..=4).map(member), [], None, None, Default::default())
    }

    fn new_history() -> Lineage {
        let mut lineage = Lineage::unmarked(Index(3), Term(1), 1);
        lineage.push(&Entry { index: Index(4), term: Term(2), kind: EntryKind::Normal, data: "request".into() });
        lineage
    }

    fn upgraded(id: u64) -> HistorySummary {
        leaderless(id, Lineage::unmarked(Index(98), Term(2), 90), &roster(&[1, 2, 3, 4]))
    }

    #[test]
    fn an_upgraded_survivor_is_apart_from_a_history_that_still_waits_for_it() {
        let restored = leaderless(1, Lineage::unmarked(Index(3), Term(1), 50), &roster(&[]));
        for new in [with_leader(1, new_history(), &roster(&[1, 2])), restored] {
            assert_eq!(new.relation(&upgraded(3)), Relation::Apart { shared: None });
            assert_eq!(upgraded(3).relation(&new), Relation::Apart { shared: None });
        }
    }

    #[test]
    fn an_upgraded_member_is_apart_from_a_history_in_which_no_older_build_has_run() {
        let new = with_leader(1, new_history(), &roster(&[1, 2, 3]));
        let recalled = Lineage::unmarked(Index(98), Term(3), 90).continuing(Some(&new.lineage));
        assert_eq!(new.relation(&HistorySummary { lineage: recalled, ..upgraded(3) }), Relation::Unknown);
        for old in [
            upgraded(3),
            upgraded(4),
            HistorySummary { lineage: Lineage::unmarked(Index(4), Term(2), 2), ..upgraded(3) },
        ] {
            assert_eq!([new.relation(&old), old.relation(&new)], [Relation::Apart { shared: None }; 2]);
        }
    }

    #[test]
    fn a_member_that_catches_up_with_an_upgraded_cluster_is_not_apart() {
        let joining = with_leader(4, new_history(), &roster(&[]));
        assert_eq!(joining.relation(&upgraded(3)), Relation::Unknown);
        let mixed = new_history().to_string().replacen(".1,4.", ".0,4.", 1).parse().unwrap();
        let lagging = with_leader(1, mixed, &roster(&[1, 2, 3]));
        assert_eq!(lagging.relation(&upgraded(4)), Relation::Unknown);
        // The others were restored with it, and have run on an older build.
        let late = leaderless(3, Lineage::unmarked(Index(3), Term(1), 50), &roster(&[]));
        let early = with_leader(1, Lineage::unmarked(Index(98), Term(2), 90), &roster(&[1, 2]));
        assert_eq!(late.relation(&early), Relation::Unknown);
    }

    #[test]
    fn a_bootstrap_is_apart_from_a_restore_and_a_joining_member_is_not() {
        let mut lineage = Lineage::unmarked(Index(3), Term(1), 50);
        lineage.push(&Entry { index: Index(4), term: Term(2), kind: EntryKind::Normal, data: "request".into() });
        let restored = with_leader(1, lineage, &roster(&[1, 2]));
        let bootstrapped = leaderless(3, Lineage::unmarked(Index(3), Term(1), 1), &roster(&[]));
        assert_eq!(bootstrapped.relation(&restored), Relation::Apart { shared: None });
        assert_eq!(restored.relation(&bootstrapped), Relation::Apart { shared: None });
        assert_eq!(HistorySummary::default().relation(&restored), Relation::Same);
    }

    #[test]
    fn a_restore_is_apart_from_its_own_continuation_only_if_it_has_run_there() {
        let restored = HistorySummary {
            is_unused_restore: true,
            ..leaderless(3, Lineage::unmarked(Index(3), Term(1), 1), &roster(&[]))
        };
        let running = |ran| with_leader(1, new_history(), &roster(ran));
        assert_eq!(restored.relation(&running(&[1, 2, 3])), Relation::Apart { shared: None });
        assert_eq!(restored.relation(&running(&[1, 2])), Relation::Same);
        assert_eq!(restored.relation(&running(&[])), Relation::Same);
        let unpublished = |ran| with_leader(1, Lineage::unmarked(Index(3), Term(1), 50), &roster(ran));
        let restored = HistorySummary { lineage: Lineage::unmarked(Index(3), Term(1), 50), ..restored };
        assert_eq!(restored.relation(&unpublished(&[2, 3])), Relation::Apart { shared: None });
        assert_eq!(restored.relation(&unpublished(&[2])), Relation::Unknown);
    }

    #[test]
    fn an_initial_member_is_overdue_once_a_majority_has_served() {
        let overdue = |ran: &[u64], lineage: Lineage| {
            let summary = with_leader(1, lineage, &roster(ran));
            (1..=4).filter(|&id| summary.is_overdue(MemberId(id), 3)).collect::<Vec<_>>()
        };
        assert_eq!(overdue(&[1, 2], new_history()), [3]);
        assert_eq!(overdue(&[1], new_history()), [0; 0]);
        assert_eq!(overdue(&[2, 3], new_history()), [0; 0]);
        assert_eq!(overdue(&[1, 2], upgraded(1).lineage), [0; 0]);
    }

    #[test]
    fn a_member_that_has_run_beside_a_witness_is_not_apart() {
        let lagging = leaderless(1, new_history(), &roster(&[1, 2]));
        let listed: Vec<Member> = roster(&[1, 2, 3]).members().cloned().collect();
        let amended = |lineage: Lineage| {
            let mut witness_reports = WitnessReports::default();
            witness_reports.record(&lagging, &listed, Some(&with_leader(2, lineage, &roster(&[1, 2, 3]))));
            witness_reports.amend(lagging.clone()).relation(&upgraded(3))
        };
        let (mut mixed, mut other) = (new_history(), Lineage::unmarked(Index(3), Term(1), 1));
        mixed.end_native();
        other.push(&Entry { index: Index(4), term: Term(2), kind: EntryKind::Normal, data: "other".into() });
        other.end_native();
        assert_eq!(amended(mixed), Relation::Unknown);
        assert_eq!(amended(other), Relation::Apart { shared: None }, "that witness has another history");
        assert_eq!(amended(new_history()), Relation::Apart { shared: None }, "member 3 knew the origin when it ran");
    }

    #[test]
    fn the_text_is_parsed_again() {
        for summary in [with_leader(1, new_history(), &roster(&[1])), upgraded(3)] {
            assert_eq!(HistorySummary::parse(&format!("{summary} later")), Some(summary));
        }
        assert_eq!(HistorySummary::parse("1 0 0 0 -x 0.0.1,1.0"), None);
    }

    #[test]
    fn an_unlisted_peer_is_suspect_in_a_native_history_or_while_a_minority_is_awaited() {
        let mut mixed = new_history();
        mixed.end_native();

        for (lineage, ran, expected) in [
            (new_history(), &[1, 2, 3][..], true),
            (new_history(), &[2, 3], false),
            (mixed.clone(), &[1, 2], true),
            (mixed, &[1], false),
        ] {
            assert_eq!(leaderless(1, lineage, &roster(ran)).suspects_unlisted(4), expected, "{ran:?}");
        }
    }

    #[test]
    fn only_a_confirmed_member_that_has_run_confirms_its_own_history() {
        let other = leaderless(2, new_history(), &roster(&[2]));
        let confirms = |lineage, ran, is_confirmed| {
            HistorySummary { is_confirmed, ..leaderless(1, lineage, &roster(ran)) }.confirms(&other)
        };

        assert!(confirms(new_history(), &[1, 2], true));
        assert!(!confirms(new_history(), &[1, 2], false));
        assert!(!confirms(new_history(), &[2], true));
        assert!(!confirms(Lineage::unmarked(Index(3), Term(1), 9), &[1, 2], true));
    }
}
