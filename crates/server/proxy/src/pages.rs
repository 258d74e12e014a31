//! The HTTP pages of the gRPC proxy: health and metrics, of the cluster and of the proxy.

use crate::state::Proxy;
use crate::upstream::Upstream;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Response, StatusCode, Uri};
use net::page::{Body, error, full_body, method_not_allowed, not_found, text};
use proto::etcdserverpb::RangeRequest;
use std::time::Duration;

/// The timeout of the read that checks the health, as in etcd.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);
/// The proxy has no user. A member that refuses its read for that reason is healthy.
const REFUSALS: [&str; 2] = ["etcdserver: permission denied", "etcdserver: user name is empty"];

/// Where a request has arrived. The port for metrics serves no profiles.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Port {
    Clients,
    Metrics,
}

pub(crate) async fn answer(proxy: &Proxy, method: Method, uri: Uri, port: Port) -> Response<Body> {
    let response = match (uri.path(), proxy.settings.profiles) {
        ("/health" | "/proxy/health", _) if method != Method::GET => method_not_allowed("GET"),
        ("/health" | "/proxy/health", _) => health(proxy).await,
        ("/metrics", _) => member_metrics(&proxy.upstream).await,
        ("/proxy/metrics", _) => metrics(telemetry::metrics::render(None)),
        (_, Some(profiles)) if port == Port::Clients => profiles(uri).await.unwrap_or_else(not_found),
        _ => not_found(),
    };
    response.map(full_body)
}

async fn health(proxy: &Proxy) -> Response<Bytes> {
    let request = RangeRequest { key: proxy.namespace.key(b"a"), count_only: true, ..RangeRequest::default() };
    match proxy.upstream.own_client().with_timeout(Some(HEALTH_TIMEOUT)).range(request).await {
        Err(failure) if !REFUSALS.iter().any(|refusal| failure.has_message(refusal)) => {
            let reason = serde_json::Value::from(format!("GET ERROR:{failure}"));
            error(StatusCode::SERVICE_UNAVAILABLE, &format!(r#"{{"health":"false","reason":{reason}}}"#))
        }
        _ => text(r#"{"health":"true","reason":""}"#.to_owned()),
    }
}

/// The metrics of the first endpoint that answers.
async fn member_metrics(upstream: &Upstream) -> Response<Bytes> {
    let client = upstream.own_client();
    let mut reason = String::new();
    for endpoint in client.endpoints() {
        match async { client.at(endpoint)?.metrics().await }.await {
            Ok(page) => return metrics(page.into_bytes()),
            Err(failure) => reason = failure.to_string(),
        }
    }
    error(StatusCode::INTERNAL_SERVER_ERROR, &format!("Internal server error: {reason}"))
}

fn metrics(page: Vec<u8>) -> Response<Bytes> {
    let mut response = Response::new(page.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(telemetry::metrics::TEXT));
    response
}
