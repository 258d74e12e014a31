//! Writes the revision log: appends, checkpoints, replay at the start, rewrites after a compaction, and the
//! installation of snapshots. `revlog` has the format.
//!
//! This module must never decide what is applied.

mod background;
mod checkpoint;
mod frame;
mod install;
mod layout;
mod ledger;
mod name;
mod part;
mod replay;
mod rewrite;
mod sweep;
mod writer;

pub(crate) use checkpoint::{put_alarms, put_chain, put_lease, put_lease_revoked};
pub(crate) use install::Installer;
pub(crate) use layout::{Layout, exists};
pub(crate) use replay::open;
pub(crate) use rewrite::Sweep;
pub use sweep::BlockedSweep;
pub(crate) use sweep::{SweepStart, blocked, seal_if_dirty};
pub(crate) use writer::Writer;
