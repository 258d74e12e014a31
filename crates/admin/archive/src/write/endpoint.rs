//! Serves `/metrics` and `/health`.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use socket::Listener;
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::context::{AGE_MAX, Context};

const CONNECTIONS_MAX: usize = 64;
/// A connection has one request, which must arrive in this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Never returns.
pub async fn serve<T>(listener: Option<TcpListener>, context: &Context) -> T {
    let Some(listener) = listener.map(Listener::Tcp) else { return pending().await };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            socket = listener.next(drop), if connections.len() < CONNECTIONS_MAX => {
                let service = service_fn(async |request| Ok::<_, Infallible>(page(request.uri().path(), context)));
                let served = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(socket), service);
                connections.push(timeout(REQUEST_TIMEOUT, served));
            }
            Some(_) = connections.next() => {}
        }
    }
}

fn page(path: &str, context: &Context) -> Response<String> {
    let health = |status: StatusCode, reason: &str| {
        (status, "application/json", format!(r#"{{"health":"{}","reason":"{reason}"}}"#, status.is_success()))
    };
    let (status, kind, body) = match (path, context.metrics.age(context.now())) {
        ("/metrics", _) => (StatusCode::OK, prometheus::TEXT_FORMAT, context.metrics.text(context.now())),
        ("/health", None) => health(StatusCode::SERVICE_UNAVAILABLE, "no snapshot is stored"),
        ("/health", Some(age)) if age > AGE_MAX + context.settings.interval => {
            health(StatusCode::SERVICE_UNAVAILABLE, &format!("the archive is {} s old", age.as_secs()))
        }
        ("/health", _) => health(StatusCode::OK, ""),
        _ => (StatusCode::NOT_FOUND, "text/plain", "This port serves /metrics and /health.\n".to_owned()),
    };
    Response::builder().status(status).header(CONTENT_TYPE, kind).body(body).expect("the header is valid")
}
