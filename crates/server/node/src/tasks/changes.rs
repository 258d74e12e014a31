//! Wakes a task that depends on the members and on the programs that they run.

use crate::handle::Handle;
use tokio::sync::watch;

/// The [changes of the roster](Handle::roster_changes) and [those of the peers](peer::Peers::changes).
pub struct Changes {
    roster: watch::Receiver<u64>,
    peers: watch::Receiver<()>,
}

impl Changes {
    pub fn of(handle: &Handle) -> Changes {
        Changes { roster: handle.roster_changes(), peers: handle.peers().changes() }
    }

    /// Waits for a change since the last call. Returns false if the member has stopped.
    pub async fn next(&mut self) -> bool {
        tokio::select! {
            changed = self.roster.changed() => changed.is_ok(),
            changed = self.peers.changed() => changed.is_ok(),
        }
    }
}
