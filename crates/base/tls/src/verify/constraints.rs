//! Name constraints: the names that a CA may issue certificates for (RFC 5280, section 4.2.1.10).

use std::net::IpAddr;

use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};

use super::Unreadable;
use super::alt_names::{Names, ascii};
use super::refusal::truncated;

/// The permitted and excluded names of one CA.
#[derive(Clone, Debug, Default)]
pub(super) struct Constraints {
    permitted: Subtrees,
    excluded: Subtrees,
}

/// Sets of names by type. An empty list does not restrict its type.
#[derive(Clone, Debug, Default)]
struct Subtrees {
    dns: Vec<String>,
    ip: Vec<Network>,
    email: Vec<String>,
    uri: Vec<String>,
}

#[derive(Clone, Debug)]
struct Network {
    address: Vec<u8>,
    mask: Vec<u8>,
}

impl Constraints {
    /// Parses the constraints, whose encoding is `der`. The second value is false if they include a name type that
    /// neither Go nor this crate checks.
    pub fn read(constraints: &NameConstraints<'_>, der: &[u8]) -> Result<(Constraints, bool), Unreadable> {
        let lists = [&constraints.permitted_subtrees, &constraints.excluded_subtrees];
        // The parser silently drops a malformed list.
        let found = lists.iter().filter(|list| list.is_some()).count();
        if found == 0 || elements(der) != Some(found) {
            return Err(Unreadable::new("its name constraints are malformed"));
        }
        let [(permitted, all_permitted), (excluded, all_excluded)] =
            [Subtrees::read(lists[0].as_deref())?, Subtrees::read(lists[1].as_deref())?];
        Ok((Constraints { permitted, excluded }, all_permitted && all_excluded))
    }

    /// An upper bound on the number of comparisons in [`Constraints::violation`].
    pub fn cost(&self, names: &Names) -> usize {
        let [permitted, excluded] = [&self.permitted, &self.excluded].map(|trees| {
            names.dns.len() * trees.dns.len()
                + names.ip.len() * trees.ip.len()
                + names.email.len() * trees.email.len()
                + names.uri.len() * trees.uri.len()
        });
        permitted + excluded
    }

    /// The first name that violates the constraints.
    ///
    /// Go rejects malformed names only at this point, because they are harmless without constraints. For the same
    /// reason, a URI without a host is rejected only if there are URI constraints. Go is stricter about such URIs.
    pub fn violation(&self, names: &Names) -> Option<String> {
        let Constraints { permitted, excluded } = self;
        let dns = names.dns.iter().find(|name| {
            !is_domain(name)
                || misses(&permitted.dns, |tree| covers(tree, name))
                || excluded.dns.iter().any(|tree| covers(tree, name) || overlaps(tree, name))
        });
        let ip = names.ip.iter().find(|ip| {
            misses(&permitted.ip, |network| network.covers(ip)) || excluded.ip.iter().any(|network| network.covers(ip))
        });
        let email = names.email.iter().find(|name| match name.rsplit_once('@') {
            Some((_, domain)) if !domain.is_empty() && is_domain(domain) => {
                misses(&permitted.email, |tree| covers_mailbox(tree, name, domain))
                    || excluded.email.iter().any(|tree| covers_mailbox(tree, name, domain))
            }
            _ => true,
        });
        let uri = names.uri.iter().find(|uri| match uri_host(uri) {
            Some(host) => {
                misses(&permitted.uri, |tree| covers(tree, host))
                    || excluded.uri.iter().any(|tree| covers(tree, host) || overlaps(tree, host))
            }
            None => !permitted.uri.is_empty() || !excluded.uri.is_empty(),
        });
        let text = dns.or(email).or(uri).map(|name| truncated(&name.escape_default().to_string()));
        text.or(ip.map(IpAddr::to_string))
    }
}

/// Whether there are constraints and none of them matches.
fn misses<T>(trees: &[T], covers: impl Fn(&T) -> bool) -> bool {
    !trees.is_empty() && !trees.iter().any(covers)
}

/// The number of elements in the outermost DER value.
fn elements(der: &[u8]) -> Option<usize> {
    let (_, outer) = Any::from_der(der).ok()?;
    let (mut rest, mut count) = (outer.data, 0);
    while !rest.is_empty() {
        (rest, _) = Any::from_der(rest).ok()?;
        count += 1;
    }
    Some(count)
}

impl Subtrees {
    fn read(list: Option<&[GeneralSubtree<'_>]>) -> Result<(Subtrees, bool), Unreadable> {
        let mut trees = Subtrees::default();
        let mut is_complete = true;
        for tree in list.unwrap_or_default() {
            let is_valid = match &tree.base {
                GeneralName::DNSName(name) => {
                    trees.dns.push(ascii(name)?);
                    is_domain_or_below(name)
                }
                GeneralName::RFC822Name(name) => {
                    trees.email.push(ascii(name)?);
                    is_domain_or_below(name.rsplit_once('@').map_or(name, |(_, domain)| domain))
                }
                GeneralName::URI(name) => {
                    trees.uri.push(ascii(name)?);
                    is_domain_or_below(name) && name.parse::<IpAddr>().is_err()
                }
                GeneralName::IPAddress(bytes) => {
                    let network = Network::read(bytes);
                    let is_valid = network.is_some();
                    trees.ip.extend(network);
                    is_valid
                }
                GeneralName::Invalid(tag, _) if matches!(tag.0, 1 | 2 | 6) => false,
                _ => {
                    is_complete = false;
                    true
                }
            };
            if !is_valid {
                return Err(Unreadable::new(format!("its name constraint {} is malformed", tree.base)));
            }
        }
        Ok((trees, is_complete))
    }
}

impl Network {
    /// Parses an address and a mask of the same length. The mask must be a contiguous prefix.
    fn read(bytes: &[u8]) -> Option<Network> {
        let (address, mask) = bytes.split_at(bytes.len() / 2);
        let ones = mask.iter().map(|byte| byte.leading_ones()).take_while(|ones| *ones > 0);
        let is_prefix = ones.sum::<u32>() == mask.iter().map(|byte| byte.count_ones()).sum();
        let is_network = matches!(bytes.len(), 8 | 32) && is_prefix;
        is_network.then(|| Network { address: address.to_vec(), mask: mask.to_vec() })
    }

    fn covers(&self, ip: &IpAddr) -> bool {
        let same = |ip: &[u8]| {
            let bytes = ip.iter().zip(&self.address).zip(&self.mask);
            ip.len() == self.address.len() && bytes.into_iter().all(|((ip, own), mask)| ip & mask == own & mask)
        };
        match ip {
            IpAddr::V4(ip) => same(&ip.octets()),
            IpAddr::V6(ip) => same(&ip.octets()),
        }
    }
}

/// Whether every label is non-empty and consists of visible ASCII characters. As in Go, the empty name is valid.
fn is_domain(name: &str) -> bool {
    name.is_empty()
        || name.split('.').all(|label| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic()))
}

/// A constraint with a leading dot matches subdomains, but not the domain itself.
fn is_domain_or_below(constraint: &str) -> bool {
    match constraint.strip_prefix('.') {
        Some(domain) => !domain.is_empty() && is_domain(domain),
        None => is_domain(constraint),
    }
}

/// Whether `name` is the domain `tree` or a subdomain. An empty constraint matches all names.
fn covers(tree: &str, name: &str) -> bool {
    let Some(start) = name.len().checked_sub(tree.len()) else {
        return false;
    };
    // Both are ASCII, so every index is a character boundary.
    let is_label_start = start == 0 || tree.is_empty() || tree.starts_with('.') || name[..start].ends_with('.');
    is_label_start && name[start..].eq_ignore_ascii_case(tree)
}

/// Whether the wildcard `name` covers the excluded domain `tree`.
fn overlaps(tree: &str, name: &str) -> bool {
    match (name.split_once('.'), tree.split_once('.')) {
        (Some((first, name)), Some((_, tree))) => first.starts_with('*') && name.eq_ignore_ascii_case(tree),
        _ => false,
    }
}

/// A constraint with `@` matches a single mailbox. Any other constraint matches a domain.
fn covers_mailbox(tree: &str, name: &str, domain: &str) -> bool {
    // The part before the `@` may be quoted, in more than one way.
    let bare = |mailbox: &str| mailbox.replace(['"', '\\'], "");
    match (tree.rsplit_once('@'), name.rsplit_once('@')) {
        (Some((mailbox, host)), Some((own, _))) => bare(mailbox) == bare(own) && host.eq_ignore_ascii_case(domain),
        _ => covers(tree, domain),
    }
}

/// The domain in a URI. `None` if the host is missing or an IP address, which no constraint can match.
fn uri_host(uri: &str) -> Option<&str> {
    let (_, rest) = uri.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    let host = host.split_once(':').map_or(host, |(host, _)| host);
    let is_name = !host.is_empty() && !host.starts_with('[') && host.parse::<IpAddr>().is_err() && is_domain(host);
    is_name.then_some(host)
}
