//! Splits an address that is dialled. Nothing is refused here; [`Url`](crate::Url) validates the URLs of a member.

/// Precedes the name of an abstract unix socket at which the parent process listens. Only a member's archiver uses it.
pub const PARENT: &str = "parent://";

/// The parts of `[scheme://][user@]host[:port][/path]`, `unix:path` or `unixs:path`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parts<'a> {
    /// The scheme as written.
    pub scheme: Option<&'a str>,
    /// Host and port, or the path of a unix socket.
    pub address: &'a str,
    /// What follows host and port, if it begins with a slash.
    pub path: &'a str,
}

/// Splits an endpoint.
pub fn split(endpoint: &str) -> Parts<'_> {
    if let Some((scheme @ ("unix" | "unixs"), socket)) = endpoint.split_once(':') {
        return Parts { scheme: Some(scheme), address: socket.strip_prefix("//").unwrap_or(socket), path: "" };
    }
    let (scheme, rest) = endpoint.split_once("://").map_or((None, endpoint), |(scheme, rest)| (Some(scheme), rest));
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let address = authority.rsplit('@').next().unwrap_or_default();
    Parts { scheme, address, path: if tail.starts_with('/') { tail } else { "" } }
}

/// Whether a client would lose TLS at `url`: one of its `given` endpoints has TLS, and `url` has none and is not among
/// them. `is_tls_default` applies where the scheme does not decide.
pub fn is_downgrade(given: &[impl AsRef<str>], url: &str, is_tls_default: bool) -> bool {
    let is_tls = |url: &str| split(url).is_tls().unwrap_or(is_tls_default);
    !is_tls(url) && given.iter().any(|it| is_tls(it.as_ref())) && given.iter().all(|it| it.as_ref() != url)
}

impl Parts<'_> {
    /// Whether the address is that of a unix socket.
    pub fn is_unix(&self) -> bool {
        matches!(self.scheme, Some("unix" | "unixs"))
    }

    /// Whether to use TLS, if the scheme specifies it. As in etcd's client, `unix` does not.
    pub fn is_tls(&self) -> Option<bool> {
        // Schemes are case-insensitive (RFC 3986, section 3.1).
        match self.scheme? {
            scheme if scheme == "unixs" || scheme.eq_ignore_ascii_case("https") => Some(true),
            scheme => scheme.eq_ignore_ascii_case("http").then_some(false),
        }
    }

    /// Whether the address has a colon outside the brackets of an IPv6 address.
    pub fn has_port(&self) -> bool {
        self.address.rsplit(']').next().is_some_and(|end| end.contains(':'))
    }
}
