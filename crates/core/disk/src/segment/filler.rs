//! Decides when the writer of a segment fills preallocated blocks with zeros (`docs/decisions/044-one-flush.md`).
//!
//! The first write to such a block changes metadata, so its sync takes a second flush for the file system's journal. A
//! sync that pays for that anyway therefore writes the next blocks too. It must never choose a block that holds a frame:
//! zeros over acknowledged frames would look like a clean end.

use std::ops::Range;

const BLOCK_BYTES: u64 = 4 << 10;
/// The zeros of one sync. More would delay that sync by more than the second flush did.
const FILL_BYTES: u64 = 256 << 10;
/// Filling writes each byte twice. If the average sync has more bytes than this, that costs more than the flush.
const SYNC_BYTES_MAX: u64 = 32 << 10;
/// The number of syncs over which the average is smoothed.
const SMOOTHING: u64 = 8;

#[derive(Debug)]
pub(super) struct Filler {
    /// The end of the blocks that have been written, with frames or with zeros.
    written: u64,
    /// The end of the reserved blocks.
    allocated: u64,
    average_sync_bytes: u64,
}

impl Filler {
    /// For a segment with `len` bytes in a file of `allocated` bytes.
    pub fn new(len: u64, allocated: u64) -> Filler {
        Filler { written: len.next_multiple_of(BLOCK_BYTES), allocated, average_sync_bytes: 0 }
    }

    pub fn written(&self) -> u64 {
        self.written
    }

    /// Returns the bytes to fill before a sync of the frames in `unsynced`, which are the last of the segment.
    pub fn before_sync(&mut self, unsynced: Range<u64>) -> Option<Range<u64>> {
        let bytes = unsynced.end - unsynced.start;
        self.average_sync_bytes = (self.average_sync_bytes * (SMOOTHING - 1) + bytes) / SMOOTHING;
        if unsynced.end <= self.written {
            return None;
        }

        let start = unsynced.end.next_multiple_of(BLOCK_BYTES);
        self.written = start;
        if self.average_sync_bytes > SYNC_BYTES_MAX || start >= self.allocated {
            return None;
        }

        self.written = self.allocated.min(start + FILL_BYTES);
        Some(start..self.written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Appends and syncs writes of these sizes to a new segment. Returns the end of each one that fills, and what it fills.
    fn fills(allocated: u64, sizes: impl IntoIterator<Item = u64>) -> Vec<(u64, Range<u64>)> {
        let mut len = 100;
        let mut filler = Filler::new(len, allocated);

        let append = |size| {
            len += size;
            filler.before_sync(len - size..len).map(|zeros| (len, zeros))
        };
        sizes.into_iter().filter_map(append).collect()
    }

    #[test]
    fn only_a_sync_that_reaches_a_new_block_fills_the_following_ones() {
        assert_eq!(fills(1 << 20, [3_000, 996]), [], "the first block was written when the segment began");

        let sizes = [3_997, 4_095].into_iter().chain([BLOCK_BYTES; 64]).chain([1]);
        let expected = [(4_097, 8 << 10..264 << 10), ((264 << 10) + 1, 268 << 10..524 << 10)];
        assert_eq!(fills(1 << 20, sizes), expected);
    }

    #[test]
    fn zeros_lie_between_the_frames_and_the_end_of_the_file_and_are_written_once() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let allocated = rng.u64(1..4 << 20);
            let size_max = 1 << rng.u32(4..20);
            let sizes: Vec<u64> = (0..500).map(|_| rng.u64(1..size_max)).collect();

            let mut previous_end = 0;
            for (len, zeros) in fills(allocated, sizes) {
                assert!(len.max(previous_end) <= zeros.start, "{zeros:?} after {len} and {previous_end}");
                assert!(zeros.start < zeros.end && zeros.end <= allocated, "{zeros:?} in {allocated}");
                previous_end = zeros.end;
            }
        }
    }

    #[test]
    fn a_stream_of_large_syncs_is_not_written_twice() {
        let mixed = [200 << 10, 100].into_iter().cycle().take(200);
        assert!(fills(1 << 30, mixed).len() <= 1, "small syncs among large ones do not fill");

        let then_small = [1 << 20; 10].into_iter().chain([5 << 10; 100]);
        assert_eq!(fills(1 << 30, then_small).len(), 2);
    }
}
