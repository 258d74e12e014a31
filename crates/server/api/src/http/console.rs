//! The web console (`--enable-console`): its embedded files, and a JSON gateway that only its own pages can call.
//!
//! Unlike `/v3/`, this gateway lets a certificate identify the user. A browser sends its certificate whichever site
//! causes a request, so the origin of each request is checked. Nothing in a request tells a browser from a proxy that
//! lends its certificate to every visitor, so the certificate counts only if its user has [`ROLE`].

use super::caller::Caller;
use super::{conversion, decoding, key_files, plans};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use gateway::Gateway;
use grpc::HttpBody;
use http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, HeaderName, HeaderValue, ORIGIN,
    REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use net::page::{error, full_body, method_not_allowed, not_found, redirect};
use node::Handle;
use std::time::Duration;

const ROOT: &str = "/console";
/// The paths of the gateway follow this.
pub(crate) const API: &str = "/console/api";
/// The other paths below [`API`].
const CONVERSIONS: [&str; 5] = [decoding::PATH, decoding::CHECK, key_files::WRITE, plans::LOAD, plans::UNDO];
/// How often a watch is asked for its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// Names relative to `console/src`, and contents.
static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// The console sends this header. Another site needs a preflight request for that, and is refused there.
const MARKER: HeaderName = HeaderName::from_static("x-quorate-console");
const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Says that a user's certificate is in a browser. It needs no permissions.
const ROLE: &str = "quorate-console";
/// These reveal a proxy even if its user has that role.
const PROXY_HEADERS: [&str; 4] = ["forwarded", "via", "x-forwarded-for", "x-real-ip"];
/// The services ignore the certificate if a call has this metadata.
const FROM_GATEWAY: HeaderName = HeaderName::from_static("grpc-metadata-grpcgateway-accept");

const HEADERS: [(HeaderName, &str); 6] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "same-origin"),
    (CACHE_CONTROL, "no-store"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

/// Whether the path belongs to the console.
pub(super) fn owns(path: &str) -> bool {
    path.strip_prefix(ROOT).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether the certificate with this name identifies its user to the console.
pub(super) fn accepts_certificate(handle: &Handle, common_name: &str) -> bool {
    // Without authentication, the name only appears in the audit log.
    let view = handle.view();
    !view.auth().is_enabled()
        || view.auth().user(common_name).is_some_and(|user| user.roles.iter().any(|role| role == ROLE))
}

/// Answers a request for such a path. A request of another site is passed to `refuse`.
pub(super) async fn answer(
    gateway: &Gateway,
    mut head: Parts,
    body: HttpBody,
    mut caller: Caller,
    accepts_certificate: bool,
    refuse: impl FnOnce(Response<Bytes>) -> Response<HttpBody>,
) -> Response<HttpBody> {
    let call = head.uri.path().strip_prefix(API);
    let call = call.filter(|rest| rest.starts_with(gateway::PREFIX) || CONVERSIONS.contains(rest));
    let mut response = match call.and_then(|path| path.parse().ok()) {
        None => file(&head).map(full_body),
        Some(_) if !head.headers.contains_key(MARKER) || is_from_another_site(&head) => refuse(refusal()),
        Some(uri) => {
            head.uri = uri;
            if !accepts_certificate || PROXY_HEADERS.iter().any(|name| head.headers.contains_key(*name)) {
                head.headers.insert(FROM_GATEWAY, HeaderValue::from_static("*/*"));
                caller.client.common_name = None;
            }
            caller.token =
                head.headers.get(AUTHORIZATION).map(|token| String::from_utf8_lossy(token.as_bytes()).into());

            let request_bytes_max = caller.handle.settings().max_request_bytes;
            match head.uri.path() {
                decoding::PATH => conversion::answer(gateway, head, body, request_bytes_max, decoding::decode).await,
                decoding::CHECK => conversion::answer(gateway, head, body, request_bytes_max, decoding::check).await,
                key_files::WRITE => conversion::answer(gateway, head, body, request_bytes_max, key_files::write).await,
                plans::LOAD | plans::UNDO => plans::answer(gateway, caller, head, body).await,
                "/v3/watch" => gateway.answer(Request::from_parts(head, with_progress_requests(body))).await,
                _ => gateway.answer(Request::from_parts(head, body)).await,
            }
        }
    };
    response.headers_mut().extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

/// Appends requests for the progress, without end. Their answer tells the page that it has the whole history. A member
/// drops them while the watch is behind, and a browser cannot add to a request that it has sent.
fn with_progress_requests(body: HttpBody) -> HttpBody {
    let requests = stream::repeat(()).then(async |()| {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        Ok(Frame::data(Bytes::from_static(br#"{"progress_request":{}}"#)))
    });
    StreamBody::new(BodyStream::new(body).chain(requests)).boxed_unsync()
}

fn file(head: &Parts) -> Response<Bytes> {
    let name = match head.uri.path()[ROOT.len()..].strip_prefix('/') {
        None => return redirect("/console/"),
        Some("") => "index.html",
        Some(name) => name,
    };
    let Some((_, content)) = FILES.iter().find(|(known, _)| *known == name) else { return not_found() };
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return method_not_allowed("GET, HEAD");
    }
    let kind = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    let mut response = Response::new(Bytes::from_static(content));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

/// Whether a browser sends the request for a page of another origin.
pub(super) fn is_from_another_site(head: &Parts) -> bool {
    // This header is right behind a proxy too. Browsers omit it for WebSockets, and without TLS except on localhost.
    if let Some(site) = head.headers.get(FETCH_SITE) {
        return site != "same-origin" && site != "none";
    }
    let Some(origin) = head.headers.get(ORIGIN) else { return false };
    let host = head.uri.authority().map(|authority| authority.as_str().as_bytes());
    let host = host.or_else(|| head.headers.get(HOST).map(HeaderValue::as_bytes));
    let origin = [&b"https://"[..], b"http://"].iter().find_map(|scheme| origin.as_bytes().strip_prefix(*scheme));
    !origin.zip(host).is_some_and(|(origin, host)| origin.eq_ignore_ascii_case(host))
}

/// The response to a request of another site.
fn refusal() -> Response<Bytes> {
    error(StatusCode::FORBIDDEN, "the request does not come from the console of this member")
}
