//! Resolves host names. The product calls the system's resolver only here, so that lookups work in an empty image.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::sync::Once;

const HOSTS: &str = "/etc/hosts";
const LOCALHOST: &str = "localhost";
/// Parts of the C library's messages for a name without an address. The standard library does not pass on their codes.
const NO_SUCH_HOST: [&str; 3] = ["not known", "No address associated", "does not resolve"];

/// The addresses of `host:port`. Blocks until DNS has responded.
///
/// # Errors
/// If the text is malformed, or the name has no address.
pub fn resolve(authority: &str) -> io::Result<Vec<SocketAddr>> {
    static CONFIGURE: Once = Once::new();
    CONFIGURE.call_once(crate::system::configure_resolver);
    if let Some((host, port)) = authority.rsplit_once(':')
        && let Ok(port) = port.parse()
    {
        let addresses = unknown_to_libc(read_hosts(), host);
        if !addresses.is_empty() {
            return Ok(addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect());
        }
    }
    Ok(authority.to_socket_addrs()?.collect())
}

/// Whether [`resolve`] has failed because the name has no address, and not because DNS has failed.
pub fn is_unknown_host(error: &io::Error) -> bool {
    let message = error.to_string();
    NO_SUCH_HOST.iter().any(|text| message.contains(text))
}

/// The addresses of a local name for which the C library would ask DNS. These are an unlisted `localhost` (RFC 6761),
/// and names that differ from an entry by a final dot, which Go ignores.
fn unknown_to_libc(hosts: Vec<(IpAddr, String)>, host: &str) -> Vec<IpAddr> {
    if hosts.iter().any(|(_, name)| name.eq_ignore_ascii_case(host)) {
        return Vec::new();
    }
    let matches = |name: &str| without_final_dot(name).eq_ignore_ascii_case(without_final_dot(host));
    with_localhost(hosts).into_iter().filter(|(_, name)| matches(name)).map(|(address, _)| address).collect()
}

fn without_final_dot(name: &str) -> &str {
    name.strip_suffix('.').unwrap_or(name)
}

/// Each address and name in `/etc/hosts`. `localhost` is 127.0.0.1 unless the file lists it.
pub fn hosts() -> Vec<(IpAddr, String)> {
    with_localhost(read_hosts())
}

fn with_localhost(mut hosts: Vec<(IpAddr, String)>) -> Vec<(IpAddr, String)> {
    if !hosts.iter().any(|(_, name)| name.eq_ignore_ascii_case(LOCALHOST)) {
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

    #[test]
    fn a_final_dot_is_ignored_in_the_name_and_in_the_file() {
        let hosts = parse_hosts("10.0.0.1 a.example\n::2 a.example\n10.0.0.2 b.example.\n");
        let found = |host| format!("{:?}", unknown_to_libc(hosts.clone(), host));
        assert_eq!(found("A.example."), "[10.0.0.1, ::2]");
        assert_eq!(found("b.example"), "[10.0.0.2]");
        assert_eq!(found("localhost"), "[127.0.0.1]");
        assert_eq!(found("localhost."), "[127.0.0.1]");
        for host in ["a.example", "b.example.", "a.example..", "c.example."] {
            assert_eq!(found(host), "[]", "{host}");
        }
    }
}
