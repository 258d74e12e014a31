//! Copies the KeyValues of records into a response.
//!
//! A system call costs as much as copying some KiB. Small records that lie close together therefore share one read. Any
//! other record is read directly into the response.

use super::item::kv_start;
use super::log::Log;
use super::lookup::Source;
use super::segment::Segment;
use crate::fault::Fault;
use crate::keys::Location;
use crate::reply::wire::{delimited_len, put_bytes, put_delimited};
use crate::revision::Revision;

/// Larger records do not share a read.
const SHARED_BYTES_MAX: usize = 8 << 10;
/// Two records share a read if the gap between them is no longer than the first one and than this, apart from framing.
const GAP_BYTES_MAX: u64 = 2 << 10;
const FRAMING_BYTES_MAX: u64 = 128;
/// From this size on, a search in the index costs less than moving the record.
const ALIGNED_BYTES_MIN: usize = 32 << 10;

/// A record that is wanted.
struct Wanted<'a> {
    revision: Revision,
    size: usize,
    source: Source<'a>,
    /// Where it begins among the bytes of the shared reads.
    shared: Option<usize>,
}

impl Log {
    /// Appends the KeyValue of each record to `out`, as this field of a message. After an error, `out` is unspecified.
    pub(crate) fn put_kvs(
        &self,
        field: u32,
        mut records: impl ExactSizeIterator<Item = (Location, Revision)>,
        out: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        let want = |(location, revision): (Location, Revision)| {
            let size = location.size_bytes as usize;
            self.source(location, revision).map(|source| Wanted { revision, size, source, shared: None })
        };
        if records.len() == 1 {
            return records.try_for_each(|record| self.put_kv(field, &want(record)?, &[], out));
        }
        let mut wanted = Vec::with_capacity(records.len());
        for record in records {
            wanted.push(want(record)?);
        }
        let shared = read_shared(&mut wanted)?;
        wanted.iter().try_for_each(|wanted| self.put_kv(field, wanted, &shared, out))
    }

    fn put_kv(&self, field: u32, wanted: &Wanted<'_>, shared: &[u8], out: &mut Vec<u8>) -> Result<(), Fault> {
        let kv = match (&wanted.source, wanted.shared) {
            (Source::Resident(body, start), _) => {
                let item = &body[*start..][..wanted.size];
                &item[kv_start(item).expect("a record is a key change")..]
            }
            (Source::File(segment, offset), Some(start)) => {
                let item = &shared[start..][..wanted.size];
                &item[segment.verify(*offset, item, wanted.revision)?..]
            }
            (Source::File(segment, offset), None) => return self.read_kv(field, wanted, segment, *offset, out),
        };
        put_bytes(field, kv, out);
        Ok(())
    }

    /// Reads a record into `out`, and replaces the header of its item with the shorter one of the field.
    fn read_kv(
        &self,
        field: u32,
        &Wanted { revision, size, .. }: &Wanted<'_>,
        segment: &Segment,
        offset: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        // A large item is read over the last bytes of `out`, so that its KeyValue is in place at once.
        let overlap = match size >= ALIGNED_BYTES_MIN {
            true => size.saturating_sub(delimited_len(field, self.require(revision)?.entry.kv_bytes())),
            false => 0,
        };
        let (end, start) = (out.len(), out.len().saturating_sub(overlap));
        let overwritten = out.split_off(start);
        segment.append(offset, size, out)?;
        let kv_start = start + segment.verify(offset, &out[start..], revision)?;
        let kv_bytes = out.len() - kv_start;
        let field_end = end + delimited_len(field, kv_bytes);
        if field_end > out.len() {
            return Err(Fault::corrupt(&segment.path, offset, "the record differs from its entry in the index"));
        }
        if field_end < out.len() {
            out.copy_within(kv_start.., field_end - kv_bytes);
            out.truncate(field_end);
        }
        out[start..end].copy_from_slice(&overwritten);
        put_delimited(field, kv_bytes, &mut &mut out[end..]);
        Ok(())
    }
}

/// Reads the small records that lie close to another one, and notes where each is in the result.
fn read_shared(wanted: &mut [Wanted<'_>]) -> Result<Vec<u8>, Fault> {
    let small = wanted.iter().enumerate().filter_map(|(number, wanted)| match wanted.source {
        Source::File(segment, offset) if wanted.size <= SHARED_BYTES_MAX => {
            Some((segment, offset, wanted.size as u64, number))
        }
        _ => None,
    });
    let mut small: Vec<_> = small.collect();
    small.sort_unstable_by_key(|(segment, offset, ..)| u64::from(segment.id) << 32 | offset);
    let runs = small.chunk_by(|(segment, offset, size, _), (next_segment, next_offset, ..)| {
        let (end, gap_max) = (offset + size, GAP_BYTES_MAX.min(*size) + FRAMING_BYTES_MAX);
        segment.id == next_segment.id && (end..=end + gap_max).contains(next_offset)
    });
    let reads = runs.filter_map(|run| {
        let &[(segment, first, ..), .., (_, last, last_size, _)] = run else { return None };
        Some((run, segment, first, (last + last_size - first) as usize))
    });
    let reads: Vec<_> = reads.collect();
    let mut bytes = Vec::with_capacity(reads.iter().map(|&(.., size)| size).sum());
    for (run, segment, first, size) in reads {
        for &(_, offset, _, number) in run {
            wanted[number].shared = Some(bytes.len() + (offset - first) as usize);
        }
        segment.append(first, size, &mut bytes)?;
    }
    Ok(bytes)
}
