//! The listeners of the gRPC proxy.

use crate::pages::{self, Port};
use crate::service::Connection;
use crate::state::Proxy;
use fair::Flow;
use grpc::Limits;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use net::connections::{CLIENTS, METRICS};
use net::drain::Busy;
use net::{Accepted, Edge, Endpoint, accept, http1, shutdown_signal};
use std::convert::Infallible;
use std::io::Cursor;
use std::pin::pin;
use std::sync::Arc;
use tokio::io::AsyncReadExt;
use tokio::sync::watch;

/// Serves gRPC and the HTTP pages until `stopped` is true or its sender is dropped.
pub async fn serve(endpoint: Endpoint, edge: &Edge, proxy: Arc<Proxy>, stopped: watch::Receiver<bool>) {
    let limits = Limits { serves_http: true, ..proxy.settings.limits };
    accept(endpoint, &CLIENTS, edge, limits.handshake_timeout, stopped, move |accepted, mut slot, stopped| {
        let proxy = proxy.clone();
        async move {
            slot.id().confirm();
            let serving = pin!(async {
                if accepted.is_http2 {
                    let flow = Flow::new(accepted.stream.peer().map(|address| address.ip()));
                    let service = Arc::new(Connection::new(proxy, flow, stopped.clone()));
                    let stopped = shutdown_signal(stopped);
                    grpc::serve_connection(accepted.stream, accepted.first, service, limits, stopped).await;
                } else {
                    Box::pin(serve_pages(accepted, &proxy, Port::Clients, stopped)).await;
                }
            });
            slot.unless_evicted(serving).await;
        }
    })
    .await;
}

/// Like [`serve`], but only for health and metrics, over HTTP/1.
pub async fn serve_metrics(endpoint: Endpoint, edge: &Edge, proxy: Arc<Proxy>, stopped: watch::Receiver<bool>) {
    accept(
        endpoint,
        &METRICS,
        edge,
        Limits::default().handshake_timeout,
        stopped,
        move |accepted, mut slot, stopped| {
            let proxy = proxy.clone();
            async move { slot.unless_evicted(pin!(serve_pages(accepted, &proxy, Port::Metrics, stopped))).await }
        },
    )
    .await;
}

async fn serve_pages(accepted: Accepted, proxy: &Proxy, port: Port, stopped: watch::Receiver<bool>) {
    let (reader, writer) = tokio::io::split(accepted.stream);
    let stream = tokio::io::join(Cursor::new(accepted.first).chain(reader), writer);
    let busy = Busy::default();
    let answer = service_fn(|request: http::Request<Incoming>| {
        busy.set(true);
        let (head, _) = request.into_parts();
        async move { Ok::<_, Infallible>(pages::answer(proxy, head.method, head.uri, port).await) }
    });
    let mut builder = http1::builder(Limits::default().handshake_timeout);
    let connection = builder.title_case_headers(true).half_close(true).serve_connection(TokioIo::new(stream), answer);
    let mut connection = pin!(connection);

    // Disconnects and protocol errors are not logged.
    tokio::select! {
        _ended = connection.as_mut() => return,
        () = shutdown_signal(stopped) => connection.as_mut().graceful_shutdown(),
    }
    tokio::select! {
        _ended = connection => {}
        () = busy.until_idle() => {}
    }
}
