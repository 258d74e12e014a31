//! Finds this machine's default address in the kernel's routing tables.

use std::net::{IpAddr, Ipv4Addr};

/// An address of the default route's interface. `read` returns the content of a file.
pub fn default_address(read: impl Fn(&str) -> Option<Vec<u8>>) -> Option<IpAddr> {
    let text = |path| String::from_utf8(read(path)?).ok();
    choose(&text("/proc/net/route")?, &text("/proc/net/fib_trie")?).map(IpAddr::V4)
}

/// Whether [`default_address`] reads this file.
pub fn is_routing_table(path: &str) -> bool {
    path.starts_with("/proc/net/")
}

fn choose(routes: &str, addresses: &str) -> Option<Ipv4Addr> {
    let routes: Vec<Route> = routes.lines().skip(1).filter_map(Route::parse).collect();
    let default = routes.iter().filter(|route| route.mask == 0).min_by_key(|route| route.metric)?;
    let networks: Vec<&Route> =
        routes.iter().filter(|route| route.interface == default.interface && route.mask != 0).collect();
    let own: Vec<Ipv4Addr> = local(addresses);
    let is_in_network = |address: &&Ipv4Addr| {
        let bits = u32::from_ne_bytes(address.octets());
        networks.iter().any(|route| bits & route.mask == route.destination)
    };
    // An interface with a single address has no network of its own.
    own.iter().find(is_in_network).or_else(|| own.first()).copied()
}

/// A line of /proc/net/route. Addresses are network-order bytes read as native integers.
struct Route<'a> {
    interface: &'a str,
    destination: u32,
    metric: u32,
    mask: u32,
}

impl Route<'_> {
    fn parse(line: &str) -> Option<Route<'_>> {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [interface, destination, _, _, _, _, metric, mask, ..] = columns[..] else { return None };
        let address = |text| u32::from_str_radix(text, 16).ok();
        Some(Route {
            interface,
            destination: address(destination)?,
            metric: metric.parse().ok()?,
            mask: address(mask)?,
        })
    }
}

/// The non-loopback local addresses in /proc/net/fib_trie. Each address is followed by a line with its type.
fn local(tries: &str) -> Vec<Ipv4Addr> {
    let lines: Vec<&str> = tries.lines().map(str::trim).collect();
    let own = lines.windows(2).filter(|pair| pair[1] == "/32 host LOCAL");
    let addresses = own.filter_map(|pair| pair[0].strip_prefix("|-- ")?.parse::<Ipv4Addr>().ok());
    addresses.filter(|address| !address.is_loopback()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTES: &str = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
        eth1\t0000A8C0\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n\
        eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n\
        eth0\t0000000A\t00000000\t0001\t0\t0\t100\t00FFFFFF\t0\t0\t0\n";
    const ADDRESSES: &str = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 127.0.0.1\n        /32 host LOCAL\n     \
        |-- 192.168.1.2\n        /32 host LOCAL\n     |-- 10.0.0.0\n        /24 link UNICAST\n     \
        |-- 10.0.0.7\n        /32 host LOCAL\n     |-- 10.0.0.255\n        /32 link BROADCAST\n";

    #[test]
    fn the_default_route_selects_the_address() {
        assert_eq!(choose(ROUTES, ADDRESSES), Some(Ipv4Addr::new(10, 0, 0, 7)));
        let single = ROUTES.replace("0000000A\t00000000", "01FEA9A9\t00000000");
        assert_eq!(choose(&single, ADDRESSES), Some(Ipv4Addr::new(192, 168, 1, 2)), "any but loopback");
        assert_eq!(choose("", ADDRESSES), None, "without a default route");
        assert_eq!(choose(ROUTES, ""), None);
    }
}
