//! Lease requests. Only the leader knows the deadlines, so followers forward these requests to it.

use super::{Error, Handle, Unavailable};
use crate::run::keeper_loop::KeeperInput;
use bytes::Bytes;
use fair::Flow;
use futures_util::future::try_join_all;
use member::core::Forwarder;
use member::ids::MemberId;
use member::keeper::clock::reported_ttl;
use member::keeper::{Millis, NotLeading, Remaining};
use net::ELEMENTS_INLINE_MAX;
use net::descriptors::FORWARDS;
use std::time::{Duration, Instant};
use store::Lease;
use tokio::sync::{oneshot, watch};

/// The result of `LeaseTimeToLive`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeToLive {
    /// Whole seconds left; −1 for a lease that does not exist.
    pub ttl: i64,
    /// The granted TTL in seconds.
    pub granted_ttl: i64,
    /// The attached keys in key order, if requested.
    pub keys: Vec<Bytes>,
}

/// The interval between attempts to reach a leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How long the leader may take to apply what it has committed (etcd: 1 s).
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);

impl Handle {
    /// Renews leases and returns their TTLs, with 0 for a lease that does not exist. The leader renews them together. A
    /// follower sends one request to the leader for each.
    ///
    /// # Errors
    /// If no leader responds in time.
    pub async fn keep_alive(&self, flow: &Flow, ids: &[i64]) -> Result<Vec<i64>, Error> {
        let deadline = Instant::now() + self.0.settings.request_timeout;
        loop {
            let leader = self.status().leader;
            if leader == self.0.settings.member_id {
                match self.keep_alive_as_leader(ids, None).await {
                    Err(Error::Unavailable(Unavailable::NotLeader)) => {}
                    renewed => return renewed,
                }
            } else if leader != MemberId::NONE {
                // Renewals do not wait behind requests for the remaining time.
                let flow = &flow.in_group("renewals");
                let renew = |id: i64| async move {
                    let renewal = async {
                        // The age of the leader's proof counts from before this member reads its term.
                        let sent = Instant::now();
                        let forwarder = self.status().forwarder_to(leader);
                        (sent, self.0.peers.lease_keep_alive(leader, id, forwarder).await)
                    };
                    let renewed = self.forward(flow, leader, deadline, renewal).await;
                    renewed.and_then(|(sent, ttl)| Some((sent, ttl.ok()?))).ok_or(())
                };
                if let Ok(renewed) = try_join_all(ids.iter().copied().map(renew)).await
                    && let Some(ttls) = self.reported(ids, renewed.into_iter())
                {
                    return Ok(ttls);
                }
            }
            self.wait_before_retry(leader, deadline).await?;
        }
    }

    /// Renews leases as the leader. Also serves renewals that followers forward. A `forwarder` can take the place of the
    /// first round only, because its term is from before this call.
    ///
    /// # Errors
    /// If this member is not the leader.
    pub(crate) async fn keep_alive_as_leader(
        &self,
        ids: &[i64],
        mut forwarder: Option<Forwarder>,
    ) -> Result<Vec<i64>, Error> {
        let deadline = Instant::now() + self.0.settings.request_timeout;
        loop {
            let (started, term) = (Instant::now(), self.status().term);
            // The round is shared with concurrent reads. Keeper then knows which leases have committed changes.
            self.confirm_leader(forwarder.take()).await?;
            let (reply, receiver) = oneshot::channel();
            self.send_to_keeper(KeeperInput::KeepAlive(ids.to_vec(), reply))?;
            let renewed = tokio::time::timeout_at(deadline.into(), receiver).await;
            let renewed = renewed.map_err(|_| Unavailable::TimeoutWaitApplied)?.map_err(|_| Unavailable::Stopped)?;
            let renewed: Result<Vec<_>, _> = renewed.into_iter().collect();
            let renewed = renewed.map_err(|NotLeading| Unavailable::NotLeader)?;
            if renewed.contains(&None) {
                // Another leader may have been elected since the round, and may have renewed the lease.
                self.confirm_leader(None).await?;
            }
            if self.status().term == term
                && let Some(ttls) = self.reported(ids, renewed.into_iter().map(|ttl| (started, ttl.unwrap_or(0))))
            {
                return Ok(ttls);
            }
            self.wait_before_retry(self.0.settings.member_id, deadline).await?;
        }
    }

    /// The TTLs to report for renewals that began at these times, or `None` if they must be repeated. This process may
    /// have been paused since, and another leader may be expiring leases (`docs/decisions/007-renewals.md`).
    fn reported(&self, ids: &[i64], renewed: impl Iterator<Item = (Instant, i64)>) -> Option<Vec<i64>> {
        let (now, timeout) = (Instant::now(), self.0.settings.election_timeout.as_millis() as Millis);
        let report = |(id, (started, ttl)): (&i64, (Instant, i64))| {
            let elapsed = (now - started).as_millis() as Millis;
            // The leader may have deducted a part of the same time.
            let granted = (elapsed > timeout && ttl > 0).then(|| self.view().lease(*id).map(Lease::ttl_seconds));
            reported_ttl(granted.flatten().unwrap_or(ttl), elapsed, timeout).map(|left| left.min(ttl))
        };
        ids.iter().zip(renewed).map(report).collect()
    }

    /// The remaining time of a lease.
    ///
    /// # Errors
    /// If no leader responds in time.
    pub async fn time_to_live(&self, flow: &Flow, id: i64, keys: bool) -> Result<TimeToLive, Error> {
        let deadline = Instant::now() + self.0.settings.request_timeout;
        loop {
            let leader = self.status().leader;
            if leader == self.0.settings.member_id {
                match self.time_to_live_as_leader(id, keys).await {
                    Err(Error::Unavailable(Unavailable::NotLeader)) => {}
                    reply => return reply,
                }
            } else if leader != MemberId::NONE
                && let Some(Ok(left)) =
                    self.forward(flow, leader, deadline, self.0.peers.lease_time_to_live(leader, id, keys)).await
            {
                return Ok(TimeToLive { ttl: left.ttl, granted_ttl: left.granted_ttl, keys: left.keys });
            }
            self.wait_before_retry(leader, deadline).await?;
        }
    }

    /// The remaining time of a lease, read from this member as the leader.
    ///
    /// # Errors
    /// If this member is not the leader.
    pub(crate) async fn time_to_live_as_leader(&self, id: i64, keys: bool) -> Result<TimeToLive, Error> {
        self.wait_applied().await?;
        let (reply, receiver) = oneshot::channel();
        self.send_to_keeper(KeeperInput::Remaining(id, reply))?;
        match receiver.await.map_err(|_| Unavailable::Stopped)? {
            Err(NotLeading) => Err(Unavailable::NotLeader.into()),
            Ok(None) => Ok(TimeToLive { ttl: -1, granted_ttl: 0, keys: Vec::new() }),
            Ok(Some(Remaining { granted_seconds, left_seconds })) => {
                let view = self.view();
                let count = view.lease(id).filter(|_| keys).map_or(0, Lease::key_count);
                let list = move || if keys { view.lease_keys(id) } else { Vec::new() };
                let keys = net::blocking_if(count > ELEMENTS_INLINE_MAX, list).await;
                // As in etcd, less than one election timeout of a new leader's extension is visible.
                let extension = self.0.settings.election_timeout.saturating_sub(Duration::from_millis(1));
                let ttl = left_seconds.min(granted_seconds.saturating_add_unsigned(extension.as_secs()));
                Ok(TimeToLive { ttl, granted_ttl: granted_seconds, keys })
            }
        }
    }

    /// All leases, ordered by expiry.
    ///
    /// # Errors
    /// When the member stops.
    pub async fn leases(&self, flow: &Flow) -> Result<Vec<i64>, Error> {
        let (reply, receiver) = oneshot::channel();
        self.send_to_keeper(KeeperInput::List(reply, self.shares().reads.acquire(flow, 1).await))?;
        Ok(receiver.await.map_err(|_| Unavailable::Stopped)?)
    }

    fn send_to_keeper(&self, input: KeeperInput) -> Result<(), Error> {
        self.0.keeper.send(input).map_err(|_| Unavailable::Stopped.into())
    }

    /// Waits until this member has applied all currently committed entries. Stops waiting if it is not the leader.
    pub(super) async fn wait_applied(&self) -> Result<(), Error> {
        if self.view().applied() >= self.status().commit {
            return Ok(());
        }
        // A read round completes when all committed entries are applied.
        let applied = self.unless_leader_changes(self.0.settings.member_id, self.linearizable());
        match tokio::time::timeout(APPLY_TIMEOUT, applied).await {
            Ok(applied) => applied.unwrap_or(Err(Unavailable::NotLeader.into())),
            Err(_) => Err(Unavailable::TimeoutWaitApplied.into()),
        }
    }

    /// Begins a request to `leader` when a connection is available. Returns `None` if there is none before the deadline,
    /// or if the leader changes.
    async fn forward<T>(
        &self,
        flow: &Flow,
        leader: MemberId,
        deadline: Instant,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let reply = async {
            // Promotions use the same connections, and are not scheduled.
            let turn = async { (self.shares().forwards.acquire(flow, 1).await, FORWARDS.acquire().await) };
            let _turn = tokio::time::timeout_at(deadline.into(), turn).await.ok()?;
            Some(request.await)
        };
        self.unless_leader_changes(leader, reply).await?
    }

    /// Waits for a response from `leader`. Returns `None` if the leader changes first, because a paused process may not
    /// respond for a long time.
    pub(crate) async fn unless_leader_changes<T>(&self, leader: MemberId, reply: impl Future<Output = T>) -> Option<T> {
        let mut changes = self.status_changes();
        let leader_changed = async {
            // The channel closes at shutdown, which is reported to the client separately.
            while self.status().leader == leader && changes.changed().await.is_ok() {}
        };
        tokio::select! {
            reply = reply => Some(reply),
            () = leader_changed => None,
        }
    }

    /// Pauses after a failed request to the leader `tried`, which is [`MemberId::NONE`] if there was no leader.
    pub(super) async fn wait_before_retry(&self, tried: MemberId, deadline: Instant) -> Result<(), Error> {
        if Instant::now() + RETRY_INTERVAL > deadline {
            let reason = if self.has_leader() { Unavailable::Timeout } else { Unavailable::NoLeader };
            return Err(reason.into());
        }
        // Retry immediately if the leader changes.
        let _ =
            tokio::time::timeout(RETRY_INTERVAL, until(self.status_changes(), |status| status.leader != tried)).await;
        Ok(())
    }
}

/// Waits until the value meets `condition`. Other changes do not end the wait, and neither does a closed channel.
async fn until<T>(mut changes: watch::Receiver<T>, condition: impl Fn(&T) -> bool) {
    if changes.wait_for(condition).await.is_err() {
        // The sender is gone, so the value never changes again.
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::pin::pin;

    #[test]
    fn only_a_new_leader_ends_the_pause_before_a_retry() {
        let (leader, changes) = watch::channel(1);
        leader.send_replace(0);
        let mut change = pin!(until(changes, |leader| *leader != 0));
        assert_eq!(change.as_mut().now_or_never(), None, "the leader was lost before the pause");
        leader.send_replace(0);
        assert_eq!(change.as_mut().now_or_never(), None, "there is still no leader");
        leader.send_replace(2);
        assert_eq!(change.now_or_never(), Some(()));
    }
}
