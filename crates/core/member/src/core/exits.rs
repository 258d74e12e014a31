//! Decides whether a report that the leader is down starts a fast election (`docs/decisions/017-fast-failover.md`).
//!
//! The transport reports a peer whose connections are closed and refused. That is how an exit looks, but also how the
//! restart of a proxy between the members looks. Acting on every report would depose a healthy leader each time.
//!
//! Two signs reveal a false report. Many members seem to exit at once, or the same process returns shortly after it was
//! deposed. After the first, reports are ignored for a moment. After the second, an outage must last longer than the
//! false one did.
//!
//! Invariants:
//!
//! - A follower gives up its leader on a report only while a quorum is not reported down.
//! - Only fast elections are delayed. The election timeout still replaces a leader that has really exited.

use super::config::Config;
use crate::ids::{MemberId, Term};
use raft::Raft;
use std::collections::BTreeMap;

/// The election timeouts for which reports are delayed after a false one has caused an election.
const DISTRUST_TIMEOUTS: u64 = 600;

/// The process behind a new stream from a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Process {
    /// It also sent the previous stream, so it has not exited in between.
    Same,
    /// It has started since, or does not identify itself.
    Other,
}

/// The ticks of the first and the last of consecutive reports.
#[derive(Clone, Copy, Debug)]
struct Outage {
    since: u64,
    last: u64,
}

#[derive(Debug, Default)]
pub(super) struct Exits {
    outages: BTreeMap<MemberId, Outage>,
    /// The last leader that was given up, its term, and the start of its outage.
    suspect: Option<(MemberId, Term, u64)>,
    /// Reports are ignored before this tick.
    ignored_until: u64,
    /// How long an outage must last, and the tick until which that applies.
    distrust: (u64, u64),
}

impl Exits {
    pub fn tick(&mut self, now: u64, config: &Config) {
        // The transport repeats a report after each failed attempt to connect, so one that is not repeated is stale.
        self.outages.retain(|_, outage| now - outage.last <= config.report_ticks());
    }

    pub fn is_down(&self, id: MemberId) -> bool {
        self.outages.contains_key(&id)
    }

    pub fn down_peers(&self) -> Vec<MemberId> {
        self.outages.keys().copied().collect()
    }

    pub fn down(&mut self, raft: &mut Raft, id: MemberId, voters: &[MemberId], now: u64, config: &Config) {
        let outage = self.outages.entry(id).or_insert(Outage { since: now, last: now });
        outage.last = now;
        let since = outage.since;
        let has_quorum = voters.iter().filter(|voter| !self.is_down(**voter)).count() > voters.len() / 2;
        // No election can succeed now, and the likely cause is the network. When that returns, the leader needs time to
        // reconnect.
        if !has_quorum {
            self.ignored_until = now + 2 * config.report_ticks();
            // Reports arrive one by one, so that of the leader may have come first. In a later term, it leads no more.
            if let Some((leader, ..)) = self.suspect.take_if(|(_, term, _)| *term == raft.term()) {
                raft.withdraw_report(leader);
            }
        }
        let (delay, until) = self.distrust;
        if id == raft.leader_id() && now >= self.ignored_until && (now >= until || now - since >= delay) {
            assert!(has_quorum, "a follower keeps its leader while no quorum is up");
            self.suspect = Some((id, raft.term(), since));
            raft.report_down(id);
        }
    }

    /// Handles a new connection to a member. If it leads to the same process as before, the reports were false.
    pub fn up(&mut self, raft: &Raft, id: MemberId, process: Process, now: u64, config: &Config) {
        self.outages.remove(&id);
        let election = u64::from(config.raft.election_ticks);
        // Distrust delays the failover after a real exit, so it needs a false report that has done harm. Without a new
        // term there was none, and an outage of an election timeout causes an election anyway.
        if let Some((_, term, since)) = self.suspect.take_if(|(leader, ..)| *leader == id)
            && process == Process::Same
            && raft.term() > term
            && now - since < election
        {
            self.distrust = (now - since + config.report_ticks(), now + DISTRUST_TIMEOUTS * election);
        }
    }
}
