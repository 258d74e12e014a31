//! The states in which this member runs but cannot serve, and how they end requests and streams
//! (`docs/decisions/020-members-that-cannot-serve.md`). Core decides whether the member is stalled.

use super::{Handle, Unavailable};
use member::core::Status;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How often a stalled member fails the requests that wait.
const INTERRUPT_INTERVAL: Duration = Duration::from_millis(100);

impl Handle {
    /// Why clients should use another member: `Starting`, `Stalled`, or `DiskFull` for a stall with a full disk.
    pub fn outage(&self) -> Option<Unavailable> {
        if self.0.is_starting.load(Ordering::Acquire) {
            return Some(Unavailable::Starting);
        }
        self.0.latest_status.load().stall?;
        Some(if self.is_full() { Unavailable::DiskFull } else { Unavailable::Stalled })
    }

    /// Sets whether the client port is open although this member has not caught up with a leader since its start.
    pub fn set_starting(&self, is_starting: bool) {
        self.0.is_starting.store(is_starting, Ordering::Release);
        self.0.starting_changed.notify_waiters();
    }

    /// Waits until there is an [outage](Handle::outage), or until there is none. Shutdown does not end the wait.
    pub async fn until_outage(&self, is_present: bool) {
        let mut changes = self.status_changes();
        loop {
            let starting_changed = self.0.starting_changed.notified();
            if self.outage().is_some() == is_present {
                return;
            }
            tokio::select! {
                () = starting_changed => {}
                Ok(()) = changes.changed() => {}
            }
        }
    }

    /// Waits until a leader is known, or the member stops.
    pub async fn until_leader(&self) {
        drop(self.status_changes().wait_for(|status| status.leader != 0).await);
    }

    /// Waits until an outage has lasted for three election timeouts.
    pub async fn until_long_outage(&self) {
        self.until_outage(true).await;
        while timeout(3 * self.0.settings.election_timeout, self.until_outage(false)).await.is_ok() {
            self.until_outage(true).await;
        }
    }

    /// Like [`Handle::outage`], after waiting up to the request timeout for a start to complete. HTTP clients do not
    /// repeat a request.
    pub async fn outage_after_start(&self) -> Option<Unavailable> {
        if self.outage()? == Unavailable::Starting {
            let _ = Box::pin(timeout(self.0.settings.request_timeout, self.until_outage(false))).await;
        }
        self.outage()
    }

    /// Fails all waiting proposals and reads while this member is stalled, so that no request has to watch the status.
    /// Never returns.
    pub async fn interrupt_while_stalled(&self) {
        loop {
            self.until_outage(true).await;
            if self.outage() == Some(Unavailable::Stalled) {
                self.0.waiters.proposals.clear();
                self.0.waiters.reads.clear();
            }
            sleep(INTERRUPT_INTERVAL).await;
        }
    }

    /// Why a waiter was dropped without a result.
    pub(super) fn interruption(&self) -> Unavailable {
        if self.is_stopping() { Unavailable::Stopped } else { Unavailable::TimeoutStalled }
    }

    /// Resolves with the reason when a stream must end: the member stops, it stalls and the stream `awaits_events`, or
    /// `require_leader` is set and there has been no leader for three election timeouts.
    pub async fn stream_ends(&self, require_leader: bool, awaits_events: bool) -> Unavailable {
        let leader_timeout = require_leader.then(|| 3 * self.0.settings.election_timeout);
        stream_end_reason(self.status_changes(), leader_timeout, awaits_events).await
    }
}

async fn stream_end_reason(
    mut changes: watch::Receiver<Arc<Status>>,
    leader_timeout: Option<Duration>,
    awaits_events: bool,
) -> Unavailable {
    let is_stalled = |status: &Status| awaits_events && status.stall.is_some();
    let lacks_leader = |status: &Status| leader_timeout.is_some() && status.leader == 0;
    // Core drops the sender at shutdown. The last value remains readable after that.
    while changes.wait_for(|status| is_stalled(status) || lacks_leader(status)).await.is_ok() {
        if is_stalled(&changes.borrow()) {
            return Unavailable::TimeoutStalled;
        }
        let Some(leader_timeout) = leader_timeout else { continue };
        match timeout(leader_timeout, changes.wait_for(|status| status.leader != 0)).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) => return Unavailable::Stopped,
            Err(_) => return Unavailable::NoLeader,
        }
    }
    Unavailable::Stopped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn streams_end_at_shutdown_with_or_without_a_leader() {
        for leader in [0, 1] {
            for leader_timeout in [None, Some(Duration::from_secs(60))] {
                let (sender, changes) = watch::channel(Arc::new(Status { leader, ..Status::default() }));
                let mut end = std::pin::pin!(stream_end_reason(changes, leader_timeout, true));
                tokio::select! {
                    biased;
                    early = &mut end => panic!("{early:?}"),
                    () = std::future::ready(()) => drop(sender),
                }
                assert_eq!(end.await, Unavailable::Stopped);
            }
        }
        let (_sender, changes) = watch::channel(Arc::new(Status::default()));
        assert_eq!(stream_end_reason(changes, Some(Duration::ZERO), true).await, Unavailable::NoLeader);
    }
}
