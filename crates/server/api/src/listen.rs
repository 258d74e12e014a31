//! Client listeners. One port serves HTTP/2 (gRPC) and HTTP/1, with or without TLS.

mod pages;
mod uploads;

use crate::client::Client;
use crate::http::{Listener, serve_non_grpc};
use crate::limits::client_limits;
use crate::rpc::Router;
use bytes::Bytes;
use fair::Flow;
use futures_util::future::BoxFuture;
use grpc::Limits;
use net::connections::{CLIENTS, METRICS};
use net::inline_poll::InlineConnection;
use net::{Accepted, Edge, Endpoint, accept};
use node::Handle;
use std::future::{Future, pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use store::auth::ROOT;
use telemetry::slow;
use tokio::sync::watch;

/// The protocols of a client listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocols {
    /// gRPC and HTTP.
    All,
    /// HTTP without gRPC.
    Http,
}

/// Serves clients until `stopped` is true or its sender is dropped.
pub fn serve(
    endpoint: Endpoint,
    protocols: Protocols,
    edge: Arc<Edge>,
    handle: Handle,
    stopped: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let limits = client_limits(handle.settings());
        accept(endpoint, &CLIENTS, &edge, limits.handshake_timeout, stopped, move |accepted, mut slot, stopped| {
            let handle = handle.clone();
            async move {
                // Nothing was answered yet, so the client takes its calls to another member.
                if handle.is_closing() {
                    return;
                }
                slot.id().confirm();
                if accepted.is_http2 && protocols == Protocols::All {
                    let router = Arc::new(Router::new(handle.clone(), Client::of(&accepted, &handle), serve_non_grpc));
                    let Accepted { stream, first, .. } = accepted;
                    let client = stream.peer();
                    let serving = slow::serving(client, async move {
                        let limits = Limits { serves_http: stream.is_tls(), ..limits };
                        let stop = pages::closing(Listener::Client, &handle, stopped);
                        let mut serving = pin!(grpc::serve_connection(stream, first, router, limits, stop));
                        // Requests that are read in one poll reach Core as one batch.
                        poll_fn(|context| handle.gather(|| serving.as_mut().poll(context))).await;
                        Ok(())
                    });
                    // Disconnects and protocol errors are not logged.
                    let connection = InlineConnection::new(tokio::runtime::Handle::current());
                    let _ended = slot.unless_evicted(pin!(connection.run(serving))).await;
                } else {
                    pages::serve(accepted, slot, Listener::Client, handle, stopped).await;
                }
            }
        })
        .await;
    })
}

/// Serves a connection as the user root, until it is closed. The caller must know that it is from the member's archiver.
pub fn serve_archiver(stream: tls::Stream, handle: Handle) -> BoxFuture<'static, ()> {
    let (flow, common_name) = (Flow::new(None).with_user(ROOT), Some(ROOT.to_owned()));
    let client = Client { flow, common_name, is_archiver: true, ..Client::default() };
    let limits = Limits { serves_http: false, ..client_limits(handle.settings()) };
    let router = Arc::new(Router::new(handle, client, serve_non_grpc));
    Box::pin(grpc::serve_connection(stream, Bytes::new(), router, limits, pending()))
}

/// Like [`serve`], but for `/metrics`, `/health` and the probes (`--listen-metrics-urls`).
pub fn serve_http(
    endpoint: Endpoint,
    edge: Arc<Edge>,
    handle: Handle,
    stopped: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        accept(
            endpoint,
            &METRICS,
            &edge,
            Limits::default().handshake_timeout,
            stopped,
            move |accepted, slot, stopped| pages::serve(accepted, slot, Listener::Metrics, handle.clone(), stopped),
        )
        .await;
    })
}
