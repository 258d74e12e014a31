//! Diagnostic pages below `/debug/` on the client ports.
//!
//! As in etcd, `/debug/vars` is always available. Profiles need `--enable-pprof` or the log level debug. The lists of
//! slow requests and warnings need the log level debug. No page contains a stored value, a token or a password.

mod profile;
mod sampling;
mod vars;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, LOCATION};
use http::request::Parts;
use http::{Method, Response, StatusCode, Uri};
use net::page::{error, method_not_allowed, text, with_nosniff};
use node::Handle;
use syntax::go;
use telemetry::logging::{level, recent};
use telemetry::slow;

/// `go tool pprof` shows the text of an error that has this header.
const GO_PPROF: HeaderName = HeaderName::from_static("x-go-pprof");

const INDEX: &str = "<html>
<head>
<title>/debug/pprof/</title>
</head>
<body>
/debug/pprof/
<ul>
<li><a href=\"profile?seconds=30\">profile</a>: CPU profile. The seconds parameter sets its duration. Open it with \
go tool pprof.</li>
<li><a href=\"cmdline\">cmdline</a>: the command line of this process</li>
</ul>
The profiles of a Go runtime (heap, goroutine, threadcreate, block, mutex, allocs, trace) do not exist: this process is not \
written in Go.
</body>
</html>
";

/// Profiles that only a Go program has.
const GO_PROFILES: [&str; 7] = ["allocs", "block", "goroutine", "heap", "mutex", "threadcreate", "trace"];

/// Serves a debug page. Returns `None` if the path is unknown or the page is disabled.
pub(super) async fn answer(handle: &Handle, head: &Parts) -> Option<Response<Bytes>> {
    let path = head.uri.path();
    let is_debug = handle.settings().shows_process && level::is_debug();
    let has_profiles = handle.settings().enable_pprof || is_debug;
    match path {
        "/debug/vars" if head.method != Method::GET => Some(method_not_allowed("GET")),
        "/debug/vars" => Some(vars::answer(handle).await),
        "/debug/requests" if is_debug => Some(text(slow::recent::page())),
        "/debug/events" if is_debug => Some(text(recent::page())),
        _ if has_profiles => profile_page(head.uri.clone()).await,
        _ => None,
    }
}

/// Serves the pages below `/debug/pprof`, which need no member. Returns `None` for another path.
pub async fn profile_page(uri: Uri) -> Option<Response<Bytes>> {
    match uri.path() {
        "/debug/pprof" => Some(moved("/debug/pprof/")),
        path => Some(profiles(path.strip_prefix("/debug/pprof/")?, uri.query()).await),
    }
}

async fn profiles(name: &str, query: Option<&str>) -> Response<Bytes> {
    match name {
        "" => {
            let mut response = text(INDEX.to_owned());
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
            with_nosniff(response)
        }
        // Profiles already contain their symbols.
        "symbol" => with_nosniff(text("num_symbols: 0\n".to_owned())),
        "cmdline" => with_nosniff(text(vars::command_line().join("\0"))),
        "profile" => {
            let seconds = go::query::values(query.unwrap_or_default(), "seconds").next();
            profile::answer(seconds.as_deref()).await.unwrap_or_else(|(status, message)| pprof_error(status, &message))
        }
        name if GO_PROFILES.contains(&name) => {
            let message = format!(
                "There is no profile {name:?}: only a Go runtime has it, and this process is not written in Go. \
                 /debug/pprof/profile is the CPU profile."
            );
            pprof_error(StatusCode::NOT_FOUND, &message)
        }
        _ => pprof_error(StatusCode::NOT_FOUND, "Unknown profile"),
    }
}

fn pprof_error(status: StatusCode, message: &str) -> Response<Bytes> {
    let mut response = error(status, message);
    response.headers_mut().insert(GO_PPROF, HeaderValue::from_static("1"));
    response
}

fn moved(path: &'static str) -> Response<Bytes> {
    let mut response = text(format!("<a href=\"{path}\">Moved Permanently</a>.\n\n"));
    *response.status_mut() = StatusCode::MOVED_PERMANENTLY;
    response.headers_mut().insert(LOCATION, HeaderValue::from_static(path));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    response
}
