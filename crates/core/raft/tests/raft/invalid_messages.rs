//! A member in any role survives random messages with plausible, implausible and impossible fields.
//!
//! Committed entries never change, and term and commit never decrease. A refused message changes nothing and does not
//! delay the cluster.
//!
//! A forged vote, acknowledgement or append that is consistent with the local state is accepted. Only TLS prevents
//! that.

use crate::cluster::{self, Cluster, message};
use bytes::Bytes;
use fastrand::Rng;
use raft::*;
use std::collections::BTreeMap;

const SEEDS: u64 = 400;
const MESSAGES: usize = 150;
/// The member that receives the random messages.
const VICTIM: u64 = 1;

/// A number near `real`, or an extreme one.
fn number(rng: &mut Rng, real: u64) -> u64 {
    match rng.u32(0..12) {
        0 => 0,
        1 => u64::MAX,
        2 => u64::MAX - rng.u64(0..3),
        3 => (1 << 62) - 1 + rng.u64(0..3),
        4 => rng.u64(..),
        5 => real.saturating_sub(rng.u64(0..8)),
        _ => (real + rng.u64(0..5)).saturating_sub(2),
    }
}

fn member(rng: &mut Rng) -> MemberId {
    MemberId(match rng.u32(0..20) {
        0 => 0,
        1 => u64::MAX,
        2 => 9,
        3 => VICTIM,
        _ => rng.u64(2..=3),
    })
}

fn index_near(rng: &mut Rng, real: Index) -> Index {
    Index(number(rng, real.0))
}

fn term_near(rng: &mut Rng, real: Term) -> Term {
    Term(number(rng, real.0))
}

fn ids(rng: &mut Rng) -> Vec<MemberId> {
    (0..rng.usize(0..5)).map(|_| member(rng)).collect()
}

fn entries(rng: &mut Rng, after: Index, log_term: Term, status: &Status) -> Vec<Entry> {
    let mut term = log_term;
    let mut entries = Vec::new();
    for offset in 0..rng.u64(0..4) {
        let valid = rng.u32(0..6) > 0;
        let index = if valid { Index(after.0.wrapping_add(1 + offset)) } else { index_near(rng, status.last) };
        term = match rng.u32(0..6) {
            0 => term_near(rng, status.term),
            1 => Term(term.0.saturating_add(1)).min(status.term),
            _ => term,
        };
        let kind = [EntryKind::Normal, EntryKind::Normal, EntryKind::ConfChange, EntryKind::ConfChangeV2];
        // The test acts as the state machine and refuses all changes, so their data is irrelevant.
        entries.push(Entry { kind: kind[rng.usize(0..4)], term, index, data: Bytes::from_static(b"") });
    }
    entries
}

fn random_message(rng: &mut Rng, raft: &Raft) -> Message {
    let status = raft.status();
    // Mostly messages between leaders and followers, because vote requests would end every leadership at once.
    let kind = match rng.u32(0..10) {
        0 => MessageKind::try_from(rng.u8(0..24)).unwrap(),
        1 => [MessageKind::Prop, MessageKind::ReadIndex, MessageKind::ReadIndexResp][rng.usize(0..3)],
        2..6 => [MessageKind::App, MessageKind::Heartbeat, MessageKind::Snap][rng.usize(0..3)],
        6..9 => [MessageKind::AppResp, MessageKind::HeartbeatResp][rng.usize(0..2)],
        _ => [MessageKind::VoteResp, MessageKind::PreVoteResp][rng.usize(0..2)],
    };
    let near = if rng.bool() { status.last } else { status.commit };
    let index = index_near(rng, near);
    let known = raft.term_of(index).filter(|_| rng.u32(0..4) > 0);
    let log_term = known.unwrap_or_else(|| term_near(rng, status.term));
    let term = match kind {
        MessageKind::Prop | MessageKind::ReadIndex => Term(rng.u64(0..8).saturating_sub(6)),
        _ => term_near(rng, status.term),
    };
    // Large jumps of the term are rare. Otherwise every run would soon reach the maximum.
    let term = match rng.u32(0..60) {
        0 => term,
        1 => term.min(status.term.next()),
        _ if matches!(kind, MessageKind::Prop | MessageKind::ReadIndex) => term,
        _ => term.min(status.term),
    };
    let mut input = Message {
        from: member(rng),
        to: if rng.u32(0..30) > 0 { MemberId(VICTIM) } else { member(rng) },
        term,
        log_term,
        index,
        entries: entries(rng, index, log_term, &status),
        commit: index_near(rng, status.commit),
        vote: member(rng),
        reject: rng.bool(),
        reject_hint: index_near(rng, status.last),
        context: match rng.u32(0..4) {
            0 => Bytes::new(),
            1 => Bytes::from_static(CAMPAIGN_TRANSFER),
            2 => Bytes::copy_from_slice(&number(rng, 3).to_le_bytes()),
            _ => Bytes::from_static(b"odd"),
        },
        ..Message::new(kind, MemberId(VICTIM))
    };
    if kind == MessageKind::Snap && rng.u32(0..8) > 0 {
        let valid = rng.bool();
        let conf_state = ConfState {
            voters: if valid { [1, 2, 3].map(MemberId).to_vec() } else { ids(rng) },
            learners: if valid { vec![] } else { ids(rng) },
            voters_outgoing: if valid { vec![] } else { ids(rng) },
            learners_next: if valid { vec![] } else { ids(rng) },
            auto_leave: !valid && rng.bool(),
        };
        let meta = SnapshotMeta { index: index_near(rng, status.last), term: term_near(rng, status.term), conf_state };
        input.snapshot = Some(Snapshot { meta, data: Bytes::new() });
    }
    input
}

/// The state that a refused message must not change. It excludes the recent activity of peers.
fn observable(raft: &Raft) -> Status {
    let mut status = raft.status();
    status.peers.values_mut().for_each(|peer| peer.recent_active = false);
    status
}

/// Acts as Log and Store: writes, applies, and checks committed entries.
#[derive(Default)]
struct Driver {
    committed: BTreeMap<Index, (Term, EntryKind)>,
    applied: Index,
}

impl Driver {
    fn settle(&mut self, raft: &mut Raft) {
        while raft.has_work() {
            let mut out = Output::default();
            raft.take(&mut out);
            assert!(out.messages.iter().all(|sent| sent.to != MemberId(VICTIM) && sent.to != MemberId::NONE));
            if let Some(append) = out.appends.last() {
                raft.appended(append.mark);
            }
            if let Some(snapshot) = out.restore {
                assert!(snapshot.meta.index > self.applied, "a snapshot rolls the state back");
                self.applied = snapshot.meta.index;
                raft.applied(self.applied);
            }
            for entry in out.committed {
                assert_eq!(entry.index, self.applied + 1, "entries come once and in order");
                self.applied = entry.index;
                if entry.kind.is_change() {
                    raft.apply_change(ConfChange::refused());
                }
                self.committed.insert(entry.index, (entry.term, entry.kind));
                raft.applied(entry.index);
            }
        }
    }

    /// The applied entries still match the log.
    fn check(&self, raft: &Raft) {
        for (index, (term, _)) in &self.committed {
            let known = raft.term_of(*index);
            assert!(known.is_none() || known == Some(*term), "committed entry {index} was replaced");
        }
    }
}

fn in_role(role: Role, seed: u64) -> Raft {
    let mut raft = cluster::standalone(
        VICTIM,
        3,
        HardState { term: Term(2), vote: MemberId::NONE, commit: Index(2) },
        &[1, 1, 2, 2],
    );
    let mut driver = Driver::default();
    if role != Role::Follower {
        raft.campaign();
        driver.settle(&mut raft);
    }
    if matches!(role, Role::Candidate | Role::Leader) {
        raft.step(Message { term: Term(3), ..message(MessageKind::PreVoteResp, 2, VICTIM, 3) }).unwrap();
        driver.settle(&mut raft);
    }
    if role == Role::Leader {
        raft.step(message(MessageKind::VoteResp, 2, VICTIM, 3)).unwrap();
        driver.settle(&mut raft);
        if seed.is_multiple_of(2) {
            let last = raft.status().last;
            raft.step(Message { index: last, ..message(MessageKind::AppResp, 2, VICTIM, 3) }).unwrap();
        }
    }
    assert_eq!(raft.status().role, role);
    raft
}

#[test]
fn a_member_survives_random_messages() {
    let mut accepted = BTreeMap::<MessageKind, usize>::new();
    let (mut contradictions, mut roles) = (0, BTreeMap::<Role, usize>::new());
    for seed in 0..SEEDS {
        let mut rng = Rng::with_seed(seed);
        let role = [Role::Follower, Role::PreCandidate, Role::Candidate, Role::Leader][seed as usize % 4];
        let mut raft = in_role(role, seed);
        let mut driver = Driver { applied: raft.status().applied, ..Driver::default() };
        let prompt = rng.bool();
        for _ in 0..MESSAGES {
            let input = random_message(&mut rng, &raft);
            let (kind, before) = (input.kind, observable(&raft));
            match raft.step(input.clone()) {
                Ok(()) => *accepted.entry(kind).or_default() += 1,
                Err(Refused::Proposal(_)) => {}
                Err(refused) => {
                    contradictions += usize::from(matches!(refused, Refused::Contradiction(_)));
                    assert_eq!(observable(&raft), before, "seed {seed}: {refused} changed something: {input:?}");
                }
            }
            let after = raft.status();
            assert!(
                after.term >= before.term && after.commit >= before.commit,
                "seed {seed}: term or commit decreased"
            );
            *roles.entry(after.role).or_default() += 1;
            // Some messages arrive while writes are still in flight.
            if prompt || rng.u32(0..5) == 0 {
                driver.settle(&mut raft);
            }
            match rng.u32(0..20) {
                0 => raft.tick(),
                1 => drop(raft.propose(vec![Bytes::from_static(b"ours")])),
                2 => raft.campaign(),
                3 if prompt => raft.compact(raft.status().applied.saturating_sub(1)),
                _ => {}
            }
            driver.check(&raft);
        }
        driver.settle(&mut raft);
    }
    // The run covered these message kinds and all roles.
    for kind in
        ["App", "AppResp", "Vote", "VoteResp", "Snap", "Heartbeat", "HeartbeatResp", "TimeoutNow", "ReadIndexResp"]
    {
        let count =
            accepted.iter().find(|(accepted, _)| format!("{accepted:?}") == kind).map_or(0, |(_, count)| *count);
        assert!(count > 50, "{kind} was accepted {count} times: {accepted:?}");
    }
    assert!(contradictions > 1_000, "{contradictions} contradictions");
    assert!(roles.len() == 4 && roles.values().all(|count| *count > 500), "{roles:?}");
}

/// A message that contradicts the state of member `id`.
fn contradiction(rng: &mut Rng, cluster: &Cluster, id: u64) -> Message {
    let status = cluster.status(id);
    let (unknown, term, last) = (9, status.term.0, status.last);
    let conf_state = cluster.members[&id].raft.conf_state();
    let lacks_voters = ConfState { voters: vec![], ..conf_state.clone() };
    let snap = |meta| Message {
        snapshot: Some(Snapshot { meta, data: Bytes::new() }),
        ..message(MessageKind::Snap, unknown, id, term + 1)
    };
    match rng.u32(0..7) {
        0 => Message { commit: last + 1, ..message(MessageKind::Heartbeat, unknown, id, term + 1) },
        1 => message(MessageKind::Heartbeat, unknown, id, term),
        2 => Message { index: last + 1, ..message(MessageKind::AppResp, 1 + id % 3, id, u64::MAX) },
        3 => Message { index: Index(1), log_term: Term(term + 1), ..message(MessageKind::App, unknown, id, term + 1) },
        4 => snap(SnapshotMeta { index: last + 5, term: Term(term), conf_state: lacks_voters }),
        5 => snap(SnapshotMeta { index: status.commit, term: Term(term + 1), conf_state }),
        _ => {
            let entries = vec![cluster::entry(last.0 + 7, term, "gap")];
            Message { index: last, log_term: Term(term), entries, ..message(MessageKind::App, unknown, id, term + 1) }
        }
    }
}

/// Refused messages cause no election and lose no entry.
#[test]
fn contradictions_do_not_disrupt_a_cluster() {
    for seed in 0..20 {
        let mut rng = Rng::with_seed(seed);
        let mut cluster = Cluster::new(3);
        cluster.elect(1);
        cluster.run(2);
        let term = cluster.status(1).term;
        for round in 0..60 {
            for id in cluster.ids() {
                let input = contradiction(&mut rng, &cluster, id);
                let refused = cluster.on(id, |raft| raft.step(input.clone()));
                assert!(refused.is_err(), "seed {seed}: {id} accepted {input:?}");
            }
            cluster.propose(1, &format!("{round}")).unwrap();
            cluster.settle();
        }
        cluster.run(2);
        for id in cluster.ids() {
            assert_eq!((cluster.commands(id).len(), cluster.status(id).term), (60, term), "seed {seed}: {id}");
        }
    }
}
