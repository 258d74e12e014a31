//! Connects requests to the audit log. It must never read a body or a query, because both can hold values.

use fair::Flow;
use http::{Method, Response, StatusCode};
use net::page::Body;
use node::Handle;
use telemetry::audit::{self, Details, Entry, Log, Name, Verdict};
use v2keys::Path;

const APIS: [&str; 4] = ["/v2/keys", "/v2/members", "/v2/machines", "/v2/stats"];

/// The entry of a request. One that may change keys or members always gets a line.
pub(crate) fn begin(log: &Log, flow: &Flow, method: &Method, path: &[u8]) -> Entry {
    let (verb, operation) = match *method {
        Method::PUT => ("PUT", "put"),
        Method::POST => ("POST", "put"),
        Method::DELETE => ("DELETE", "delete"),
        Method::HEAD => ("HEAD", "read"),
        _ => ("GET", "read"),
    };
    let found = APIS.into_iter().find_map(|api| Some((api, path.strip_prefix(api.as_bytes())?)));
    let (api, rest) = found.unwrap_or(("/v2", path));
    let entry = log.entry(flow.address(), "v2", Name::Http(verb, api));
    entry.describe(|details| match (api, rest) {
        ("/v2/keys", _) => details.key(operation, if rest.is_empty() { b"/" } else { rest }, &[], None),
        ("/v2/members", [b'/', id @ ..]) if !id.is_empty() => details.text("member", &String::from_utf8_lossy(id)),
        _ => {}
    });
    if operation != "read" {
        entry.record(|_| {});
    }
    entry
}

/// Adds to the entry of the request that is being served.
pub(crate) fn describe(add: impl FnOnce(&mut Details)) {
    if let Some(entry) = audit::current() {
        entry.describe(add);
    }
}

/// Records a permitted read, if the key of the node or those below it overlap `--audit-read-prefixes`.
pub(crate) fn read(handle: &Handle, path: &Path, is_recursive: bool) {
    let Some(log) = handle.settings().audit.as_ref().filter(|log| log.records_reads()) else { return };
    let (from, end) = path.descendants();
    if (log.records_read(path.key(), &[]) || log.records_read(&from, &end))
        && let Some(call) = audit::current()
    {
        let read = call.step();
        read.record(|details| {
            details.key("read", if path.is_root() { b"/" } else { path.text() }, &[], None);
            details.flag("recursive", is_recursive);
        });
        read.end(Verdict::Ok);
    }
}

/// Waits for the response, and records its status. The message of an error can quote values.
pub(crate) async fn serve(entry: Entry, served: impl Future<Output = Response<Body>>) -> Response<Body> {
    let response = entry.scope(served).await;
    match response.status() {
        status if !entry.is_recorded() && status != StatusCode::UNAUTHORIZED => {}
        status if status.is_success() => entry.end(Verdict::Ok),
        status if status.is_server_error() => entry.end(Verdict::Unknown(status.to_string())),
        status => entry.end(Verdict::Refused(status.to_string())),
    }
    response
}
