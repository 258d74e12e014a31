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
//! Memory holds one location per key (the key tree), one index mark per 4 KiB of each segment, and the newest frame
//! bodies. Everything else is found by walking: from a mark to a record, and from a record to the key's previous
//! revision. Reading the current value is one lookup. Reading an older one costs a step for every later change of that
//! key. etcd instead indexes every revision of every key in memory.
//!
//! This module encodes, finds and verifies records. `storage` writes them.

pub(crate) mod append_list;
pub(crate) mod item;
pub(crate) mod log;
mod lookup;
pub(crate) mod resident;
pub(crate) mod roster_item;
pub(crate) mod segment;
pub(crate) mod walk;
