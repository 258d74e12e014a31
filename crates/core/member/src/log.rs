//! Log is the write-ahead log of a member.
//!
//! It writes Core's appends in order and reports the durable position. A batch of [`Append`]s takes one write and one
//! fdatasync (group commit). Log must never acknowledge data that is not on disk, reorder appends or decode an entry.
//!
//! A segment opens with a preamble (identity, position, hard state) so that
//! older segments can be removed without reading them. `docs/format.md` describes
//! every byte.

pub mod dropped;
mod frame;
mod reader;
mod recover;
mod retained;
mod scan;
mod segment;
mod terms;
mod vote;

use crate::dirs::VOTE;
use crate::ids::{Index, MemberId, Term};
use crate::{Fault, files};
use disk::{Disk, LogKind, OpenMode, SegmentHeader, SegmentWriter};
use frame::Frame;
use raft::{Append, AppendMark, HardState};
use retained::Retained;
use segment::{Segment, path_of, retained_path_of};
use std::sync::Arc;
use terms::Terms;

pub use frame::{Identity, Record};
pub use reader::LogReader;
pub use recover::Recovered;
pub(crate) use recover::Unopened;
pub use retained::Release;
pub(crate) use scan::{End, intact_end, scan_end};
pub use scan::{Hidden, Scanned, scan};
pub(crate) use vote::{VoteRecord, recover as recover_vote};

/// If there is no space for the next segment, the open one may grow to this multiple of its normal size.
const GROWTH_FACTOR_MAX: u64 = 16;
/// The absolute limit on that growth. Beyond either limit, appends fail.
const GROWTH_BYTES_MAX: u64 = 1 << 30;
/// The most frames of a new segment that are buffered for one write.
const WRITE_FRAMES_MAX: usize = 1_000;

/// The write-ahead log.
pub struct Log {
    disk: Arc<dyn Disk>,
    dir: String,
    identity: Identity,
    segment_bytes: u64,
    segments: Vec<Segment>,
    retained: Retained,
    writer: SegmentWriter,
    hard_state: HardState,
    /// The term and the vote that were last given to their second record.
    recorded_vote: Option<(Term, MemberId)>,
    terms: Terms,
    stats: Stats,
}

/// Counters for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Bytes handed to the disk since start.
    pub written_bytes: u64,
    /// Batches made durable since start.
    pub syncs: u64,
}

impl Log {
    /// Whether `dir` holds a log.
    ///
    /// # Errors
    /// If the directory exists but cannot be listed.
    pub fn exists(disk: &dyn Disk, dir: &str) -> Result<bool, Fault> {
        Ok(!recover::sequences(disk, dir)?.is_empty())
    }

    /// Returns the identity of the log in `dir`, if there is a log. Changes nothing.
    ///
    /// # Errors
    /// If the log cannot be read or has no identity frame.
    pub fn identity_in(disk: &dyn Disk, dir: &str) -> Result<Option<Identity>, Fault> {
        recover::identity(disk, dir)
    }

    /// Starts a log for a member that has none.
    ///
    /// # Errors
    /// If a disk operation fails, or `dir` already holds a log.
    pub fn create(disk: &dyn Disk, dir: &str, identity: Identity, segment_bytes: u64) -> Result<Log, Fault> {
        if Log::exists(disk, dir)? {
            return Err(Fault::Mismatch(format!("{dir} already holds a write-ahead log")));
        }
        let at = |source| Fault::Log { path: dir.to_owned(), source };
        disk.create_dir(dir).map_err(at)?;
        files::remove(disk, VOTE)?;
        let hard_state = HardState::default();
        let terms = Terms::from(Index(0), Term(0));
        let header = SegmentHeader { kind: LogKind::WAL, sequence: 0, chain_seed: 0 };
        let mut writer = new_segment(disk, dir, header, &preamble(identity, hard_state, (Index(0), Term(0))))?;
        writer.allocate(segment_bytes);
        Ok(Log {
            disk: disk.shared(),
            dir: dir.to_owned(),
            identity,
            segment_bytes,
            segments: vec![Segment { sequence: 0, last_index: Index(0) }],
            retained: Retained::default(),
            writer,
            hard_state,
            recorded_vote: None,
            terms,
            stats: Stats::default(),
        })
    }

    /// Recovers the log. A torn tail is truncated. Other damage is a [`Fault`] that names the file and offset.
    ///
    /// # Errors
    /// If a disk operation fails or the log is corrupt.
    pub fn open(disk: &dyn Disk, dir: &str, segment_bytes: u64) -> Result<(Log, Recovered), Fault> {
        let unopened = Log::read(disk, dir)?;
        Log::resume(disk, dir, unopened, segment_bytes)
    }

    /// The first half of [`Log::open`]. It changes no segment.
    pub(crate) fn read(disk: &dyn Disk, dir: &str) -> Result<Unopened, Fault> {
        if Log::exists(disk, dir)? {
            // This comes first, because recovery needs free space.
            retained::remove_leftovers(disk, dir)?;
        }
        recover::read(disk, dir)
    }

    /// The second half of [`Log::open`]. It truncates a torn tail, and makes the contents durable.
    pub(crate) fn resume(
        disk: &dyn Disk,
        dir: &str,
        log: Unopened,
        segment_bytes: u64,
    ) -> Result<(Log, Recovered), Fault> {
        let Unopened { recovered, vote, segments, terms, tail, .. } = log;
        let path = path_of(dir, tail.header.sequence);
        let mut writer = SegmentWriter::resume(disk, &path, &tail).map_err(|source| Fault::Log { path, source })?;
        writer.allocate(segment_bytes);
        let Recovered { identity, hard_state, .. } = recovered;
        let (dir, retained, stats) = (dir.to_owned(), Retained::default(), Stats::default());
        let log = Log {
            disk: disk.shared(),
            dir,
            identity,
            segment_bytes,
            segments,
            retained,
            writer,
            hard_state,
            recorded_vote: (vote != VoteRecord::Unknown).then_some((hard_state.term, hard_state.vote)),
            terms,
            stats,
        };
        Ok((log, recovered))
    }

    /// Atomically writes a segment with a whole new log. Returns the paths of the old segments, which the caller must
    /// remove. One sequence number is skipped, so that the log does not open before that.
    pub(crate) fn supersede(disk: &dyn Disk, dir: &str, log: &Recovered) -> Result<Vec<String>, Fault> {
        let at = |source| Fault::Log { path: dir.to_owned(), source };
        disk.create_dir(dir).map_err(at)?;
        retained::remove_leftovers(disk, dir)?;
        let old = recover::sequences(disk, dir)?;
        let sequence = old.last().map_or(0, |newest| newest.wrapping_add(2));
        let mut frames = preamble(log.identity, log.hard_state, log.base);
        frames.extend(log.entries.iter().map(Frame::Entry));
        let header = SegmentHeader { kind: LogKind::WAL, sequence, chain_seed: 0 };
        new_segment(disk, dir, header, &frames)?.mark_durable().map_err(at)?;
        Ok(old.into_iter().map(|sequence| path_of(dir, sequence)).collect())
    }

    /// Writes a batch and makes it durable. Returns the mark of its last
    /// append, which Core hands to raft.
    ///
    /// # Errors
    /// If the disk is full ([`Fault::is_full`]), nothing was appended and the batch may be retried. After any other
    /// error the log must not be used, because an unknown part of the batch is on disk.
    pub fn append(&mut self, batch: &[Append]) -> Result<Option<AppendMark>, Fault> {
        self.append_with(batch, || {})
    }

    /// Like [`Log::append`], and calls `syncs` between the write and the sync, if the batch needs a sync.
    ///
    /// # Errors
    /// As [`Log::append`].
    pub fn append_with(&mut self, batch: &[Append], syncs: impl FnOnce()) -> Result<Option<AppendMark>, Fault> {
        let Some(last) = batch.last() else { return Ok(None) };

        self.write(batch, syncs)?;
        self.record_vote()?;
        Ok(Some(last.mark))
    }

    fn write(&mut self, batch: &[Append], syncs: impl FnOnce()) -> Result<(), Fault> {
        if let Err(fault) = batch.iter().try_for_each(|append| dropped::keep(&*self.disk, &append.dropped)) {
            return self.fail_append(fault);
        }
        if self.writer.len() >= (self.segment_bytes * GROWTH_FACTOR_MAX).min(GROWTH_BYTES_MAX) {
            // The segment grew because there was no space for the next one. Offsets are limited to 4 GiB.
            self.cut()?;
        }

        // A batch is retried after a full disk, so a failed write must undo the changes of `gather`.
        let terms_before = self.terms.clone();
        let hard_state_before = self.hard_state;
        let last_index_before = self.open_segment().last_index;
        let mut frames = Vec::new();
        for append in batch {
            self.gather(append, &mut frames);
        }

        let length = self.writer.len();
        if !frames.is_empty()
            && let Err(source) = frame::write(&mut self.writer, &frames)
        {
            self.terms = terms_before;
            self.hard_state = hard_state_before;
            self.open_segment().last_index = last_index_before;
            return self.fail_append(self.fault(source));
        }
        self.stats.written_bytes += self.writer.len() - length;

        if batch.iter().any(|append| append.must_sync) {
            syncs();
            self.writer.sync().map_err(|source| self.fault(source))?;
            self.stats.syncs += 1;
        }

        if self.writer.len() >= self.segment_bytes {
            match self.cut() {
                // The open segment keeps growing until there is space for the next one.
                Err(fault) if fault.is_full() => {}
                done => done?,
            }
        }

        Ok(())
    }

    /// Makes space for the next attempt. This member's own writes matter more than another snapshot.
    fn fail_append<T>(&mut self, fault: Fault) -> Result<T, Fault> {
        if fault.is_full() {
            self.retained.remove(&*self.disk, &self.dir, usize::MAX)?;
        }
        Err(fault)
    }

    /// Writes `append` into a new segment, so that a crash leaves all of it or none. It is durable on return.
    ///
    /// # Errors
    /// If a disk operation fails. The log must not be used after that.
    pub(crate) fn append_atomically(&mut self, append: &Append) -> Result<(), Fault> {
        let header = self.seal()?;
        let mut frames = preamble(self.identity, self.hard_state, self.terms.end());
        self.segments.push(Segment { sequence: header.sequence, last_index: Index(0) });
        self.gather(append, &mut frames);
        self.writer = new_segment(&*self.disk, &self.dir, header, &frames)?;
        self.writer.allocate(self.segment_bytes);
        self.record_vote()
    }

    /// Updates the second record of the term and the vote, which must be durable in the log.
    pub(crate) fn record_vote(&mut self) -> Result<(), Fault> {
        let current = Some((self.hard_state.term, self.hard_state.vote));
        if self.recorded_vote != current {
            vote::write(&*self.disk, self.identity, self.hard_state)?;
            self.recorded_vote = current;
        }
        Ok(())
    }

    /// Appends the hard state again, unless the disk is full. That record stays as it is, because the log may have lost a
    /// later vote.
    pub(crate) fn repeat_hard_state(&mut self) -> Result<(), Fault> {
        let append = Append {
            mark: AppendMark::default(),
            entries: vec![],
            hard_state: Some(self.hard_state),
            snapshot: None,
            must_sync: true,
            dropped: vec![],
        };

        match self.write(&[append], || {}) {
            Err(fault) if !fault.is_full() => Err(fault),
            _ => Ok(()),
        }
    }

    /// Takes the segments that hold nothing above `release.index` out of the log, and retains or deletes them. Each step
    /// is synced before the next, so that a power loss cannot leave a gap between segments.
    ///
    /// Deleting many retained segments at once would delay appends. Returns true if the call should be repeated to
    /// delete more.
    ///
    /// # Errors
    /// If a disk operation fails.
    pub fn release(&mut self, release: Release) -> Result<bool, Fault> {
        let Log { disk, dir, segments, retained, .. } = self;
        let open = segments.len() - 1;
        let free = segments[..open].iter().take_while(|segment| segment.last_index <= release.index).count();
        for segment in segments.drain(..free) {
            let path = path_of(dir, segment.sequence);
            let retain = || {
                let bytes = disk.open(&path, OpenMode::Read)?.len()?;
                disk.rename(&path, &retained_path_of(dir, segment.sequence)).map(|()| bytes)
            };
            let fault = |source| Fault::Log { path: path.clone(), source };
            // A segment that an overwrite has left with a low last index must not become a gap between retained ones.
            let is_needed = segment.last_index > release.retained_after || retained.bytes() > 0;
            match is_needed.then(retain) {
                Some(Ok(bytes)) => retained.push(segment, bytes),
                Some(Err(source)) if !disk::is_full(&source) => return Err(fault(source)),
                _ => disk.remove(&path).map_err(fault)?,
            }
            disk.sync_dir(dir).map_err(fault)?;
        }
        for _ in 0..=free {
            if !retained.has_surplus(disk.as_ref(), dir, &release) {
                return Ok(false);
            }
            retained.remove(disk.as_ref(), dir, 1)?;
        }
        Ok(true)
    }

    /// Closes the log cleanly. Later damage anywhere in it is detected as corruption and never mistaken for a torn
    /// tail.
    ///
    /// # Errors
    /// If a disk operation fails. No acknowledged data is lost in that case.
    pub fn close(mut self) -> Result<(), Fault> {
        self.writer.mark_durable().map_err(|source| self.fault(source))?;
        self.retained.remove(&*self.disk, &self.dir, usize::MAX)
    }

    /// Tries to preallocate the open segment.
    pub(crate) fn preallocate(&mut self, bytes: u64) {
        self.writer.allocate(bytes);
    }

    /// Whether the open segment has space after its records. Not every file system preallocates.
    pub(crate) fn is_preallocated(&self) -> Result<bool, Fault> {
        Ok(self.writer.file().len().map_err(|source| self.fault(source))? > self.writer.len())
    }

    /// Counters since start.
    pub fn stats(&self) -> Stats {
        self.stats
    }

    /// The size of the segments that only other members need.
    pub fn retained_bytes(&self) -> u64 {
        self.retained.bytes()
    }

    /// The member and cluster that this log belongs to.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    fn gather<'a>(&mut self, append: &'a Append, frames: &mut Vec<Frame<'a>>) {
        let open = self.segments.last_mut().expect("there is always an open segment");

        if let Some(snapshot) = &append.snapshot {
            self.terms = Terms::from(snapshot.index, snapshot.term);
            open.last_index = open.last_index.max(snapshot.index);
            frames.push(Frame::Position { index: snapshot.index, term: snapshot.term });
        }

        if let (Some(first), Some(last)) = (append.entries.first(), append.entries.last()) {
            if first.index <= self.terms.last() {
                // A new leader overwrites uncommitted entries. Record the position, so that recovery knows the
                // preceding term even after older segments are removed.
                self.terms.truncate(first.index);
                let (index, term) = self.terms.end();
                frames.push(Frame::Position { index, term });
            }

            for entry in &append.entries {
                self.terms.push(entry.index, entry.term);
                frames.push(Frame::Entry(entry));
            }
            open.last_index = open.last_index.max(last.index);
        }

        if let Some(state) = append.hard_state {
            self.hard_state = state;
            frames.push(Frame::HardState(state));
        }
    }

    /// Closes the open segment and starts the next.
    fn cut(&mut self) -> Result<(), Fault> {
        let header = self.seal()?;
        let frames = preamble(self.identity, self.hard_state, self.terms.end());
        self.writer = new_segment(&*self.disk, &self.dir, header, &frames)?;
        self.writer.allocate(self.segment_bytes);
        self.segments.push(Segment { sequence: header.sequence, last_index: Index(0) });
        Ok(())
    }

    /// Closes the open segment and returns the header of the next.
    fn seal(&mut self) -> Result<SegmentHeader, Fault> {
        self.writer.seal().map_err(|source| self.fault(source))?;
        let sequence = self.open_segment().sequence + 1;
        Ok(SegmentHeader { kind: LogKind::WAL, sequence, chain_seed: self.writer.chain() })
    }

    fn open_segment(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("there is always an open segment")
    }

    fn fault(&self, source: std::io::Error) -> Fault {
        let sequence = self.segments.last().map_or(0, |segment| segment.sequence);
        Fault::Log { path: path_of(&self.dir, sequence), source }
    }
}

/// The first frames of every segment.
fn preamble<'a>(identity: Identity, hard_state: HardState, (index, term): (Index, Term)) -> Vec<Frame<'a>> {
    vec![Frame::Identity(identity), Frame::Position { index, term }, Frame::HardState(hard_state)]
}

/// Creates a segment with `frames`, which begin with the preamble. The file gets its final name only when they are
/// durable, so every segment has an identity.
fn new_segment(
    disk: &dyn Disk,
    dir: &str,
    header: SegmentHeader,
    frames: &[Frame<'_>],
) -> Result<SegmentWriter, Fault> {
    let path = path_of(dir, header.sequence);
    let fault = |source| Fault::Log { path: path.clone(), source };
    let temporary = format!("{path}.new");
    disk.remove_if_exists(&temporary).map_err(fault)?;
    let mut writer = SegmentWriter::create(disk, &temporary, header).map_err(fault)?;
    frames.chunks(WRITE_FRAMES_MAX).try_for_each(|frames| frame::write(&mut writer, frames)).map_err(fault)?;
    writer.sync().map_err(fault)?;
    disk.rename(&temporary, &path).map_err(fault)?;
    disk.sync_dir(dir).map_err(fault)?;
    Ok(writer)
}
