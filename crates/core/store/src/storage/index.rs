//! The index file: the key tree and the indexes of the sealed segments, as of one revision.
//!
//! With it, a start reads only the segments that were written since. It is a cache: it may be missing, old or damaged,
//! and versions that do not know it can change the log. `docs/format.md` has the layout.

mod read;
mod write;

pub(super) use read::{Loaded, load};
pub use write::IndexWriter;

/// The first frame: the first valid segment of the log, and the main revision of the keys.
const FRAME_START: u8 = 1;
/// A sealed segment: its name, salt and summary.
const FRAME_SEGMENT: u8 = 2;
/// Pages of the index of that segment.
const FRAME_PAGES: u8 = 3;
/// Keys in ascending order, with their heads.
const FRAME_KEYS: u8 = 4;
/// Keys with their leases.
const FRAME_LEASED: u8 = 5;
/// The last frame. It is empty.
const FRAME_END: u8 = 6;
