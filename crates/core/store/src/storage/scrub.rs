//! Reads a sealed segment again to find damage that no request has found. The index file spares a start this reading.

use std::sync::Arc;

use disk::{Disk, SegmentPosition, SegmentReader};

use super::name::{INDEX, Name};
use crate::fault::Fault;
use crate::revlog::log::Log;
use crate::revlog::segment::Segment;

/// The check of one segment, from [`View::scrub`](crate::View::scrub). Any thread can run it.
#[derive(Debug)]
pub struct Scrub {
    segment: Arc<Segment>,
    reader: Option<SegmentReader>,
}

impl Scrub {
    /// See [`View::scrub`](crate::View::scrub).
    pub(crate) fn after(log: &Log, last: Option<&Scrub>) -> Option<Scrub> {
        let sequence = |segment: &Segment| name_of(&segment.path).map(|name| name.last);
        let checked = last.and_then(|last| sequence(&last.segment));
        let segment = log.sealed.iter().find(|segment| sequence(segment) > checked)?;
        Some(Scrub { segment: segment.clone(), reader: None })
    }

    /// Verifies about `budget_bytes` more. Returns the number of bytes, or `None` if the segment is finished.
    ///
    /// # Errors
    /// If the segment cannot be read or is damaged. The index file on `disk` is then removed, so that the next start
    /// reads the segment too.
    pub fn step(&mut self, disk: &dyn Disk, budget_bytes: u64) -> Result<Option<u64>, Fault> {
        self.verify(budget_bytes).inspect_err(|_| remove_index_of(disk, &self.segment.path))
    }

    fn verify(&mut self, budget_bytes: u64) -> Result<Option<u64>, Fault> {
        let Segment { file, path, summary, .. } = &*self.segment;
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none => none.insert(SegmentReader::of(file.clone(), path, SegmentPosition::Sealed)?),
        };
        let start = reader.tail().offset;
        while reader.next()?.is_some() {
            if reader.tail().offset - start >= budget_bytes {
                return Ok(Some(reader.tail().offset - start));
            }
        }
        // A rewritten segment ends with another checksum than the one that its successor starts from.
        let (tail, is_original) = (reader.tail(), name_of(path).is_some_and(|name| name.generation == 0));
        if tail.offset != summary.len || (is_original && tail.chain != summary.chain) {
            return Err(Fault::corrupt(path, tail.offset, "the segment does not end as it was written"));
        }
        Ok(None)
    }
}

/// Removes the index file if `damaged` is the path of a segment. The next start then reads all segments, and refuses
/// the directory if the damage is still there.
pub fn remove_index_of(disk: &dyn Disk, damaged: &str) {
    if name_of(damaged).is_some() {
        // The damage is the fault to report. A scrub finds it again if this fails.
        let _ = disk.remove(format!("{}/{INDEX}", disk::parent(damaged)).trim_start_matches('/'));
    }
}

fn name_of(path: &str) -> Option<Name> {
    Name::parse(path.rsplit('/').next()?)
}
