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
//! This module only stores, finds and verifies records. It must never decide what is applied.

mod append_list;
mod background;
mod checkpoint;
mod frame;
mod install;
pub(crate) mod item;
mod layout;
mod ledger;
pub(crate) mod log;
mod lookup;
mod name;
mod part;
mod replay;
mod resident;
mod rewrite;
mod roster_item;
mod segment;
mod sweep;
pub(crate) mod walk;
mod writer;

pub(crate) use checkpoint::{put_alarms, put_chain, put_lease, put_lease_revoked};
pub(crate) use install::Installer;
pub(crate) use layout::{Layout, exists};
pub(crate) use replay::open;
pub(crate) use rewrite::Sweep;
pub(crate) use roster_item::put_roster;
pub use sweep::BlockedSweep;
pub(crate) use sweep::{SweepStart, blocked, seal_if_dirty};
pub(crate) use writer::Writer;
