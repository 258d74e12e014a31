//! The revision log. It holds every key change and is the store's only data on disk.
//!
//! ```text
//!   segment    ┌────────────┬───────┬───────┬─ ─        checkpoint: all state except keys, the store's position
//!              │ checkpoint │ batch │ batch │ …         batch: the store's position after it, then its changes
//!              └────────────┴───────┴───────┴─ ─
//!   log        sealed ─ sealed ─ sealed ─ active        revisions ascend through the whole log
//! ```
//!
//! `item` documents the byte layout. The crate `disk` handles frames, segments and torn writes.
//!
//! Memory holds one location per key (the key tree), a few bytes per record (`record_index`), and the newest frame
//! bodies. Any version of a key takes at most one read. The search for an old one is logarithmic, and in memory.
//!
//! This module encodes, finds and verifies records. `storage` writes them.

mod append_list;
mod fields;
pub(crate) mod item;
pub(crate) mod log;
pub(crate) mod lookup;
pub(crate) mod page;
pub(crate) mod record_index;
pub(crate) mod resident;
pub(crate) mod roster_item;
pub(crate) mod segment;
pub(crate) mod skip;
pub(crate) mod walk;
