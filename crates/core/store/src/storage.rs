//! Writes the revision log: appends, checkpoints, replay at the start, rewrites after a compaction, the
//! installation of snapshots, and the index file. `revlog` has the format.
//!
//! This module must never decide what is applied.

mod background;
mod checkpoint;
mod frame;
mod index;
mod install;
mod layout;
mod ledger;
mod name;
mod open;
mod origin;
mod part;
mod replay;
mod rewrite;
mod scrub;
mod survey;
mod sweep;
mod writer;

pub(crate) use checkpoint::{put_alarms, put_chain, put_lease, put_lease_revoked, replay_item};
pub(crate) use frame::{FRAME_CHANGES, FRAME_CHECKPOINT, FRAME_PART};
pub use index::IndexWriter;
pub(crate) use install::Installer;
pub(crate) use layout::{Layout, exists};
pub(crate) use name::Name;
pub use name::SEGMENT_SUFFIX;
pub(crate) use open::{Opened, open};
pub(crate) use rewrite::{SharedSweep, Sweep};
pub use scrub::{Scrub, remove_index_of};
pub use survey::{Prefix, Survey};
pub use sweep::BlockedSweep;
pub(crate) use sweep::{SweepStart, blocked, lacks_space, seal_if_dirty};
pub(crate) use writer::Writer;
