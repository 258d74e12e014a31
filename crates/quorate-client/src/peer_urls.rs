//! Validation of peer URLs.
//!
//! etcd's client rejects invalid URLs before sending a request. The messages are those of its `types.NewURLs` and of
//! Go's `net/url`. [`syntax::Url`] is stricter: it also refuses a query, and a port above 65535.

use syntax::endpoint::{Parts, split};

use crate::error::{Error, Result};

/// Rejects invalid peer URLs.
pub(crate) fn check(urls: &[String]) -> Result<()> {
    if urls.is_empty() {
        return Err(Error::bad_argument("no valid URLs given"));
    }
    urls.iter().try_for_each(|url| check_one(url.trim()).map_err(Error::bad_argument))
}

fn check_one(url: &str) -> std::result::Result<(), String> {
    let parse_error = |why: &str| Err(format!("parse {url:?}: {why}"));
    let (scheme, rest) = match url.split_once(':') {
        Some(("", _)) => return parse_error("missing protocol scheme"),
        Some((scheme, rest)) if is_scheme(scheme) => (scheme.to_ascii_lowercase(), rest),
        Some((first, _)) if !first.contains('/') => {
            return parse_error("first path segment in URL cannot contain colon");
        }
        _ => (String::new(), url),
    };
    match scheme.as_str() {
        "unix" | "unixs" => return Ok(()),
        "http" | "https" => {}
        _ => return Err(format!("URL scheme must be http, https, unix, or unixs: {url}")),
    }
    let bad_address = || Err(format!("URL address does not have the form \"host:port\": {url}"));
    if !rest.starts_with("//") {
        return bad_address();
    }
    let Parts { address: host, path, .. } = split(url);
    let (name, port) = match host.strip_prefix('[') {
        None => host.rsplit_once(':').unwrap_or((host, "none")),
        Some(inside) => match inside.split_once(']') {
            None => return parse_error("missing ']' in host"),
            Some((name, "")) => (name, "none"),
            Some((name, port)) => (name, port.strip_prefix(':').unwrap_or(port)),
        },
    };
    if port == "none" || (name.contains(':') && !host.starts_with('[')) {
        return bad_address();
    }
    if !port.bytes().all(|byte| byte.is_ascii_digit()) {
        return parse_error(&format!("invalid port {:?} after host", format!(":{port}")));
    }
    match path.starts_with('/') {
        true => Err(format!("URL must not contain a path: {url}")),
        false => Ok(()),
    }
}

/// RFC 3986, section 3.1.
fn is_scheme(text: &str) -> bool {
    let rest = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte);
    text.starts_with(|first: char| first.is_ascii_alphabetic()) && text.bytes().all(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_peer_urls_are_accepted() {
        for url in [
            "http://10.0.0.1:2380",
            " HTTPS://host:2380 ",
            "http://[::1]:2380",
            "http://a:b@host:1",
            "unix://localhost:1",
            "unixs:/run/peer.sock",
        ] {
            assert_eq!(check(&[url.to_owned()]), Ok(()), "{url}");
        }
    }

    /// The messages of etcdctl 3.7.4; `crates/testing/e2e/tests/tools/etcdctl/changes.rs` compares them.
    #[test]
    fn errors_match_etcds_client() {
        let refusal = |url: &str| check(&[url.to_owned()]).unwrap_err().to_string();
        assert_eq!(check(&[]).unwrap_err().to_string(), "no valid URLs given");
        for (url, text) in [
            ("", "URL scheme must be http, https, unix, or unixs: "),
            ("host", "URL scheme must be http, https, unix, or unixs: host"),
            ("host:2380", "URL scheme must be http, https, unix, or unixs: host:2380"),
            ("10.0.0.1:2380", "parse \"10.0.0.1:2380\": first path segment in URL cannot contain colon"),
            (":2380", "parse \":2380\": missing protocol scheme"),
            ("http://host", "URL address does not have the form \"host:port\": http://host"),
            ("http://[::1]", "URL address does not have the form \"host:port\": http://[::1]"),
            ("http://[::1", "parse \"http://[::1\": missing ']' in host"),
            ("http://host:x", "parse \"http://host:x\": invalid port \":x\" after host"),
            ("http://host:1/", "URL must not contain a path: http://host:1/"),
            ("http://host:1/a", "URL must not contain a path: http://host:1/a"),
        ] {
            assert_eq!(refusal(url), text);
        }
    }
}
