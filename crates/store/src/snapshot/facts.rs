//! The content of an image apart from its rows.

use std::sync::Arc;

use crate::alarm::Alarms;
use crate::ids::{Index, Term};
use crate::lease::Leases;
use crate::roster::Roster;

/// What is replicated beside the changes of keys.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The last entry applied.
    pub applied: Index,
    /// Its term.
    pub term: Term,
    /// The store's current revision.
    pub revision: i64,
    /// What was last compacted to, or −1 when nothing ever was.
    pub compacted: i64,
    /// Leases and the keys on them.
    pub leases: Leases,
    /// Members, cluster version, raft's configuration.
    pub roster: Arc<Roster>,
    /// Active alarms.
    pub alarms: Arc<Alarms>,
}
