//! Reads applied entries back from the write-ahead log, for members that catch up.
//!
//! The reader shares only the files with [`Log`](super::Log), so it can run on another thread and never delays a write.
//! It ignores truncations: an entry is identified by its index and term, and the entries of the final log were written
//! in ascending order. It never reads a frame beyond the requested entries, because that may be half written.

use super::frame::{self, Record};
use super::recover::sequences;
use super::segment::{path_of, retained_path_of};
use crate::Fault;
use crate::ids::Index;
use disk::{Disk, SegmentError, SegmentPosition, SegmentReader, Tail};
use raft::{Entry, Fetch};
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The number of remembered cursors. They cover the entries in flight to several members.
const CURSORS_MAX: usize = 64;

/// Executes the fetches of raft.
pub struct LogReader {
    disk: Arc<dyn Disk>,
    dir: String,
    /// Recently read entries, each range with a place shortly before them. A fetch without a cursor scans a segment.
    cursors: VecDeque<(RangeInclusive<Index>, Tail)>,
}

impl LogReader {
    /// A reader of the log in `dir`.
    pub fn new(disk: &dyn Disk, dir: &str) -> LogReader {
        LogReader { disk: disk.shared(), dir: dir.to_owned(), cursors: VecDeque::new() }
    }

    /// Returns the first entries of `fetch`: at least one, and no more after they have reached its byte limit. Returns
    /// none if the log has deleted them.
    ///
    /// # Errors
    /// If a segment cannot be read. The log remains usable for writing.
    pub fn read(&mut self, fetch: &Fetch) -> Result<Vec<Entry>, Fault> {
        let Some(mut reader) = self.find(fetch.first)? else { return Ok(Vec::new()) };
        let (mut entries, mut bytes, mut next, mut start) = (Vec::new(), 0, fetch.first, reader.tail());
        while next <= fetch.last && (entries.is_empty() || bytes < fetch.bytes_max) {
            if entries.is_empty() {
                start = reader.tail();
            }
            let Some(frame) = reader.next()? else {
                let Some(successor) = self.open(reader.header().sequence + 1)? else { return Ok(entries) };
                reader = successor;
                continue;
            };
            if let Record::Entry(entry) = frame::read(&self.dir, frame.kind, frame.body)?
                && (entry.index, entry.term) == (next, fetch.term)
            {
                bytes += entry.data.len() + size_of::<Entry>();
                entries.push(entry);
                next += 1;
            }
        }
        self.cursors.extend([(fetch.first..=next - 1, start), (next..=next, reader.tail())]);
        self.cursors.drain(..self.cursors.len().saturating_sub(CURSORS_MAX));
        Ok(entries)
    }

    /// Returns a reader that stands before the entry at `index`.
    fn find(&self, index: Index) -> Result<Option<SegmentReader>, Fault> {
        if let Some((_, tail)) = self.cursors.iter().rfind(|(range, _)| range.contains(&index))
            && let Some(mut reader) = self.open(tail.header.sequence)?
        {
            reader.seek(*tail);
            return Ok(Some(reader));
        }
        let newest = sequences(&*self.disk, &self.dir)?.last().copied().unwrap_or(0);
        for sequence in (0..=newest).rev() {
            let Some(mut reader) = self.open(sequence)? else { break };
            // The second frame records where the log ended when this segment began.
            reader.next()?;
            if let Some(frame) = reader.next()?
                && matches!(frame::read(&self.dir, frame.kind, frame.body)?, Record::Position { index: end, .. } if end < index)
            {
                return Ok(Some(reader));
            }
        }
        Ok(None)
    }

    /// Opens a segment under either name, in the order in which it has them.
    fn open(&self, sequence: u64) -> Result<Option<SegmentReader>, Fault> {
        for path in [path_of(&self.dir, sequence), retained_path_of(&self.dir, sequence)] {
            match SegmentReader::open(&*self.disk, &path, SegmentPosition::Sealed) {
                Err(SegmentError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
                opened => return Ok(Some(opened?)),
            }
        }
        Ok(None)
    }
}
