//! URLs as etcd accepts them: a scheme, a host and a port, without a path.

use crate::ParseError;
use std::fmt;

/// One URL of a listener or a member. As in etcd, URLs are compared and ordered by their text.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Url {
    scheme: &'static str,
    /// Host and port, or a path for unix sockets.
    authority: String,
}

const SCHEMES: [&str; 4] = ["http", "https", "unix", "unixs"];

impl Url {
    /// Parses one URL. Errors use etcd's messages.
    pub fn parse(text: &str) -> Result<Url, ParseError> {
        let text = text.trim();
        let scheme_wrong = || ParseError(format!("URL scheme must be http, https, unix, or unixs: {text}"));
        // Go also accepts `unix:/path`, without `//`.
        if let Some((scheme, path)) = text.split_once(':')
            && let Some(scheme) = SCHEMES.into_iter().find(|known| known.starts_with("unix") && *known == scheme)
            && path.starts_with('/')
            && !path.starts_with("//")
        {
            return Ok(Url { scheme, authority: path.to_owned() });
        }
        let Some((scheme, rest)) = text.split_once("://") else {
            let before_colon = text.split(':').next().unwrap_or("");
            return Err(match before_colon.bytes().next() {
                _ if !text.contains(':') => scheme_wrong(),
                None => ParseError(format!("parse {text:?}: missing protocol scheme")),
                Some(first) if !first.is_ascii_alphabetic() => {
                    ParseError(format!("parse {text:?}: first path segment in URL cannot contain colon"))
                }
                Some(_) => scheme_wrong(),
            });
        };
        let lower = scheme.to_ascii_lowercase();
        let Some(scheme) = SCHEMES.into_iter().find(|known| *known == lower) else {
            return Err(scheme_wrong());
        };
        if scheme.starts_with("unix") {
            // Go validates the first segment as a host, although etcd uses it as part of the path.
            let host = rest.split('/').next().unwrap_or_default();
            check_host_characters(text, host)?;
            if let Some((_, port)) = host.rsplit_once(':') {
                check_digits(text, port)?;
            }
            return match rest.is_empty() {
                true => Err(ParseError(format!("URL must have the path of a socket: {text}"))),
                false => Ok(Url { scheme, authority: rest.to_owned() }),
            };
        }
        let (authority, tail) = match rest.find(['/', '?', '#']) {
            Some(at) => rest.split_at(at),
            None => (rest, ""),
        };
        check_authority(text, authority)?;
        if !tail.is_empty() {
            return Err(ParseError(format!("URL must not contain a path: {text}")));
        }
        Ok(Url { scheme, authority: authority.to_owned() })
    }

    /// `http`, `https`, `unix` or `unixs`.
    pub fn scheme(&self) -> &'static str {
        self.scheme
    }

    /// Whether connections are encrypted.
    pub fn is_secure(&self) -> bool {
        matches!(self.scheme, "https" | "unixs")
    }

    /// Whether it names a unix socket.
    pub fn is_unix(&self) -> bool {
        self.scheme.starts_with("unix")
    }

    /// `host:port` as written, or the path of a unix socket.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// The host without brackets; empty for a unix socket.
    pub fn host(&self) -> &str {
        split_host_port(&self.authority).map_or("", |(host, _)| host)
    }

    /// The port; empty for a unix socket.
    pub fn port(&self) -> &str {
        split_host_port(&self.authority).map_or("", |(_, port)| port)
    }

    /// Whether both URLs name the same port or socket, with or without TLS.
    pub fn has_same_address(&self, other: &Url) -> bool {
        (self.is_unix(), &self.authority) == (other.is_unix(), &other.authority)
    }

    /// Checks that the URL can be bound: a listener needs an IP address or `localhost`, not a domain name.
    pub fn check_listen(&self) -> Result<(), ParseError> {
        let host = self.host();
        if self.is_unix() || host == "localhost" || host.parse::<std::net::IpAddr>().is_ok() {
            return Ok(());
        }
        Err(ParseError(format!("expected IP in URL for binding ({self})")))
    }

    /// Checks that the URL can be advertised.
    pub fn check_advertise(&self) -> Result<(), ParseError> {
        if self.is_unix() || !self.host().is_empty() {
            return Ok(());
        }
        Err(ParseError(format!("unexpected empty host ({self})")))
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, self.authority)
    }
}

/// Parses comma-separated URLs, then sorts and deduplicates them.
pub fn parse_list(text: &str) -> Result<Vec<Url>, ParseError> {
    let mut urls = text.split(',').map(Url::parse).collect::<Result<Vec<_>, _>>()?;
    urls.sort();
    urls.dedup();
    Ok(urls)
}

fn check_host_characters(text: &str, authority: &str) -> Result<(), ParseError> {
    let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
    match host.chars().find(|letter| *letter == ' ' || "\"<>\\^`{|}".contains(*letter)) {
        Some(letter) => Err(ParseError(format!("parse {text:?}: invalid character \"{letter}\" in host name"))),
        None => Ok(()),
    }
}

fn check_digits(text: &str, port: &str) -> Result<(), ParseError> {
    match port.bytes().all(|letter| letter.is_ascii_digit()) {
        true => Ok(()),
        false => Err(ParseError(format!("parse {text:?}: invalid port \":{port}\" after host"))),
    }
}

fn check_authority(text: &str, authority: &str) -> Result<(), ParseError> {
    check_host_characters(text, authority)?;
    let Some((_, port)) = split_host_port(authority) else {
        return Err(ParseError(format!("URL address does not have the form \"host:port\": {text}")));
    };
    check_digits(text, port)?;
    if port.is_empty() || port.parse::<u16>().is_err() {
        return Err(ParseError(format!("invalid port {port:?} (expected 0 to 65535): {text}")));
    }
    Ok(())
}

/// Go's SplitHostPort: splits at the last colon. A host with colons must be in brackets.
fn split_host_port(authority: &str) -> Option<(&str, &str)> {
    if let Some(rest) = authority.strip_prefix('[') {
        let (host, port) = rest.split_once("]:")?;
        return Some((host, port));
    }
    let (host, port) = authority.rsplit_once(':')?;
    (!host.contains(':')).then_some((host, port))
}

/// Formats each URL.
pub fn to_strings(urls: &[Url]) -> Vec<String> {
    urls.iter().map(Url::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn good_urls_keep_their_text() {
        for text in ["http://localhost:2379", "https://10.0.0.1:1", "http://[::1]:2380", "unix://localhost:27994"] {
            assert_eq!(Url::parse(text).unwrap().to_string(), text);
        }
        let url = Url::parse(" http://[::1]:2380 ").unwrap();
        assert_eq!((url.host(), url.port(), url.scheme()), ("::1", "2380", "http"));
        for (text, path) in [
            ("unix://localhost:27994", "localhost:27994"),
            ("unixs://etcd.sock", "etcd.sock"),
            ("unix:///run/etcd/a.sock", "/run/etcd/a.sock"),
            ("unix:/run/a.sock", "/run/a.sock"),
        ] {
            let url = Url::parse(text).unwrap();
            assert_eq!((url.authority(), url.is_unix()), (path, true), "{text}");
        }
    }

    #[test]
    fn invalid_urls_are_rejected_with_etcds_messages() {
        let cases = [
            ("", "URL scheme must be http, https, unix, or unixs: "),
            ("ftp://1.2.3.4:5", "URL scheme must be http, https, unix, or unixs: ftp://1.2.3.4:5"),
            ("localhost:2380", "URL scheme must be http, https, unix, or unixs: localhost:2380"),
            ("1.2.3.4:5", "parse \"1.2.3.4:5\": first path segment in URL cannot contain colon"),
            ("http://127.0.0.1", "URL address does not have the form \"host:port\": http://127.0.0.1"),
            ("http://127.0.0.1:1/foo", "URL must not contain a path: http://127.0.0.1:1/foo"),
            ("http://bla bla:3", "parse \"http://bla bla:3\": invalid character \" \" in host name"),
            ("http://bla:x", "parse \"http://bla:x\": invalid port \":x\" after host"),
            ("unix://foo:bar", "parse \"unix://foo:bar\": invalid port \":bar\" after host"),
            ("unix://a b", "parse \"unix://a b\": invalid character \" \" in host name"),
            ("unix://", "URL must have the path of a socket: unix://"),
            ("http://bla:99999", "invalid port \"99999\" (expected 0 to 65535): http://bla:99999"),
        ];
        for (text, reason) in cases {
            assert_eq!(Url::parse(text).unwrap_err().to_string(), reason);
        }
    }

    #[test]
    fn lists_are_sorted_and_deduplicated() {
        let urls = parse_list("http://b:1,http://a:1,http://b:1").unwrap();
        assert_eq!(urls.iter().map(Url::to_string).collect::<Vec<_>>(), ["http://a:1", "http://b:1"]);
    }

    #[test]
    fn listening_needs_an_address_and_advertising_a_host() {
        assert!(Url::parse("http://localhost:1").unwrap().check_listen().is_ok());
        assert!(Url::parse("http://[::]:1").unwrap().check_listen().is_ok());
        let name = Url::parse("http://foo.bar:2380").unwrap();
        assert_eq!(
            name.check_listen().unwrap_err().to_string(),
            "expected IP in URL for binding (http://foo.bar:2380)"
        );
        assert!(name.check_advertise().is_ok());
        assert!(Url::parse("http://:2380").unwrap().check_advertise().is_err());
    }
}
