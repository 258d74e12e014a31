//! All replicated state except the records, as one value that is cheap to clone.

use std::sync::Arc;

use crate::alarm::Alarms;
use crate::auth::Auth;
use crate::chain::{Chain, Link};
use crate::counts::Counts;
use crate::ids::{Index, Term};
use crate::keys::Keys;
use crate::lease::Leases;
use crate::legacy::V2Keys;
use crate::lineage::Lineage;
use crate::revision::{FIRST_REVISION, NEVER_COMPACTED};
use crate::roster::Roster;

/// The replicated state at one applied index. Cloning takes constant time.
#[derive(Clone, Debug)]
pub(crate) struct State {
    pub(crate) keys: Keys,
    pub(crate) leases: Leases,
    pub(crate) roster: Arc<Roster>,
    pub(crate) alarms: Arc<Alarms>,
    pub(crate) auth: Arc<Auth>,
    /// The main revision of the last change.
    pub(crate) revision: i64,
    /// The compacted revision. Reads below it are refused.
    pub(crate) compacted: i64,
    pub(crate) applied: Index,
    pub(crate) term: Term,
    pub(crate) chain: Chain,
    /// At the same position. Members may know different parts of it, so it is in no hash.
    pub(crate) lineage: Lineage,
    /// Not replicated or stored: it covers only the snapshot and the entries since the store was opened.
    pub(crate) etcd_v2_keys: Arc<V2Keys>,
    /// Not replicated or stored: how many txns have been refused since the store was opened.
    pub(crate) refused_txns: u64,
    /// Not replicated or stored: a cache that the views of one history share.
    pub(crate) counts: Counts,
}

impl State {
    /// The hash chain after the last entry.
    pub(crate) fn link(&self) -> Link {
        self.chain.link(self.leases.sum(), self.auth.chain_hash(), self.revision, self.compacted)
    }

    /// Adds the link after the last entry to the samples that are sent to peers.
    pub(crate) fn sample_link(&mut self) -> Link {
        let link = self.link();
        self.chain.sample(self.applied, link);
        link
    }

    pub(crate) fn new() -> State {
        State {
            keys: Keys::new(),
            leases: Leases::default(),
            roster: Arc::default(),
            alarms: Arc::default(),
            auth: Arc::default(),
            revision: FIRST_REVISION,
            compacted: NEVER_COMPACTED,
            applied: Index(0),
            term: Term(0),
            chain: Chain::default(),
            lineage: Lineage::default(),
            etcd_v2_keys: Arc::default(),
            refused_txns: 0,
            counts: Counts::default(),
        }
    }
}
