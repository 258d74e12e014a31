//! Converts the data directory of an etcd member to Quorate's format, and back. The member keeps its identity, its
//! vote and its log.
//!
//! ```text
//!   member/snap/db, *.snap  ◀── export ──  member/store
//!   member/wal              ── import ──▶  member/log
//! ```
//!
//! Both directions write the new files beside the old ones, switch over with one atomic step, and then move the old
//! files aside. At any interruption, each program either refuses to start or runs with all data. The [`guard`] keeps
//! etcd from starting.
//!
//! The caller must lock the directory, and check that etcd is not running on it.

pub mod export;
pub mod guard;
pub mod import;
mod layout;
mod progress;
mod snap;
mod source;
mod wal;

pub use layout::{DATABASE, EXPORTED_DATABASE, Found, IMPORT_BEGUN, IMPORT_DONE, OLD_WAL, WAL, find};
pub use progress::Progress;
pub use source::{HiddenNodes, Rules, Source, entries_after, hidden_v2_nodes, v2_keys_refusal};

#[cfg(test)]
mod tests;
