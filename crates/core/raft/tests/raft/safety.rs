//! Randomized runs with lost, duplicated, delayed and reordered messages, slow writes, crashes, compactions and
//! membership changes. The cluster checks the invariants at every step. After the faults it must recover.

use crate::cluster::Cluster;
use fastrand::Rng;
use raft::*;

struct Chaos {
    seeds: std::ops::Range<u64>,
    steps: u32,
    voters: u64,
    spares: u64,
}

/// Coverage counters, which show that the runs exercise the protocol.
#[derive(Default)]
struct Seen {
    commits: usize,
    reads: usize,
    terms: u64,
    rejections: usize,
    snapshots: usize,
    changes: usize,
    joint: usize,
    deadlocks: usize,
}

fn run(chaos: &Chaos) -> Seen {
    let mut seen = Seen::default();
    for seed in chaos.seeds.clone() {
        let mut rng = Rng::with_seed(seed);
        let (pre_vote, check_quorum) = (rng.bool(), rng.bool());
        let mut cluster = Cluster::with(chaos.voters, |config| {
            config.pre_vote = pre_vote;
            config.check_quorum = check_quorum;
            config.seed = config.id.0 * 1000 + seed;
            config.message_bytes_max = 64;
            config.inflight_messages_max = 3;
            config.retain_ticks = [0, 30][seed as usize % 2];
        });
        for id in chaos.voters + 1..=chaos.voters + chaos.spares {
            cluster.add_empty(id);
        }
        // The fault rate differs between runs.
        let fault_rate = rng.u32(1..8);
        for step in 0..chaos.steps {
            match rng.u32(0..200) < fault_rate {
                true => one_fault(&mut cluster, &mut rng),
                false => one_step(&mut cluster, &mut rng, step, chaos.spares > 0),
            }
        }
        count(&mut seen, &cluster);
        match recovers(&mut cluster) {
            true => {}
            false if is_deadlocked(&cluster) => seen.deadlocks += 1,
            false => {
                let statuses: Vec<Status> = cluster.ids().iter().map(|id| cluster.status(*id)).collect();
                panic!("seed {seed}: the cluster does not recover: {statuses:#?}");
            }
        }
    }
    let seeds = (chaos.seeds.end - chaos.seeds.start) as usize;
    assert!(seen.commits > seeds * 20, "too little progress: {} commits in {seeds} runs", seen.commits);
    assert!(seen.reads > seeds * 5, "too few reads: {} in {seeds} runs", seen.reads);
    assert!(seen.terms > seeds as u64 * 4, "leaders change: {} terms in {seeds} runs", seen.terms);
    assert!(seen.rejections > seeds * 5, "logs differ: {} rejections in {seeds} runs", seen.rejections);
    assert!(seen.snapshots > seeds / 2, "logs are compacted: {} snapshots in {seeds} runs", seen.snapshots);
    seen
}

fn count(seen: &mut Seen, cluster: &Cluster) {
    let count_messages =
        |patterns: &[&str]| cluster.transcript.iter().filter(|line| patterns.iter().all(|w| line.contains(w))).count();
    seen.commits += cluster.committed.len();
    seen.reads += cluster.members.values().map(|member| member.reads.len()).sum::<usize>();
    seen.terms += cluster.members.values().map(|member| member.raft.status().term.0).max().unwrap_or(0);
    seen.rejections += count_messages(&["AppResp", "rejected"]);
    seen.snapshots += count_messages(&[" Snap "]);
    let longest = cluster.members.values().max_by_key(|member| member.applied).unwrap();
    seen.changes += longest.configured.len();
    seen.joint += longest.configured.values().filter(|state| !state.voters_outgoing.is_empty()).count();
}

fn any(cluster: &Cluster, rng: &mut Rng) -> u64 {
    let ids = cluster.ids();
    ids[rng.usize(..ids.len())]
}

/// One step of normal work, chosen at random.
fn one_step(cluster: &mut Cluster, rng: &mut Rng, step: u32, changes: bool) {
    let id = any(cluster, rng);
    match rng.u32(0..1000) {
        0..460 if !cluster.network.is_empty() => {
            let reorder = rng.u32(0..4) == 0;
            let at = if reorder { rng.usize(..cluster.network.len()) } else { 0 };
            cluster.deliver(at);
        }
        0..700 => write_some(cluster, rng, id),
        700..800 => drop(cluster.apply(id)),
        800..890 => cluster.on(id, Raft::tick),
        890..950 => {
            let leader = cluster.leader().filter(|_| rng.bool()).unwrap_or(id);
            let _ = cluster.propose(leader, &format!("{step}"));
        }
        950..975 => drop(cluster.read(id)),
        975..982 => {
            let applied = cluster.members[&id].applied;
            cluster.compact(id, applied.saturating_sub(rng.u64(0..3)));
        }
        982..985 => {
            let to = any(cluster, rng);
            cluster.on(id, |raft| raft.transfer_leader(MemberId(to)));
        }
        985..988 => report(cluster, rng, id),
        _ if changes => propose_change(cluster, rng),
        _ => {}
    }
}

fn one_fault(cluster: &mut Cluster, rng: &mut Rng) {
    let id = any(cluster, rng);
    match rng.u32(0..20) {
        0..4 => {
            let kept = rng.usize(..cluster.members[&id].waiting.len() + 1);
            let applied = cluster.members[&id].applied.saturating_sub(rng.u64(0..4));
            cluster.crash(id, kept, applied);
        }
        4..8 if !cluster.network.is_empty() => {
            let at = rng.usize(..cluster.network.len());
            cluster.network.remove(at);
        }
        8..12 if !cluster.network.is_empty() => {
            let duplicate = cluster.network[rng.usize(..cluster.network.len())].clone();
            cluster.network.push_back(duplicate);
        }
        12 => cluster.isolate(id),
        13 => {
            let other = any(cluster, rng);
            cluster.cut.insert((id, other));
        }
        14..17 => cluster.heal(),
        17 => cluster.on(id, Raft::campaign),
        18 => cluster.on(id, Raft::forget_leader),
        _ => report(cluster, rng, id),
    }
}

fn report(cluster: &mut Cluster, rng: &mut Rng, id: u64) {
    let to = any(cluster, rng);
    let outcome = if rng.bool() { SnapshotOutcome::Delivered } else { SnapshotOutcome::Failed };
    cluster.on(id, |raft| raft.report_snapshot(MemberId(to), outcome));
    cluster.on(id, |raft| raft.report_unreachable(MemberId(to)));
    cluster.on(id, |raft| raft.report_down(MemberId(to)));
    (0..rng.u32(..SUBTICKS_PER_TICK)).for_each(|_| cluster.on(id, Raft::subtick));
}

/// Writes a few appends and acknowledges either all of them or only the last. Also repeats an old acknowledgement.
fn write_some(cluster: &mut Cluster, rng: &mut Rng, id: u64) {
    let mut marks = Vec::new();
    for _ in 0..rng.u32(1..4) {
        marks.extend(cluster.write(id));
    }
    if rng.bool() {
        marks.drain(..marks.len().saturating_sub(1));
    }
    for mark in &marks {
        cluster.on(id, |raft| raft.appended(*mark));
    }
    if let Some(first) = marks.first() {
        cluster.on(id, |raft| raft.appended(*first));
    }
}

fn propose_change(cluster: &mut Cluster, rng: &mut Rng) {
    let kinds =
        [ChangeKind::AddVoter, ChangeKind::AddVoter, ChangeKind::AddLearner, ChangeKind::Remove, ChangeKind::Update];
    let count = [1, 1, 2, 3][rng.usize(..4)];
    let changes = (0..count).map(|_| (kinds[rng.usize(..kinds.len())], MemberId(any(cluster, rng)))).collect();
    let transitions = [Transition::Auto, Transition::Auto, Transition::JointImplicit];
    let transition = transitions[rng.usize(..3)];
    let id = cluster.leader().unwrap_or(1);
    cluster.change(id, &ConfChange { transition, changes });
}

/// Detects a deadlock of the protocol that etcd has too. Lagging voters need the votes of members with longer logs,
/// which have already applied their own removal and do not campaign.
fn is_deadlocked(cluster: &Cluster) -> bool {
    let last = |id: &u64| {
        let raft = &cluster.members[id].raft;
        let index = raft.status().last;
        (raft.term_of(index).unwrap(), index)
    };
    let could_win = |id: &u64| {
        let state = cluster.members[id].raft.conf_state();
        let wins = |voters: &[MemberId]| {
            let yes = voters.iter().filter(|voter| last(id) >= last(&voter.0)).count();
            voters.is_empty() || yes > voters.len() / 2
        };
        let may = state.voters.contains(&MemberId(*id)) || state.voters_outgoing.contains(&MemberId(*id));
        may && wins(&state.voters) && wins(&state.voters_outgoing)
    };
    !cluster.ids().iter().any(could_win)
}

fn recovers(cluster: &mut Cluster) -> bool {
    cluster.heal();
    for round in 0..60 {
        for id in cluster.ids() {
            // A driver always reports the result of sending a snapshot.
            for to in cluster.ids() {
                cluster.on(id, |raft| raft.report_snapshot(MemberId(to), SnapshotOutcome::Failed));
            }
        }
        cluster.settle();
        cluster.run(10);
        let Some(leader) = cluster.leader() else { continue };
        let _ = cluster.propose(leader, &format!("alive {round}"));
        let response = cluster.read(leader);
        cluster.run(2);
        let status = cluster.status(leader);
        let state = cluster.members[&leader].raft.conf_state();
        let all_applied =
            status.voters.iter().chain(&status.learners).all(|id| cluster.members[&id.0].applied == status.last);
        let answered =
            response.is_ok_and(|context| cluster.members[&leader].reads.iter().any(|read| read.context == context));
        if all_applied && answered && state.voters_outgoing.is_empty() {
            return true;
        }
    }
    false
}

#[test]
fn three_members() {
    let seen = run(&Chaos { seeds: 0..150, steps: 4000, voters: 3, spares: 0 });
    assert_eq!(seen.deadlocks, 0);
}

#[test]
fn five_members() {
    let seen = run(&Chaos { seeds: 1000..1080, steps: 6000, voters: 5, spares: 0 });
    assert_eq!(seen.deadlocks, 0);
}

#[test]
fn membership_changes() {
    let seen = run(&Chaos { seeds: 2000..2150, steps: 5000, voters: 3, spares: 2 });
    assert!(seen.changes > 150 * 5, "the configuration changes: {} times", seen.changes);
    assert!(seen.joint > 100, "some changes are joint: {}", seen.joint);
    assert!(seen.deadlocks < 5, "deadlocks are rare: {}", seen.deadlocks);
}
