//! The write-ahead log: arbitrary segment bytes, and frames with valid checksums and arbitrary content.

use bytes::Bytes;
use disk::{Disk, LogKind, OpenMode, SegmentHeader, SegmentPosition, SegmentReader, SegmentWriter, SimDisk, SimFaults};
use member::ids::{Index, MemberId, Term};
use member::log::{Identity, Log};
use raft::{Append, AppendMark, Entry, EntryKind, HardState};

const DIR: &str = "log";
const IDENTITY: Identity = Identity { member_id: MemberId(7), cluster_id: 9 };
const SEGMENT_BYTES: u64 = 4_096;

fn append(first: u64, last: u64, term: u64) -> Append {
    let entry = |index| {
        let kind = [EntryKind::Normal, EntryKind::ConfChange, EntryKind::ConfChangeV2][index as usize % 3];
        Entry { kind, term: Term(term), index: Index(index), data: Bytes::from(format!("entry {index}")) }
    };
    Append {
        mark: AppendMark { sequence: last, index: Index(last), term: Term(term) },
        entries: (first..=last).map(entry).collect(),
        hard_state: Some(HardState { term: Term(term), vote: MemberId(7), commit: Index(first - 1) }),
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    }
}

/// A disk with a valid log, and the path of its newest segment.
fn valid_log() -> (SimDisk, String) {
    let disk = SimDisk::new(1, SimFaults::default());
    let mut log = Log::create(&disk, DIR, IDENTITY, SEGMENT_BYTES).expect("cannot create the log");
    log.append(&[append(1, 4, 1)]).expect("the disk has no faults");
    log.append(&[append(3, 6, 2)]).expect("the disk has no faults");
    log.close().expect("the disk has no faults");
    let path = newest(&disk, DIR);
    (disk, path)
}

/// The path of the last file in a directory.
pub(crate) fn newest(disk: &SimDisk, dir: &str) -> String {
    let names = disk.list(dir).expect("the directory exists");
    format!("{dir}/{}", names.last().expect("it has a file"))
}

/// All bytes of a file.
pub(crate) fn read(disk: &SimDisk, path: &str) -> Vec<u8> {
    let file = disk.open(path, OpenMode::Read).expect("the file exists");
    let mut bytes = vec![0; file.len().expect("the disk has no faults") as usize];
    file.read_at(0, &mut bytes).expect("the disk has no faults");
    bytes
}

/// Durably replaces the content of a file.
pub(crate) fn replace(disk: &SimDisk, path: &str, bytes: &[u8]) {
    let file = disk.open(path, OpenMode::ReadWrite).expect("the file exists");
    file.truncate(0).expect("the disk has no faults");
    file.write_at(0, &[bytes]).expect("the disk has no faults");
    file.sync().expect("the disk has no faults");
}

/// The frames of a segment, each prefixed with its kind.
pub(crate) fn bodies(disk: &SimDisk, path: &str) -> Vec<Vec<u8>> {
    let mut reader = SegmentReader::open(disk, path, SegmentPosition::Last).expect("a valid segment");
    let mut bodies = Vec::new();
    while let Some(frame) = reader.next().expect("a valid segment") {
        let mut body = vec![frame.kind];
        body.extend_from_slice(&frame.body);
        bodies.push(body);
    }
    bodies
}

/// Replaces a file by a segment of well-formed frames. Each piece of `frames` is a kind and a body.
pub(crate) fn rewrite(disk: &SimDisk, path: &str, header: SegmentHeader, frames: &[u8]) {
    disk.remove(path).expect("the file exists");
    let mut writer = SegmentWriter::create(disk, path, header).expect("the disk has no faults");
    for piece in crate::framing::pieces(frames) {
        let Some((kind, body)) = piece.split_first() else { continue };
        // Kind 0 is reserved for the writer.
        writer.append(&[((*kind).max(1), &[body])]).expect("the disk has no faults");
    }
    writer.sync().expect("the disk has no faults");
}

/// If the log opens, it must accept an append and contain it after reopening.
fn open(disk: &SimDisk) {
    let Ok((mut log, recovered)) = Log::open(disk, DIR, SEGMENT_BYTES) else { return };
    let last = recovered.entries.last().map_or(recovered.base, |entry| (entry.index, entry.term));
    let indexes = recovered.entries.iter().map(|entry| entry.index);
    assert!(indexes.eq(recovered.base.0.next().through(last.0)), "entries are contiguous from the base index");
    let (Some(next), Some(_)) = (last.0.checked_add(1), last.0.checked_add(2)) else { return };
    let mut more = append(next.0, next.0, last.1.0);
    more.hard_state = None;
    log.append(&[more]).expect("the disk has no faults");
    log.close().expect("the disk has no faults");
    let (_, again) = Log::open(disk, DIR, SEGMENT_BYTES).expect("the log reopens");
    assert_eq!(again.entries.last().map(|entry| entry.index), Some(next), "the appended entry survives");
}

/// Uses the input as the contents of the log's only segment.
pub fn file(bytes: &[u8]) {
    let (disk, path) = valid_log();
    replace(&disk, &path, bytes);
    open(&disk);
}

/// A valid segment and a truncated one.
pub fn file_seeds() -> Vec<Vec<u8>> {
    let (disk, path) = valid_log();
    let mut whole = read(&disk, &path);
    let end = whole.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
    whole.truncate(end);
    vec![whole[..whole.len() / 2].to_vec(), whole]
}

/// Frames with valid checksums.
pub fn frames(bytes: &[u8]) {
    let (disk, path) = valid_log();
    let header = SegmentHeader { kind: LogKind::WAL, sequence: 0, chain_seed: 0 };
    rewrite(&disk, &path, header, bytes);
    open(&disk);
}

/// The frames of a valid segment.
pub fn frame_seeds() -> Vec<Vec<u8>> {
    let (disk, path) = valid_log();
    let bodies = bodies(&disk, &path);
    vec![crate::framing::join(bodies.iter().map(Vec::as_slice))]
}
