//! The CRCs of rows, in revision order. The CRC of all of them follows without reading any.
//!
//! A row takes 12 bytes. Rows are grouped in chunks, and only the chunks that have changed are combined again.

use super::crc::Crc;
use crate::revision::Revision;

const CHUNK_ROWS_MAX: usize = 64;
/// The bits of a position that hold the sub revision.
const SUB_BITS: u32 = 8;

/// Rows by ascending revision.
#[derive(Debug, Default)]
pub(super) struct Rows {
    chunks: Vec<Chunk>,
}

#[derive(Debug)]
struct Chunk {
    /// No row of this chunk is older, and every row of the earlier chunks is.
    first: Revision,
    /// The position of each row relative to `first`, and its CRC.
    rows: Vec<(u32, Crc)>,
    /// That of all rows, unless they have changed since it was computed.
    crc: Option<Crc>,
}

impl Chunk {
    /// `None` if the revision is too far from the first one.
    fn position(&self, revision: Revision) -> Option<u32> {
        let main = u32::try_from(revision.main - self.first.main).ok()?;
        let sub = if main == 0 { revision.sub - self.first.sub } else { revision.sub };
        main.checked_mul(1 << SUB_BITS).filter(|_| sub < 1 << SUB_BITS).map(|main| main | sub)
    }

    /// The inverse of [`Chunk::position`].
    fn revision(&self, position: u32) -> Revision {
        let (main, sub) = (position >> SUB_BITS, position % (1 << SUB_BITS));
        Revision { main: self.first.main + i64::from(main), sub: if main == 0 { self.first.sub + sub } else { sub } }
    }
}

impl Rows {
    /// Whether there is no row.
    pub(super) fn is_empty(&self) -> bool {
        self.chunks.iter().all(|chunk| chunk.rows.is_empty())
    }

    /// Adds a row that is newer than all that were added.
    pub(super) fn push(&mut self, revision: Revision, crc: Crc) {
        if let Some(last) = self.chunks.last_mut() {
            if let Some(position) = last.position(revision)
                && last.rows.len() < CHUNK_ROWS_MAX
            {
                last.rows.push((position, crc));
                last.crc = None;
                return;
            }
            last.rows.shrink_to_fit();
        }
        let mut rows = Vec::with_capacity(CHUNK_ROWS_MAX);
        rows.push((0, crc));
        self.chunks.push(Chunk { first: revision, rows, crc: None });
    }

    /// Removes the row of `revision`, if there is one.
    pub(super) fn remove(&mut self, revision: Revision) {
        let after = self.chunks.partition_point(|chunk| chunk.first <= revision);
        if let Some(chunk) = self.chunks[..after].last_mut()
            && let Some(position) = chunk.position(revision)
            && let Ok(at) = chunk.rows.binary_search_by_key(&position, |(position, _)| *position)
        {
            chunk.rows.remove(at);
            chunk.crc = None;
            if chunk.rows.len() <= chunk.rows.capacity() / 4 {
                chunk.rows.shrink_to_fit();
            }
        }
    }

    /// The CRC of all rows.
    pub(super) fn crc(&mut self) -> Crc {
        let of_chunk = |Chunk { rows, crc, .. }: &mut Chunk| {
            *crc.get_or_insert_with(|| rows.iter().map(|(_, crc)| *crc).fold(Crc::EMPTY, Crc::then))
        };
        self.chunks.iter_mut().map(of_chunk).fold(Crc::EMPTY, Crc::then)
    }

    /// These rows, and then the `newer` ones. Sparse chunks are merged.
    pub(super) fn followed_by(self, newer: Rows) -> Rows {
        let mut joined = Rows::default();
        for chunk in self.chunks.into_iter().chain(newer.chunks) {
            if chunk.rows.len() > CHUNK_ROWS_MAX / 2 {
                joined.chunks.push(chunk);
            } else {
                chunk.rows.iter().for_each(|&(position, crc)| joined.push(chunk.revision(position), crc));
            }
        }
        joined.chunks.iter_mut().for_each(|chunk| chunk.rows.shrink_to_fit());
        joined.chunks.shrink_to_fit();
        joined
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_agree_with_a_list_across_wide_gaps_and_long_transactions() {
        let (mut rows, mut list, mut last) = (Rows::default(), Vec::new(), Revision::default());
        for round in 0..6 {
            let mut newer = Rows::default();
            for number in 0..2_000u32 {
                last = match number % 700 {
                    0 => Revision { main: last.main + (1 << 24), sub: 0 },
                    1 => Revision { main: last.main + (1 << 40), sub: 300 },
                    2..400 => Revision { sub: last.sub + 1 + number % 9, ..last },
                    _ => Revision { main: last.main + 1, sub: number % 3 },
                };
                list.push((last, Crc::of(&[&number.to_le_bytes()])));
                newer.push(last, list[list.len() - 1].1);
            }
            rows = rows.followed_by(newer);
            // The cached CRCs must not survive the removals.
            rows.crc();
            let mut number = 0;
            for (revision, _) in list.extract_if(.., |_| (number += 1, number % 7 > round).1) {
                rows.remove(revision);
                rows.remove(revision);
            }
            assert_eq!(rows.crc(), list.iter().map(|(_, crc)| *crc).fold(Crc::EMPTY, Crc::then));
        }
        assert!(rows.chunks.len() < list.len() / 16, "{} chunks for {} rows", rows.chunks.len(), list.len());
        list.iter().for_each(|(revision, _)| rows.remove(*revision));
        assert!(rows.is_empty());
    }
}
