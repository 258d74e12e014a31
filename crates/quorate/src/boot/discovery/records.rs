//! The initial members according to DNS SRV records.
//!
//! Records have no member names. This member recognises its own by address, and numbers the others.

use config::{Config, InitialCluster};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use syntax::{Url, url};

/// Looks up the records of `domain`. As in etcd, a record whose target has no address is skipped.
pub async fn cluster(config: &Config, domain: &str, name: &str) -> Result<InitialCluster, String> {
    if domain.is_empty() {
        return Err("--discovery-srv-name is set without --discovery-srv".to_owned());
    }
    let endpoints = srv::peer_endpoints(domain, name).await.map_err(|error| {
        format!(
            "error querying DNS SRV records for --discovery-srv {domain}: {error}; DNS must answer with a record for each member"
        )
    })?;
    let mut records = Vec::new();
    for endpoint in endpoints {
        let url = Url::parse(&endpoint.url)?;
        match net::resolve(&absolute(&url)).await {
            Ok(addresses) => records.push((url, addresses)),
            Err(error) if os::is_unknown_host(&error) => {
                let error = unresolved(&url, &error);
                tracing::warn!(error, "failed to resolve during SRV discovery; the record is skipped");
            }
            // Without this record, the member would form a cluster of its own.
            Err(error) => {
                return Err(format!("{}; start this member again when DNS answers", unresolved(&url, &error)));
            }
        }
    }
    let mut own = Vec::new();
    for advertised in &config.initial_advertise_peer_urls {
        let addresses = net::resolve(advertised.authority())
            .await
            .map_err(|error| format!("{} (--initial-advertise-peer-urls)", unresolved(advertised, &error)))?;
        own.push(own_record(&config.name, advertised, &addresses, &records)?);
    }
    let cluster = group(&config.name, own, records.into_iter().map(|(url, _)| url));
    for (name, urls) in &cluster.members {
        for url in urls {
            tracing::info!(node = format!("{name}={url}"), "got bootstrap from DNS for etcd-server");
        }
    }
    Ok(cluster)
}

/// The host and port of a record, with a final dot, so that no search domain applies. The resolver would not find such a
/// name in `/etc/hosts`.
fn absolute(url: &Url) -> String {
    let is_local = url.host().parse::<IpAddr>().is_ok()
        || os::hosts().iter().any(|(_, name)| name.eq_ignore_ascii_case(url.host()));
    format!("{}{}:{}", url.host(), if is_local { "" } else { "." }, url.port())
}

fn unresolved(url: &Url, error: &io::Error) -> String {
    format!("cannot resolve {url}: {error}")
}

/// The one record of an advertised URL. Hosts may share an address, such as a virtual one, so an equal name counts
/// first, then an equal first address, and only then any address in common.
fn own_record(
    name: &str,
    advertised: &Url,
    own: &[SocketAddr],
    records: &[(Url, Vec<SocketAddr>)],
) -> Result<Url, String> {
    // IPv4 is preferred, as in Go.
    let first = |addresses: &[SocketAddr]| addresses.iter().copied().min_by_key(|at| (at.is_ipv6(), *at));
    let rank = |url: &Url, at: &[SocketAddr]| (url.authority() == advertised.authority(), first(at) == first(own));
    let sharing = || records.iter().filter(|(_, at)| at.iter().any(|address| own.contains(address)));
    let best = sharing().map(|(url, at)| rank(url, at)).max();
    let matching: Vec<Url> =
        sharing().filter(|(url, at)| Some(rank(url, at)) == best).map(|(url, _)| url.clone()).collect();
    let show = |addresses: &[SocketAddr]| addresses.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(" and ");
    let address = show(own);
    match matching.as_slice() {
        [url] if url.scheme() == advertised.scheme() => Ok(url.clone()),
        [url] => Err(format!(
            "bootstrap at {url} from DNS has scheme mismatch with expected peer {advertised} \
             (--initial-advertise-peer-urls): records of _etcd-server-ssl stand for https, and those of _etcd-server \
             for http"
        )),
        [] => Err(format!(
            "cannot find local etcd member {name:?} in SRV records: --initial-advertise-peer-urls {advertised} is at \
             {address}, but the records with an address are [{}]; add a record, or correct the flag",
            records.iter().map(|(url, at)| format!("{url} at {}", show(at))).collect::<Vec<_>>().join(", ")
        )),
        _ => Err(format!(
            "several SRV records point to {address} (--initial-advertise-peer-urls): {}; keep one of them",
            url::to_strings(&matching).join(", ")
        )),
    }
}

/// Each other record is one member. If this member has URLs of both schemes, so do the others: a host's record for
/// https and its record for http are then one member.
fn group(name: &str, mut own: Vec<Url>, records: impl Iterator<Item = Url>) -> InitialCluster {
    let has_both = own.iter().any(Url::is_secure) && !own.iter().all(Url::is_secure);
    let mut others: Vec<Vec<Url>> = Vec::new();
    for url in records.filter(|url| !own.contains(url)) {
        let is_partner =
            |urls: &[Url]| matches!(urls, [one] if one.host() == url.host() && one.scheme() != url.scheme());
        match others.iter_mut().find(|urls| has_both && is_partner(urls)) {
            Some(urls) => urls.push(url),
            None => others.push(vec![url]),
        }
    }
    others.iter_mut().for_each(|urls| urls.sort());
    own.sort();
    own.dedup();
    let numbers = (0..=others.len()).map(|number| number.to_string()).filter(|number| number != name);
    let mut members: BTreeMap<String, Vec<Url>> = numbers.zip(others).collect();
    members.insert(name.to_owned(), own);
    InitialCluster { members }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_may_share_an_address() {
        let at = |hosts: [u8; 2]| hosts.map(|host| SocketAddr::from(([10, 0, 0, host], 1))).to_vec();
        let url = |host: &str| Url::parse(&format!("http://{host}:1")).unwrap();
        for (shared, advertised) in [(1, "b"), (9, "b"), (9, "alias")] {
            let records = [(url("a"), at([2, shared])), (url("b"), at([3, shared]))];
            assert_eq!(own_record("b", &url(advertised), &at([3, shared]), &records), Ok(url("b")));
        }
    }

    fn grouped(name: &str, own: &str, records: &str) -> String {
        let urls = |list: &str| list.split(' ').map(|url| Url::parse(url).unwrap()).collect::<Vec<Url>>();
        group(name, urls(own), urls(records).into_iter()).to_string()
    }

    #[test]
    fn other_members_get_distinct_numbers() {
        let cluster = grouped("0", "http://a:1", "https://b:1 http://a:1 http://b:2");
        assert_eq!(cluster, "0=http://a:1,1=https://b:1,2=http://b:2");
    }

    #[test]
    fn members_may_have_a_url_of_each_scheme() {
        let cluster = grouped("m", "https://a:1 http://a:2", "https://a:1 https://b:1 http://a:2 http://b:2");
        assert_eq!(cluster, "0=http://b:2,0=https://b:1,m=http://a:2,m=https://a:1");
    }
}
