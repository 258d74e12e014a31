//! Iterates over the records of the revision log in order.
//!
//! A walk follows the index, and reads only the records that its caller asks for. It owns a clone of the log, so later
//! appends and sweeps do not affect it. It holds one chunk of a file, or the longest record.

use bytes::Bytes;

use super::log::{Log, Record};
use super::lookup::Found;
use super::record_index::Cursor;
use crate::fault::Fault;
use crate::revision::Revision;

/// A cursor over the key changes in the log.
#[derive(Debug)]
pub(crate) struct Walk {
    log: Log,
    /// Position of the current segment in the log.
    segment: usize,
    cursor: Cursor,
    /// Earlier changes are skipped.
    from: Revision,
    /// The read-ahead buffer, with the position of its segment and its offset.
    ahead: (Bytes, usize, u64),
    read_bytes: usize,
}

impl Log {
    /// Starts a walk at `from` that reads at least `read_bytes` at a time.
    pub(crate) fn walk_from(&self, from: Revision, read_bytes: usize) -> Walk {
        let (segment, at) = self.segment_of(from);
        Walk { cursor: segment.index.seek(from), from, ..self.walk_in(at, read_bytes) }
    }

    /// Starts a walk at the start of the segment at this position.
    pub(crate) fn walk_in(&self, segment: usize, read_bytes: usize) -> Walk {
        let (cursor, from, ahead) = Default::default();
        Walk { log: self.clone(), segment, cursor, from, ahead, read_bytes }
    }
}

impl Iterator for Walk {
    type Item = Found;

    fn next(&mut self) -> Option<Found> {
        loop {
            let segment = self.log.segment(self.segment)?;
            match segment.index.next(&mut self.cursor) {
                Some(entry) if entry.revision < self.from => {}
                Some(entry) => {
                    let number = self.cursor.number() - 1;
                    return Some(Found { entry, segment: self.segment, id: segment.id, number });
                }
                None => (self.segment, self.cursor) = (self.segment + 1, Cursor::default()),
            }
        }
    }
}

impl Walk {
    /// The log as it was when the walk started.
    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    /// Reads a record of this walk's log. It shares the read-ahead buffer.
    pub(crate) fn read(&mut self, found: &Found) -> Result<Record, Fault> {
        let (offset, size) = (u64::from(found.entry.offset), found.entry.size as usize);
        if let Some((body, start)) = self.log.resident.find(found.id, offset, size) {
            return Ok(Record::new(body.slice(start..start + size)));
        }
        let segment = self.log.segment(found.segment).expect("the record was found in this log");
        let (bytes, at, first) = &mut self.ahead;
        if *at != found.segment || offset < *first || offset + size as u64 > *first + bytes.len() as u64 {
            // Reuse the buffer if no record refers to it any more.
            let mut buffer = std::mem::take(bytes).try_into_mut().unwrap_or_default();
            let left = segment.written.saturating_sub(offset);
            buffer.resize(size.max(left.min(self.read_bytes as u64) as usize), 0);
            segment.read(offset, &mut buffer)?;
            (*bytes, *at, *first) = (buffer.freeze(), found.segment, offset);
        }
        let start = (offset - *first) as usize;
        segment.verify(offset, &bytes[start..start + size], found.entry.revision)?;
        Ok(Record::new(bytes.slice(start..start + size)))
    }
}
