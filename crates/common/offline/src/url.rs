//! Peer URLs, as `etcdutl` parses them.

use std::fmt;

const SCHEMES: [&str; 4] = ["http", "https", "unix", "unixs"];

/// A scheme, and a host with a port or the path of a socket. Ordered by its text.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Url {
    scheme: &'static str,
    authority: String,
}

impl Url {
    /// Parses a URL. Error messages match etcd's.
    pub fn parse(text: &str) -> Result<Url, String> {
        let text = text.trim();
        let unknown = || format!("URL scheme must be http, https, unix, or unixs: {text}");
        let Some((scheme, rest)) = text.split_once("://") else {
            let starts_with_digit = text.starts_with(|first: char| first.is_ascii_digit());
            return Err(match text.split_once(':') {
                Some(("", _)) => format!("parse {text:?}: missing protocol scheme"),
                Some(_) if starts_with_digit => {
                    format!("parse {text:?}: first path segment in URL cannot contain colon")
                }
                _ => unknown(),
            });
        };
        let lower = scheme.to_ascii_lowercase();
        let scheme = SCHEMES.into_iter().find(|known| *known == lower).ok_or_else(unknown)?;
        if scheme.starts_with("unix") {
            return Ok(Url { scheme, authority: rest.to_owned() });
        }
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let port = authority.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
        let Some((_, port)) = port else {
            return Err(format!("URL address does not have the form \"host:port\": {text}"));
        };
        if !port.bytes().all(|letter| letter.is_ascii_digit()) {
            return Err(format!("parse {text:?}: invalid port \":{port}\" after host"));
        }
        if !path.is_empty() {
            return Err(format!("URL must not contain a path: {text}"));
        }
        Ok(Url { scheme, authority: authority.to_owned() })
    }

    /// Parses and sorts URLs.
    pub fn parse_all<'a>(texts: impl Iterator<Item = &'a str>) -> Result<Vec<Url>, String> {
        let mut urls = texts.map(Url::parse).collect::<Result<Vec<Url>, String>>()?;
        urls.sort();
        Ok(urls)
    }

    /// The URL with its host name resolved if possible, so that equivalent URLs compare equal. As in etcd, `localhost`
    /// is not resolved.
    pub fn resolved(&self) -> String {
        use std::net::ToSocketAddrs;
        let address = match self.scheme.starts_with("unix") || self.authority.starts_with("localhost:") {
            true => None,
            false => self.authority.to_socket_addrs().ok().and_then(|mut all| all.next()),
        };
        address.map_or_else(|| self.to_string(), |address| format!("{}://{address}", self.scheme))
    }
}

impl fmt::Display for Url {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}://{}", self.scheme, self.authority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_match_etcd() {
        for good in ["http://localhost:2380", "https://[::1]:2380", "unix:///run/a.sock"] {
            assert_eq!(Url::parse(good).unwrap().to_string(), good);
        }
        for (text, reason) in [
            ("", "URL scheme must be http, https, unix, or unixs: "),
            ("localhost:2380", "URL scheme must be http, https, unix, or unixs: localhost:2380"),
            ("http://localhost", "URL address does not have the form \"host:port\": http://localhost"),
            ("http://a:1/x", "URL must not contain a path: http://a:1/x"),
            ("1.2.3.4:5", "parse \"1.2.3.4:5\": first path segment in URL cannot contain colon"),
        ] {
            assert_eq!(Url::parse(text).unwrap_err(), reason);
        }
    }
}
