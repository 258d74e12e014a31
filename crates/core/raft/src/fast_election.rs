//! Fast elections: a follower whose leader is reported down campaigns without waiting for the election timeout
//! (`docs/decisions/017-fast-failover.md`).
//!
//! The exit of a leader otherwise stops all writes for one to two election timeouts. A shorter timeout would also
//! depose leaders that are only slow.
//!
//! A report may be false. It only makes this member forget its leader and ask for pre-votes. Members that still have a
//! leader ignore these requests, so the term increases only if a quorum has lost the leader. All followers notice an
//! exit at about the same time, so random delays stagger them. The timer counts subticks, because a tick is too long
//! for that.
//!
//! Invariants:
//!
//! - A report changes neither the term nor the vote.
//! - A leader has no fast election.
//! - A fast election ends within an election timeout. The election timer runs beside it, and remains as the fallback.

use crate::role::{Ballot, FastElection, State};
use crate::{MemberId, Message, MessageKind, Raft};

/// The number of subticks in a tick. See [`Raft::subtick`].
pub const SUBTICKS_PER_TICK: u32 = 20;

/// The longest random delay before a pre-vote, in subticks.
const STAGGER_SUBTICKS: u32 = 8;

impl Raft {
    /// Reports that the process of member `id` seems to have exited. If it is this follower's leader, a fast election
    /// begins. It ends when a leader is heard, when this member votes for another, or after an election timeout.
    ///
    /// Has no effect without `pre_vote` and `check_quorum`, because a single report could then depose a leader.
    pub fn report_down(&mut self, id: MemberId) {
        let is_leader = matches!(self.state, State::Follower { leader } if leader == id && leader != MemberId::NONE);
        if !is_leader || !self.config.pre_vote || !self.config.check_quorum {
            return;
        }
        // A member with a leader ignores requests for votes, also those of the other followers that have seen the exit.
        self.forget_leader();
        self.reported_down_ticks = self.config.election_ticks;
        let remaining = self.config.election_ticks.saturating_mul(SUBTICKS_PER_TICK);
        self.fast_election = Some(FastElection { delay: self.draw_stagger(), remaining });
    }

    /// Ends a fast election and follows `leader` again. It must be the leader of the current term.
    pub fn withdraw_report(&mut self, leader: MemberId) {
        if self.fast_election.take().is_some() {
            assert!(!matches!(self.state, State::Leader(_)), "a leader has no fast election");
            self.state = State::Follower { leader };
        }
    }

    /// Whether this member has no leader, but would still have one without [`Raft::report_down`].
    pub fn is_replacing_leader(&self) -> bool {
        self.reported_down_ticks > 0 && self.leader_id() == MemberId::NONE
    }

    /// Whether a fast election is in progress, so that the driver must call [`Raft::subtick`].
    pub fn needs_subticks(&self) -> bool {
        self.fast_election.is_some()
    }

    /// Advances the timers of a fast election by a tick divided by [`SUBTICKS_PER_TICK`]. Subticks do not replace ticks.
    pub fn subtick(&mut self) {
        let Some(FastElection { delay, remaining }) = self.fast_election else { return };
        assert!(delay > 0, "a delay that has run out is drawn again");
        // Votes wait for disks, which may be slow. A candidate starts again only if a rejection suggests a split vote.
        let is_granted = |ballot: &Ballot| *ballot == Ballot::Granted;
        let awaits_votes = matches!(&self.state, State::Candidate { votes } if votes.values().all(is_granted));
        let delay = if awaits_votes { delay } else { delay - 1 };
        // One pre-vote is not enough: a voter that has not noticed the exit yet ignores it.
        let next = if delay == 0 { self.draw_stagger() } else { delay };
        self.fast_election = (remaining > 1).then(|| FastElection { delay: next, remaining: remaining - 1 });
        if delay == 0 {
            self.campaign();
        }
    }

    /// Keeps this member from competing with a candidate whose request it has granted.
    pub(crate) fn yield_to(&mut self, request: &Message) {
        if self.fast_election.is_none() {
            return;
        }
        // The candidate may be about to win, and another campaign would depose it. A pre-vote promises less, because
        // its sender may still fail, so it only delays this member.
        if request.kind == MessageKind::Vote {
            self.fast_election = None;
            return;
        }
        self.delay_fast_election();
        // Two members whose requests cross would both win the pre-vote, and split the vote. One of them withdraws.
        let ours = (self.tail.last_term(), self.tail.last_index(), self.config.id);
        if matches!(self.state, State::PreCandidate { .. }) && (request.log_term, request.index, request.from) > ours {
            self.state = State::Follower { leader: MemberId::NONE };
        }
    }

    /// Delays the next pre-vote of a fast election, so that a campaign in progress can finish.
    pub(crate) fn delay_fast_election(&mut self) {
        if let Some(election) = self.fast_election {
            self.fast_election = Some(FastElection { delay: STAGGER_SUBTICKS + self.draw_stagger(), ..election });
        }
    }

    fn draw_stagger(&mut self) -> u32 {
        self.rng.u32(1..=STAGGER_SUBTICKS)
    }
}
