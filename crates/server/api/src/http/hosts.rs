//! Checks the host name of requests without TLS (`--host-whitelist`), to prevent DNS rebinding attacks.

use bytes::Bytes;
use http::header::HOST;
use http::request::Parts;
use http::{Response, StatusCode};
use net::page::error;

/// Returns an error response if the host is not listed. An empty list allows every host.
pub(super) fn refuse(allowed: &[String], head: &Parts) -> Option<Response<Bytes>> {
    if allowed.is_empty() {
        return None;
    }
    let authority = head.uri.authority().map(|authority| authority.as_str().as_bytes());
    let authority = authority.or_else(|| head.headers.get(HOST).map(|host| host.as_bytes())).unwrap_or_default();
    let authority = String::from_utf8_lossy(authority);
    let host = without_port(&authority);
    if allowed.iter().any(|name| name == host) {
        return None;
    }
    tracing::warn!(host, "rejecting HTTP request to prevent DNS rebinding attacks");
    Some(error(StatusCode::MISDIRECTED_REQUEST, &message(host)))
}

/// Turns `[::1]:2379` into `::1`. A host without a port is unchanged.
fn without_port(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, _)) if host.starts_with('[') && host.ends_with(']') => &host[1..host.len() - 1],
        Some((host, _)) if !host.contains([':', '[', ']']) => host,
        _ => authority,
    }
}

/// etcd's error message.
fn message(host: &str) -> String {
    format!(
        "
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist {host:?}

This requirement has been added to help prevent \"DNS Rebinding\" attacks (CVE-2018-5702).
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    #[test]
    fn hosts_are_compared_without_their_port() {
        let allowed = ["localhost".to_owned(), "::1".to_owned()];
        let status = |host: &str| {
            let head = Request::get("/health").header(HOST, host).body(()).unwrap().into_parts().0;
            refuse(&allowed, &head).map(|response| response.status().as_u16())
        };
        for good in ["localhost", "localhost:2379", "[::1]:2379"] {
            assert_eq!(status(good), None, "{good}");
        }
        for bad in ["example.com", "localhost.example.com:2379", "", "[::1]"] {
            assert_eq!(status(bad), Some(421), "{bad}");
        }
    }

    #[test]
    fn an_empty_list_allows_all_hosts() {
        let head = Request::get("/health").body(()).unwrap().into_parts().0;
        assert!(refuse(&[], &head).is_none());
    }
}
