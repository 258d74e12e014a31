//! The client ports of a member that waits before it opens its data. They only tell why it waits.
//!
//! They speak HTTP/1 alone. A client of gRPC must fail to connect, as at a closed port, so that it uses another member.

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use member::start::Wait;
use net::connections::{PEERS, PEERS_MAX};
use net::{Endpoint, Rejections, http1, open_stream, page};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The time that a connection has for its one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers each request with 503 and the current `wait`, until the future is dropped. A TLS endpoint must offer only
/// HTTP/1.
pub async fn serve_waiting(endpoint: Endpoint, wait: watch::Receiver<Wait>) {
    let rejections = Arc::new(Rejections::for_clients(None));
    let mut connections = JoinSet::new();

    loop {
        while connections.try_join_next().is_some() {}
        let socket = endpoint.listener.next(drop).await;
        // No peer is served yet, so their limit is free.
        let mut slot = PEERS.admit(PEERS_MAX).await;

        let tls_mode = endpoint.tls_mode.clone();
        let rejections = rejections.clone();
        let wait = wait.clone();
        let serving = async move {
            let Ok(stream) = open_stream(&tls_mode, socket, &rejections).await else { return };
            let service =
                service_fn(|request| std::future::ready(Ok::<_, Infallible>(answer(&request, &wait.borrow()))));

            let mut builder = http1::builder(CONNECTION_TIMEOUT);
            let _closed = builder.keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
        };
        connections.spawn(os::threads::guarded(async move {
            slot.unless_evicted(pin!(tokio::time::timeout(CONNECTION_TIMEOUT, serving))).await;
        }));
    }
}

fn answer(request: &Request<Incoming>, wait: &Wait) -> Response<Full<Bytes>> {
    let text = match request.uri().path() {
        "/health" => serde_json::json!({ "health": "false", "reason": wait.to_string() }).to_string(),
        _ => wait.to_string(),
    };

    let mut response = page::error(StatusCode::SERVICE_UNAVAILABLE, &text).map(Full::new);
    response.headers_mut().insert(proto::WAITING_HEADER, http::HeaderValue::from_static("1"));
    response
}
