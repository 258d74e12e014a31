//! Resolves host names. The product calls the system's resolver only here, so that lookups work in an empty image.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::sync::Once;

const HOSTS: &str = "/etc/hosts";
const LOCALHOST: &str = "localhost";

/// The addresses of `host:port`. Blocks until DNS has responded.
///
/// # Errors
/// If the text is malformed, or the name has no address.
pub fn resolve(authority: &str) -> io::Result<Vec<SocketAddr>> {
    static CONFIGURE: Once = Once::new();
    CONFIGURE.call_once(crate::system::configure_resolver);
    // RFC 6761: DNS is not asked for this name.
    if let Some((host, port)) = authority.rsplit_once(':')
        && is_localhost(host)
        && let Ok(port) = port.parse()
        && !has_localhost(&read_hosts())
    {
        return Ok(vec![SocketAddr::from((Ipv4Addr::LOCALHOST, port))]);
    }
    Ok(authority.to_socket_addrs()?.collect())
}

/// Each address and name in `/etc/hosts`. `localhost` is 127.0.0.1 unless the file lists it.
pub fn hosts() -> Vec<(IpAddr, String)> {
    with_localhost(read_hosts())
}

fn with_localhost(mut hosts: Vec<(IpAddr, String)>) -> Vec<(IpAddr, String)> {
    if !has_localhost(&hosts) {
        hosts.push((Ipv4Addr::LOCALHOST.into(), LOCALHOST.to_owned()));
    }
    hosts
}

fn read_hosts() -> Vec<(IpAddr, String)> {
    parse_hosts(&String::from_utf8_lossy(&std::fs::read(HOSTS).unwrap_or_default()))
}

fn parse_hosts(text: &str) -> Vec<(IpAddr, String)> {
    let mut hosts = Vec::new();
    for line in text.lines() {
        let mut fields = line.split('#').next().unwrap_or_default().split_whitespace();
        if let Some(address) = fields.next().and_then(|field| field.parse::<IpAddr>().ok()) {
            hosts.extend(fields.map(|name| (address.to_canonical(), name.to_owned())));
        }
    }
    hosts
}

fn has_localhost(hosts: &[(IpAddr, String)]) -> bool {
    hosts.iter().any(|(_, name)| is_localhost(name))
}

fn is_localhost(name: &str) -> bool {
    name.eq_ignore_ascii_case(LOCALHOST)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(text: &str) -> Vec<String> {
        with_localhost(parse_hosts(text)).iter().map(|(address, name)| format!("{address} {name}")).collect()
    }

    #[test]
    fn localhost_is_added_unless_the_file_lists_it() {
        assert_eq!(entries(""), ["127.0.0.1 localhost"]);
        assert_eq!(entries("# 127.0.0.2 localhost\nlocalhost\n"), ["127.0.0.1 localhost"]);
        assert_eq!(entries("::1\tLocalhost\r\n"), ["::1 Localhost"]);
    }

    #[test]
    fn a_line_has_any_number_of_names() {
        assert_eq!(entries("::ffff:10.0.0.1 a b # c"), ["10.0.0.1 a", "10.0.0.1 b", "127.0.0.1 localhost"]);
    }
}
