//! The transport between members: client and server of etcd's rafthttp protocol.
//!
//! Every member opens two streams to each peer, as HTTP responses that never end. It receives appends on the `msgapp`
//! stream and all other messages on the `message` stream. A member therefore *sends* on the streams that its peers have
//! opened. Without a stream, a message is sent as a POST request (the pipeline). Each snapshot is a separate POST
//! request. The wire format is compatible with etcd 3.5 and later.
//!
//! The transport must never:
//!
//! - block Core. Queues are bounded; on overflow the message is dropped and the peer is reported as unreachable.
//! - let appends delay heartbeats. They use separate streams.
//! - allocate memory for a declared length before the bytes arrive.
//! - decode an appended entry.
//!
//! Modules:
//!
//! - encoding: `wire`, [`frame`]
//! - state: `transport` (shared by all tasks), `remote` (one peer), `strangers`, `outbox` (the queue of one stream)
//! - tasks for each peer, started by `links`: `reader`, `pipeline`, `probe`, `first_start_check`
//! - other requests: `snapshot`, `image`, `lease`, `promotion`, `rejoin`, `chain`, `hashes`, `membership`, `inspection`
//! - the peer listener: `server`, `admission`, `other_histories`, `overdue`, `witnesses`
//! - explanations for the operator: `refusals`, `tls_errors`
//! - who has sent a request: `proof`, `tokens`; the listener of a member that has not started: `callback`

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod admission;
mod callback;
mod chain;
mod chunks;
mod exchange;
mod first_start_check;
pub mod frame;
mod hashes;
mod headers;
mod image;
mod inspection;
mod lease;
mod links;
mod local;
mod membership;
mod metrics;
mod other_histories;
mod outbox;
mod overdue;
mod pipeline;
mod probe;
mod promotion;
mod proof;
mod reader;
mod refusals;
mod rejoin;
mod remote;
mod reply;
mod sender_filter;
mod server;
mod settings;
mod snapshot;
mod stats;
mod strangers;
mod tls_errors;
mod tokens;
mod transport;
mod wire;
mod witnesses;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use member::ids::{Index, MemberId};
use proto::quoratepb::PeerRequest;
use raft::{Message, MessageKind, SnapshotOutcome};
use tokio::io::{AsyncRead, AsyncWrite};

pub use callback::Callback;
pub use hashes::PeerHash;
pub use image::{ImageBody, ImageError, ImageRequest};
pub use inspection::{InspectError, fetch_observation};
pub use lease::ForwardError;
pub use local::{
    BoxFuture, HashKv, LeaseError, Local, PromoteError, RejoinError, RemainingLease, SnapshotBody, SnapshotSink,
    SnapshotWriter,
};
pub use membership::{Cluster, FetchError, fetch_cluster, fetch_versions};
pub use rejoin::{fetch_removed, request_rejoin};
pub use settings::{Identity, Runtimes, Timeouts};

use net::inline_poll::{self, InlineConnection};
use net::{Dialer, TlsAcceptor, WriteTimeout};
use remote::{REFUSAL_LOG_INTERVAL, Sent};
use sender_filter::SenderFilter;
pub use stats::{LinkStats, RoundTrips};
use syntax::Version;
use telemetry::logging::throttle::Throttle;
pub use transport::Inspection;
use transport::{Remotes, Transport};

/// A handle to this member's links to all peers. Clones share the links.
#[derive(Clone)]
pub struct Peers {
    transport: Arc<Transport>,
}

impl Peers {
    /// Creates a transport without links; [`Peers::set_remotes`] adds them. `timeouts` may be an election timeout.
    pub fn new(
        identity: Identity,
        timeouts: impl Into<Timeouts>,
        local: Arc<dyn Local>,
        runtimes: impl Into<Runtimes>,
        dialer: Dialer,
    ) -> Peers {
        let transport = Transport {
            identity,
            process: std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ()),
            timeouts: timeouts.into(),
            local,
            runtimes: runtimes.into(),
            dialer,
            remotes: ArcSwap::default(),
            changing: parking_lot::Mutex::default(),
            sender_filter: SenderFilter::default(),
            strangers: Default::default(),
            changed: Default::default(),
            last_round: tokio::sync::Mutex::default(),
            has_quorum_of_witnesses: Default::default(),
            verdicts: parking_lot::Mutex::default(),
            witness_reports: parking_lot::Mutex::default(),
            refusals: parking_lot::Mutex::new(Throttle::new(REFUSAL_LOG_INTERVAL)),
            rejections: net::Rejections::for_peers(),
            receiving: parking_lot::Mutex::default(),
            inspections: std::sync::OnceLock::new(),
            tokens: tokens::Tokens::default(),
        };
        Peers { transport: Arc::new(transport) }
    }

    /// Drops each peer's messages until its member list shows that this member has not run before. Must be called
    /// before the first link is added.
    pub fn begin_first_start_check(&self, check: member::first_start::Check) {
        self.transport.sender_filter.begin(check);
    }

    /// Begins that check for the peers without a summary, if this member was just restored.
    pub fn begin_restore_check(&self) {
        if self.summary().is_unused_restore {
            self.transport.sender_filter.begin_after_restore();
        }
    }

    /// Whether the check of a member without data is in progress.
    pub fn is_checking_first_start(&self) -> bool {
        self.transport.sender_filter.is_enabled() && !self.transport.sender_filter.is_restore()
    }

    /// Accepts the messages of all peers from now on. Called once a checked member is the leader.
    pub fn end_first_start_check(&self) {
        self.transport.sender_filter.end();
        self.transport.changed.send_replace(());
    }

    /// Whether the first-start check has found only peers whose history is unconfirmed.
    pub fn are_unconfirmed(&self) -> bool {
        self.transport.sender_filter.is_unconfirmed()
    }

    /// Why the first-start check drops the messages of a peer, which may otherwise be reachable.
    pub fn first_start_error(&self, id: MemberId) -> Option<String> {
        self.transport.sender_filter.drop_reason(id)
    }

    /// The members whose answer a strict first start still needs.
    pub fn awaited(&self) -> Vec<MemberId> {
        self.transport.sender_filter.awaited()
    }

    /// What this member tells its peers about its history.
    pub fn summary(&self) -> member::history::HistorySummary {
        self.transport.summary()
    }

    /// The peers with this cluster's id and another history. `is_older` is not set.
    pub fn other_histories(&self) -> Vec<proto::quoratepb::OtherHistory> {
        other_histories::list(&self.transport)
    }

    /// Resolves when such a peer is refused, or has been since the last call.
    pub async fn until_other_history_calls(&self) {
        self.transport.strangers.called.notified().await;
    }

    /// Applies a new member list: starts links to new members, stops those to removed members and updates URLs.
    pub fn set_remotes(&self, roster: Vec<(MemberId, Vec<String>)>) {
        let _changing = self.transport.changing.lock();
        let before = self.transport.remotes.load_full();
        let mut after = Remotes { members: BTreeMap::new(), unlisted: before.unlisted.clone(), is_stopped: false };
        let others = roster.iter().map(|(id, _)| *id).filter(|&id| id != self.transport.identity.member_id);
        self.transport.sender_filter.set_peers(others.collect());
        for (id, urls) in roster {
            // A member that rejoins passes the lists of all peers. A second link to one id would never be stopped.
            if id == self.transport.identity.member_id || after.members.contains_key(&id) {
                continue;
            }
            after.unlisted.extract_if(.., |sender| sender.id == id).for_each(|sender| sender.stop());
            let remote = match before.members.get(&id) {
                Some(known) => {
                    known.set_urls(urls);
                    known.clone()
                }
                None => {
                    tracing::info!("remote-peer-id" = %id.hex(), "remote-peer-urls" = ?urls, "started remote peer");
                    links::start(&self.transport, id, urls, links::Listing::Member)
                }
            };
            after.members.insert(id, remote);
        }
        for (id, removed) in &before.members {
            if !after.members.contains_key(id) {
                removed.stop();
                tracing::info!("remote-peer-id" = %id.hex(), "stopped remote peer");
            }
        }
        self.transport.strangers.retain(|id| after.members.contains_key(&id));
        self.transport.remotes.store(Arc::new(after));
        self.transport.changed.send_replace(());
    }

    /// Reports each change of the set of peers, each new connection of one, and each step of the first-start check.
    pub fn changes(&self) -> tokio::sync::watch::Receiver<()> {
        self.transport.changed.subscribe()
    }

    /// Sends Core's messages without blocking. If a queue is full, the message is dropped and the peer is reported as
    /// unreachable.
    pub fn send(&self, messages: impl ExactSizeIterator<Item = Message>) {
        if messages.len() == 0 {
            return;
        }
        let remotes = self.transport.remotes.load();
        let ((), woken) = inline_poll::woken_by(|| self.queue(&remotes, messages));
        woken.iter().for_each(InlineConnection::poll_inline);
    }

    fn queue(&self, remotes: &Remotes, messages: impl Iterator<Item = Message>) {
        for message in messages {
            let to = message.to;
            let Some(remote) = remotes.get(to).filter(|_| !self.transport.strangers.excludes(to)) else {
                tracing::debug!(to = %to.hex(), kind = ?message.kind, "ignored message send request; unknown remote peer target");
                if message.kind == MessageKind::Snap {
                    self.transport.local.snapshot_sent(to, SnapshotOutcome::Failed);
                }
                continue;
            };
            if message.kind == MessageKind::Snap {
                snapshot::start(&self.transport, remote.clone(), message);
            } else if remote.send(message) == Sent::Lost {
                self.transport.local.unreachable(to);
            }
        }
    }

    /// Deletes, in the background, the files of a received snapshot that raft has not accepted.
    pub fn discard_snapshot(&self, index: Index) {
        self.transport.discard_snapshot(index);
    }

    /// The ids of the other members.
    pub fn members(&self) -> Vec<MemberId> {
        self.transport.remotes.load().members.keys().copied().collect()
    }

    /// The time at which a member became reachable. `None` if it is unreachable or unknown.
    pub fn active_since(&self, id: MemberId) -> Option<Instant> {
        self.transport.remotes.load().members.get(&id)?.active_since()
    }

    /// The members that hold a stream to this one. That does not depend on whether this one knows their addresses.
    pub fn callers(&self) -> Vec<MemberId> {
        let remotes = self.transport.remotes.load();
        remotes.members.values().filter(|it| it.has_stream(frame::StreamKind::Message)).map(|it| it.id).collect()
    }

    /// The time at which a member became unreachable. `None` if it is reachable, or has never been.
    pub fn lost_since(&self, id: MemberId) -> Option<Instant> {
        self.transport.remotes.load().members.get(&id)?.lost_since()
    }

    /// Whether a member has connected since this one started, and last did so as Quorate.
    pub fn runs_quorate(&self, id: MemberId) -> bool {
        self.transport.member(id).is_some_and(|remote| remote.runs_quorate())
    }

    /// The members that have connected since this one started, and last did so as etcd.
    pub fn etcd_members(&self) -> Vec<MemberId> {
        let remotes = self.transport.remotes.load();
        remotes.members.values().filter(|remote| remote.runs_etcd()).map(|remote| remote.id).collect()
    }

    /// A member that last connected as a version of Quorate that cannot apply entries about users and roles.
    pub fn member_without_auth(&self) -> Option<MemberId> {
        self.transport.remotes.load().members.values().find(|remote| remote.lacks_auth()).map(|remote| remote.id)
    }

    /// The version with which a member last connected. If it has not connected since this member started, the lowest
    /// version that other members have reported for it.
    pub fn version_of(&self, id: MemberId) -> Option<Version> {
        self.transport.remotes.load().version_of(id)
    }

    /// The measurements of the links to the other members.
    pub fn link_stats(&self) -> BTreeMap<MemberId, LinkStats> {
        self.transport.remotes.load().members.iter().map(|(id, remote)| (*id, remote.stats())).collect()
    }

    /// The last error of an unreachable member, if any.
    pub fn last_error(&self, id: MemberId) -> Option<String> {
        self.transport.remotes.load().members.get(&id)?.last_error()
    }

    /// The members to which this member cannot connect because of TLS, each with the error.
    pub fn tls_errors(&self) -> BTreeMap<MemberId, String> {
        tls_errors::outgoing(&self.transport)
    }

    /// The disconnected members from whose address a connection was rejected because of TLS, each with the error.
    pub async fn rejections(&self) -> BTreeMap<MemberId, String> {
        tls_errors::incoming(&self.transport).await
    }

    /// Sets the metrics of the links for a scrape. `members` are all members of the cluster.
    pub fn refresh_metrics(&self, members: impl Iterator<Item = MemberId>) {
        let local = self.transport.identity.member_id;
        metrics::set_members(local, members);
        for (&id, remote) in &self.transport.remotes.load().members {
            metrics::set_link(local, id, self.active_since(id).is_some(), &remote.counters);
        }
    }

    /// The dialer for connections to members.
    pub fn dialer(&self) -> &Dialer {
        &self.transport.dialer
    }

    /// The time in which a peer must answer a short request on a new connection. It includes the lookup of its name.
    pub fn dial_timeout(&self) -> Duration {
        self.transport.timeouts.dial
    }

    /// Serves peers until the future is dropped, which closes every connection. If `tls` is set, TLS is required.
    pub fn serve(self, listener: socket::Listener, tls: Option<TlsAcceptor>) -> BoxFuture<()> {
        Box::pin(async move {
            server::serve(self.transport, listener, tls).await;
        })
    }

    /// Serves one connection until it closes. `address` is used in log lines.
    pub async fn serve_connection<S>(&self, stream: S, address: SocketAddr)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let stream = WriteTimeout::over(stream, self.transport.timeouts.write);
        server::serve_connection(self.transport.clone(), stream, Some(address), None, proof::HasCertificate(false))
            .await;
    }

    /// Fetches the hash chains of the other members. Members that time out or have no chain are omitted.
    pub async fn chains(&self, timeout: Duration) -> BTreeMap<MemberId, store::chain::Report> {
        chain::fetch_all(&self.transport, timeout).await
    }

    /// Asks a member which revision it has applied. Returns `None` if that fails. The caller sets the timeout.
    pub async fn revision_of(&self, id: MemberId) -> Option<i64> {
        chain::fetch_revision(&self.transport, id).await
    }

    /// Fetches HashKV at `revision` from a member, after it has applied all committed entries. Returns `None` if that
    /// fails. The caller sets the timeout.
    pub async fn hash_kv(&self, id: MemberId, revision: i64) -> Option<PeerHash> {
        if self.transport.strangers.excludes(id) {
            return None;
        }
        hashes::fetch(&self.transport, id, revision).await
    }

    /// Asks a member for its state or activity. Returns the encoded answer, or `None` if it runs etcd or an older
    /// Quorate. The caller sets the timeout.
    pub async fn inspect(&self, id: MemberId, request: &PeerRequest) -> Result<Option<bytes::Bytes>, InspectError> {
        inspection::ask(&self.transport, id, request).await
    }

    /// Passes such requests of other members to this queue. Only the first call has an effect.
    pub fn set_inspection_queue(&self, queue: tokio::sync::mpsc::Sender<Inspection>) {
        let _ = self.transport.inspections.set(queue);
    }

    /// Renews a lease on the leader. Returns the TTL in seconds, or 0 if the lease does not exist.
    pub async fn lease_keep_alive(
        &self,
        leader: MemberId,
        id: i64,
        forwarder: Option<member::core::Forwarder>,
    ) -> Result<i64, ForwardError> {
        lease::keep_alive(&self.transport, leader, id, forwarder).await
    }

    /// Fetches a lease's remaining time from the leader. The TTL is -1 if the lease does not exist.
    pub async fn lease_time_to_live(
        &self,
        leader: MemberId,
        id: i64,
        keys: bool,
    ) -> Result<RemainingLease, ForwardError> {
        lease::time_to_live(&self.transport, leader, id, keys).await
    }

    /// Asks the leader to promote a learner. Returns the new member list.
    pub async fn promote(
        &self,
        leader: MemberId,
        id: MemberId,
        token: Option<bytes::Bytes>,
    ) -> Result<Vec<proto::etcdserverpb::Member>, PromoteError> {
        promotion::forward(&self.transport, leader, id, token).await
    }

    /// Stops all links and drops queued messages. Without this call, the tasks that read streams keep running.
    pub fn stop(&self) {
        let _changing = self.transport.changing.lock();
        let before = self.transport.remotes.swap(Arc::new(Remotes { is_stopped: true, ..Remotes::default() }));
        before.members.values().chain(&before.unlisted).for_each(|remote| remote.stop());
    }
}

#[cfg(test)]
mod tests;
