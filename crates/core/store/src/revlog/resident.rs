//! The newest part of the revision log, kept in memory as it was written.
//!
//! Each frame body is one buffer, shared by replies, events and views. An evicted body stays alive for the views that
//! hold it. All other readers get it from disk.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

/// Bodies are evicted in chunks. A chunk ends with this many bodies, or at a 32nd of the limit on all of them.
const CHUNK_BODIES: usize = 64;
const CHUNK_SHARE: usize = 32;

/// The body of one frame.
#[derive(Clone, Debug)]
struct Body {
    /// The id of its segment, and its offset.
    start: (u32, u64),
    bytes: Bytes,
}

/// Consecutive bodies. There is at least one, except in the open chunk.
#[derive(Clone, Debug, Default)]
struct Chunk {
    bodies: Vec<Body>,
    size_bytes: usize,
}

/// Bodies in the order they were written. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Resident {
    closed: Arc<VecDeque<Arc<Chunk>>>,
    open: Arc<Chunk>,
    /// The size of the closed chunks.
    closed_bytes: usize,
}

impl Resident {
    /// Adds the newest body, and evicts the oldest ones as long as at least `size_bytes_max` remain.
    pub(crate) fn push(&mut self, segment: u32, offset: u64, bytes: Bytes, size_bytes_max: usize) {
        let open = Arc::make_mut(&mut self.open);
        open.size_bytes += bytes.len();
        open.bodies.push(Body { start: (segment, offset), bytes });
        if open.bodies.len() < CHUNK_BODIES && open.size_bytes < size_bytes_max / CHUNK_SHARE {
            return;
        }
        self.closed_bytes += open.size_bytes;
        let closed = Arc::make_mut(&mut self.closed);
        closed.push_back(std::mem::take(&mut self.open));
        while let Some(oldest) = closed.pop_front_if(|oldest| self.closed_bytes - oldest.size_bytes >= size_bytes_max) {
            self.closed_bytes -= oldest.size_bytes;
        }
    }

    /// The buffer that holds `size` bytes at `offset` of a segment, and where they begin in it.
    pub(crate) fn find(&self, segment: u32, offset: u64, size: usize) -> Option<(&Bytes, usize)> {
        let precedes = |body: &Body| body.start <= (segment, offset);
        let has_begun = |chunk: &Arc<Chunk>| chunk.bodies.first().is_some_and(precedes);
        let chunk = match has_begun(&self.open) {
            true => &self.open,
            false if !self.closed.front().is_some_and(has_begun) => return None,
            false => &self.closed[self.closed.partition_point(has_begun) - 1],
        };
        let Body { start: (id, first), bytes } = &chunk.bodies[chunk.bodies.partition_point(precedes) - 1];
        let start = usize::try_from(offset.checked_sub(*first)?).ok()?;
        (*id == segment && start + size <= bytes.len()).then_some((bytes, start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_bodies_are_kept_and_found_by_location() {
        let mut resident = Resident::default();
        for number in 0..1000u64 {
            let body = Bytes::from(vec![number as u8; 100]);
            resident.push((number / 400) as u32, 32 + (number % 400) * 124, body, 20_000);
        }
        let find = |segment, offset, size| resident.find(segment, offset, size).map(|(bytes, start)| (bytes[0], start));
        assert_eq!(find(2, 32 + 199 * 124 + 99, 1), Some((231, 99)));
        assert_eq!(find(2, 32 + 20 * 124, 100), Some((52, 0)));
        assert_eq!(find(2, 32 + 199 * 124 + 100, 1), None, "between two bodies");
        assert_eq!(find(2, 0, 1), None);
        assert_eq!(find(0, 32, 1), None, "evicted");
        assert_eq!(find(3, 32, 1), None);
        assert!((20_000..21_000).contains(&resident.closed_bytes));
    }

    #[test]
    fn large_bodies_are_evicted_one_by_one() {
        let mut resident = Resident::default();
        for number in 0..100 {
            resident.push(0, number * 5_000, Bytes::from(vec![0; 5_000]), 20_000);
            assert!(resident.closed_bytes + resident.open.size_bytes <= 20_000);
        }
    }
}
