//! Reads and encodes etcd's write-ahead log.
//!
//! ```text
//!   SEQUENCE-INDEX.wal   length u64 LE, walpb.Record, padding to 8 bytes │ the same │ … │ zeros to the end
//!                        └ the upper byte holds the length of the padding
//! ```
//!
//! Each record has the running CRC-32C of the data of all records since the last checksum record. A torn write in the
//! last file ends the log, as in etcd's own repair. Any other verification failure is a [`Fault`].

use crate::Fault;
use crate::files;
use crate::ids::{Index, MemberId, Term};
use crate::log::Identity;
use bytes::Bytes;
use disk::Disk;
use prost::Message;
use proto::{etcdserverpb, raftpb, walpb};
use raft::{Entry, EntryKind, HardState};

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
const LENGTH_BYTES: usize = 8;

/// A decoded record.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// The member that writes the log. Each file begins with this record.
    Identity(Identity),
    /// Replaces the entries at this index and after it. Its data keeps the buffer of the whole file alive.
    Entry(Entry),
    /// Replaces the previous hard state.
    HardState(HardState),
    /// A snapshot exists at this position.
    Snapshot(walpb::Snapshot),
}

/// Returns the last gapless sequence of log files in `dir`, in order.
///
/// # Errors
/// If the directory cannot be listed. A missing one has no files.
pub fn files(disk: &dyn Disk, dir: &str) -> Result<Vec<String>, Fault> {
    let names = files::list(disk, dir)?.unwrap_or_default();
    let mut found: Vec<(u64, String)> = names.into_iter().filter_map(|name| Some((sequence(&name)?, name))).collect();
    found.sort_unstable();
    let gap = found.windows(2).rposition(|pair| pair[0].0 + 1 != pair[1].0);
    let found = found.split_off(gap.map_or(0, |before| before + 1));
    Ok(found.into_iter().map(|(_, name)| name).collect())
}

fn sequence(name: &str) -> Option<u64> {
    let (sequence, index) = name.strip_suffix(".wal")?.split_once('-')?;
    u64::from_str_radix(index, 16).ok()?;
    u64::from_str_radix(sequence, 16).ok()
}

/// Calls `each` for every record. Returns the file and offset of a torn tail, if there is one.
///
/// # Errors
/// If the log is damaged, or `each` fails.
pub fn read(
    disk: &dyn Disk,
    dir: &str,
    each: &mut dyn FnMut(Record) -> Result<(), Fault>,
) -> Result<Option<(String, u64)>, Fault> {
    let files = files(disk, dir)?;
    let mut crc = 0;
    // Each file is read into memory. It is not much longer than 64 MB.
    for (number, name) in files.iter().enumerate() {
        let path = format!("{dir}/{name}");
        let mut file = File { bytes: files::read(disk, &path)?, path, offset: 0, is_last: number + 1 == files.len() };
        while let Some(record) = file.next(&mut crc)? {
            match record {
                Step::Record(record) => each(record)?,
                Step::Torn => return Ok(Some((file.path, file.offset as u64))),
                Step::Checksum => {}
            }
        }
    }
    Ok(None)
}

struct File {
    path: String,
    bytes: Bytes,
    /// The end of the last valid record.
    offset: usize,
    is_last: bool,
}

enum Step {
    Record(Record),
    /// A checksum record, which sets the running checksum.
    Checksum,
    Torn,
}

impl File {
    fn next(&mut self, crc: &mut u32) -> Result<Option<Step>, Fault> {
        let rest = self.bytes.slice(self.offset..);
        let Some(length) = rest.first_chunk::<LENGTH_BYTES>().map(|bytes| u64::from_le_bytes(*bytes)) else {
            return if rest.is_empty() { Ok(None) } else { self.torn("a record has no length") };
        };
        if length == 0 {
            return Ok(None);
        }
        let size = (length & !(0xff << 56)) as usize;
        let padding = if length >> 63 == 1 { (length >> 56 & 7) as usize } else { 0 };
        let end = size.checked_add(padding + LENGTH_BYTES).filter(|end| *end <= rest.len());
        let Some(end) = end else { return self.torn("a record is longer than the file") };
        let body = rest.slice(LENGTH_BYTES..end);
        let record = walpb::Record::decode(body.slice(..size));
        let record = match record {
            Ok(record) => record,
            Err(_) if self.has_hole(&body) => return self.torn("a record is incomplete"),
            Err(error) => return Err(self.corrupt(error)),
        };
        if record.r#type == CHECKSUM {
            if *crc != 0 && *crc != record.crc {
                return Err(self.corrupt("the checksum of the previous file does not match"));
            }
            *crc = record.crc;
            self.offset += end;
            return Ok(Some(Step::Checksum));
        }
        let running = crc32c::crc32c_append(*crc, &record.data);
        if running != record.crc {
            let what = "a record does not match its checksum";
            return if self.has_hole(&body) { self.torn(what) } else { Err(self.corrupt(what)) };
        }
        let decoded = decode(record).map_err(|what| self.corrupt(what))?;
        *crc = running;
        self.offset += end;
        Ok(Some(Step::Record(decoded)))
    }

    /// Treats an invalid record as a torn write in the last file, and as corruption in any other.
    fn torn(&self, what: &str) -> Result<Option<Step>, Fault> {
        if self.is_last { Ok(Some(Step::Torn)) } else { Err(self.corrupt(what)) }
    }

    /// Whether a sector of a record is all zeros: it was not written before a crash.
    fn has_hole(&self, body: &[u8]) -> bool {
        let first = SECTOR_BYTES - (self.offset + LENGTH_BYTES) % SECTOR_BYTES;
        let (first, rest) = body.split_at(first.min(body.len()));
        let is_zero = |sector: &[u8]| !sector.is_empty() && sector.iter().all(|byte| *byte == 0);
        self.is_last && (is_zero(first) || rest.chunks(SECTOR_BYTES).any(is_zero))
    }

    fn corrupt(&self, what: impl std::fmt::Display) -> Fault {
        Fault::corrupt(&self.path, format!("etcd's {} at offset {}: {what}", self.path, self.offset))
    }
}

// The types of records. A checksum record has no data.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const HARD_STATE: i64 = 3;
const CHECKSUM: i64 = 4;
const SNAPSHOT: i64 = 5;

fn decode(record: walpb::Record) -> Result<Record, String> {
    let describe = |error: prost::DecodeError| error.to_string();
    let data = record.data;
    Ok(match record.r#type {
        METADATA => {
            let metadata = etcdserverpb::Metadata::decode(data).map_err(describe)?;
            Record::Identity(Identity { member_id: MemberId(metadata.node_id), cluster_id: metadata.cluster_id })
        }
        ENTRY => {
            let raftpb::Entry { r#type, term, index, data } = raftpb::Entry::decode(data).map_err(describe)?;
            let kind = EntryKind::try_from(r#type).map_err(|error| error.to_string())?;
            Record::Entry(Entry { kind, term: Term(term), index: Index(index), data })
        }
        HARD_STATE => {
            let raftpb::HardState { term, vote, commit } = raftpb::HardState::decode(data).map_err(describe)?;
            Record::HardState(HardState { term: Term(term), vote: MemberId(vote), commit: Index(commit) })
        }
        SNAPSHOT => Record::Snapshot(walpb::Snapshot::decode(data).map_err(describe)?),
        other => return Err(format!("a record of unknown type {other}")),
    })
}

/// The name of the first file of a log.
pub const FIRST_FILE: &str = "0000000000000000-0000000000000000.wal";

/// The contents of a first file with these records.
pub fn encode(records: impl IntoIterator<Item = Record>) -> Vec<u8> {
    let mut crc = 0;
    let mut bytes = frame(CHECKSUM, Vec::new(), &mut crc);
    for record in records {
        let (kind, data) = match record {
            Record::Identity(Identity { member_id, cluster_id }) => {
                (METADATA, etcdserverpb::Metadata { node_id: member_id.0, cluster_id }.encode_to_vec())
            }
            Record::Entry(Entry { kind, term, index, data }) => {
                (ENTRY, raftpb::Entry { r#type: kind as i32, term: term.0, index: index.0, data }.encode_to_vec())
            }
            Record::HardState(HardState { term, vote, commit }) => {
                (HARD_STATE, raftpb::HardState { term: term.0, vote: vote.0, commit: commit.0 }.encode_to_vec())
            }
            Record::Snapshot(snapshot) => (SNAPSHOT, snapshot.encode_to_vec()),
        };
        bytes.extend(frame(kind, data, &mut crc));
    }
    bytes
}

fn frame(kind: i64, data: Vec<u8>, crc: &mut u32) -> Vec<u8> {
    *crc = crc32c::crc32c_append(*crc, &data);
    let body = walpb::Record { r#type: kind, crc: *crc, data: data.into() }.encode_to_vec();
    let padding = (8 - body.len() % 8) % 8;
    let mark = if padding == 0 { 0 } else { (0x80 | padding as u64) << 56 };
    let mut record = (body.len() as u64 | mark).to_le_bytes().to_vec();
    record.extend(body);
    record.resize(record.len() + padding, 0);
    record
}
