//! The content of an image apart from its rows.

use std::sync::Arc;

use crate::alarm::Alarms;
use crate::auth::Auth;
use crate::ids::{Index, Term};
use crate::lease::Leases;
use crate::roster::Roster;

/// The replicated state apart from key changes.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The last entry applied.
    pub applied: Index,
    /// Its term.
    pub term: Term,
    /// The store's current revision.
    pub revision: i64,
    /// The compacted revision, or −1 if there was no compaction.
    pub compacted: i64,
    /// The leases and their attached keys.
    pub leases: Leases,
    /// Members, cluster version, raft's configuration.
    pub roster: Arc<Roster>,
    /// Active alarms.
    pub alarms: Arc<Alarms>,
    /// Users and roles.
    pub auth: Arc<Auth>,
}
