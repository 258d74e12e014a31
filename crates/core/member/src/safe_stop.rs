//! Decides whether a voter that was asked to stop is still needed (`docs/decisions/046-safe-stop.md`).
//!
//! Two voters must never both stop because each has counted on the other. A member therefore announces
//! [`Phase::Closing`] before it collects the reports on which it stops.

use crate::ids::MemberId;
use std::collections::BTreeSet;

/// How far a member has come in stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It was not asked to stop.
    Running,
    /// It serves until it is no longer needed.
    Waiting,
    /// It is about to stop.
    Closing,
}

/// What is known about another voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// It has not answered, and is connected neither to this member nor to another that stops.
    Down,
    /// It is connected, but has not answered.
    Silent,
    /// Its own answer.
    Answered {
        /// How far it has come in stopping.
        phase: Phase,
        /// Whether it has a leader.
        has_leader: bool,
        /// Whether it serves clients if it has one.
        serves: bool,
        /// The members to which it has no connection.
        unreached: BTreeSet<MemberId>,
    },
}

impl Report {
    /// Whether it serves, and will keep doing so.
    pub fn stays(&self) -> bool {
        matches!(self, Report::Answered { phase: Phase::Running, has_leader: true, serves: true, .. })
    }

    /// One that waits may need its restart to serve again. Two of those would otherwise wait for each other.
    fn counts(&self) -> bool {
        self.stays() || matches!(self, Report::Answered { phase: Phase::Waiting, has_leader: true, .. })
    }

    /// Whether it was asked to stop.
    pub fn is_stopping(&self) -> bool {
        matches!(self, Report::Answered { phase: Phase::Waiting | Phase::Closing, .. })
    }

    fn misses(&self, id: MemberId) -> bool {
        matches!(self, Report::Answered { unreached, .. } if unreached.contains(&id))
    }
}

/// Why a member must not stop yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Without these voters, the others are no quorum.
    Unready(Vec<MemberId>),
    /// The first has no connection to the second, so one of them could be left without a leader.
    Apart(MemberId, MemberId),
}

/// What keeps this member from stopping. `others` are all other voters.
pub fn obstacle(others: &[(MemberId, Report)]) -> Option<Obstacle> {
    let voters = others.len() + 1;
    let quorum = voters / 2 + 1;
    let reports = || others.iter().map(|(_, report)| report);

    // Among two voters, or when the whole cluster stops, a wait would never end.
    let all_stop = reports().any(Report::is_stopping) && reports().all(|it| it.is_stopping() || *it == Report::Down);
    if others.len() < quorum || all_stop {
        return None;
    }

    let (remaining, unready): (Vec<_>, Vec<_>) = others.iter().partition(|(_, report)| report.counts());
    if remaining.len() < quorum {
        return Some(Obstacle::Unready(unready.iter().map(|(id, _)| *id).collect()));
    }

    remaining.iter().find_map(|(from, report)| {
        remaining.iter().find(|(to, _)| report.misses(*to)).map(|(to, _)| Obstacle::Apart(*from, *to))
    })
}

#[cfg(test)]
mod tests {
    use super::Phase::{Closing, Running, Waiting};
    use super::Report::{Down, Silent};
    use super::*;

    fn ready(phase: Phase, unreached: &[u64]) -> Report {
        let unreached = unreached.iter().copied().map(MemberId).collect();
        Report::Answered { phase, has_leader: true, serves: true, unreached }
    }

    fn only_votes(phase: Phase) -> Report {
        Report::Answered { phase, has_leader: true, serves: false, unreached: BTreeSet::new() }
    }

    /// The others have the ids from 1 on.
    fn judge(others: &[Report]) -> Option<Obstacle> {
        obstacle(&(1..).map(MemberId).zip(others.iter().cloned()).collect::<Vec<_>>())
    }

    fn unready(ids: &[u64]) -> Option<Obstacle> {
        Some(Obstacle::Unready(ids.iter().copied().map(MemberId).collect()))
    }

    #[test]
    fn a_member_stops_only_if_a_quorum_of_ready_voters_remains() {
        let up = || ready(Running, &[]);

        assert_eq!(judge(&[up(), up()]), None);
        for other in [Down, Silent, only_votes(Running), ready(Closing, &[])] {
            assert_eq!(judge(&[up(), other.clone()]), unready(&[2]));
            assert_eq!(judge(&[up(), up(), up(), other.clone()]), None);
            assert_eq!(judge(&[up(), Down, up(), other]), unready(&[2, 4]));
        }
        assert_eq!(judge(&[Silent, Silent]), unready(&[1, 2]));
        assert_eq!(judge(&[up(), ready(Waiting, &[])]), None, "the other one will see that this one closes");
    }

    #[test]
    fn the_remaining_voters_must_reach_each_other() {
        let up = || ready(Running, &[]);
        assert_eq!(judge(&[up(), ready(Running, &[1])]), Some(Obstacle::Apart(MemberId(2), MemberId(1))));
        assert_eq!(judge(&[ready(Running, &[4]), up(), up(), Down]), None);
    }

    #[test]
    fn no_wait_begins_that_cannot_end() {
        assert_eq!(judge(&[]), None);
        assert_eq!(judge(&[ready(Running, &[])]), None);
        assert_eq!(judge(&[ready(Running, &[]), only_votes(Waiting)]), None);
        assert_eq!(judge(&[ready(Waiting, &[]), Down]), None);
        assert_eq!(judge(&[ready(Closing, &[]), ready(Closing, &[])]), None);
        assert_eq!(judge(&[ready(Waiting, &[]), Silent]), unready(&[2]), "the silent one may serve clients");
    }
}
