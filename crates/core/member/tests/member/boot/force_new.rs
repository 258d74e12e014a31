//! `--force-new-cluster` on the logs that crashes and unfinished membership changes leave.

use super::*;
use proto::raftpb::{ConfChange, ConfChangeSingle, ConfChangeType as Kind, ConfChangeV2};

const ME: u64 = IDENTITY.member_id.0;
const SEGMENT_BYTES: u64 = 2 << 10;

/// The kind and the data of an entry.
type Content = (EntryKind, Bytes);

fn change(kind: Kind, id: u64, more_json: &str) -> Content {
    let context = format!(r#"{{"id":{id},"peerURLs":["http://m:{id}"]{more_json}}}"#).into();
    let change = ConfChange { r#type: kind.into(), node_id: id, context, ..Default::default() };
    (EntryKind::ConfChange, change.encode_to_vec().into())
}

fn add(id: u64) -> Content {
    change(Kind::ConfChangeAddNode, id, "")
}

fn add_learner(id: u64) -> Content {
    change(Kind::ConfChangeAddLearnerNode, id, r#","isLearner":true"#)
}

fn promote(id: u64) -> Content {
    change(Kind::ConfChangeAddNode, id, r#","isPromote":true"#)
}

fn remove(id: u64) -> Content {
    change(Kind::ConfChangeRemoveNode, id, "")
}

fn remove_jointly(ids: &[u64]) -> Content {
    let one = |&node_id| ConfChangeSingle { r#type: Kind::ConfChangeRemoveNode.into(), node_id };
    let change = ConfChangeV2 { changes: ids.iter().map(one).collect(), ..Default::default() };
    (EntryKind::ConfChangeV2, change.encode_to_vec().into())
}

/// A put that spans several sectors, so that a power loss can tear it.
fn long_put() -> Content {
    (EntryKind::Normal, put(1, &"k".repeat(700)))
}

/// The committed members, and the uncommitted changes that follow.
fn histories() -> Vec<(&'static str, Vec<Content>, Vec<Content>)> {
    let three = || vec![add(ME), add(8), add(9)];
    let as_learner = || vec![add(8), add(9), add_learner(ME)];
    vec![
        ("no change", three(), vec![]),
        ("its own removal", three(), vec![remove(ME)]),
        ("its own removal in the second format", three(), vec![remove_jointly(&[ME])]),
        ("its own replacement", three(), vec![add_learner(10), promote(10), remove(ME), remove(8)]),
        ("the removal of another", three(), vec![remove(8)]),
        ("additions", three(), vec![add(10), add_learner(11)]),
        ("an update", three(), vec![change(Kind::ConfChangeUpdateNode, ME, "")]),
        ("a joint change", three(), vec![remove_jointly(&[ME, 8])]),
        ("a learner", as_learner(), vec![]),
        ("a learner's promotion", as_learner(), vec![promote(ME)]),
        ("a learner's removal", as_learner(), vec![remove(ME)]),
        ("a single member", vec![add(ME)], vec![remove(ME)]),
    ]
}

fn start(disk: &SimDisk, start: Start) -> Result<Opened, Fault> {
    Ok(boot::try_open(disk, IDENTITY, start, config(), settings(), SEGMENT_BYTES)?)
}

fn append(first: u64, term: u64, contents: &[Content], commit: Option<u64>) -> Append {
    let entry = |((kind, data), index): (Content, u64)| Entry { kind, term: Term(term), index: Index(index), data };
    Append {
        mark: AppendMark::default(),
        entries: contents.iter().cloned().zip(first..).map(entry).collect(),
        hard_state: commit.map(|commit| HardState { term: Term(term), vote: MemberId(8), commit: Index(commit) }),
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    }
}

/// A disk whose log has these committed entries.
fn with_members(seed: u64, members: &[Content]) -> (SimDisk, Log) {
    let disk = SimDisk::new(seed, SimFaults::default());
    let mut log = start(&disk, Start::Join).unwrap().log;
    log.append(&[append(1, 1, members, Some(members.len() as u64))]).unwrap();
    (disk, log)
}

/// Appends each change between two puts, in a term of its own, and commits none. The last term has no hard state. Stops
/// when the disk dies, and returns the number of durable puts.
fn follow(log: &mut Log, committed: usize, changes: &[Content]) -> i64 {
    let mut batches: Vec<_> = changes.iter().map(|change| vec![long_put(), change.clone(), long_put()]).collect();
    batches.push(vec![long_put(), long_put()]);
    let (mut next, mut puts) = (committed as u64 + 1, 0);
    for (number, batch) in batches.iter().enumerate() {
        let commit = (number < changes.len()).then_some(committed as u64);
        if log.append(&[append(next, number as u64 + 2, batch, commit)]).is_err() {
            break;
        }
        (next, puts) = (next + batch.len() as u64, puts + 2);
    }
    puts
}

fn die_after(disk: &SimDisk, steps: u64) {
    disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + steps), ..SimFaults::default() });
}

/// Forces a new cluster twice and then starts normally, with a power loss after each start. Each time the member leads
/// alone, has all puts, and accepts one more.
fn expect_sole_member(mut disk: SimDisk, puts: i64, case: &str) {
    for (mode, puts) in [Start::ForceNewCluster, Start::ForceNewCluster, Start::Join].into_iter().zip(puts..) {
        let mut opened = start(&disk, mode).unwrap_or_else(|fault| panic!("{case}: {fault}"));
        assert_eq!(opened.store.durable(), opened.core.status().applied, "{case}: the log may release these entries");
        lead(&mut opened).unwrap();
        let revision = opened.store.view().revision();
        assert!(revision > puts, "{case}: revision {revision} after {puts} puts");
        write(&mut opened, 1, "k").unwrap();
        assert_eq!(opened.store.view().revision(), revision + 1, "{case}");
        assert_eq!(ids(opened.store.view().roster()), [ME], "{case}");
        assert_eq!(opened.core.conf_state().voters, [MemberId(ME)], "{case}");
        disk = disk.restart();
    }
    // A member that joins later applies the log from its beginning.
    let (_, recovered) = Log::open(&disk, dirs::LOG, SEGMENT_BYTES).unwrap();
    let (joined, mut log) = with_members(1, &[]);
    let last = recovered.entries.len() as u64;
    log.append(&[Append { entries: recovered.entries, ..append(1, recovered.hard_state.term.0, &[], Some(last)) }])
        .unwrap();
    assert_eq!(ids(&boot::rosters(&joined, settings()).unwrap().committed), [ME], "{case}");
}

fn ids(roster: &store::roster::Roster) -> Vec<u64> {
    roster.members().map(|member| member.id.0).collect()
}

#[test]
fn it_starts_after_a_power_loss_at_any_point_of_a_history() {
    for (name, members, changes) in histories() {
        for step in 1.. {
            let (disk, mut log) = with_members(step, &members);
            die_after(&disk, step);
            let puts = follow(&mut log, members.len(), &changes);
            let is_complete = !disk.is_dead();
            let (disk, case) = (disk.restart(), format!("{name}, step {step}"));
            let mut ordinary = start(&disk, Start::Join).unwrap_or_else(|fault| panic!("{case}: {fault}"));
            run(&mut ordinary).unwrap();
            assert_eq!(ordinary.store.applied().0, Index(members.len() as u64), "{case}");
            expect_sole_member(disk.restart(), puts, &case);
            if is_complete {
                break;
            }
        }
    }
}

#[test]
fn an_interrupted_attempt_changes_all_or_nothing_and_can_be_repeated() {
    for (name, members, changes) in histories() {
        for step in 1.. {
            let (disk, mut log) = with_members(step, &members);
            let puts = follow(&mut log, members.len(), &changes);
            let read = |disk: &SimDisk| Log::open(disk, dirs::LOG, SEGMENT_BYTES).unwrap().1;
            let before = read(&disk);
            die_after(&disk, step);
            let is_complete = start(&disk, Start::ForceNewCluster).is_ok() && !disk.is_dead();
            let (disk, case) = (disk.restart(), format!("{name}, step {step}"));
            let after = read(&disk);
            let mut ordinary = start(&disk, Start::Join).unwrap_or_else(|fault| panic!("{case}: {fault}"));
            run(&mut ordinary).unwrap();
            if (&after.entries, after.hard_state) == (&before.entries, before.hard_state) {
                assert_eq!(ordinary.store.applied().0, Index(members.len() as u64), "{case}");
            } else {
                assert_eq!(ids(ordinary.store.view().roster()), [ME], "{case}");
                let is_distinct = |(old, new): (&Entry, &Entry)| old == new || old.term < new.term;
                assert!(before.entries.iter().zip(&after.entries).all(is_distinct), "{case}");
            }
            expect_sole_member(disk.restart(), puts, &case);
            if is_complete {
                break;
            }
        }
    }
}

#[test]
fn a_pending_snapshot_is_installed_first() {
    let disk = disk();
    let (index, _) = pending_snapshot(&disk, Some(""));
    let (mut log, _) = Log::open(&disk, dirs::LOG, SEGMENT_BYTES).unwrap();
    log.append(&[append(index + 1, 9, &[add(8), remove(ME), long_put()], None)]).unwrap();
    let view = start(&disk, Start::ForceNewCluster).unwrap().store.view();
    assert_eq!((view.revision(), ids(view.roster())), (52, vec![ME]));
}

#[test]
fn a_member_outside_its_cluster_is_refused_with_the_reason_and_is_not_changed() {
    for (members, reason) in [
        (vec![add(ME), add(8), remove(ME)], "was removed from its cluster"),
        (vec![add(8), add(9)], "has not received its cluster's data yet"),
    ] {
        let (disk, mut log) = with_members(1, &members);
        follow(&mut log, members.len(), &[]);
        let message = start(&disk, Start::ForceNewCluster).err().expect("it is refused").to_string();
        assert!(message.contains(reason), "{message}");
        let mut ordinary = start(&disk, Start::Join).unwrap();
        run(&mut ordinary).unwrap();
        assert_eq!(ordinary.store.applied().0, Index(members.len() as u64));
    }
}
