//! The network between members: etcd's rafthttp, both directions.
//!
//! Every member dials every other one twice, for two endless answers: the `msgapp` stream brings it appends, the `message`
//! stream everything else. So a member *sends* on the streams that others have dialled. What finds no stream goes out as a
//! POST (the pipeline), a snapshot as a POST of its own. Messages are raft's, bytes are etcd's: an etcd 3.5 at the other end
//! notices nothing.
//!
//! What this part must never do: make Core wait (queues are bounded, what does not fit is dropped and reported as
//! unreachable), let appends hold up heartbeats (they have streams of their own), believe a length before the bytes are
//! here, or look inside an entry.
//!
//! Files: [`wire`] and [`frame`] turn messages into bytes and back, [`outbox`] is the queue in front of a stream, [`Line`]
//! the connection behind it, [`remote`] one other member, `acquaint`, `reader`, `pipeline`, `snapshot`, `probe`, `lease` and `promotion`
//! what we ask of it, `server` what it asks of us, and `door`
//! who may ask.

mod acquaint;
mod chain;
mod chunks;
mod door;
pub mod frame;
mod headers;
mod lease;
mod links;
mod local;
mod outbox;
mod pipeline;
mod probe;
mod promotion;
mod reader;
mod refusals;
mod remote;
mod reply;
mod sender_filter;
mod server;
mod settings;
mod snapshot;
mod transport;
mod wire;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use raft::{Message, MessageKind};
use tokio::io::{AsyncRead, AsyncWrite};

pub use crate::http_client::RequestError;
pub(crate) use headers::hex;
pub use lease::ForwardError;
pub use local::{
    BoxFuture, HashKv, LeaseError, Local, PromoteError, RemainingLease, SnapshotBody, SnapshotSink, SnapshotWriter,
};
pub use outbox::{STREAM_QUEUE_BYTES_MAX, STREAM_QUEUE_MAX};
pub use remote::{Counters, PIPELINE_QUEUE_MAX};
pub use settings::{Identity, Runtimes, Timeouts};

use crate::dial::Dialer;
use crate::line::{self, Line};
use crate::logging::throttle::Throttle;
use crate::secure::Secured;
use crate::write_timeout::Timed;
use remote::{REFUSAL_LOG_INTERVAL, Sent};
use sender_filter::Wary;
use transport::{Inner, Remotes};

/// All links of this member. Cloning gives another handle to the same links.
#[derive(Clone)]
pub struct Peers {
    inner: Arc<Inner>,
}

impl Peers {
    /// No links yet: they come with [`Peers::set_remotes`]. An election timeout will do for `timeouts`.
    pub fn new(
        identity: Identity,
        timeouts: impl Into<Timeouts>,
        local: Arc<dyn Local>,
        runtimes: impl Into<Runtimes>,
        dialer: Dialer,
    ) -> Peers {
        let inner = Inner {
            identity,
            timeouts: timeouts.into(),
            local,
            runtimes: runtimes.into(),
            dialer,
            shared: Arc::default(),
            remotes: ArcSwap::default(),
            changing: std::sync::Mutex::default(),
            wary: Wary::default(),
            refusals: std::sync::Mutex::new(Throttle::new(REFUSAL_LOG_INTERVAL)),
            receiving: std::sync::Mutex::default(),
        };
        Peers { inner: Arc::new(inner) }
    }

    /// This member's first start is not over: it hears nobody who has not been asked whether this one has run. Comes before the
    /// first link.
    pub fn be_wary(&self) {
        self.inner.wary.begin();
    }

    /// Whether there are members that are not heard.
    pub fn is_wary(&self) -> bool {
        self.inner.wary.is_on()
    }

    /// Everybody is heard from now on: somebody who was asked leads.
    pub fn be_trusting(&self) {
        self.inner.wary.end();
    }

    /// Why a member is not heard although it may answer.
    pub fn why_deaf_to(&self, id: u64) -> Option<String> {
        self.inner.wary.why_deaf_to(id)
    }

    /// The roster changed: links to new members begin, links to members no longer listed end, URLs are updated.
    pub fn set_remotes(&self, roster: Vec<(u64, Vec<String>)>) {
        let _changing = remote::lock(&self.inner.changing);
        let before = self.inner.remotes.load_full();
        let mut after = Remotes { members: BTreeMap::new(), strangers: before.strangers.clone() };
        for (id, urls) in roster {
            if id == self.inner.identity.member_id {
                continue;
            }
            after.strangers.extract_if(.., |stranger| stranger.id == id).for_each(|stranger| stranger.stop());
            let remote = match before.members.get(&id) {
                Some(known) => {
                    known.set_urls(urls);
                    known.clone()
                }
                None => {
                    tracing::info!("remote-peer-id" = %hex(id), "remote-peer-urls" = ?urls, "started remote peer");
                    links::begin(&self.inner, id, urls, true)
                }
            };
            after.members.insert(id, remote);
        }
        for (id, gone) in &before.members {
            if !after.members.contains_key(id) {
                gone.stop();
                tracing::info!("remote-peer-id" = %hex(*id), "stopped remote peer");
            }
        }
        self.inner.remotes.store(Arc::new(after));
    }

    /// Sends what Core has decided. Never waits. What cannot go out is dropped and reported as unreachable.
    pub fn send(&self, messages: impl ExactSizeIterator<Item = Message>) {
        if messages.len() == 0 {
            return;
        }
        let remotes = self.inner.remotes.load();
        let ((), woken) = line::woken_by(|| self.queue(&remotes, messages));
        woken.iter().for_each(Line::push);
    }

    fn queue(&self, remotes: &Remotes, messages: impl Iterator<Item = Message>) {
        for message in messages {
            let to = message.to;
            let Some(remote) = remotes.get(to) else {
                tracing::debug!(to = %hex(to), kind = ?message.kind, "ignored message send request; unknown remote peer target");
                if message.kind == MessageKind::Snap {
                    self.inner.local.snapshot_sent(to, false);
                }
                continue;
            };
            if message.kind == MessageKind::Snap {
                snapshot::start(&self.inner, remote.clone(), message);
            } else if remote.send(message) == Sent::Lost {
                self.inner.local.unreachable(to);
            }
        }
    }

    /// A snapshot that has come was not taken; its files go. Never waits.
    pub fn discard_snapshot(&self, index: u64) {
        self.inner.discard_snapshot(index);
    }

    /// The other members that there are links to.
    pub fn members(&self) -> Vec<u64> {
        self.inner.remotes.load().members.keys().copied().collect()
    }

    /// Since when a member answers. None: it does not, or is unknown.
    pub fn active_since(&self, id: u64) -> Option<Instant> {
        self.inner.remotes.load().members.get(&id)?.active_since()
    }

    /// Why a member does not answer, as far as that is known.
    pub fn trouble(&self, id: u64) -> Option<String> {
        self.inner.remotes.load().members.get(&id)?.trouble()
    }

    /// What was counted, by member. For metrics.
    pub fn for_each_counters(&self, mut see: impl FnMut(u64, &Counters)) {
        for (id, remote) in &self.inner.remotes.load().members {
            see(*id, &remote.counters);
        }
    }

    /// What connects to members.
    pub fn dialer(&self) -> &Dialer {
        &self.inner.dialer
    }

    /// Answers members until the future is dropped, which closes every connection. With `tls` they have to speak it.
    pub async fn serve(self, listener: tls::Listener, tls: Option<Secured>) {
        server::serve(self.inner, listener, tls).await;
    }

    /// Answers what comes on one connection until it ends; `address` is who the operator is told of.
    pub async fn talk<S>(&self, stream: S, address: SocketAddr)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let stream = Timed::over(stream, self.inner.timeouts.write);
        server::serve_connection(self.inner.clone(), stream, Some(address)).await;
    }

    /// The hash chains of the other members: of those that answer in time, and know what that is.
    pub async fn chains(&self, patience: Duration) -> BTreeMap<u64, store::chain::Report> {
        chain::ask_all(&self.inner, patience).await
    }

    /// Renews a lease at the leader. The TTL in seconds; 0: there is no such lease.
    pub async fn lease_keep_alive(&self, leader: u64, id: i64) -> Result<i64, ForwardError> {
        lease::keep_alive(&self.inner, leader, id).await
    }

    /// Asks the leader how long a lease has left. TTL -1: there is no such lease.
    pub async fn lease_time_to_live(&self, leader: u64, id: i64, keys: bool) -> Result<RemainingLease, ForwardError> {
        lease::time_to_live(&self.inner, leader, id, keys).await
    }

    /// Asks the leader to make a learner a voter. All members afterwards.
    pub async fn promote(&self, leader: u64, id: u64) -> Result<Vec<proto::etcdserverpb::Member>, PromoteError> {
        promotion::ask(&self.inner, leader, id).await
    }

    /// Ends all links; without it the tasks that read streams go on. What waits in queues is lost.
    pub fn stop(&self) {
        let _changing = remote::lock(&self.inner.changing);
        let before = self.inner.remotes.swap(Arc::default());
        before.members.values().chain(&before.strangers).for_each(|remote| remote.stop());
    }
}

#[cfg(test)]
mod tests;
