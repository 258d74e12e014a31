//! Operations on backups and on data directories of stopped members. `etcdutl` is built on this crate.
//!
//! ```text
//!   backup (bbolt image) ──▶ status, usage, hash_kv
//!                        ──▶ restore ──▶ data directory of a new cluster's member
//!   data directories     ──▶ status, usage, hash_kv, defrag, freshest, dropped, accept_loss
//!                        ──▶ export ──▶ data directory of etcd ──▶ dry_run of its import
//!                        ──▶ salvage ──▶ backup
//! ```
//!
//! A path may name a backup, an etcd database file, a Quorate or etcd data directory, or a copy of `member/snap/db`. A
//! directory in use is refused after the [`LockTimeout`]. Error messages match etcd's where it has an equivalent. This
//! crate must never print, parse a command line, or use the network except to resolve the host names of members.

mod accept_loss;
pub mod advice;
pub mod bitnami;
mod cluster;
mod copy;
mod defrag;
mod dropped;
mod dry_run;
mod error;
mod export;
mod file;
mod foreign;
mod freshest;
mod guard;
mod hash_kv;
mod hidden_nodes;
mod histories;
mod identity;
pub mod links;
mod location;
mod mounts;
mod ownership;
mod restore;
mod salvage;
mod source;
mod status;
pub mod stray;
mod usage;

pub use accept_loss::accept_loss;
pub use copy::{MIRROR, image_of_copy, is_snapshot};
pub use defrag::{Usage, defrag};
pub use dropped::dropped;
pub use dry_run::{DryRun, Space, dry_run};
pub use error::Error;
pub use export::{Exported, Summary, export};
pub use file::Backup;
pub use freshest::{Survivor, freshest, last_entry};
pub use guard::check_guard;
pub use hash_kv::hash_kv;
pub use hidden_nodes::hidden_v2_nodes;
pub use histories::describe_shared;
pub use identity::Identity;
pub use location::{Defects, Location, LockTimeout, incomplete_etcd};
pub use member::boot::dirs::RESTORED;
pub use member::migration::{HiddenNodes, Progress, Rules};
pub use member::salvage::Loss;
pub use mounts::{LocalDirectory, check_mounted};
pub use restore::{Restore, Restored, restore, restore_without};
pub use salvage::{BUMP_MARGIN, Salvaged, salvage};
pub use status::{Status, status};
pub use store::HashKv;
pub use stray::has_etcd_log;
pub use usage::usage;
