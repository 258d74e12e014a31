//! `NAME=HOST[:PORT]`, and the checks that members can reach each other there.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use syntax::Url;

use crate::error::{Error, Result};

const CLIENT_PORT: u16 = 2379;
/// With the prefix of a member's certificate, this fits into a common name.
const NAME_BYTES_MAX: usize = 57;
const DNS_NAME_BYTES_MAX: usize = 253;
const DNS_LABEL_BYTES_MAX: usize = 63;

/// A member and its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// The name of the member, and of its folder.
    pub name: String,
    /// Where the other members and clients reach it.
    pub address: Address,
    /// The client port. The peer port is the next.
    pub(crate) port: u16,
    /// Whether the peer port and the client port have TLS.
    pub(crate) is_secure: [bool; 2],
}

/// The host in a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// An IPv4 address is never mapped to IPv6.
    Ip(IpAddr),
    /// In lower case, without a final dot.
    Name(String),
}

/// As in a URL.
impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Ip(IpAddr::V6(address)) => write!(out, "[{address}]"),
            Address::Ip(address) => address.fmt(out),
            Address::Name(name) => name.fmt(out),
        }
    }
}

impl Address {
    fn new(text: &str) -> Address {
        let name = || Address::Name(text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase());
        text.parse().map_or_else(|_| name(), |address: IpAddr| Address::Ip(address.to_canonical()))
    }

    fn is_same(&self, other: &Address) -> bool {
        self == other || (self.ip().is_some() && self.ip() == other.ip())
    }

    /// The address, if it is known without a look-up.
    fn ip(&self) -> Option<IpAddr> {
        match self {
            Address::Ip(address) => Some(*address),
            Address::Name(name) => (name == "localhost").then_some(Ipv4Addr::LOCALHOST.into()),
        }
    }

    /// Whether only its own machine can reach it.
    pub fn is_loopback(&self) -> bool {
        self.ip().is_some_and(|address| address.is_loopback())
    }

    /// Why other machines cannot use it.
    fn problem(&self) -> Option<&'static str> {
        let is_label = |label: &str| {
            (1..=DNS_LABEL_BYTES_MAX).contains(&label.len())
                && !label.starts_with('-')
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        match self {
            Address::Ip(address) if address.is_unspecified() => {
                Some("is a wildcard, to which no other host can connect")
            }
            Address::Ip(address) if address.is_multicast() || *address == Ipv4Addr::BROADCAST => {
                Some("is a multicast or broadcast address")
            }
            Address::Ip(IpAddr::V6(address)) if address.is_unicast_link_local() => {
                Some("is a link-local address, whose zone differs between hosts")
            }
            Address::Ip(_) => None,
            Address::Name(name) => {
                // No top-level domain begins with a digit, so this is a mistyped address.
                let is_number = name.bytes().all(|byte| byte.is_ascii_digit())
                    || name.rsplit_once('.').is_some_and(|(_, last)| last.starts_with(|it: char| it.is_ascii_digit()));
                let is_valid = name.len() <= DNS_NAME_BYTES_MAX && name.split('.').all(is_label) && !is_number;
                (!is_valid).then_some("is neither an IP address nor a host name")
            }
        }
    }
}

/// Checks the name of a member or a user. It also names a folder.
pub fn check_name(name: &str) -> Result<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let begins_well = name.starts_with(|letter: char| letter.is_ascii_alphanumeric());
    match begins_well && name.len() <= NAME_BYTES_MAX && name.bytes().all(is_allowed) {
        true => Ok(()),
        false => Err(Error::Argument(format!(
            "{name:?} cannot be a name: begin with a letter or digit, and use at most {NAME_BYTES_MAX} letters, \
             digits and -_."
        ))),
    }
}

/// The host in the first of these URLs, in the form in which `ssh` takes it.
pub fn address_in(urls: &str) -> Option<String> {
    let url = Url::parse(urls.split(',').next()?.trim()).ok().filter(|url| !url.is_unix())?;
    Some(url.host().to_ascii_lowercase())
}

/// Checks a further name or address of a host, and returns its form in a certificate.
pub fn certificate_name(text: &str) -> Result<String> {
    let bare = text.trim().trim_start_matches('[').trim_end_matches(']');
    match (Address::new(bare).problem(), tls::host_name(bare)) {
        (None, Some(name)) => Ok(name),
        (problem, _) => Err(Error::Argument(format!("{text:?} {}", problem.unwrap_or("is no name")))),
    }
}

impl Host {
    /// Parses `NAME=HOST[:PORT]`.
    pub fn parse(text: &str) -> Result<Host> {
        let (name, place) = text
            .split_once('=')
            .ok_or_else(|| Error::Argument(format!("{text:?} is not NAME=HOST, such as m1=10.0.0.1")))?;
        check_name(name)?;
        if name.eq_ignore_ascii_case("admin") {
            return Err(Error::Argument(format!(
                "{name} is the name of the operator's folder; give the member another"
            )));
        } else if place.contains(['=', ',']) {
            return Err(Error::Argument(format!("{text:?} is not one NAME=HOST; separate the members with spaces")));
        } else if place.contains('/') {
            return Err(Error::Argument(format!(
                "{name}: {place:?} is not a host; give a name or an address, without https:// or a path"
            )));
        }
        let (host, port) = match place.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            Some((host, "")) => (host, None),
            Some((host, rest)) => (host, Some(rest.strip_prefix(':').unwrap_or("?"))),
            None if place.matches(':').count() > 1 => (place, None),
            None => place.split_once(':').map_or((place, None), |(host, port)| (host, Some(port))),
        };
        let address = Address::new(host);
        if let Some(problem) = address.problem() {
            return Err(Error::Argument(format!(
                "{name}: {host:?} {problem}; give the address at which the other members reach it"
            )));
        }
        let port = port.map_or(Some(CLIENT_PORT), |port| port.parse().ok().filter(|port| (1..u16::MAX).contains(port)));
        let port = port.ok_or_else(|| {
            Error::Argument(format!("{name}: the port in {place:?} must be a number from 1 to 65534"))
        })?;
        Ok(Host { name: name.to_owned(), address, port, is_secure: [true; 2] })
    }

    /// Parses the members of a new cluster, and checks that they can be in one.
    pub fn parse_all(words: &[String]) -> Result<Vec<Host>> {
        let mut hosts: Vec<Host> = Vec::new();
        for word in words {
            let host = Host::parse(word)?;
            hosts
                .iter()
                .try_for_each(|other| host.check_beside(&other.name, &[other.client_url(), other.peer_url()]))?;
            hosts.push(host);
        }
        match hosts.is_empty() {
            true => Err(Error::Argument("give the members, such as m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3".to_owned())),
            false => Ok(hosts),
        }
    }

    /// Where clients reach it.
    pub fn client_url(&self) -> String {
        self.url(self.is_secure[1], self.port)
    }

    /// Where the other members reach it.
    pub fn peer_url(&self) -> String {
        self.url(self.is_secure[0], self.port + 1)
    }

    fn url(&self, is_secure: bool, port: u16) -> String {
        format!("{}://{}:{port}", if is_secure { "https" } else { "http" }, self.address)
    }

    /// The same ports at the address to listen on. etcd binds no name but `localhost`.
    pub(crate) fn listening(&self) -> Host {
        let address = if self.address.ip().is_some() { self.address.clone() } else { Address::new("0.0.0.0") };
        Host { address, ..self.clone() }
    }

    /// Checks that it can be in one cluster with the member `name` at `urls`.
    pub(crate) fn check_beside<'a>(&self, name: &str, urls: impl IntoIterator<Item = &'a String>) -> Result<()> {
        let own = &self.name;
        if own.eq_ignore_ascii_case(name) {
            return Err(Error::Argument(format!("the name {own} is used twice; each member needs its own")));
        }
        for url in urls.into_iter().flat_map(|url| Url::parse(url)).filter(|url| !url.is_unix()) {
            let address = Address::new(url.host());
            let is_same = address.is_same(&self.address);
            if is_same && url.port().parse().is_ok_and(|port| (self.port..=self.port + 1).contains(&port)) {
                return Err(Error::Argument(format!(
                    "{own} and {name} would both use {address}:{}; give another address, or a port that \
                     differs by 2 or more",
                    url.port()
                )));
            } else if address.is_loopback() != self.address.is_loopback() {
                return Err(Error::Argument(format!(
                    "of {own} at {} and {name} at {address}, only one has a loopback address, which other hosts cannot \
                     reach; use such addresses for all members or for none",
                    self.address
                )));
            }
        }
        Ok(())
    }

    /// Whether its installation would disturb the member with this URL. A host has one unit, whatever its ports are.
    pub(crate) fn displaces(&self, url: &str) -> bool {
        let Some(url) = Url::parse(url).ok().filter(|url| !url.is_unix()) else { return false };
        let has_port = url.port().parse().is_ok_and(|port| (self.port..=self.port + 1).contains(&port));
        Address::new(url.host()).is_same(&self.address) && (has_port || !self.address.is_loopback())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_both_kinds_of_addresses_become_urls() {
        for (text, peer, listen) in [
            ("a=10.0.0.1", "https://10.0.0.1:2380", "https://10.0.0.1:2379"),
            ("a=DB.test.:7000", "https://db.test:7001", "https://0.0.0.0:7000"),
            ("a=localhost:7000", "https://localhost:7001", "https://localhost:7000"),
            ("a=fd00:0::1", "https://[fd00::1]:2380", "https://[fd00::1]:2379"),
            ("a=[::1]:7000", "https://[::1]:7001", "https://[::1]:7000"),
            ("a=[::ffff:10.0.0.1]", "https://10.0.0.1:2380", "https://10.0.0.1:2379"),
        ] {
            let host = Host::parse(text).unwrap();
            assert_eq!([host.peer_url(), host.listening().client_url()], [peer, listen]);
        }
        for text in [
            "a=",
            "a=10.0.0.256",
            "a=10.1",
            "a=10.0.0.1O",
            "a=[::1]7",
            "a=[::1",
            "a=b:65535",
            "a=b:",
            "a=fe80::1%eth0",
            "..=b",
        ] {
            assert!(Host::parse(text).is_err(), "{text}");
        }
    }
}
