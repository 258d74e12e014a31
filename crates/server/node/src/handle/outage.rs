//! The states in which this member runs but cannot serve, and how they end requests and streams
//! (`docs/decisions/020-members-that-cannot-serve.md`). Core decides whether the member is stalled.

use super::{Handle, Unavailable};
use member::core::Status;
use member::ids::MemberId;
use member::start::Wait;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// The election timeouts without a leader that end a stream which requires one, as in etcd.
const NO_LEADER_TIMEOUTS: u32 = 3;
/// A follower gives its leader up after one to two election timeouts of silence. An election then takes milliseconds, so
/// clients are sent elsewhere after this further part of a timeout.
const ELECTION_DIVISOR: u32 = 4;

impl Handle {
    /// Why clients should use another member: `Starting`, `Stalled`, or `DiskFull` for a stall with a full disk.
    pub fn outage(&self) -> Option<Unavailable> {
        if self.0.is_starting.load(Ordering::Acquire) {
            return Some(Unavailable::Starting);
        }
        self.0.latest_status.load().stall?;
        Some(if self.is_full() { Unavailable::DiskFull } else { Unavailable::Stalled })
    }

    /// What the start of this member still waits for, if it needs particular members and not merely a quorum.
    pub fn wait(&self) -> Option<Wait> {
        let awaited = self.peers().awaited();
        if !awaited.is_empty() {
            return Some(Wait::Answers(awaited.into_iter().map(|id| self.name_of(id)).collect()));
        }

        let status = self.status();
        (!status.awaited_voters.is_empty() && !status.has_live_leader()).then(|| Wait::Voters {
            names: status.awaited_voters.iter().map(|&id| self.name_of(id)).collect(),
            data_dir: self.settings().data_dir.clone(),
            seconds_left: status.doubt_time.seconds_left,
        })
    }

    /// A member's name, or its id while it has none.
    pub(crate) fn name_of(&self, id: MemberId) -> String {
        match self.view().roster().get(id) {
            Some(member) if !member.name.is_empty() => member.name.clone(),
            _ => id.hex(),
        }
    }

    /// Sets whether the client port is open although this member has not caught up with a leader since its start.
    pub fn set_starting(&self, is_starting: bool) {
        self.0.port_opened.get_or_init(Instant::now);
        self.0.is_starting.store(is_starting, Ordering::Release);
        self.0.diversion_changed.notify_waiters();
    }

    /// Whether the client port has been opened.
    pub fn is_port_open(&self) -> bool {
        self.0.port_opened.get().is_some()
    }

    /// Whether a request has probably waited for the client port to open. The acceptance of its connection decides,
    /// because all that follows is slow just then: the clients that have waited shake hands and send at once.
    pub fn has_waited_for_port(&self, accepted_at: Instant) -> bool {
        let settings = &self.0.settings;
        self.0.port_opened.get().is_some_and(|&opened| {
            accepted_at < opened + settings.election_timeout / 2 && opened.elapsed() < settings.request_timeout
        })
    }

    /// The [outage](Handle::outage), or else `Leaderless`. That is no outage for probes, because the member cannot tell
    /// its own isolation from the loss of the majority.
    pub fn diversion(&self) -> Option<Unavailable> {
        let is_leaderless = || {
            !self.0.latest_status.load().has_live_leader()
                && self.leaderless_since().is_some_and(|since| since.elapsed() >= self.election_time())
        };
        self.outage().or_else(|| is_leaderless().then_some(Unavailable::Leaderless))
    }

    fn election_time(&self) -> Duration {
        self.0.settings.election_timeout / ELECTION_DIVISOR
    }

    fn leaderless_since(&self) -> Option<Instant> {
        *self.0.leaderless_since.lock()
    }

    /// Waits until the [diversion](Handle::diversion) is as `wanted`, and returns it. Shutdown does not end the wait.
    pub async fn until_diversion(&self, wanted: impl Fn(Option<Unavailable>) -> bool) -> Option<Unavailable> {
        let mut changes = self.status_changes();
        loop {
            let (changed, diversion) = (self.0.diversion_changed.notified(), self.diversion());
            if wanted(diversion) {
                return diversion;
            }
            tokio::select! {
                () = changed => {}
                Ok(()) = changes.changed() => {}
            }
        }
    }

    /// Waits until there is an [outage](Handle::outage).
    pub async fn until_outage(&self) {
        self.until_diversion(|_| self.outage().is_some()).await;
    }

    /// Waits until there is no [outage](Handle::outage).
    pub async fn until_no_outage(&self) {
        self.until_diversion(|_| self.outage().is_none()).await;
    }

    /// Waits for a leader, for as long as a stream that requires one would have lasted.
    pub async fn await_election(&self) {
        if let Some(since) = self.leaderless_since() {
            let end = since + NO_LEADER_TIMEOUTS * self.0.settings.election_timeout;
            let _elapsed = timeout_at(end, self.until_leader()).await;
        }
    }

    /// Waits until a leader is known, or the member stops.
    pub async fn until_leader(&self) {
        drop(self.status_changes().wait_for(|status| status.leader != MemberId::NONE).await);
    }

    /// Waits until an outage has lasted for the request timeout.
    pub async fn until_long_outage(&self) {
        self.until_outage().await;
        while timeout(self.0.settings.request_timeout, self.until_no_outage()).await.is_ok() {
            self.until_outage().await;
        }
    }

    /// Like [`Handle::outage`], after waiting up to the request timeout for a start to complete. HTTP clients do not
    /// repeat a request.
    pub async fn outage_after_start(&self) -> Option<Unavailable> {
        if self.outage()? == Unavailable::Starting {
            let _ = Box::pin(timeout(self.0.settings.request_timeout, self.until_no_outage())).await;
        }
        self.outage()
    }

    /// Notices the loss of the leader if `needs_leader`, and interrupts the waiting reads when a diversion begins. That
    /// spares each read from watching the status. Never returns.
    pub async fn track_diversions(&self, needs_leader: bool) {
        let mut changes = self.status_changes();
        let set = |since| {
            *self.0.leaderless_since.lock() = since;
            self.0.diversion_changed.notify_waiters();
        };
        let leaders = async {
            while needs_leader && changes.wait_for(|status| !status.has_live_leader()).await.is_ok() {
                set(Some(Instant::now()));
                if timeout(self.election_time(), changes.wait_for(|status| status.has_live_leader())).await.is_err() {
                    self.0.diversion_changed.notify_waiters();
                    drop(changes.wait_for(|status| status.has_live_leader()).await);
                }
                set(None);
            }
        };
        let reads = async {
            let interrupts = |diversion| matches!(diversion, Some(Unavailable::Stalled | Unavailable::Leaderless));
            loop {
                self.until_diversion(interrupts).await;
                self.0.waiters.reads.clear();
                self.until_diversion(|diversion| !interrupts(diversion)).await;
            }
        };
        tokio::join!(leaders, reads);
    }

    /// Resolves with the reason when a stream must end: the member stops, or `require_leader` is set and there has been
    /// no leader for three election timeouts.
    pub async fn stream_ends(&self, require_leader: bool) -> Unavailable {
        let leader_timeout = require_leader.then(|| NO_LEADER_TIMEOUTS * self.0.settings.election_timeout);
        stream_end_reason(self.status_changes(), leader_timeout).await
    }

    /// Resolves when the member stops, which ends even a stream that requires no leader.
    pub async fn until_streams_end(&self) {
        stream_end_reason(self.status_changes(), None).await;
    }
}

async fn stream_end_reason(mut changes: watch::Receiver<Arc<Status>>, leader_timeout: Option<Duration>) -> Unavailable {
    // Core drops the sender at shutdown. The last value remains readable after that.
    while changes.wait_for(|status| leader_timeout.is_some() && status.leader == MemberId::NONE).await.is_ok() {
        match timeout(leader_timeout.unwrap_or_default(), changes.wait_for(|status| status.leader != MemberId::NONE))
            .await
        {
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
                let (sender, changes) =
                    watch::channel(Arc::new(Status { leader: MemberId(leader), ..Status::default() }));
                let mut end = std::pin::pin!(stream_end_reason(changes, leader_timeout));
                tokio::select! {
                    biased;
                    early = &mut end => panic!("{early:?}"),
                    () = std::future::ready(()) => drop(sender),
                }
                assert_eq!(end.await, Unavailable::Stopped);
            }
        }
        let (_sender, changes) = watch::channel(Arc::new(Status::default()));
        assert_eq!(stream_end_reason(changes, Some(Duration::ZERO)).await, Unavailable::NoLeader);
    }
}
