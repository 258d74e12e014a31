//! Decides whose raft messages a member accepts during its first start.
//!
//! A member that has lost its data must not vote or acknowledge, but a new cluster must be able to begin with a
//! majority. The member therefore asks each peer whether its id has run, and listens to that peer only after the
//! answer. A peer that lags can wrongly say no, so a strict check needs the answers of all, or of one that has made a
//! linearizable read.
//!
//! Invariants:
//!
//! - No message is accepted from a peer that has not answered.
//! - After one [`Answer::HasRun`], no message is accepted from any peer.

use crate::history::HistorySummary;
use crate::ids::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use store::roster::Member;

/// What the member list of a peer says about this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It has run before, so it has lost its data and must exit.
    HasRun,
    /// It has not, as far as the peer knows.
    NeverRan {
        /// Whether the peer has made a linearizable read before it answered. Its list may otherwise be very old.
        is_current: bool,
        /// Whether its history has begun with a backup.
        is_restored: bool,
    },
    /// It is not in the list. The peer lags, or has removed it.
    Unlisted,
}

impl Answer {
    /// The answer for the member `me` in a list of its cluster. etcd and older builds show no `summary`.
    pub fn of(me: MemberId, listed: &[Member], summary: Option<&HistorySummary>, is_current: bool) -> Answer {
        let is_restored = summary.is_some_and(|summary| summary.lineage.is_restored());
        match listed.iter().find(|member| member.id == me) {
            Some(me) if me.has_run() => Answer::HasRun,
            Some(_) => Answer::NeverRan { is_current, is_restored },
            None => Answer::Unlisted,
        }
    }
}

/// Whose answers a member needs before it accepts messages from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// The answer of that peer.
    EachPeer,
    /// Those of all peers. A single peer that has data then prevents a second bootstrap, even while it is down.
    AllPeers,
}

/// The answers of the peers so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    needs: Needs,
    /// Whether this member begins an empty cluster.
    is_founder: bool,
    /// Whether this founder expects that another member restores a backup.
    awaits_restore: bool,
    /// In a strict join, the other voters that the lists of the peers name.
    voters: Option<BTreeSet<MemberId>>,
    answers: BTreeMap<MemberId, Answer>,
    /// Whether any of the peers that list this member has a confirmed history. `None` until one has answered.
    is_confirmed: Option<bool>,
}

impl Check {
    /// The check of a member that joins.
    pub fn new(needs: Needs) -> Check {
        Check {
            needs,
            is_founder: false,
            awaits_restore: false,
            voters: None,
            answers: BTreeMap::new(),
            is_confirmed: None,
        }
    }

    /// The check of a member that begins an empty cluster.
    pub fn of_founder(needs: Needs) -> Check {
        Check { is_founder: true, ..Check::new(needs) }
    }

    /// The strict check of a member that joins. A peer without a leader may have been cut off since before this member's
    /// first run, so all voters must answer then.
    pub fn of_strict_join() -> Check {
        Check { voters: Some(BTreeSet::new()), ..Check::new(Needs::AllPeers) }
    }

    /// Keeps a founder from voting for an empty cluster. It still enters one that has a quorum without it.
    pub fn expect_restore(&mut self) {
        self.awaits_restore = self.is_founder;
    }

    /// Whether [`Check::expect_restore`] holds this member back.
    pub fn awaits_restore(&self) -> bool {
        self.awaits_restore
    }

    /// Notes the list and the summary of a peer. A joining member that has restarted knows the other members only from
    /// such lists.
    pub fn note_list(&mut self, me: MemberId, listed: &[Member], summary: Option<&HistorySummary>) {
        if listed.iter().any(|member| member.id == me) {
            *self.is_confirmed.get_or_insert(false) |= summary.is_none_or(|summary| summary.is_confirmed);
        }
        if let Some(voters) = &mut self.voters {
            voters.extend(listed.iter().filter(|member| member.id != me && !member.is_learner).map(|member| member.id));
        }
    }

    /// Whether this member enters an [unconfirmed](crate::history::unconfirmed) history, which its start must not confirm.
    pub fn is_unconfirmed(&self) -> bool {
        self.is_confirmed == Some(false)
    }

    /// Records the newest answer of a peer. [`Answer::HasRun`] is final.
    pub fn record(&mut self, peer: MemberId, answer: Answer) {
        // An id that has run never becomes new again. A peer that says otherwise later has lost data itself, or is
        // stale.
        if self.answers.get(&peer) != Some(&Answer::HasRun) {
            self.answers.insert(peer, answer);
        }
    }

    /// Those of the other members, `peers`, without whose answer this member elects no leader.
    pub fn awaited(&self, peers: impl IntoIterator<Item = MemberId>) -> Vec<MemberId> {
        // A peer that does not list this member knows nothing about its runs, so that answer confirms nothing.
        let has_confirmed = |peer: &MemberId| matches!(self.answers.get(peer), Some(Answer::NeverRan { .. }));
        let listed = self.voters.as_ref().filter(|voters| !voters.is_empty());
        let needed: Vec<MemberId> =
            listed.map_or_else(|| peers.into_iter().collect(), |it| it.iter().copied().collect());
        needed.into_iter().filter(|peer| self.needs == Needs::AllPeers && !has_confirmed(peer)).collect()
    }

    /// A peer that holds a restored backup, if this member would begin an empty cluster beside it. No member has run in a
    /// restored cluster yet, so its list alone looks like that of an empty peer.
    pub fn restored_peer(&self) -> Option<MemberId> {
        let is_restored = |answer: &Answer| matches!(answer, Answer::NeverRan { is_restored: true, .. });
        self.answers.iter().find(|(_, answer)| self.is_founder && is_restored(answer)).map(|(peer, _)| *peer)
    }

    /// Whether the messages of `from` are accepted. Until then, it is asked again.
    pub fn accepts(&self, from: MemberId, peers: impl IntoIterator<Item = MemberId>) -> bool {
        match self.answers.get(&from) {
            _ if self.answers.values().any(|answer| *answer == Answer::HasRun) => false,
            // A linearizable read covers all that the cluster has committed, so no other peer can know more. That does
            // not help a founder beside a restored peer: it would take that peer's entries without having the backup.
            Some(Answer::NeverRan { is_current: true, is_restored }) if !(self.is_founder && *is_restored) => true,
            // The empty members could otherwise form a majority, and begin a cluster without the backup.
            _ if self.awaits_restore || self.restored_peer().is_some() => false,
            Some(_) => self.awaited(peers).is_empty(),
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EMPTY: Answer = Answer::NeverRan { is_current: false, is_restored: false };
    const RUNNING: Answer = Answer::NeverRan { is_current: true, is_restored: false };

    fn accepts(check: &Check, from: u64, peers: &[u64]) -> bool {
        check.accepts(MemberId(from), peers.iter().copied().map(MemberId))
    }

    fn accepted(needs: Needs, answers: &[(u64, Answer)]) -> Vec<u64> {
        let mut check = Check::new(needs);
        answers.iter().for_each(|&(peer, answer)| check.record(MemberId(peer), answer));
        [2, 3].into_iter().filter(|&peer| accepts(&check, peer, &[2, 3])).collect()
    }

    #[test]
    fn each_peer_counts_from_its_answer_on() {
        assert_eq!(accepted(Needs::EachPeer, &[]), [0; 0]);
        assert_eq!(accepted(Needs::EachPeer, &[(2, EMPTY)]), [2]);
        assert_eq!(accepted(Needs::EachPeer, &[(2, Answer::Unlisted)]), [2]);
    }

    #[test]
    fn a_strict_join_needs_all_voters_if_its_peers_have_no_leader() {
        let member = |id| Member { id: MemberId(id), is_learner: id == 4, ..Member::default() };
        let mut check = Check::of_strict_join();
        check.record(MemberId(2), EMPTY);
        check.note_list(MemberId(1), &[1, 2, 3, 4].map(member), None);
        assert!(!accepts(&check, 2, &[2, 3, 4]) && !accepts(&check, 2, &[0]));
        assert_eq!(check.awaited([MemberId::NONE]), [MemberId(3)]);
        let mut trusting = check.clone();
        trusting.record(MemberId(2), Answer::of(MemberId(1), &[member(1)], None, true));
        check.record(MemberId(3), EMPTY);
        assert!(accepts(&check, 2, &[0]) && accepts(&trusting, 2, &[0]));
        assert_eq!(accepted(Needs::AllPeers, &[(2, Answer::of(MemberId(1), &[member(1)], None, false))]), [0; 0]);
    }

    #[test]
    fn a_strict_start_needs_all_peers_or_a_running_cluster() {
        assert_eq!(accepted(Needs::AllPeers, &[(2, EMPTY)]), [0; 0]);
        assert_eq!(accepted(Needs::AllPeers, &[(2, EMPTY), (3, Answer::Unlisted)]), [0; 0]);
        assert_eq!(accepted(Needs::AllPeers, &[(2, EMPTY), (3, EMPTY)]), [2, 3]);
        assert_eq!(accepted(Needs::AllPeers, &[(2, EMPTY), (2, RUNNING)]), [2]);
    }

    #[test]
    fn no_empty_cluster_begins_beside_a_restored_peer() {
        for is_current in [false, true] {
            let mut founder = Check::of_founder(Needs::EachPeer);
            let mut joining = Check::new(Needs::EachPeer);
            for check in [&mut founder, &mut joining] {
                check.record(MemberId(2), EMPTY);
                check.record(MemberId(3), Answer::NeverRan { is_current, is_restored: true });
            }
            assert!(!accepts(&founder, 2, &[2, 3]) && !accepts(&founder, 3, &[2, 3]));
            assert!(accepts(&joining, 2, &[2, 3]) && accepts(&joining, 3, &[2, 3]));
            founder.record(MemberId(2), RUNNING);
            assert!(accepts(&founder, 2, &[2, 3]), "that cluster has begun already");
        }
    }

    #[test]
    fn a_history_is_unconfirmed_if_all_peers_that_list_the_member_say_so() {
        let listed = [Member { id: MemberId(1), ..Member::default() }];
        let mut confirmed = HistorySummary::default();
        confirmed.is_confirmed = true;
        for summary in [None, Some(&confirmed)] {
            let mut check = Check::new(Needs::EachPeer);
            check.note_list(MemberId(1), &[], summary);
            assert!(!check.is_unconfirmed());
            check.note_list(MemberId(1), &listed, Some(&HistorySummary::default()));
            assert!(check.is_unconfirmed());
            check.note_list(MemberId(1), &listed, summary);
            check.note_list(MemberId(1), &listed, Some(&HistorySummary::default()));
            assert!(!check.is_unconfirmed());
        }
    }

    #[test]
    fn one_report_of_an_earlier_run_is_final() {
        assert_eq!(accepted(Needs::EachPeer, &[(2, EMPTY), (3, Answer::HasRun), (3, EMPTY)]), [0; 0]);
    }
}
