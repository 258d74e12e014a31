//! The state that all tasks of the peer transport share, and the delivery of received messages to raft.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arc_swap::ArcSwap;
use http::HeaderMap;
use member::history::{HistorySummary, WitnessReports};
use member::ids::{Index, MemberId};
use raft::{Message, MessageKind};

use super::headers::{header, set, set_identity, set_summary};
use super::local::Local;
use super::remote::Remote;
use super::sender_filter::SenderFilter;
use super::settings::{Identity, Runtimes, Timeouts};
use super::strangers::Strangers;
use super::tokens::Tokens;
use net::Dialer;
use syntax::hex;
use telemetry::logging::throttle::Throttle;

/// The state behind `Peers`.
pub(super) struct Transport {
    pub identity: Identity,
    /// Identifies this start of the member.
    pub process: u64,
    pub timeouts: Timeouts,
    pub local: Arc<dyn Local>,
    pub runtimes: Runtimes,
    pub dialer: Dialer,
    pub remotes: ArcSwap<Remotes>,
    /// Held while `remotes` is replaced.
    pub changing: Mutex<()>,
    /// Drops the messages of unchecked peers during a first start.
    pub sender_filter: SenderFilter,
    pub strangers: Strangers,
    /// See [`Peers::changes`](crate::Peers::changes).
    pub changed: tokio::sync::watch::Sender<()>,
    pub witness_reports: Mutex<WitnessReports>,
    /// When the last round of questions to the witnesses began. It is locked during a round.
    pub last_round: tokio::sync::Mutex<Option<tokio::time::Instant>>,
    pub has_quorum_of_witnesses: AtomicBool,
    /// Whether the unlisted senders without a summary that were in doubt are heard.
    pub verdicts: Mutex<BTreeMap<MemberId, bool>>,
    /// Rate-limits the log lines about refused peers.
    pub refusals: Mutex<Throttle>,
    /// The connections that the peer listeners have rejected.
    pub rejections: net::Rejections,
    /// The senders of the snapshots that are being received.
    pub receiving: Mutex<BTreeSet<Sender>>,
    pub inspections: std::sync::OnceLock<tokio::sync::mpsc::Sender<Inspection>>,
    /// The tokens of this member's requests in progress.
    pub tokens: Tokens,
}

/// The request of another member for this member's state or activity, and where the encoded answer goes.
pub type Inspection = (proto::quoratepb::PeerRequest, tokio::sync::oneshot::Sender<Vec<u8>>);

#[derive(Clone, Default)]
pub(super) struct Remotes {
    /// The peers in the member list.
    pub members: BTreeMap<MemberId, Arc<Remote>>,
    /// Senders that are not in the member list, because they are new or this member lags. Messages to them use only the
    /// pipeline. The oldest comes first.
    pub unlisted: Vec<Arc<Remote>>,
    /// Both are empty because this member stops.
    pub is_stopped: bool,
}

impl Remotes {
    /// See [`Peers::version_of`](crate::Peers::version_of).
    pub fn version_of(&self, id: MemberId) -> Option<syntax::Version> {
        let reported = || self.members.values().filter_map(|peer| peer.reported_version(id)).min();
        self.members.get(&id)?.version().or_else(reported)
    }

    pub fn get(&self, id: MemberId) -> Option<&Arc<Remote>> {
        self.members.get(&id).or_else(|| self.unlisted.iter().find(|sender| sender.id == id))
    }
}

/// The sender of a snapshot. All senders outside the member list count as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sender {
    Member(MemberId),
    Unlisted,
}

impl Transport {
    pub fn member(&self, id: MemberId) -> Option<Arc<Remote>> {
        self.remotes.load().members.get(&id).cloned()
    }

    /// What this member tells its peers about its history.
    pub fn summary(&self) -> HistorySummary {
        let summary = self.local.summary();
        self.witness_reports.lock().amend(summary)
    }

    /// Spawns a task that is aborted when `remote` is stopped.
    pub fn spawn(&self, remote: &Remote, task: impl Future<Output = ()> + Send + 'static) {
        remote.add_task(self.runtimes.links.spawn(os::threads::guarded(task)).abort_handle());
    }

    /// The same, on the runtime that may block on the disk.
    pub fn spawn_appends(&self, remote: &Remote, task: impl Future<Output = ()> + Send + 'static) {
        remote.add_task(self.runtimes.appends.spawn(os::threads::guarded(task)).abort_handle());
    }

    /// Adds the headers that identify this member to a request.
    pub fn add_identity(&self, headers: &mut HeaderMap, to: Option<MemberId>) {
        set_identity(headers, &self.identity);
        if let Some(to) = to {
            set(headers, "x-raft-to", &to.hex());
        }
    }

    /// Like [`Transport::add_identity`], for a request that a member with another history must refuse.
    pub fn add_identity_and_summary(&self, headers: &mut HeaderMap, to: Option<MemberId>) {
        self.add_identity(headers, to);
        set_summary(headers, &self.summary());
    }

    /// Whether the headers of a request or response carry the id of this cluster. `None` if they carry no id.
    pub fn is_same_cluster(&self, headers: &HeaderMap) -> Option<bool> {
        header(headers, "x-etcd-cluster-id").map(|id| id == hex(self.identity.cluster_id))
    }

    /// Validates a received message and delivers it to raft.
    pub fn deliver(&self, message: Message) -> Result<(), Rejected> {
        if message.kind.is_local() {
            return Err(Rejected::Local);
        }
        // A snapshot message is valid only with its body. Otherwise raft would advance to a position that Store can
        // never reach.
        if message.kind == MessageKind::Snap {
            return Err(Rejected::MissingSnapshotBody);
        }
        self.deliver_checked(message)
    }

    /// Delivers the message of a snapshot whose file is durable.
    pub fn deliver_snapshot(&self, message: Message) -> Result<(), Rejected> {
        assert!(message.kind == MessageKind::Snap, "only a snapshot comes with a file");
        self.deliver_checked(message)
    }

    fn deliver_checked(&self, mut message: Message) -> Result<(), Rejected> {
        self.check(&message)?;
        if !self.sender_filter.accepts(message.from) || self.strangers.excludes(message.from) {
            // Raft tolerates lost messages.
            return Ok(());
        }
        // Appended entries must be accepted, but unsupported proposals can still be kept out of the log. The other
        // entries of the message come from other clients and are kept.
        if message.kind == MessageKind::Prop {
            let mut refused = None;
            let mut is_understood =
                |entry: &_| member::core::check_supported(entry).map_err(|why| refused = Some(why.to_string())).is_ok();
            message.entries.retain(&mut is_understood);
            match refused.map(Rejected::Proposal) {
                Some(refused) if message.entries.is_empty() => return Err(refused),
                Some(refused) => tracing::warn!("remote-peer-id" = %message.from.hex(), "{refused}"),
                None => {}
            }
        }
        self.local.deliver(message);
        Ok(())
    }

    /// Checks that the sender has not been removed and that this member is the recipient.
    pub fn check(&self, message: &Message) -> Result<(), Rejected> {
        if self.local.is_removed(message.from) {
            return Err(Rejected::Removed);
        }
        if message.to != self.identity.member_id {
            return Err(Rejected::Mismatch(message.to));
        }
        Ok(())
    }

    /// Deletes the files of a received snapshot in the background.
    pub fn discard_snapshot(&self, index: Index) {
        let local = self.local.clone();
        self.runtimes.links.spawn_blocking(move || local.discard_snapshot(index));
    }
}

/// Why a received message is not delivered to raft.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Rejected {
    #[error("cannot process a snapshot without its body")]
    MissingSnapshotBody,
    #[error("cannot process message from removed member")]
    Removed,
    /// The message is addressed to the member with this id.
    #[error("cannot process message to mismatch member")]
    Mismatch(MemberId),
    #[error("error processing raft message")]
    Local,
    #[error("refused a proposal that this version cannot apply: {0}")]
    Proposal(String),
}

impl Drop for Transport {
    fn drop(&mut self) {
        let remotes = self.remotes.load();
        remotes.members.values().chain(&remotes.unlisted).for_each(|remote| remote.stop());
    }
}
