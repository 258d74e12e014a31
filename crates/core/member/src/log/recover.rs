//! Recovers the write-ahead log at startup.

use super::frame::{self, Identity, Record};
use super::segment::{Segment, path_of};
use super::terms::Terms;
use super::vote::{self, VoteRecord};
use crate::Fault;
use crate::ids::{Index, Term};
use disk::{Disk, Ending, LogKind, OpenMode, SegmentHeader, SegmentPosition, SegmentReader, Tail};
use raft::{Entry, HardState};

/// The contents of the log. All of it is durable once the log is open.
#[derive(Clone, Debug)]
pub struct Recovered {
    /// The member that wrote the log.
    pub identity: Identity,
    /// The last hard state. Its term and vote may be those of their second record.
    pub hard_state: HardState,
    /// The position before the first of `entries`: index and term.
    pub base: (Index, Term),
    /// Contiguous after `base`.
    pub entries: Vec<Entry>,
    /// The file and offset at which a torn tail was truncated.
    pub torn_tail: Option<(String, u64)>,
}

impl Recovered {
    /// The index and term of the last entry, or the base if there is none.
    pub fn end(&self) -> (Index, Term) {
        self.entries.last().map_or(self.base, |entry| (entry.index, entry.term))
    }
}

/// Sequence numbers of the segments in `dir`, ascending.
pub(super) fn sequences(disk: &dyn Disk, dir: &str) -> Result<Vec<u64>, Fault> {
    let names = match disk.list(dir) {
        Ok(names) => names,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(source) => return Err(Fault::Log { path: dir.to_owned(), source }),
    };
    let mut found: Vec<u64> = names
        .iter()
        .filter_map(|name| name.strip_suffix(".wal"))
        .filter_map(|stem| u64::from_str_radix(stem, 16).ok())
        .collect();
    found.sort_unstable();
    Ok(found)
}

/// Returns the identity of the log in `dir`, if there is a log. Reads only the beginning of the newest segment, and
/// repairs nothing.
pub(super) fn identity(disk: &dyn Disk, dir: &str) -> Result<Option<Identity>, Fault> {
    let Some(&newest) = sequences(disk, dir)?.last() else { return Ok(None) };
    let path = path_of(dir, newest);
    let mut reader = SegmentReader::open(disk, &path, SegmentPosition::Last)?;
    if let Some(frame) = reader.next()?
        && let Record::Identity(identity) = frame::read(&path, frame.kind, frame.body)?
    {
        return Ok(Some(identity));
    }
    Err(Fault::corrupt(&path, format!("{path} has no member id")))
}

/// A log that was read and not changed, with the state that is needed to append to it.
pub(crate) struct Unopened {
    pub recovered: Recovered,
    pub vote: VoteRecord,
    pub(super) segments: Vec<Segment>,
    pub(super) terms: Terms,
    pub(super) tail: Tail,
    /// The length of the last segment's file.
    file_bytes: u64,
}

impl Unopened {
    /// Whether the log has a torn tail, or lacks the last vote.
    pub fn shows_loss(&self) -> bool {
        self.recovered.torn_tail.is_some() || self.vote == VoteRecord::Ahead
    }

    /// Whether the log ends with the empty frame of an orderly stop. All other frames have a body.
    pub fn is_closed(&self) -> bool {
        self.tail.synced + disk::segment::FRAME_HEADER_BYTES == self.tail.offset
    }

    /// Whether the file ends with its last record, without an orderly stop.
    pub fn is_flush(&self) -> bool {
        self.file_bytes < self.tail.offset + disk::segment::FRAME_HEADER_BYTES && !self.is_closed()
    }
}

pub(super) fn read(disk: &dyn Disk, dir: &str) -> Result<Unopened, Fault> {
    let sequences = sequences(disk, dir)?;
    let Some((&newest, older)) = sequences.split_last() else {
        return Err(Fault::Mismatch(format!("{dir} holds no write-ahead log")));
    };
    for pair in sequences.windows(2) {
        if pair[1] != pair[0] + 1 {
            let missing = path_of(dir, pair[0] + 1);
            return Err(Fault::corrupt(&missing, format!("segment {missing} is missing between its neighbours")));
        }
    }
    let mut replay = Replay::default();
    let mut segments = Vec::new();
    for &sequence in older {
        let last_index = replay.segment(disk, dir, sequence, SegmentPosition::Sealed)?.last_index;
        segments.push(Segment { sequence, last_index });
    }
    let end = replay.segment(disk, dir, newest, SegmentPosition::Last)?;
    segments.push(Segment { sequence: newest, last_index: end.last_index });

    let path = path_of(dir, newest);
    let Some(identity) = replay.identity else {
        return Err(Fault::corrupt(&path, format!("{path} has no member id")));
    };
    let Some(terms) = replay.terms else {
        return Err(Fault::corrupt(&path, format!("{path} has no start position")));
    };
    let file_bytes = disk.open(&path, OpenMode::Read).and_then(|file| file.len());
    let file_bytes = file_bytes.map_err(|source| Fault::Log { path: path.clone(), source })?;
    let vote = vote::recover(disk, identity, &mut replay.hard_state)?;
    let recovered = Recovered {
        identity,
        hard_state: replay.hard_state,
        base: replay.base,
        entries: replay.entries,
        torn_tail: end.cut.map(|offset| (path, offset)),
    };
    Ok(Unopened { recovered, vote, segments, terms, tail: end.tail, file_bytes })
}

/// Where a segment ended.
struct End {
    last_index: Index,
    tail: Tail,
    cut: Option<u64>,
}

/// The state that replaying the frames builds.
#[derive(Default)]
struct Replay {
    identity: Option<Identity>,
    hard_state: HardState,
    base: (Index, Term),
    entries: Vec<Entry>,
    terms: Option<Terms>,
    /// The expected chain seed of the next segment. `None` before the first segment.
    chain: Option<u32>,
}

impl Replay {
    fn segment(
        &mut self,
        disk: &dyn Disk,
        dir: &str,
        sequence: u64,
        segment_position: SegmentPosition,
    ) -> Result<End, Fault> {
        let path = path_of(dir, sequence);
        let mut reader = SegmentReader::open(disk, &path, segment_position)?;
        let chain_seed = self.chain.unwrap_or(reader.header().chain_seed);
        reader.expect_header(SegmentHeader { kind: LogKind::WAL, sequence, chain_seed })?;
        let mut last_index = Index(0);
        while let Some(frame) = reader.next()? {
            let index = self.frame(&path, frame.offset, frame::read(&path, frame.kind, frame.body)?)?;
            last_index = last_index.max(index);
        }
        let tail = reader.tail();
        self.chain = Some(tail.chain);
        let cut = match reader.ending() {
            Some(Ending::Torn { at: 0 }) => {
                return Err(Fault::corrupt(&path, format!("{path} is corrupt at offset 0: the segment has no header")));
            }
            Some(Ending::Torn { at }) => Some(at),
            _ => None,
        };
        Ok(End { last_index, tail, cut })
    }

    /// Replays one frame. Returns the index of its entry, if it has one.
    fn frame(&mut self, path: &str, offset: u64, frame: Record) -> Result<Index, Fault> {
        match frame {
            Record::Identity(identity) => match self.identity {
                Some(known) if known != identity => Err(Fault::corrupt(
                    path,
                    format!(
                        "{path} at offset {offset} belongs to member {:x} of cluster {:x}, but the log before it to member {:x} of cluster {:x}",
                        identity.member_id, identity.cluster_id, known.member_id, known.cluster_id
                    ),
                )),
                _ => {
                    self.identity = Some(identity);
                    Ok(Index(0))
                }
            },
            Record::HardState(state) => {
                self.hard_state = state;
                Ok(Index(0))
            }
            Record::Position { index, term } => {
                self.position(index, term);
                Ok(index)
            }
            Record::Entry(entry) => {
                let index = entry.index;
                let terms = self.terms.as_mut().ok_or_else(|| {
                    Fault::corrupt(path, format!("{path} at offset {offset} has entry {index} before any position"))
                })?;
                let (last, term) = terms.end();
                if last.checked_add(1) != Some(index) {
                    let what = format!("{path} at offset {offset} has entry {index} after entry {last}");
                    return Err(Fault::corrupt(path, what));
                }
                if entry.term < term {
                    let what = format!(
                        "{path} at offset {offset} has entry {index} of term {} after one of term {term}",
                        entry.term
                    );
                    return Err(Fault::corrupt(path, what));
                }
                terms.push(index, entry.term);
                self.entries.push(entry);
                Ok(index)
            }
        }
    }

    /// Moves the end of the log to `index` and drops later entries. If the position is not in the recovered log, the
    /// log restarts there.
    fn position(&mut self, index: Index, term: Term) {
        let (base, _) = self.base;
        let continues = match &self.terms {
            Some(terms) => index >= base && index <= terms.last() && self.term_at(index) == Some(term),
            None => false,
        };
        if continues {
            self.entries.truncate((index - base) as usize);
            let terms = self.terms.as_mut().expect("the position is in the log");
            if index < terms.last() {
                terms.truncate(index + 1);
            }
        } else {
            self.entries.clear();
            self.base = (index, term);
            self.terms = Some(Terms::from(index, term));
        }
    }

    fn term_at(&self, index: Index) -> Option<Term> {
        let (base, term) = self.base;
        match index.checked_since(base)? {
            0 => Some(term),
            ahead => self.entries.get(ahead as usize - 1).map(|entry| entry.term),
        }
    }
}
