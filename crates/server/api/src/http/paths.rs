//! Path rewrites and redirects.

use http::Uri;
use syntax::go;

/// Whether the path belongs to API version 2, the gateway or gRPC, whose paths are `/package.Service/Method`.
pub(super) fn is_api(path: &str) -> bool {
    let is_grpc = path.split('/').nth(1).is_some_and(|service| service.contains('.'));
    is_grpc || path.starts_with("/v2/") || path.starts_with("/v3")
}

/// The gateway's paths in etcd 3.3 began with `/v3beta/`.
pub(super) fn rewrite_beta(uri: &mut Uri) {
    let Some(rest) = uri.path_and_query().and_then(|path| path.as_str().strip_prefix("/v3beta/")) else { return };
    if let Ok(rewritten) = format!("{}{rest}", gateway::PREFIX).parse() {
        *uri = rewritten;
    }
}

/// The target that Go's server would redirect to: the path without empty segments, `.` and `..`. A client whose
/// endpoint ends with a slash requests `//v3/kv/range`.
pub(super) fn cleaned(uri: &Uri) -> Option<String> {
    let path = uri.path();
    if path == gateway::PREFIX.trim_end_matches('/') {
        return Some(with_query(gateway::PREFIX, uri));
    }
    let clean = go::path::redirected(path.as_bytes())?;
    Some(with_query(&String::from_utf8_lossy(&clean), uri))
}

fn with_query(path: &str, uri: &Uri) -> String {
    match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_cleaned_as_in_go() {
        for (path, clean) in [
            ("/", None),
            ("/v3/kv/range", None),
            ("/v3/", None),
            ("//v3/kv/range?a=//", Some("/v3/kv/range?a=//")),
            ("/v3//kv//", Some("/v3/kv/")),
            ("/v3/./x/../kv/range", Some("/v3/kv/range")),
            ("/../..//", Some("/")),
            ("/v3", Some("/v3/")),
        ] {
            assert_eq!(cleaned(&path.parse().unwrap()).as_deref(), clean, "{path}");
        }
    }

    #[test]
    fn beta_paths_are_rewritten() {
        let mut uri: Uri = "/v3beta/kv/range?x".parse().unwrap();
        rewrite_beta(&mut uri);
        assert_eq!(uri, "/v3/kv/range?x");
    }
}
