//! etcd's API version 2, as in etcd 3.4: `/v2/keys`, `/v2/members`, `/v2/machines` and `/v2/stats`.
//!
//! ```text
//!   request ─▶ keys ─┬─ listing ───────────▶ View
//!                    ├─ wait ─▶ change ────▶ View, watch
//!                    └─ plan ─▶ write ─────▶ txn
//!   upkeep ─▶ expiry, compaction ──────────▶ txn, compaction
//! ```
//!
//! This crate has no state that matters after a restart. Nodes are keys of version 3 in the format of the crate
//! `v2keys`, and an index is a revision (`docs/decisions/015-api-version-2.md`). It must never write outside that
//! crate's prefix.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod access;
mod audited;
mod change;
mod compaction;
mod counts;
mod error;
mod expiry;
mod json;
mod keys;
mod listing;
mod members;
mod plan;
mod request;
mod response;
mod serving;
mod stats;
mod time;
mod tree;
mod upkeep;
mod wait;
mod write;

pub use upkeep::upkeep;

use access::Credentials;
use fair::Flow;
use http::header::LOCATION;
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use net::page::{self, Body, full_body};
use node::Handle;
use std::sync::Arc;
use syntax::go;

/// The prefix of all paths of this API.
pub const PREFIX: &str = "/v2/";

const NO_AUTH: &str = "/v2/auth is not supported: API version 2 uses the users and roles of version 3. Manage them \
                       with `etcdctl user`, `etcdctl role` and `etcdctl auth`";

/// Whether the response may wait for an event. Such a request must end when its client stops sending.
pub fn may_wait(uri: &Uri) -> bool {
    uri.path().starts_with(PREFIX) && go::query::values(uri.query().unwrap_or_default(), "wait").next().is_some()
}

/// Answers a request whose path begins with [`PREFIX`]. `common_name` is the user of a verified client certificate.
/// `serial` names the certificate in the audit log.
pub async fn answer(
    handle: &Handle,
    flow: &Flow,
    common_name: Option<&str>,
    serial: Option<&Arc<str>>,
    request: Request<Body>,
) -> Response<Body> {
    let Ok(path) = go::query::unescape_path(request.uri().path()) else {
        return page::error(StatusCode::BAD_REQUEST, "400 Bad Request").map(full_body);
    };
    if let Some(target) = go::path::redirected(&path) {
        return moved(&target, request.uri());
    }
    let credentials = Credentials::new(handle, flow, common_name, request.headers());
    match &handle.settings().audit {
        None => route(&credentials, &path, request).await,
        Some(log) => {
            let entry = audited::begin(log, flow, request.method(), &path).with_certificate(common_name, serial);
            Box::pin(audited::serve(entry, route(&credentials, &path, request))).await
        }
    }
}

async fn route(credentials: &Credentials<'_>, path: &[u8], request: Request<Body>) -> Response<Body> {
    let below = |prefix: &str| path.strip_prefix(prefix.as_bytes()).filter(|rest| matches!(rest, [] | [b'/', ..]));
    if let Some(rest) = below("/v2/keys") {
        keys::answer(credentials, rest, request).await
    } else if let Some(rest) = below("/v2/members") {
        members::answer(credentials, rest, request).await
    } else if path == b"/v2/machines" {
        members::machines(credentials, request.method()).await
    } else if let Some(page) = below("/v2/stats").and_then(stats::page) {
        stats::answer(credentials, page, request.method()).await
    } else if below("/v2/auth").is_some() {
        error::Failure::new(StatusCode::GONE, NO_AUTH).response()
    } else {
        page::not_found().map(full_body)
    }
}

/// The redirect to a clean path. Its status is that of the Go versions that etcd 3.4 was built with.
fn moved(path: &[u8], uri: &Uri) -> Response<Body> {
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut response = response::empty(StatusCode::MOVED_PERMANENTLY);
    if let Ok(location) = HeaderValue::from_str(&format!("{}{query}", go::query::escape_path(path))) {
        response.headers_mut().insert(LOCATION, location);
    }
    response
}
