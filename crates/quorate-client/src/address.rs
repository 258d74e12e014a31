//! Parsing of endpoints: the socket address, and whether TLS is required.

use std::path::PathBuf;

use crate::error::{Error, Result};

/// A parsed endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) location: Location,
    /// Whether to use TLS, or `None` if the scheme does not specify it.
    pub(crate) is_tls: Option<bool>,
}

/// The socket to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Location {
    /// Host and port.
    Tcp(String),
    /// The path of a Unix socket.
    Unix(PathBuf),
    /// See [`syntax::endpoint::PARENT`].
    Parent(String),
}

impl Address {
    /// Parses an endpoint. Scheme and path are optional.
    pub(crate) fn of(endpoint: &str) -> Result<Address> {
        let bad = |why: &str| Error::bad_endpoint(endpoint, why);
        if endpoint.is_empty() {
            return Err(bad("it is empty"));
        }
        if let Some(name) = endpoint.strip_prefix(syntax::endpoint::PARENT) {
            return Ok(Address { location: Location::Parent(name.to_owned()), is_tls: Some(false) });
        }
        let parts = syntax::endpoint::split(endpoint);
        let location = match (parts.scheme, parts.address) {
            (_, "") if parts.is_unix() => return Err(bad("it has no path")),
            (_, path) if parts.is_unix() => Location::Unix(path.into()),
            (Some(scheme), _) if parts.is_tls().is_none() => return Err(bad(&format!("unknown scheme {scheme:?}"))),
            (_, "") => return Err(bad("it has no host")),
            _ if !parts.has_port() => return Err(bad("it has no port")),
            (_, host) if host.rsplit(':').next().is_some_and(|port| port.parse::<u16>().is_err()) => {
                return Err(bad("its port is not a number up to 65535"));
            }
            // As in Go, a port alone is on this machine.
            (_, port) if port.starts_with(':') => Location::Tcp(format!("localhost{port}")),
            // In a URL, `%25` precedes the zone of an IPv6 address.
            (_, host) => Location::Tcp(host.replacen("%25", "%", 1)),
        };
        Ok(Address { location, is_tls: parts.is_tls() })
    }

    /// The `:authority` of requests. For a Unix socket it is the file name, as in etcd's client.
    pub(crate) fn authority(&self) -> String {
        match &self.location {
            Location::Tcp(host) | Location::Parent(host) => host.clone(),
            Location::Unix(path) => path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        }
    }

    /// The name that the server's certificate must match: the authority without the port.
    pub(crate) fn host(&self) -> String {
        let authority = self.authority();
        match authority.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => host.to_owned(),
            _ => authority,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The HTTP library would connect to port 80.
    #[test]
    fn a_port_that_is_no_number_is_refused() {
        for endpoint in ["host:99999", "http://host:2379x", "[::1]:", "host:-1"] {
            assert!(Address::of(endpoint).unwrap_err().to_string().contains("its port is not a number"), "{endpoint}");
        }
    }

    /// The authorities are those that etcd's client sends (3.7.4).
    #[test]
    fn endpoints_are_parsed_as_in_etcds_client() {
        let (open, plain, secure) = (None, Some(false), Some(true));
        for (endpoint, location, is_tls, authority, host) in [
            ("127.0.0.1:2379", "127.0.0.1:2379", open, "127.0.0.1:2379", "127.0.0.1"),
            ("http://host:1/", "host:1", plain, "host:1", "host"),
            ("HTTPS://host:1", "host:1", secure, "host:1", "host"),
            ("https://user:word@host:1?a=b", "host:1", secure, "host:1", "host"),
            (":2379", "localhost:2379", open, "localhost:2379", "localhost"),
            ("[::1]:2379", "[::1]:2379", open, "[::1]:2379", "[::1]"),
            ("unix:///run/etcd.sock", "/run/etcd.sock", open, "etcd.sock", "etcd.sock"),
            ("unix:/run/etcd.sock", "/run/etcd.sock", open, "etcd.sock", "etcd.sock"),
            ("unix://etcd.sock", "etcd.sock", open, "etcd.sock", "etcd.sock"),
            ("unix:etcd.sock", "etcd.sock", open, "etcd.sock", "etcd.sock"),
            ("unixs:run/localhost:1", "run/localhost:1", secure, "localhost:1", "localhost"),
            ("unixs:///run/localhost:1", "/run/localhost:1", secure, "localhost:1", "localhost"),
        ] {
            let address = Address::of(endpoint).unwrap();
            let found = match &address.location {
                Location::Tcp(host) | Location::Parent(host) => host.clone(),
                Location::Unix(path) => path.display().to_string(),
            };
            assert_eq!(matches!(address.location, Location::Unix(_)), endpoint.starts_with("unix"), "{endpoint}");
            assert_eq!((&*found, address.is_tls), (location, is_tls), "{endpoint}");
            assert_eq!((&*address.authority(), &*address.host()), (authority, host), "{endpoint}");
        }
    }

    #[test]
    fn errors_give_the_reason() {
        let refusal = |endpoint| Address::of(endpoint).unwrap_err().to_string();
        assert_eq!(refusal(""), "bad endpoint \"\": it is empty");
        assert_eq!(refusal("unixs://"), "bad endpoint \"unixs://\": it has no path");
        assert_eq!(refusal("ftp://h"), "bad endpoint \"ftp://h\": unknown scheme \"ftp\"");
        assert_eq!(refusal("https://"), "bad endpoint \"https://\": it has no host");
        assert_eq!(refusal("127.0.0.1"), "bad endpoint \"127.0.0.1\": it has no port");
        assert_eq!(refusal("http://[::1]/"), "bad endpoint \"http://[::1]/\": it has no port");
    }
}
