//! The state that all tasks of the peer transport share, and the delivery of received messages to raft.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use http::HeaderMap;
use raft::{Message, MessageKind};

use super::frame::SharedAppends;
use super::headers::{BINDS, hex, set};
use super::local::Local;
use super::remote::Remote;
use super::sender_filter::Wary;
use super::settings::{Identity, Runtimes, Timeouts};
use crate::dial::Dialer;
use crate::logging::throttle::Throttle;

pub(super) struct Inner {
    pub identity: Identity,
    pub timeouts: Timeouts,
    pub local: Arc<dyn Local>,
    pub runtimes: Runtimes,
    pub dialer: Dialer,
    pub shared: Arc<SharedAppends>,
    pub remotes: ArcSwap<Remotes>,
    /// Held while `remotes` is replaced.
    pub changing: Mutex<()>,
    /// Who is not heard yet.
    pub wary: Wary,
    /// What has been said lately of those who were turned away.
    pub refusals: Mutex<Throttle>,
    /// Whose snapshots are being received.
    pub receiving: Mutex<BTreeSet<Sender>>,
}

#[derive(Clone, Default)]
pub(super) struct Remotes {
    /// Members of the roster.
    pub members: BTreeMap<u64, Arc<Remote>>,
    /// Senders that are in no roster we know: we lag behind, or they are new. Only the pipeline goes to them.
    /// The first is the one that was met first.
    pub strangers: Vec<Arc<Remote>>,
}

impl Remotes {
    pub fn get(&self, id: u64) -> Option<&Arc<Remote>> {
        self.members.get(&id).or_else(|| self.strangers.iter().find(|stranger| stranger.id == id))
    }
}

/// Who sends a snapshot, as far as that can be known: all that are in no roster
/// of ours count as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sender {
    Member(u64),
    Stranger,
}

impl Inner {
    pub fn member(&self, id: u64) -> Option<Arc<Remote>> {
        self.remotes.load().members.get(&id).cloned()
    }

    /// Runs for as long as the remote is ours.
    pub fn spawn(&self, remote: &Remote, task: impl Future<Output = ()> + Send + 'static) {
        remote.adopt(self.runtimes.links.spawn(task).abort_handle());
    }

    /// The same, where the disk may be waited for.
    pub fn spawn_appends(&self, remote: &Remote, task: impl Future<Output = ()> + Send + 'static) {
        remote.adopt(self.runtimes.appends.spawn(task).abort_handle());
    }

    /// Who we are, on every request between members.
    pub fn introduce(&self, headers: &mut HeaderMap, to: Option<u64>) {
        set(headers, "x-server-from", &hex(self.identity.member_id));
        set(headers, "x-server-version", crate::version::SERVER);
        set(headers, "x-min-cluster-version", crate::version::MIN_CLUSTER);
        set(headers, "x-etcd-cluster-id", &hex(self.identity.cluster_id));
        set(headers, "x-peerurls", &self.identity.peer_urls.join(","));
        set(headers, BINDS, "1");
        if let Some(to) = to {
            set(headers, "x-raft-to", &hex(to));
        }
    }

    /// Hands a received message to raft, unless it is none of our business.
    pub fn deliver(&self, message: Message) -> Result<(), Rejected> {
        if message.kind.is_local() {
            return Err(Rejected::Local);
        }
        // A snapshot counts only when its file has been received: raft would
        // stand on a position that Store can never reach.
        if message.kind == MessageKind::Snap {
            return Err(Rejected::Bare);
        }
        self.deliver_checked(message)
    }

    /// Delivers a snapshot's message whose file is there, durable.
    pub fn deliver_snapshot(&self, message: Message) -> Result<(), Rejected> {
        assert!(message.kind == MessageKind::Snap, "only a snapshot comes with a file");
        self.deliver_checked(message)
    }

    fn deliver_checked(&self, mut message: Message) -> Result<(), Rejected> {
        self.check(&message)?;
        if !self.wary.hears(message.from) {
            // As if the network had lost it.
            return Ok(());
        }
        // What another member appends is decided; what it only proposes can still be kept out of the log. Others of the
        // same message are of other clients.
        if message.kind == MessageKind::Prop {
            let mut refused = None;
            let mut is_understood =
                |entry: &_| member::core::understood(entry).map_err(|why| refused = Some(why)).is_ok();
            message.entries.retain(&mut is_understood);
            match refused.map(Rejected::Proposal) {
                Some(refused) if message.entries.is_empty() => return Err(refused),
                Some(refused) => tracing::warn!("remote-peer-id" = %hex(message.from), "{refused}"),
                None => {}
            }
        }
        self.local.deliver(message);
        Ok(())
    }

    /// Whether a message is from and to somebody who may be heard.
    pub fn check(&self, message: &Message) -> Result<(), Rejected> {
        if self.local.is_removed(message.from) {
            return Err(Rejected::Removed);
        }
        if message.to != self.identity.member_id {
            return Err(Rejected::Mismatch(message.to));
        }
        Ok(())
    }

    /// As [`Peers::discard_snapshot`].
    pub fn discard_snapshot(&self, index: u64) {
        let local = self.local.clone();
        self.runtimes.links.spawn_blocking(move || local.discard_snapshot(index));
    }

    /// Another member says that we are no longer one.
    pub fn told_removed(&self, by: u64) {
        tracing::error!("remote-peer-id" = %hex(by), "the member has been permanently removed from the cluster");
        self.local.removed();
    }
}

/// Why a received message does not reach raft.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Rejected {
    #[error("cannot process a snapshot without its body")]
    Bare,
    #[error("cannot process message from removed member")]
    Removed,
    /// For the member with this id.
    #[error("cannot process message to mismatch member")]
    Mismatch(u64),
    #[error("error processing raft message")]
    Local,
    #[error("refused a proposal that this version cannot carry out, so that it does not get into the log: {0}")]
    Proposal(String),
}

impl Drop for Inner {
    fn drop(&mut self) {
        let remotes = self.remotes.load();
        remotes.members.values().chain(&remotes.strangers).for_each(|remote| remote.stop());
    }
}
