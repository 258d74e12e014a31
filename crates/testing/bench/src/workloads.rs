//! Workloads whose cost can grow with history or with the size of values.
//!
//! The rows of a [`Group`] share a cluster. They use `quorate-client`, because their requests exceed one frame and
//! mix methods. Its cost per request bounds the rate of small requests, so every row also has the servers' CPU time.
//! The first wrong response ends a group.

mod caches;
mod history;
mod million;
mod objects;
mod resume;
mod session;
mod watchers;

use session::Group;
pub use session::{compact, connect, drive};

/// Every group, in the order in which they run.
pub const GROUPS: [Group; 6] =
    [history::GROUP, resume::GROUP, caches::GROUP, objects::GROUP, objects::TXNS, million::GROUP];
