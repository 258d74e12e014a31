//! Tests of the write-ahead log: synced data survives, a torn tail is truncated, and corruption is reported.

mod dropped;
mod retained;

use bytes::Bytes;
use disk::{Disk, SegmentPosition, SegmentReader, SegmentWriter, SimDisk, SimFaults};
use member::ids::{Index, MemberId, Term};
use member::log::{Identity, Log, Recovered, Release};
use raft::{Append, AppendMark, Entry, EntryKind, HardState, SnapshotMeta};

const DIR: &str = "log";
const IDENTITY: Identity = Identity { member_id: MemberId(7), cluster_id: 9 };
const SEGMENT_BYTES: u64 = 4_096;

fn healthy_disk() -> SimDisk {
    SimDisk::new(1, SimFaults::default())
}

fn entry(index: u64, term: u64) -> Entry {
    Entry {
        kind: EntryKind::Normal,
        term: Term(term),
        index: Index(index),
        data: Bytes::from(format!("entry {index} of term {term}")),
    }
}

fn append(entries: Vec<Entry>, hard_state: Option<HardState>) -> Append {
    let mark = entries.last().map_or_else(AppendMark::default, |last| AppendMark {
        sequence: last.index.0,
        index: last.index,
        term: last.term,
    });
    Append { mark, entries, hard_state, snapshot: None, must_sync: true, dropped: Vec::new() }
}

fn run(first: u64, last: u64, term: u64) -> Append {
    append(
        (first..=last).map(|index| entry(index, term)).collect(),
        Some(HardState { term: Term(term), vote: MemberId(7), commit: Index(first - 1) }),
    )
}

fn create(disk: &SimDisk) -> Log {
    Log::create(disk, DIR, IDENTITY, SEGMENT_BYTES).expect("the log is created")
}

fn reopen(disk: &SimDisk) -> (Log, Recovered) {
    Log::open(disk, DIR, SEGMENT_BYTES).expect("a healthy log opens")
}

fn indexes(recovered: &Recovered) -> Vec<(u64, u64)> {
    recovered.entries.iter().map(|entry| (entry.index.0, entry.term.0)).collect()
}

#[test]
fn entries_identity_and_hard_state_are_recovered() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    let mark = log.append(&[run(1, 3, 1), run(4, 5, 2)]).unwrap();
    assert_eq!(mark, Some(AppendMark { sequence: 5, index: Index(5), term: Term(2) }), "the mark is the last append's");
    drop(log);
    let (log, recovered) = reopen(&disk);
    assert_eq!(log.identity(), IDENTITY);
    assert_eq!(recovered.base, (Index(0), Term(0)));
    assert_eq!(indexes(&recovered), vec![(1, 1), (2, 1), (3, 1), (4, 2), (5, 2)]);
    assert_eq!(recovered.entries[4].data, Bytes::from("entry 5 of term 2"));
    assert_eq!(recovered.hard_state, HardState { term: Term(2), vote: MemberId(7), commit: Index(3) });
    assert_eq!(recovered.torn_tail, None);
}

#[test]
fn a_new_leader_overwrites_uncommitted_entries() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    log.append(&[run(1, 6, 1)]).unwrap();
    log.append(&[run(4, 5, 3)]).unwrap();
    drop(log);
    let (_, recovered) = reopen(&disk);
    assert_eq!(indexes(&recovered), vec![(1, 1), (2, 1), (3, 1), (4, 3), (5, 3)]);
}

#[test]
fn a_snapshot_resets_the_log() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    log.append(&[run(1, 4, 1)]).unwrap();
    let meta = SnapshotMeta { index: Index(100), term: Term(5), ..SnapshotMeta::default() };
    let snapshot = Append { snapshot: Some(meta), ..append(vec![entry(101, 5)], None) };
    log.append(&[snapshot]).unwrap();
    drop(log);
    let (_, recovered) = reopen(&disk);
    assert_eq!(recovered.base, (Index(100), Term(5)));
    assert_eq!(indexes(&recovered), vec![(101, 5)]);
}

#[test]
fn released_segments_are_removed_and_the_base_is_recovered() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    for index in 1..=400 {
        log.append(&[run(index, index, 1 + index / 100)]).unwrap();
    }
    let before = disk.list(DIR).unwrap().len();
    assert!(before > 3, "small segments: {before}");
    log.release(Release::up_to(Index(300))).unwrap();
    let after = disk.list(DIR).unwrap().len();
    assert!(after < before, "{before} segments, then {after}");
    drop(log);
    let (_, recovered) = reopen(&disk);
    let (base, term) = recovered.base;
    assert!(base <= Index(300) && base > Index(0), "some entries are released, but none above 300: {base}");
    assert_eq!(term, Term(1 + base.0 / 100), "the term before the first entry is known");
    assert_eq!(recovered.entries.first().map(|entry| entry.index), Some(base + 1));
    assert_eq!(recovered.entries.last().map(|entry| entry.index), Some(Index(400)));
}

#[test]
fn an_overwrite_across_released_segments_is_recovered() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    log.append(&[run(1, 200, 1)]).unwrap();
    log.append(&[run(150, 260, 4)]).unwrap();
    log.append(&[run(261, 300, 4)]).unwrap();
    log.release(Release::up_to(Index(300))).unwrap();
    drop(log);
    let (_, recovered) = reopen(&disk);
    let (base, _) = recovered.base;
    assert_eq!(recovered.entries.len() as u64, Index(300) - base);
    assert!(recovered.entries.iter().all(|entry| entry.index < Index(150) || entry.term == Term(4)));
}

#[test]
fn a_crash_at_any_operation_keeps_acknowledged_entries() {
    // Count the disk operations of the workload, then crash at each of them.
    let workload = |disk: &SimDisk, acknowledged: &mut u64| -> Result<(), member::Fault> {
        let mut log = Log::create(disk, DIR, IDENTITY, SEGMENT_BYTES)?;
        for index in 1..=60 {
            log.append(&[run(index, index, 1)])?;
            *acknowledged = index;
            if index == 50 {
                log.release(Release::up_to(Index(20)))?;
            }
        }
        Ok(())
    };
    let whole = healthy_disk();
    workload(&whole, &mut 0).unwrap();
    let operations = whole.operations();
    assert!(operations > 100, "{operations} operations");
    for power_loss_at in 1..=operations {
        let disk =
            SimDisk::new(power_loss_at, SimFaults { power_loss_at: Some(power_loss_at), ..SimFaults::default() });
        let mut acknowledged = 0;
        assert!(workload(&disk, &mut acknowledged).is_err(), "power loss at {power_loss_at}");
        let disk = disk.restart();
        if !Log::exists(&disk, DIR).unwrap() {
            assert_eq!(acknowledged, 0, "a log with acknowledged entries survives (power loss at {power_loss_at})");
            continue;
        }
        let (mut log, recovered) = Log::open(&disk, DIR, SEGMENT_BYTES)
            .unwrap_or_else(|fault| panic!("power loss at {power_loss_at}, {acknowledged} acknowledged: {fault}"));
        let last = recovered.base.0 + recovered.entries.len() as u64;
        assert!(
            last >= Index(acknowledged),
            "power loss at {power_loss_at}: {acknowledged} were acknowledged, {last} were recovered"
        );
        assert!(
            last <= Index(acknowledged + 1),
            "power loss at {power_loss_at}: {last} entries, {acknowledged} acknowledged"
        );
        log.append(&[run(last.0 + 1, last.0 + 1, 1)]).unwrap();
        drop(log);
        let (_, again) = reopen(&disk);
        assert_eq!(
            again.base.0 + again.entries.len() as u64,
            last + 1,
            "power loss at {power_loss_at}: appending continues"
        );
    }
}

#[test]
fn a_flipped_bit_in_a_closed_segment_is_reported_with_file_and_offset() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    for index in 1..=200 {
        log.append(&[run(index, index, 1)]).unwrap();
    }
    drop(log);
    let path = format!("{DIR}/{}", disk.list(DIR).unwrap()[0]);
    disk.flip_bit(&path, 700, 4).unwrap();
    let message = Log::open(&disk, DIR, SEGMENT_BYTES).err().expect("corruption is detected").to_string();
    assert!(message.contains(&path) && message.contains("corrupt at offset"), "{message}");
}

#[test]
fn an_append_to_a_full_disk_fails_and_can_be_retried() {
    for over_quota in [false, true] {
        let faults = SimFaults { capacity_bytes: Some(3_000), over_quota, ..SimFaults::default() };
        let disk = SimDisk::new(3, faults);
        let mut log = create(&disk);
        let mut written = 0;
        let refused = loop {
            match log.append(&[run(written + 1, written + 1, 1)]) {
                Ok(_) => written += 1,
                Err(fault) => break fault,
            }
        };
        assert!(refused.is_full(), "{refused}");
        assert!(written > 0);
        disk.set_faults(SimFaults::default());
        log.append(&[run(written + 1, written + 1, 1)]).expect("the retry succeeds with free space");
        drop(log);
        let (_, recovered) = reopen(&disk);
        assert_eq!(recovered.entries.len() as u64, written + 1, "each entry once");
    }
}

/// If the next segment cannot be created, the open one keeps growing until there is free space.
#[test]
fn failed_segment_creation_is_retried_later() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    disk.set_faults(SimFaults { files_max: Some(1), ..SimFaults::default() });
    for index in 1..=300 {
        log.append(&[run(index, index, 1)]).unwrap();
    }
    assert_eq!(disk.list(DIR).unwrap().len(), 1);
    assert!(disk.stats().no_space > 0, "creating the next segment failed");
    // The growth is limited, because offsets end at 4 GiB.
    let mut next = 301;
    let refused = loop {
        match log.append(&[run(next, next, 1)]) {
            Ok(_) => next += 1,
            Err(fault) => break fault,
        }
    };
    assert!(refused.is_full(), "{refused}");
    assert!((300..2_000).contains(&next), "{next}");
    disk.set_faults(SimFaults::default());
    log.append(&[run(next, next, 1)]).expect("the retry succeeds with free space");
    assert_eq!(disk.list(DIR).unwrap().len(), 2);
    drop(log);
    assert_eq!(reopen(&disk).1.entries.len() as u64, next);
}

#[test]
fn a_missing_segment_between_others_is_corruption() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    for index in 1..=300 {
        log.append(&[run(index, index, 1)]).unwrap();
    }
    drop(log);
    let names = disk.list(DIR).unwrap();
    assert!(names.len() > 3);
    disk.remove(&format!("{DIR}/{}", names[1])).unwrap();
    let message = Log::open(&disk, DIR, SEGMENT_BYTES).err().expect("the gap is detected").to_string();
    assert!(message.contains(&names[1]), "{message}");
}

#[test]
fn a_power_loss_while_segments_are_released_leaves_no_gap() {
    for seed in 1..=60 {
        let disk = SimDisk::new(seed, SimFaults::default());
        let mut log = create(&disk);
        for index in 1..=400 {
            log.append(&[run(index, index, 1)]).unwrap();
        }
        // Crash during the removal or right after it.
        disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + 1 + seed % 12), ..SimFaults::default() });
        let _ = log.release(Release::up_to(Index(350)));
        disk.kill();
        let (_, recovered) = reopen(&disk.restart());
        assert_eq!(recovered.entries.last().map(|entry| entry.index), Some(Index(400)), "seed {seed}");
    }
}

/// Found by the fuzz target `wal_frames`: a frame with a valid checksum and impossible contents.
#[test]
fn a_decreasing_term_is_reported_with_file_and_offset() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    log.append(&[run(1, 2, 5)]).unwrap();
    log.close().unwrap();
    let path = format!("{DIR}/{}", disk.list(DIR).unwrap().last().unwrap());
    let mut reader = SegmentReader::open(&disk, &path, SegmentPosition::Last).unwrap();
    let mut frames = Vec::new();
    while let Some(frame) = reader.next().unwrap() {
        frames.push((frame.kind, frame.body.to_vec()));
    }
    let header = reader.header();
    disk.remove(&path).unwrap();
    let mut writer = SegmentWriter::create(&disk, &path, header).unwrap();
    for (kind, mut body) in frames {
        // An entry frame starts with its index and term. Change the term of entry 2 to 4.
        if kind == 3 && body[..16] == *[2u64, 5].map(u64::to_le_bytes).as_flattened() {
            body[8] = 4;
        }
        writer.append(&[(kind, &[&body])]).unwrap();
    }
    writer.sync().unwrap();
    let message = Log::open(&disk, DIR, SEGMENT_BYTES).err().expect("a decreasing term is rejected").to_string();
    assert!(message.contains(&path) && message.contains("entry 2 of term 4 after one of term 5"), "{message}");
}
