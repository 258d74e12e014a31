//! Runs the Keepers of several members on one log, with random leader changes. No lease may expire before the time
//! promised to its client, with or without checkpoints.
//!
//! The log models raft: all members apply the same entries in order, with random lag. A leader's proposals may be lost,
//! or may be committed after its term. A renewal follows a read round, so it runs on the current leader after all
//! committed entries are applied.

use fastrand::Rng;
use member::ids::Term;
use member::keeper::{Granted, Keeper, Renewal};
use std::collections::BTreeMap;
use store::LeaseId;

const MEMBERS: usize = 3;
const EXTEND: u64 = 500;

#[derive(Clone, Copy, Debug)]
enum Entry {
    Grant(LeaseId, i64),
    Revoke(LeaseId),
    Checkpoint(LeaseId, i64),
}

#[derive(Default)]
struct Counts {
    renewed: u32,
    waited: u32,
    ended: u32,
    leaders: u32,
    shortened: u32,
}

struct Cluster {
    rng: Rng,
    keepers: Vec<Keeper>,
    applied: Vec<usize>,
    log: Vec<Entry>,
    /// Proposed and not in the log yet.
    proposed: Vec<Entry>,
    leader: usize,
    term: u64,
    now: u64,
    /// The time of the last leader change.
    changed: u64,
    /// For each lease, the deadline promised to its client and its TTL in seconds.
    promised: BTreeMap<LeaseId, (u64, i64)>,
    waiting: Vec<LeaseId>,
    counts: Counts,
}

impl Cluster {
    fn new(seed: u64, interval: Option<u64>) -> Cluster {
        let mut cluster = Cluster {
            rng: Rng::with_seed(seed),
            keepers: (0..MEMBERS).map(|_| Keeper::new(interval)).collect(),
            applied: vec![0; MEMBERS],
            log: Vec::new(),
            proposed: Vec::new(),
            leader: 0,
            term: 1,
            now: 0,
            changed: 0,
            promised: BTreeMap::new(),
            waiting: Vec::new(),
            counts: Counts::default(),
        };
        cluster.keepers[0].lead(Term(1), 0, EXTEND);
        cluster
    }

    fn apply(&mut self, member: usize, upto: usize) {
        while self.applied[member] < upto {
            let entry = self.log[self.applied[member]];
            self.applied[member] += 1;
            let keeper = &mut self.keepers[member];
            match entry {
                Entry::Grant(id, ttl) => keeper.granted(id, ttl, self.now),
                Entry::Revoke(id) => {
                    keeper.revoked(id);
                    self.waiting.retain(|&waiting| waiting != id);
                }
                Entry::Checkpoint(id, seconds) => {
                    keeper.checkpointed(id, seconds, self.now);
                    if seconds == 0 && member == self.leader && self.waiting.contains(&id) {
                        self.waiting.retain(|&waiting| waiting != id);
                        let renewed = keeper.cleared(id, self.now).expect("it leads");
                        self.promise(id, renewed);
                    }
                }
            }
        }
    }

    fn promise(&mut self, id: LeaseId, renewal: Renewal) {
        match renewal {
            Renewal::Renewed(seconds) => {
                self.counts.renewed += 1;
                self.promised.insert(id, (self.now + seconds as u64 * 1_000, seconds));
            }
            Renewal::Ended => {}
            Renewal::Waits(_) => panic!("a renewal that waits is not answered"),
        }
    }

    /// Commits the oldest proposal.
    fn commit(&mut self) {
        if self.proposed.is_empty() {
            return;
        }
        // The proposals of one leader keep their order.
        let entry = self.proposed.remove(0);
        match entry {
            Entry::Revoke(id) if self.promised.contains_key(&id) => {
                let (until, ttl) = self.promised[&id];
                assert!(
                    self.now >= until,
                    "lease {id} expires at {}, but was promised to live until {until}",
                    self.now
                );
                self.counts.ended += 1;
                // Count leases from before the last leader change that expire less than a full TTL after it. Only a
                // checkpoint allows that.
                let whole = ttl as u64 * 1_000;
                let is_older = until - whole < self.changed;
                self.counts.shortened += u32::from(is_older && self.now < self.changed + whole);
                self.promised.remove(&id);
            }
            Entry::Revoke(_) => return,
            Entry::Checkpoint(id, _) if !self.promised.contains_key(&id) => return,
            _ => {}
        }
        self.log.push(entry);
    }

    fn change_leader(&mut self) {
        self.counts.leaders += 1;
        self.keepers[self.leader].follow();
        self.waiting.clear();
        // Pending proposals are lost, or committed before any entry of the next term.
        while !self.proposed.is_empty() {
            if self.rng.bool() {
                self.commit();
            } else {
                self.proposed.clear();
            }
        }
        self.changed = self.now;
        self.leader = self.rng.usize(..MEMBERS);
        self.term += 1;
        if self.rng.bool() {
            self.apply(self.leader, self.log.len());
        }
        if self.rng.u64(..3) == 0 {
            // The member has restarted and loads its leases from the store.
            let (mut leases, upto) = (BTreeMap::new(), self.applied[self.leader]);
            for entry in &self.log[..upto] {
                match *entry {
                    Entry::Grant(id, ttl_seconds) => {
                        leases.insert(id, Granted { id, ttl_seconds, remaining_seconds: 0 });
                    }
                    Entry::Revoke(id) => drop(leases.remove(&id)),
                    Entry::Checkpoint(id, seconds) => {
                        leases.entry(id).and_modify(|lease| lease.remaining_seconds = seconds);
                    }
                }
            }
            self.keepers[self.leader].reset(leases.into_values(), self.now, EXTEND);
        }
        self.keepers[self.leader].lead(Term(self.term), self.now, EXTEND);
    }

    fn keep_alive(&mut self, id: LeaseId) {
        // A renewal follows a read round, so the leader has applied the whole log.
        self.apply(self.leader, self.log.len());
        match self.keepers[self.leader].keep_alive(id, self.now).expect("it leads") {
            Renewal::Waits(term) => {
                self.counts.waited += 1;
                if term.is_some() {
                    self.proposed.push(Entry::Checkpoint(id, 0));
                }
                self.waiting.push(id);
            }
            renewal => self.promise(id, renewal),
        }
    }

    fn step(&mut self, step: u64) {
        self.now += self.rng.u64(..200);
        match self.rng.u64(..12) {
            0 => {
                let (id, ttl) = (step as LeaseId + 1, 1 + self.rng.i64(0..20));
                self.log.push(Entry::Grant(id, ttl));
                self.promised.insert(id, (self.now + ttl as u64 * 1_000, ttl));
            }
            1..=3 => {
                let at = self.rng.usize(..self.promised.len().max(1));
                if let Some((&id, _)) = self.promised.iter().nth(at) {
                    self.keep_alive(id);
                }
            }
            4 if self.rng.u64(..10) == 0 => self.change_leader(),
            5..=7 => self.commit(),
            8 | 9 => {
                let member = self.rng.usize(..MEMBERS);
                let behind = (self.log.len() - self.applied[member]) as u64;
                let upto = self.applied[member] + self.rng.u64(..=behind) as usize;
                self.apply(member, upto);
            }
            _ => {
                let keeper = &mut self.keepers[self.leader];
                if let Some((term, ended)) = keeper.expired(self.now, |_| false) {
                    assert_eq!(term, Term(self.term));
                    self.proposed.extend(ended.into_iter().map(Entry::Revoke));
                }
                if let Some((term, due)) = keeper.due_checkpoints(self.now) {
                    assert_eq!(term, Term(self.term));
                    self.proposed.extend(due.iter().map(|&(id, seconds)| Entry::Checkpoint(id, seconds)));
                    // The hardest case: a renewal concurrent with a checkpoint, followed by a leader change.
                    if self.rng.bool() {
                        self.keep_alive(due[0].0);
                    }
                    if self.rng.u64(..4) == 0 {
                        while !self.proposed.is_empty() {
                            self.commit();
                        }
                        self.change_leader();
                    }
                }
            }
        }
    }
}

fn run(seeds: std::ops::Range<u64>, interval: Option<u64>) -> Counts {
    let mut all = Counts::default();
    for seed in seeds {
        let mut cluster = Cluster::new(seed, interval);
        for step in 0..3_000 {
            cluster.step(step);
        }
        let Counts { renewed, waited, ended, leaders, shortened } = cluster.counts;
        all.renewed += renewed;
        all.waited += waited;
        all.ended += ended;
        all.leaders += leaders;
        all.shortened += shortened;
    }
    all
}

#[test]
fn no_lease_expires_early_with_checkpoints() {
    let counts = run(0..60, Some(1_000));
    assert!(counts.renewed > 1_000 && counts.ended > 1_000 && counts.leaders > 100, "too few cases are covered");
    assert!(counts.waited > 500, "renewals cleared checkpoints: {}", counts.waited);
    assert!(counts.shortened > 100, "checkpoints shortened leases: {}", counts.shortened);
}

#[test]
fn no_lease_expires_early_without_checkpoints() {
    let counts = run(100..140, None);
    assert!(counts.renewed > 1_000 && counts.ended > 500 && counts.leaders > 100, "too few cases are covered");
    assert_eq!((counts.waited, counts.shortened), (0, 0));
}
