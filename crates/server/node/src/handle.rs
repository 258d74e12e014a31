//! The interface through which the edge uses the member.
//!
//! It assigns request ids, registers waiters, enforces the request timeout and maps failures to etcd's errors. All
//! decisions about keys are left to Store.

mod auth;
mod error;
mod history;
mod lease;
mod leaving;
mod maintenance;
mod members;
mod observation;
mod old_etcd;
mod outage;
mod proposals;
pub(crate) mod reference;
mod rejoin;
mod replicas;
mod retry_buffer;
mod v2_expiry;
mod version;

pub use error::{Error, Unavailable};
pub use maintenance::FREE_SHARE;
pub use members::NewRole;
pub(crate) use observation::Answer;
pub use proposals::{Origin, Response};
pub use retry_buffer::RetryBuffer;

use crate::events::Recorder;
use crate::metrics;
use crate::run::fail::Fatal;
use crate::run::hub_loop::WatchStream;
use crate::run::hub_queue::{Delivery, HubQueue};
use crate::run::inbox::{Full, Inbox};
use crate::run::keeper_loop::KeeperInput;
use crate::run::read_groups::Round;
use crate::run::store_executor::StoreExecutor;
use crate::run::waiters::AllWaiters;
use crate::settings::Settings;
use crate::shares::Shares;
use ::auth::{Passwords, Tokens};
use arc_swap::ArcSwap;
use member::core::{Input, Rejection, Status};
use member::corruption;
use member::ids::{IdGenerator, MemberId, RequestId};
use parking_lot::Mutex;
use peer::Peers;
use proto::quoratepb::KeyComparison;
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};
use store::Header;
use tokio::sync::watch;

/// How long a request waits on a full disk. This exceeds the latency of a healthy cluster, and is below the timeouts of
/// clients and probes.
const DISK_FULL_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of types for [`Handle::extension`].
const EXTENSIONS_MAX: usize = 12;

/// An immutable snapshot of this member's store.
pub type View = store::View;

/// A handle to a running member. Cheap to clone.
#[derive(Clone)]
pub struct Handle(Arc<Parts>);

/// The state behind a handle. Most of it is shared with the member's threads.
pub struct Parts {
    pub settings: Settings,
    pub events: Arc<Recorder>,
    pub inbox: Arc<Inbox>,
    pub waiters: Arc<AllWaiters>,
    pub view: Arc<ArcSwap<View>>,
    pub latest_status: Arc<ArcSwap<Status>>,
    pub status: watch::Receiver<Arc<Status>>,
    pub roster_changes: watch::Receiver<u64>,
    pub peers: Peers,
    /// Dropped after the fields that hold a View, so that the hub thread frees the keys and shutdown need not wait.
    pub hub: HubQueue,
    pub keeper: Sender<KeeperInput>,
    pub ids: Arc<Mutex<IdGenerator>>,
    pub stream_ids: Arc<AtomicU64>,
    pub fatal: Fatal,
    pub store: Arc<StoreExecutor>,
    pub stopping: Arc<AtomicBool>,
    /// See [`Handle::set_starting`].
    pub is_starting: AtomicBool,
    pub departure: watch::Sender<Departure>,
    /// Held by the request that removes this member.
    pub departing: tokio::sync::Mutex<()>,
    pub port_opened: std::sync::OnceLock<tokio::time::Instant>,
    /// When the leader was lost, unless there is one again.
    pub leaderless_since: Mutex<Option<tokio::time::Instant>>,
    pub diversion_changed: tokio::sync::Notify,
    /// When this member last observed the election of a leader.
    pub leader_elected: Arc<Mutex<Option<Instant>>>,
    /// Held by the request that raises the NOSPACE alarm.
    pub raising_alarm: tokio::sync::Mutex<()>,
    /// When the last replacement of a lost member began. Held while a request to rejoin is answered.
    pub last_replacement: tokio::sync::Mutex<Option<Instant>>,
    /// See [`Handle::disarm_threshold`]. Zero stands for `None`.
    pub disarm_threshold: AtomicU64,
    /// See [`Handle::comparisons`].
    pub comparisons: Mutex<BTreeMap<MemberId, KeyComparison>>,
    pub shares: Shares,
    /// Accounts for the proposals that are retained for a retry.
    pub retry_buffer: RetryBuffer,
    /// Shared with Store's worker, which reports logins and revocations.
    pub tokens: Arc<Tokens>,
    pub passwords: Passwords,
    /// See [`Handle::is_confirmed`].
    pub is_confirmed: AtomicBool,
    /// See [`Handle::extension`].
    pub extensions: [OnceLock<Box<dyn Any + Send + Sync>>; EXTENSIONS_MAX],
}

/// How far this member has come in removing itself, or in stopping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Departure {
    /// It serves as usual.
    #[default]
    None,
    /// It serves, but is not ready.
    Announced,
    /// It takes no new requests.
    Closing,
    /// It takes no new requests, and stops when the accepted ones have ended. This is final.
    Draining,
}

/// A reference that does not keep the member's state alive. The peer transport uses it, because the handle owns the
/// transport.
#[derive(Clone, Default)]
pub struct WeakHandle(Weak<Parts>);

impl WeakHandle {
    /// Returns the handle.
    ///
    /// # Errors
    /// If the member has stopped and all handles are dropped.
    pub fn upgrade(&self) -> Result<Handle, Error> {
        self.0.upgrade().map(Handle).ok_or_else(|| Unavailable::Stopped.into())
    }
}

impl Handle {
    /// Creates a handle from parts that may refer back to it.
    pub(crate) fn new(parts: impl FnOnce(WeakHandle) -> Parts) -> Handle {
        Handle(Arc::new_cyclic(|weak| parts(WeakHandle(weak.clone()))))
    }

    /// The member's settings.
    pub fn settings(&self) -> &Settings {
        &self.0.settings
    }

    /// The record of what this member has done and seen.
    pub fn events(&self) -> &Recorder {
        &self.0.events
    }

    /// This member's value of type `T`, created at its first use. Front ends keep their state here, because all members
    /// of a process would share a static. `T` must not contain a handle.
    pub fn extension<T: Any + Default + Send + Sync>(&self) -> &T {
        let mut values = self.0.extensions.iter().map(|slot| slot.get_or_init(|| Box::new(T::default())));
        values.find_map(|value| value.downcast_ref()).expect("each type has a slot")
    }

    /// Halts the member because a request could not read the store. Returns the error for that request.
    pub fn fail(&self, fault: store::Fault) -> Error {
        self.0.fatal.read_failed(fault);
        Unavailable::Stopped.into()
    }

    /// The latest published View.
    pub fn view(&self) -> View {
        View::clone(&self.0.view.load())
    }

    /// The revision of the latest published View.
    pub fn revision(&self) -> i64 {
        self.0.view.load().revision()
    }

    /// The latest View, which has this revision of a watch event. Hub may send an event just before its View is
    /// published.
    pub fn view_of_event(&self, revision: i64) -> View {
        if self.0.view.load().revision() < revision {
            self.0.hub.await_publisher();
        }
        self.view()
    }

    /// A response header at `revision`. Its term is that of the applied entries, because clients detect a stale member
    /// by it. Raft may already be in a later one.
    pub fn header(&self, revision: i64) -> Header {
        let view = self.0.view.load();
        // The View of a watch event may not be published yet. That matters only while the term changes.
        let raft_term = match view.revision() < revision && view.term() < self.0.latest_status.load().term {
            true => self.view_of_event(revision).lineage().term_at(revision),
            false => view.lineage().term_at(revision),
        };
        Header { cluster_id: self.0.settings.cluster_id, member_id: self.0.settings.member_id, revision, raft_term }
    }

    /// Whether a CORRUPT alarm is active that names this member or no specific member.
    pub fn is_corrupt(&self) -> bool {
        let view = self.0.view.load();
        let me = self.0.settings.member_id;
        corruption::is_marked_corrupt(view.alarms(), me)
    }

    /// Waits until [`Handle::is_corrupt`] is true.
    pub async fn until_corrupt(&self) {
        let mut changes = self.roster_changes();
        while !self.is_corrupt() {
            if changes.changed().await.is_err() {
                // The member is stopping, which [`Handle::stream_ends`] reports.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Whether the disk is full.
    pub fn is_full(&self) -> bool {
        self.0.fatal.is_full()
    }

    /// Core's latest status.
    pub fn status(&self) -> Arc<Status> {
        self.0.latest_status.load_full()
    }

    /// Raft's full status, or `None` after shutdown. The call may block on the disk.
    pub fn raft_status(&self) -> Option<raft::Status> {
        self.0.inbox.raft_status()
    }

    /// A receiver that is notified when the leader, the role or the term changes.
    pub(crate) fn status_changes(&self) -> watch::Receiver<Arc<Status>> {
        self.0.status.clone()
    }

    /// Whether this member is the leader, according to its latest status.
    pub fn leads(&self) -> bool {
        self.0.latest_status.load().leader == self.0.settings.member_id
    }

    /// Whether there is a known leader.
    pub fn has_leader(&self) -> bool {
        self.status().leader != MemberId::NONE
    }

    /// When this member last observed the election of a leader.
    pub fn leader_elected(&self) -> Option<Instant> {
        *self.0.leader_elected.lock()
    }

    /// Whether this member has observed the election of a leader after `instant`.
    pub fn elected_since(&self, instant: Instant) -> bool {
        self.leader_elected().is_some_and(|elected| elected > instant)
    }

    /// Counts changes of the roster, the cluster's version and the alarms, and the arrival of etcd's first v2 key.
    pub fn roster_changes(&self) -> watch::Receiver<u64> {
        self.0.roster_changes.clone()
    }

    /// The capacities that clients share.
    pub fn shares(&self) -> &Shares {
        &self.0.shares
    }

    /// The links to other members.
    pub fn peers(&self) -> &Peers {
        &self.0.peers
    }

    /// Sets the metrics that mirror the member's state. Calls must not be concurrent, because each would add the same
    /// increase to a counter.
    pub fn refresh_metrics(&self) {
        let view = self.view();
        metrics::refresh(&self.status(), &view, self.settings(), self.other_histories().len(), self.wait());
        metrics::refresh_replicas(self.replica_lags().into_iter().map(|(id, lag)| (self.name_of(id), lag)));
        self.peers().refresh_metrics(view.roster().members().map(|member| member.id));
    }

    /// Whether the member is stopping.
    pub fn is_stopping(&self) -> bool {
        self.0.stopping.load(Ordering::Relaxed)
    }

    /// A request id that this member has never used before.
    pub(crate) fn next_id(&self) -> RequestId {
        self.0.ids.lock().next_id()
    }

    /// A positive id for a lease whose client did not specify one.
    pub fn next_lease_id(&self) -> i64 {
        (self.next_id() & i64::MAX as u64) as i64
    }

    /// Waits until the View contains every write that was committed in the cluster before this call.
    ///
    /// # Errors
    /// If no quorum confirms the leader in time.
    pub async fn linearizable(&self) -> Result<(), Error> {
        let gives_up = false;
        self.linearizable_unless_diverted(gives_up).await
    }

    /// Like [`Handle::linearizable`]. If `gives_up`, because the client tries another member then, the start of a
    /// [diversion](Handle::diversion) ends the wait.
    ///
    /// # Errors
    /// As [`Handle::linearizable`], and with the diversion.
    pub async fn linearizable_unless_diverted(&self, gives_up: bool) -> Result<(), Error> {
        let started = Instant::now();
        while !self.read_round(Round::Read, started).await? {
            if let Some(diversion) = self.diversion()
                && gives_up
            {
                return Err(diversion.into());
            }
        }
        Ok(())
    }

    /// Confirms with a quorum that this member is the leader. Does not wait for entries to be applied.
    ///
    /// # Errors
    /// As [`Handle::linearizable`], and as soon as this member is not the leader.
    pub(crate) async fn confirm_leader(&self, forwarder: Option<member::core::Forwarder>) -> Result<(), Error> {
        // A stalled leader is about to be replaced. The caller retries.
        if self.read_round(Round::AsLeader(forwarder), Instant::now()).await? {
            Ok(())
        } else {
            Err(Unavailable::NotLeader.into())
        }
    }

    /// Returns false if the start of a diversion has interrupted the round.
    async fn read_round(&self, round: Round, started: Instant) -> Result<bool, Error> {
        if self.0.fatal.is_halted() {
            return Err(Unavailable::Stopped.into());
        }
        let _span = traces::Span::in_scope("read_index");
        let reads = &self.0.waiters.reads;
        let (group, new_id) = reads.join(round, || self.next_id());
        if let Some(id) = new_id
            && self.0.inbox.request(round.input(id)) == Err(Full)
        {
            reads.seal();
            reads.answer(id, Err(Rejection::TooMany));
        }
        if group.succeeds_soon(new_id.is_some()).await {
            return Ok(true);
        }

        let request_timeout = self.0.settings.request_timeout;
        // Fail early if a full disk blocks the read, so that the client can try another member.
        let timeout = if self.is_full() { DISK_FULL_TIMEOUT.min(request_timeout) } else { request_timeout };
        let mut result = tokio::time::timeout_at((started + timeout).into(), group.wait()).await;
        if result.is_err() && !self.is_blocked_by_disk() {
            result = tokio::time::timeout_at((started + request_timeout).into(), group.wait()).await;
        }
        match result {
            Ok(Some(Ok(()))) => Ok(true),
            Ok(Some(Err(Rejection::TooMany))) => Err(Unavailable::TooManyRequests.into()),
            Ok(Some(Err(Rejection::NotLeader))) => Err(Unavailable::NotLeader.into()),
            Ok(Some(Err(Rejection::NotApplied))) | Err(_) if self.is_blocked_by_disk() => {
                Err(Unavailable::DiskFull.into())
            }
            Ok(Some(Err(Rejection::NotApplied))) => Err(Unavailable::TimeoutWaitApplied.into()),
            Ok(Some(Err(_))) | Err(_) => Err(self.timed_out(started).into()),
            Ok(None) if self.is_stopping() || self.0.fatal.is_halted() => Err(Unavailable::Stopped.into()),
            Ok(None) => Ok(false),
        }
    }

    /// If there is a leader and the disk is full, a slow read is attributed to the disk.
    fn is_blocked_by_disk(&self) -> bool {
        self.is_full() && self.has_leader()
    }

    /// Transfers leadership to `to` and waits until the transfer is complete.
    ///
    /// # Errors
    /// If this member is not the leader, `to` is not a voter, or the transfer times out.
    pub async fn move_leader(&self, to: MemberId) -> Result<(), Error> {
        let status = self.status();
        if status.leader != self.0.settings.member_id {
            return Err(Unavailable::NotLeader.into());
        }
        if !self.view().voters().contains(&to) {
            return Err(Unavailable::BadLeaderTransferee.into());
        }
        if to == status.leader {
            return Ok(());
        }
        self.0.inbox.request(Input::Transfer(to)).map_err(|_| Unavailable::TooManyRequests)?;
        let mut changes = self.status_changes();
        let moved = async { changes.wait_for(|status| status.leader == to).await.is_ok() };
        match tokio::time::timeout(self.0.settings.request_timeout, moved).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Unavailable::Stopped.into()),
            Err(_) => Err(Unavailable::TransferTimeout.into()),
        }
    }

    /// Prepares for shutdown. A leader hands over, so that the cluster need not wait for an election timeout.
    ///
    /// # Errors
    /// If no other member leads within an election timeout.
    pub async fn resign(&self) -> Result<(), Error> {
        let (me, leads) = (self.0.settings.member_id, self.leads());
        self.0.inbox.report(Input::Resign);
        if !leads || self.view().voters().iter().all(|id| self.0.peers.active_since(*id).is_none()) {
            return Ok(());
        }
        let mut changes = self.status_changes();
        let moved = changes.wait_for(|status| ![MemberId::NONE, me].contains(&status.leader));
        let moved = tokio::time::timeout(self.0.settings.election_timeout, moved).await;
        moved.map(drop).map_err(|_| Unavailable::TransferTimeout.into())
    }

    /// Runs `work`, then runs Core on all input that it has submitted, as one batch.
    pub fn gather<R>(&self, work: impl FnOnce() -> R) -> R {
        self.0.inbox.gather(work)
    }

    /// A new watch stream.
    pub fn watch(&self, flow: &fair::Flow) -> WatchStream {
        WatchStream::open(self.0.hub.clone(), &self.0.stream_ids, flow, Delivery::Immediate)
    }

    /// A new watch stream whose events may wait a few milliseconds, and whose revisions may share responses.
    pub fn batched_watch(&self, flow: &fair::Flow) -> WatchStream {
        WatchStream::open(self.0.hub.clone(), &self.0.stream_ids, flow, Delivery::Batched)
    }

    fn timed_out(&self, started: Instant) -> Unavailable {
        if *self.0.departure.borrow() == Departure::Draining {
            return Unavailable::Stopped;
        }
        if self.outage() == Some(Unavailable::Stalled) {
            return Unavailable::TimeoutStalled;
        }
        let window = 2 * self.0.settings.election_timeout;
        timeout_reason(started, self.leader_elected(), window, self.was_connected(started))
    }

    /// Whether this member has been connected since `started` to the leader or, as the leader, to a quorum. Returns
    /// true if there is no leader.
    fn was_connected(&self, started: Instant) -> bool {
        let me = self.0.settings.member_id;
        let linked = |id| self.0.peers.active_since(id).is_some_and(|since| since < started);
        match self.status().leader {
            MemberId::NONE => true,
            leader if leader != me => linked(leader),
            _ => {
                let voters = self.view().voters();
                voters.iter().filter(|&&id| id == me || linked(id)).count() > voters.len() / 2
            }
        }
    }
}

/// Chooses among etcd's three timeout errors. An election within `window` after `started` is taken as the cause.
fn timeout_reason(started: Instant, elected: Option<Instant>, window: Duration, was_connected: bool) -> Unavailable {
    match elected {
        Some(elected) if started < elected && started + window > elected => Unavailable::TimeoutLeaderFailed,
        _ if !was_connected => Unavailable::TimeoutConnectionLost,
        _ => Unavailable::Timeout,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_errors_match_etcd() {
        let (started, window) = (Instant::now(), Duration::from_secs(2));
        let after = |seconds| Some(started + Duration::from_secs(seconds));
        let reason = |elected, was_connected| timeout_reason(started, elected, window, was_connected);
        assert_eq!(reason(after(1), false), Unavailable::TimeoutLeaderFailed);
        assert_eq!(reason(after(3), false), Unavailable::TimeoutConnectionLost);
        assert_eq!(
            reason(after(0), false),
            Unavailable::TimeoutConnectionLost,
            "the leader was elected before the request"
        );
        assert_eq!(reason(None, true), Unavailable::Timeout);
    }
}
