//! The peer ports of a member that has not started, for the duration of one request of its own.
//!
//! They confirm the token of that request (`proof`), and accept the one snapshot that carries it. Any other request
//! must never get a response. Its connection is closed, so that the caller sees a member that is down.

use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::future::select_all;
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use net::connections::{PEERS, PEERS_MAX, Slot, SlotId};
use net::{Rejections, TlsAcceptor, TlsMode, http1, open_stream};
use socket::{Listener, Socket};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::proof;
use super::reply::Reply;
use super::tokens::{has_token, new_token};

/// POST: a snapshot that the receiver has asked for.
pub(super) const DELIVERY_PATH: &str = "/quorate/image/delivery";
/// The timeout for a handshake, and for the headers of a request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Outlives the ports, so that the log is throttled across repeated requests.
static REJECTIONS: LazyLock<Rejections> = LazyLock::new(Rejections::for_peers);

/// The ports at which peers can call this member back. Dropping it closes them.
pub struct Callback {
    listeners: Vec<(Listener, TlsMode)>,
    pub(super) token: Arc<str>,
}

/// A request with the token at [`DELIVERY_PATH`].
pub(super) struct Delivery {
    pub request: Request<Incoming>,
    /// The body arrives only while these tasks run.
    pub connections: JoinSet<()>,
}

impl Callback {
    /// Takes the listeners of the peer URLs. One with an acceptor requires TLS.
    pub fn new(listeners: impl Iterator<Item = (Listener, Option<TlsAcceptor>)>) -> Callback {
        let listeners = listeners.map(|(listener, tls)| (listener, tls.map_or(TlsMode::Plain, TlsMode::Tls)));
        Callback { listeners: listeners.collect(), token: new_token().into() }
    }

    /// Serves the ports until `work` has finished.
    pub async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        tokio::select! {
            output = &mut work => output,
            _ = self.delivery() => work.await,
        }
    }

    /// Serves the ports until a snapshot begins to arrive.
    pub(super) async fn delivery(&self) -> Delivery {
        let (deliveries, mut delivered) = mpsc::channel(1);
        let mut connections = JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            let (socket, tls, slot) = tokio::select! {
                Some(request) = delivered.recv() => return Delivery { request, connections },
                accepted = self.accept() => accepted,
            };
            connections.spawn(os::threads::guarded(serve(socket, tls, slot, self.token.clone(), deliveries.clone())));
        }
    }

    async fn accept(&self) -> (Socket, TlsMode, Slot) {
        if self.listeners.is_empty() {
            return pending().await;
        }
        let accepting = self.listeners.iter().map(|(listener, _)| Box::pin(listener.next(drop)));
        let (socket, number, _) = select_all(accepting).await;
        (socket, self.listeners[number].1.clone(), PEERS.admit(PEERS_MAX).await)
    }
}

type Deliveries = mpsc::Sender<Request<Incoming>>;

async fn serve(socket: Socket, tls: TlsMode, mut slot: Slot, token: Arc<str>, deliveries: Deliveries) {
    let id = slot.id();
    let serving = pin!(async move {
        match timeout(HEAD_TIMEOUT, open_stream(&tls, socket, &REJECTIONS)).await {
            Ok(Ok(stream)) => {
                let service = service_fn(move |request| answer(request, id, token.clone(), deliveries.clone()));
                let _closed = http1::builder(HEAD_TIMEOUT).serve_connection(TokioIo::new(stream), service).await;
            }
            Ok(Err(rejected)) => REJECTIONS.log(&rejected),
            Err(_) => {}
        }
    });
    slot.unless_evicted(serving).await;
}

/// An error closes the connection without a response.
async fn answer(
    request: Request<Incoming>,
    slot: SlotId,
    token: Arc<str>,
    deliveries: Deliveries,
) -> io::Result<Reply> {
    let is_own = has_token(request.headers(), &token);
    if request.uri().path() == proof::PATH {
        return Ok(proof::answer(is_own));
    }
    if is_own && request.uri().path() == DELIVERY_PATH && deliveries.try_send(request).is_ok() {
        slot.confirm();
        // The reader of the body closes the connection. The sender needs no result, because the reader asks again.
        pending::<()>().await;
    }
    Err(io::ErrorKind::ConnectionRefused.into())
}
