//! The results of the comparisons with each peer, and what follows from them.
//!
//! An alarm stops all writes. It therefore needs two differences in a row, and rests on the last round alone: an older
//! result may be about keys that have since been replaced.

use member::boot::Keys;
use member::corruption::{Blame, Quorum, UNKNOWN_MEMBER, blame};
use member::ids::MemberId;
use proto::quoratepb::KeyComparison;
use proto::quoratepb::key_comparison::Outcome::{Different, Equal};
use std::collections::{BTreeMap, BTreeSet};

/// How many rounds wait for members that could complete a quorum. Their pauses add up to about eight seconds.
const UNSETTLED_ROUNDS_MAX: u32 = 4;

/// What follows a round.
#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    /// No difference was found.
    Nothing,
    /// A difference must be confirmed, or more members must answer to show which side is wrong.
    AskAll,
    /// These members are corrupt.
    Alarm(Vec<MemberId>),
}

#[derive(Default)]
struct Peer {
    comparison: KeyComparison,
    /// Whether the next round asks it.
    is_open: bool,
    /// Whether the last comparison with a result has found a difference.
    has_differed: bool,
}

pub struct Results {
    me: MemberId,
    peers: BTreeMap<MemberId, Peer>,
    /// The consecutive rounds that have ended with [`Next::AskAll`].
    unsettled_rounds: u32,
}

impl Results {
    pub fn new(me: MemberId) -> Results {
        Results { me, peers: BTreeMap::new(), unsettled_rounds: 0 }
    }

    /// Makes the next rounds ask these peers, until each has a new result.
    pub fn reopen(&mut self, ids: Vec<MemberId>) {
        ids.into_iter().for_each(|id| self.peers.entry(id).or_default().is_open = true);
    }

    /// Forgets the peers that have been removed.
    pub fn retain(&mut self, ids: &[MemberId]) {
        self.peers.retain(|id, _| ids.contains(id));
    }

    pub fn open(&self) -> Vec<MemberId> {
        self.peers.iter().filter(|(_, peer)| peer.is_open).map(|(id, _)| *id).collect()
    }

    pub fn differing(&self) -> Vec<MemberId> {
        self.peers.iter().filter(|(_, peer)| peer.comparison.outcome() == Different).map(|(id, _)| *id).collect()
    }

    pub fn comparisons(&self) -> BTreeMap<MemberId, KeyComparison> {
        self.peers.iter().map(|(id, peer)| (*id, peer.comparison.clone())).collect()
    }

    pub fn unsettled_rounds(&self) -> u32 {
        self.unsettled_rounds
    }

    /// What the comparisons have shown, if they are conclusive.
    pub fn verdict(&self) -> Option<Keys> {
        if !self.differing().is_empty() {
            return Some(Keys::Differ);
        }
        self.peers.values().all(|peer| peer.comparison.outcome() == Equal).then_some(Keys::Agree)
    }

    /// Records a round.
    pub fn record(&mut self, round: Vec<(MemberId, KeyComparison)>, quorum: &Quorum) -> Next {
        let is_different = round.iter().any(|(_, comparison)| comparison.outcome() == Different);
        let mut agreeing = BTreeSet::from([self.me]);
        let mut differing = BTreeSet::new();
        for (id, comparison) in round {
            let peer = self.peers.entry(id).or_default();
            match comparison.outcome() {
                Equal => drop(agreeing.insert(id)),
                Different if peer.has_differed => drop(differing.insert(id)),
                _ => {}
            }
            peer.record(id, comparison);
        }

        // Peers that differ count as one side. If they are a quorum, this member is in no majority, whatever they have.
        let next = match (!differing.is_empty()).then(|| blame(&[agreeing, differing], quorum)) {
            None if is_different => Next::AskAll,
            None => Next::Nothing,
            Some(Blame::Minority(corrupt)) => Next::Alarm(corrupt),
            Some(Blame::Undecided) if self.unsettled_rounds < UNSETTLED_ROUNDS_MAX => Next::AskAll,
            Some(Blame::Undecided | Blame::NoQuorum) => Next::Alarm(vec![UNKNOWN_MEMBER]),
        };
        self.unsettled_rounds = if next == Next::AskAll { self.unsettled_rounds + 1 } else { 0 };
        next
    }
}

impl Peer {
    fn record(&mut self, id: MemberId, comparison: KeyComparison) {
        let id = id.hex();
        let revision = comparison.revision;
        let before = self.comparison.outcome();
        let outcome = comparison.outcome();

        match outcome {
            Equal => {
                if before != Equal {
                    tracing::info!("remote-peer-id" = id, revision, "the keys of a peer equal this member's");
                }
                *self = Peer { comparison, is_open: false, has_differed: false };
            }
            // The first difference may come from a restart of the peer between two requests.
            Different if !self.has_differed => {
                let reason = "it has differed once, which is not confirmed".to_owned();
                let comparison = KeyComparison { reason, ..KeyComparison::default() };
                *self = Peer { comparison, is_open: true, has_differed: true };
            }
            Different => {
                if before != Different {
                    tracing::error!("remote-peer-id" = id, revision, "the keys of a peer differ from this member's");
                }
                *self = Peer { comparison, is_open: false, has_differed: true };
            }
            _ if before == Different => {}
            _ => self.comparison = comparison,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::quoratepb::key_comparison::Outcome::{self, Undecided};

    /// A round of member 1 with the members 2, 3, …
    fn round(results: &mut Results, members: usize, outcomes: &[Outcome]) -> Next {
        let comparison = |outcome: &Outcome| KeyComparison { outcome: (*outcome).into(), ..KeyComparison::default() };
        let quorum = Quorum { members, replicas: Vec::new() };
        results.record((2..).map(MemberId).zip(outcomes.iter().map(comparison)).collect(), &quorum)
    }

    #[test]
    fn a_confirmed_difference_names_the_side_without_a_quorum() {
        for (outcomes, corrupt) in [
            (&[Equal, Different][..], &[3][..]),
            (&[Different, Different], &[1]),
            (&[Different, Equal, Equal, Different], &[2, 5]),
            (&[Different], &[0]),
            (&[Equal, Different, Different], &[0]),
        ] {
            let mut results = Results::new(MemberId(1));
            let members = outcomes.len() + 1;
            assert_eq!(round(&mut results, members, outcomes), Next::AskAll);
            assert_eq!(results.verdict(), None);

            let corrupt = corrupt.iter().copied().map(MemberId).collect();
            assert_eq!(round(&mut results, members, outcomes), Next::Alarm(corrupt));
            assert_eq!((results.verdict(), results.open()), (Some(Keys::Differ), Vec::new()));
        }
    }

    #[test]
    fn single_differences_raise_no_alarm() {
        let mut results = Results::new(MemberId(1));
        for _ in 0..3 {
            assert_eq!(round(&mut results, 3, &[Equal, Different]), Next::AskAll);
            assert_eq!(round(&mut results, 3, &[Equal, Undecided]), Next::Nothing);
            assert_eq!(results.open(), [MemberId(3)]);
            assert_eq!(round(&mut results, 3, &[Equal, Equal]), Next::Nothing);
        }
        assert_eq!(results.verdict(), Some(Keys::Agree));
    }

    #[test]
    fn a_member_that_could_complete_a_quorum_is_awaited_for_some_rounds() {
        let mut results = Results::new(MemberId(1));
        for _ in 0..UNSETTLED_ROUNDS_MAX {
            assert_eq!(round(&mut results, 3, &[Different]), Next::AskAll);
        }
        assert_eq!(round(&mut results, 3, &[Different]), Next::Alarm(vec![UNKNOWN_MEMBER]));
    }

    #[test]
    fn an_old_difference_is_reported_but_raises_no_alarm() {
        let mut results = Results::new(MemberId(1));
        round(&mut results, 3, &[Equal, Different]);
        round(&mut results, 3, &[Equal, Different]);

        assert_eq!(round(&mut results, 3, &[Equal, Undecided]), Next::Nothing);
        assert_eq!(results.differing(), [MemberId(3)]);
    }
}
