//! Decides whether a report that the leader is down starts a fast election (`docs/decisions/017-fast-failover.md`).

use super::config::Config;
use crate::ids::{MemberId, Term};
use raft::Raft;
use std::collections::BTreeMap;

/// The election timeouts for which reports are delayed after a false one has caused an election.
const DISTRUST_TIMEOUTS: u64 = 600;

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
        self.outages.retain(|_, outage| now - outage.last <= config.report_ticks());
    }

    pub fn is_down(&self, id: MemberId) -> bool {
        self.outages.contains_key(&id)
    }

    pub fn down(&mut self, raft: &mut Raft, id: MemberId, voters: &[MemberId], now: u64, config: &Config) {
        let outage = self.outages.entry(id).or_insert(Outage { since: now, last: now });
        outage.last = now;
        let since = outage.since;
        // No election can succeed now, and the likely cause is the network. When that returns, the leader needs time to
        // reconnect.
        if voters.iter().filter(|voter| !self.is_down(**voter)).count() <= voters.len() / 2 {
            self.ignored_until = now + 2 * config.report_ticks();
            if let Some((leader, ..)) = self.suspect.take_if(|(_, term, _)| *term == raft.term()) {
                raft.withdraw_report(leader);
            }
        }
        let (delay, until) = self.distrust;
        if id == raft.leader_id() && now >= self.ignored_until && (now >= until || now - since >= delay) {
            self.suspect = Some((id, raft.term(), since));
            raft.report_down(id);
        }
    }

    /// Handles a new connection to a member. If it leads to the same process as before, the reports were false.
    pub fn up(&mut self, raft: &Raft, id: MemberId, is_same_process: bool, now: u64, config: &Config) {
        self.outages.remove(&id);
        let election = u64::from(config.raft.election_ticks);
        // A longer outage causes an election anyway.
        if let Some((_, term, since)) = self.suspect.take_if(|(leader, ..)| *leader == id)
            && is_same_process
            && raft.term() > term
            && now - since < election
        {
            self.distrust = (now - since + config.report_ticks(), now + DISTRUST_TIMEOUTS * election);
        }
    }
}
