//! The accept loop. Each connection moves to an edge thread, which detects its protocol.
//!
//! The loop never reads from a client. A connection whose protocol is still unknown is closed after a timeout, or
//! earlier if many new connections arrive.

use super::protocol::{Accepted, TlsMode, detect};
use super::rejected::Rejections;
use crate::connections::{Pool, Slot};
use crate::edge::Edge;
use crate::{drain, hidden};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;
use tokio::sync::watch;

/// The maximum number of connections whose protocol is still unknown. One more evicts the oldest. With TLS, each
/// can buffer 64 KiB of an incomplete message.
const UNDECIDED_MAX: usize = 4096;
const UNDECIDED_TLS_MAX: usize = 1024;
/// The minimum interval between identical warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A listening socket and its TLS mode.
#[derive(Debug)]
pub struct Endpoint {
    /// A port or a unix socket.
    pub listener: socket::Listener,
    /// With TLS or without.
    pub tls_mode: TlsMode,
    /// Records the connections that are refused because of TLS.
    pub audit: Option<telemetry::audit::Log>,
    /// While this is true, gRPC libraries get no answer. Clients of HTTP/1 and Quorate's own are served.
    pub is_hidden: Option<watch::Receiver<bool>>,
}

/// Accepts until `stopped` is true or its sender is dropped. `handshake_timeout` bounds protocol detection.
/// `serve` must keep the slot as long as the socket.
pub async fn accept<F, S>(
    endpoint: Endpoint,
    pool: &'static Pool,
    edge: &Edge,
    handshake_timeout: Duration,
    stopped: watch::Receiver<bool>,
    serve: impl Fn(Accepted, Slot, watch::Receiver<bool>) -> F + Clone + Send + 'static,
) where
    F: Future<Output = S> + Send,
    S: Send,
{
    let Endpoint { listener, tls_mode, audit, is_hidden } = endpoint;
    let limit = if matches!(tls_mode, TlsMode::Plain) { UNDECIDED_MAX } else { UNDECIDED_TLS_MAX };
    let shared = Arc::new((tls_mode, Rejections::for_clients(audit)));
    let mut throttle = Throttle::new(WARNING_INTERVAL);
    let mut end = pin!(shutdown_signal(stopped.clone()));
    loop {
        let warn = |error: std::io::Error| {
            if let Some(suppressed) = throttle.due(&error.to_string(), Instant::now()) {
                tracing::warn!(
                    %error,
                    "suppressed-lines" = suppressed,
                    "cannot accept a client's connection; is the limit of open files (ulimit -n) high enough?"
                );
            }
        };
        // While this connection waits for a slot, further ones stay in the accept queue.
        let (socket, mut slot) = tokio::select! {
            admitted = async { (listener.next(warn).await, pool.admit(limit).await) } => admitted,
            () = &mut end => return,
        };
        let (serve, stopped, shared, at) = (serve.clone(), stopped.clone(), shared.clone(), Instant::now());
        let is_hidden = is_hidden.as_ref().filter(|is_hidden| *is_hidden.borrow()).cloned();
        let dispatched = edge.serve(socket, move |mut socket| async move {
            if let Some(is_hidden) = is_hidden {
                let mut admitting = Box::pin(unless_stopped(&stopped, hidden::admit(socket, is_hidden)));
                let Some(Some(Some(admitted))) = slot.unless_evicted(admitting.as_mut()).await else { return };
                socket = admitted;
            }
            let (tls_mode, rejections): &(TlsMode, Rejections) = &shared;
            let detected = {
                let detecting = tokio::time::timeout(handshake_timeout, detect(tls_mode, socket, rejections, at));
                slot.unless_evicted(Box::pin(unless_stopped(&stopped, detecting)).as_mut()).await.flatten()
            };
            match detected {
                Some(Ok(Ok(accepted))) => {
                    // Shutdown waits until this receiver is dropped, and thus for the connection's last response.
                    let _open = stopped.clone();
                    serve(accepted, slot, stopped).await;
                }
                Some(Ok(Err(rejected))) => rejections.log(&rejected),
                // The connection timed out or was evicted, or the server stops.
                Some(Err(_)) | None => {}
            }
        });
        if let Err(error) = dispatched {
            tracing::warn!(%error, "cannot move a client connection to an edge thread");
        }
    }
}

/// Runs a step that precedes the first request of a connection. A stop treats that connection as an idle one.
async fn unless_stopped<T>(stopped: &watch::Receiver<bool>, step: impl Future<Output = T>) -> Option<T> {
    let given_up = async {
        shutdown_signal(stopped.clone()).await;
        tokio::time::sleep(drain::IDLE_TIMEOUT).await;
    };
    tokio::select! {
        biased;
        done = step => Some(done),
        () = given_up => None,
    }
}

/// Resolves when the member stops.
pub async fn shutdown_signal(mut stopped: watch::Receiver<bool>) {
    // An error means that the sender was dropped, which also signals shutdown.
    let _ = stopped.wait_for(|stopped| *stopped).await;
}
