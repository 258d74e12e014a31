//! HTTP on the client port: the JSON gateway below `/v3/`, API version 2 below `/v2/`, the console below
//! `/console/`, and pages such as `/health`, `/version`, `/metrics`, `/livez` and `/readyz`.
//!
//! HTTP/1 requests and HTTP/2 requests that are not gRPC get the same responses. The pages read no body and change no
//! state.

mod caller;
pub(crate) mod console;
mod conversion;
mod cors;
pub(crate) mod debug;
mod decoding;
mod health;
mod hosts;
mod key_files;
mod paths;
mod plans;
mod probes;
mod services;

use crate::client::Client;
use crate::metrics;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::future::BoxFuture;
use gateway::Gateway;
use grpc::HttpBody;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, HeaderValue, VARY};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use net::page::{error, full_body, json, method_not_allowed, not_found, redirect};
use node::Handle;
use std::io::Write;
use std::sync::Once;
use syntax::version;
use telemetry::audit::{Name, Verdict};

/// The OpenAPI document of the gateway. etcd serves none.
const OPENAPI: &str = "/openapi.json";

/// etcd's refusal of a gateway client whose certificate has a common name.
const COMMON_NAME_IGNORED: &str =
    "CommonName of client sending a request against gateway will be ignored and not used as expected";

const OTHER_SITE: &str = "another website may use the API or a client certificate only if --cors lists that site";

/// Which paths a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    /// `--listen-client-urls`
    Client,
    /// `--listen-metrics-urls`: no `/version`.
    Metrics,
}

/// Handles the HTTP requests of one connection.
pub struct Site {
    listener: Listener,
    handle: Handle,
    transport: Transport,
    pub(crate) client: Client,
    /// `None` if the gateway is disabled (`--enable-grpc-gateway=false`).
    gateway: Option<Gateway>,
    /// The gateway of the console, if that is enabled.
    console: Option<Gateway>,
}

/// Whether a connection is encrypted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Plain,
    Tls,
}

impl Site {
    pub fn new(listener: Listener, handle: Handle, client: &Client, transport: Transport) -> Site {
        let has_gateway = listener == Listener::Client && handle.settings().enable_grpc_gateway;
        // As in etcd, only a token identifies a client of `/v3/`.
        let anonymous =
            || Client { common_name: None, may_list_members: client.common_name.is_some(), ..client.clone() };
        let gateway = has_gateway.then(|| services::gateway(&handle, anonymous(), serve_non_grpc));
        let browser = || Client { is_console: true, ..client.clone() };
        let console = handle.settings().enable_console.then(|| services::gateway(&handle, browser(), serve_non_grpc));
        Site { listener, handle, transport, client: client.clone(), gateway, console }
    }

    /// Handles one request.
    pub async fn answer(&self, request: Request<HttpBody>) -> Response<HttpBody> {
        let (mut head, body) = request.into_parts();
        let settings = self.handle.settings();
        let console = if console::owns(head.uri.path()) { self.console.as_ref() } else { None };

        // Any website can make a browser send a request, with its certificate. The console has its own check.
        let is_guarded = self.client.has_certificate || (paths::is_api(head.uri.path()) && settings.cors != ["*"]);
        let is_listed = cors::is_listed(&settings.cors, &head.headers);
        if is_guarded && console.is_none() && !is_listed && console::is_from_another_site(&head) {
            return self.refuse(error(StatusCode::FORBIDDEN, OTHER_SITE));
        }

        if self.listener == Listener::Metrics {
            return match paths::cleaned(&head.uri) {
                Some(clean) => redirect(&clean).map(full_body),
                None => page(self.listener, &self.handle, &head).await.map(full_body),
            };
        }
        if self.transport == Transport::Plain
            && let Some(refusal) = hosts::refuse(&settings.host_whitelist, &head)
        {
            return self.refuse(refusal);
        }

        let common_name = self.client.common_name.as_deref().filter(|name| !name.is_empty());
        if let Some(gateway) = console {
            let is_accepted = common_name.is_some_and(|name| console::accepts_certificate(&self.handle, name));
            let refuse = |refusal| self.refuse(refusal);
            let client = Client { is_console: true, uses_gateway: true, ..self.client.clone() };
            let caller = caller::Caller { handle: self.handle.clone(), client, http: serve_non_grpc, token: None };
            return Box::pin(console::answer(gateway, head, body, caller, is_accepted, refuse)).await;
        }

        let origin = cors::allowed(&settings.cors, &head.headers);
        paths::rewrite_beta(&mut head.uri);
        let is_for_gateway = self.gateway.is_some() && head.uri.path().starts_with(gateway::PREFIX);
        if is_for_gateway && common_name.is_some() && self.handle.is_auth_enabled() {
            return self.refuse(error(StatusCode::BAD_REQUEST, COMMON_NAME_IGNORED));
        }
        let mut response = match (&self.gateway, paths::cleaned(&head.uri)) {
            _ if head.method == Method::OPTIONS => Response::new(full_body(Bytes::new())),
            _ if settings.enable_v2 && head.uri.path().starts_with(v2::PREFIX) => {
                let request = Request::from_parts(head, body);
                let serial = self.client.certificate_serial.as_ref();
                Box::pin(v2::answer(&self.handle, &self.client.flow, common_name, serial, request)).await
            }
            (_, Some(clean)) => redirect(&clean).map(full_body),
            (Some(gateway), _) if is_for_gateway => gateway.answer(Request::from_parts(head, body)).await,
            (Some(_), _) if head.uri.path() == OPENAPI && matches!(head.method, Method::GET | Method::HEAD) => {
                json(gateway::openapi(version::SERVER)).map(full_body)
            }
            _ => page(self.listener, &self.handle, &head).await.map(full_body),
        };
        if let Some(origin) = origin {
            cors::add_headers(origin, response.headers_mut());
        }
        response
    }

    /// Records a refusal in the audit log, and returns it.
    fn refuse(&self, refusal: Response<Bytes>) -> Response<HttpBody> {
        if let Some(log) = &self.handle.settings().audit {
            let reason = String::from_utf8_lossy(refusal.body()).trim().lines().next().unwrap_or_default().to_owned();
            let entry = log.entry(self.client.flow.address(), "http", Name::Step("Request"));
            entry
                .with_certificate(self.client.common_name.as_deref(), self.client.certificate_serial.as_ref())
                .end(Verdict::Refused(reason));
        }
        refusal.map(full_body)
    }
}

/// Handles a request that arrives on a gRPC connection but is not gRPC. Only TLS connections allow such requests.
pub(crate) fn serve_non_grpc(
    handle: Handle,
    client: Client,
    request: Request<HttpBody>,
) -> BoxFuture<'static, Response<HttpBody>> {
    Box::pin(async move { Site::new(Listener::Client, handle, &client, Transport::Tls).answer(request).await })
}

async fn page(listener: Listener, handle: &Handle, head: &Parts) -> Response<Bytes> {
    let path = head.uri.path();
    if path == "/metrics" {
        return metrics_page(handle, head);
    }
    if listener == Listener::Client
        && let Some(response) = debug::answer(handle, head).await
    {
        return response;
    }
    let is_probe = |path: &str| {
        path == "/livez" || path == "/readyz" || path.starts_with("/livez/") || path.starts_with("/readyz/")
    };
    let is_known = path == "/health" || is_probe(path) || (path == "/version" && listener == Listener::Client);
    if !is_known {
        if listener == Listener::Client && path.starts_with(v2::PREFIX) {
            static ADVICE: Once = Once::new();
            ADVICE.call_once(|| tracing::info!("a client has asked for API version 2, which needs --enable-v2"));
        }
        if listener == Listener::Client && console::owns(path) {
            return error(StatusCode::NOT_FOUND, "404 page not found; the console needs --enable-console");
        }
        return not_found();
    }
    if head.method != Method::GET {
        return method_not_allowed("GET");
    }
    match path {
        "/version" => json(version::json(handle.view().roster().cluster_version())),
        "/health" => health::answer(handle, head.uri.query().unwrap_or_default()).await,
        path => probes::answer(handle, path, head.uri.query().unwrap_or_default()).await,
    }
}

fn metrics_page(handle: &Handle, head: &Parts) -> Response<Bytes> {
    let text = metrics::scrape(handle);
    let compressed = if accepts_gzip(head) { gzip(&text) } else { None };
    let is_compressed = compressed.is_some();
    let mut response = Response::new(Bytes::from(compressed.unwrap_or(text)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(telemetry::metrics::TEXT));
    headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    if is_compressed {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

fn accepts_gzip(head: &Parts) -> bool {
    let accepted = head.headers.get_all(ACCEPT_ENCODING);
    let mut names = accepted.iter().filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','));
    names.any(|name| {
        let mut parts = name.split(';').map(str::trim);
        parts.next() == Some("gzip") && parts.all(|part| part != "q=0")
    })
}

fn gzip(text: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::with_capacity(text.len() / 8), Compression::fast());
    encoder.write_all(text).ok()?;
    encoder.finish().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_depends_on_accept_encoding() {
        let accepts = |value: &str| {
            accepts_gzip(&Request::get("/metrics").header("accept-encoding", value).body(()).unwrap().into_parts().0)
        };
        assert!(accepts("gzip"));
        assert!(accepts("deflate, gzip;q=1.0, *;q=0.5"));
        assert!(!accepts("gzip;q=0"));
        assert!(!accepts("identity"));
    }
}
