//! Decides whose raft messages a member accepts during its first start.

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
        /// Whether the peer knows a leader. Its list is then that of a running quorum. etcd and older builds do not say.
        has_leader: Option<bool>,
    },
    /// It is not in the list. The peer lags, or has removed it.
    Unlisted,
}

impl Answer {
    /// The answer for the member `me` in a list of its cluster.
    pub fn of(me: MemberId, listed: &[Member], has_leader: Option<bool>) -> Answer {
        match listed.iter().find(|member| member.id == me) {
            Some(me) if me.has_run() => Answer::HasRun,
            Some(_) => Answer::NeverRan { has_leader },
            None => Answer::Unlisted,
        }
    }
}

/// The answers of the peers so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    needs_all: bool,
    is_join: bool,
    /// The members for which a join does not wait.
    excused: BTreeSet<MemberId>,
    answers: BTreeMap<MemberId, Answer>,
}

impl Check {
    /// With `needs_all`, a single peer that has data prevents a second bootstrap, even while it is down.
    pub fn new(needs_all: bool) -> Check {
        Check { needs_all, is_join: false, excused: BTreeSet::new(), answers: BTreeMap::new() }
    }

    /// The strict check of a member that joins. A peer without a leader may have been down since before its first run.
    ///
    /// The cluster may have no leader until this member starts. So it waits neither for learners nor for the unknown
    /// peer 0, and trusts a peer that cannot say whether it knows a leader.
    pub fn of_strict_join() -> Check {
        Check { is_join: true, excused: BTreeSet::from([0]), ..Check::new(true) }
    }

    /// Notes the learners in a peer's list.
    pub fn note_learners(&mut self, listed: &[Member]) {
        self.excused.extend(listed.iter().filter(|member| self.is_join && member.is_learner).map(|member| member.id));
    }

    /// Records the newest answer of a peer. [`Answer::HasRun`] is final.
    pub fn record(&mut self, peer: MemberId, answer: Answer) {
        if self.answers.get(&peer) != Some(&Answer::HasRun) {
            self.answers.insert(peer, answer);
        }
    }

    /// Those of the other members, `peers`, without whose answer this member elects no leader.
    pub fn awaited(&self, peers: impl IntoIterator<Item = MemberId>) -> Vec<MemberId> {
        let has_confirmed = |peer: &MemberId| matches!(self.answers.get(peer), Some(Answer::NeverRan { .. }));
        peers
            .into_iter()
            .filter(|peer| self.needs_all && !has_confirmed(peer) && !self.excused.contains(peer))
            .collect()
    }

    /// Whether the messages of `from` are accepted. Until then, it is asked again.
    pub fn accepts(&self, from: MemberId, peers: impl IntoIterator<Item = MemberId>) -> bool {
        match self.answers.get(&from) {
            _ if self.answers.values().any(|answer| *answer == Answer::HasRun) => false,
            Some(Answer::NeverRan { has_leader }) if has_leader.unwrap_or(self.is_join) => true,
            Some(_) => self.awaited(peers).is_empty(),
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EMPTY: Answer = Answer::NeverRan { has_leader: Some(false) };

    fn accepted(needs_all: bool, answers: &[(MemberId, Answer)]) -> Vec<MemberId> {
        let mut check = Check::new(needs_all);
        answers.iter().for_each(|&(peer, answer)| check.record(peer, answer));
        [2, 3].into_iter().filter(|&peer| check.accepts(peer, [2, 3])).collect()
    }

    #[test]
    fn each_peer_counts_from_its_answer_on() {
        assert_eq!(accepted(false, &[]), [0; 0]);
        assert_eq!(accepted(false, &[(2, EMPTY)]), [2]);
        assert_eq!(accepted(false, &[(2, Answer::Unlisted)]), [2]);
    }

    #[test]
    fn a_strict_join_trusts_a_single_peer_only_if_that_may_know_a_leader() {
        for (has_leader, is_trusted) in [(Some(false), false), (Some(true), true), (None, true)] {
            let mut check = Check::of_strict_join();
            check.record(2, Answer::NeverRan { has_leader });
            assert_eq!(check.accepts(2, [2, 3]), is_trusted, "{has_leader:?}");
            check.note_learners(&[Member { id: 3, is_learner: true, ..Member::default() }]);
            assert!(check.accepts(2, [2, 3]) && check.accepts(2, [0]));
        }
        assert_eq!(accepted(true, &[(2, Answer::NeverRan { has_leader: None })]), [0; 0]);
    }

    #[test]
    fn a_strict_start_needs_all_peers_or_a_running_cluster() {
        assert_eq!(accepted(true, &[(2, EMPTY)]), [0; 0]);
        assert_eq!(accepted(true, &[(2, EMPTY), (3, Answer::Unlisted)]), [0; 0]);
        assert_eq!(accepted(true, &[(2, EMPTY), (3, EMPTY)]), [2, 3]);
        assert_eq!(accepted(true, &[(2, EMPTY), (2, Answer::NeverRan { has_leader: Some(true) })]), [2]);
    }

    #[test]
    fn one_report_of_an_earlier_run_is_final() {
        assert_eq!(accepted(false, &[(2, EMPTY), (3, Answer::HasRun), (3, EMPTY)]), [0; 0]);
    }
}
