//! `--initial-cluster`: parses the initial members and checks that this member is one of them.
//!
//! The flag is read only when the member has no data. Otherwise the membership in the store is authoritative.
//! [`Config`] therefore keeps the raw text, and `boot` parses it on demand.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::Config;
use syntax::Url;
use telemetry::logging::{Level, Record};

/// The members a new cluster starts with, or the ones a joining member expects to find.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialCluster {
    /// Peer URLs by member name. Each list is sorted and not empty.
    pub members: BTreeMap<String, Vec<Url>>,
}

/// Why `--initial-cluster` is refused. The messages are etcd's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// A URL is malformed.
    #[error("error setting up initial cluster: {0}")]
    Syntax(#[source] syntax::ParseError),
    /// This member's name is not listed.
    #[error("couldn't find local name {0:?} in the initial cluster configuration")]
    NameMissing(String),
    /// A URL is listed twice.
    #[error("initial cluster {0} has duplicate url")]
    DuplicateUrl(InitialCluster),
    /// A URL of this member is listed but not advertised, or the reverse.
    #[error("{0}")]
    UrlMissing(String),
    /// The listed and the advertised URLs do not resolve to the same addresses.
    #[error("{0}")]
    Unresolved(String),
}

impl InitialCluster {
    /// Parses `name=url,name=url`. A repeated name adds a URL. An item without `=` is a name with an empty URL.
    pub fn parse(text: &str) -> Result<InitialCluster, ClusterError> {
        let mut members: BTreeMap<String, Vec<Url>> = BTreeMap::new();
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let (name, url) = part.split_once('=').unwrap_or((part, ""));
            let url = Url::parse(url).map_err(ClusterError::Syntax)?;
            members.entry(name.trim().to_owned()).or_default().push(url);
        }
        members.values_mut().for_each(|urls| urls.sort());
        Ok(InitialCluster { members })
    }

    /// The peer URLs of all members except the one with this name.
    pub fn other_urls(&self, name: &str) -> Vec<String> {
        let others = self.members.iter().filter(|(other, _)| *other != name);
        others.flat_map(|(_, urls)| urls).map(Url::to_string).collect()
    }

    /// Returns a warning if the number of members is even.
    pub fn warning(&self) -> Option<Record> {
        let count = self.members.len();
        if count == 0 || !count.is_multiple_of(2) {
            return None;
        }
        let message = "initial cluster has an even number of members: it tolerates no more failures than with one member \
                       fewer, and loses its quorum if half of them fail";
        let record = Record::new(Level::Warn, message);
        Some(record.with("members", count as u64).with("tolerated-failures", (count as u64 - 1) / 2))
    }

    fn has_duplicate_url(&self) -> bool {
        let mut all: Vec<&Url> = self.members.values().flatten().collect();
        all.sort();
        all.windows(2).any(|pair| pair[0] == pair[1])
    }
}

impl std::fmt::Display for InitialCluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let pairs = self.members.iter().flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
        f.write_str(&pairs.collect::<Vec<_>>().join(","))
    }
}

/// Resolves `host:port`, so that a host name and its IP address compare equal. Returns no address on failure.
pub type Resolve<'a> = &'a dyn Fn(&str) -> Vec<SocketAddr>;

impl Config {
    /// [`Config::new_cluster_with`] for names with one address.
    pub fn new_cluster(&self, resolve: &dyn Fn(&str) -> Option<SocketAddr>) -> Result<InitialCluster, ClusterError> {
        self.new_cluster_with(&|authority| Vec::from_iter(resolve(authority)))
    }

    /// Returns the members of a new cluster. This member must be listed with the URLs it advertises.
    pub fn new_cluster_with(&self, resolve: Resolve<'_>) -> Result<InitialCluster, ClusterError> {
        let cluster = self.join_cluster()?;
        self.check_advertised(&cluster, resolve)?;
        Ok(cluster)
    }

    /// The members this member expects to find when joining. Its URLs were announced by `member add`, not by its flags.
    pub fn join_cluster(&self) -> Result<InitialCluster, ClusterError> {
        let cluster = InitialCluster::parse(&self.initial_cluster)?;
        if !cluster.members.contains_key(&self.name) {
            return Err(ClusterError::NameMissing(self.name.clone()));
        }
        if cluster.has_duplicate_url() && !self.has_only_own_duplicates(&cluster) {
            return Err(ClusterError::DuplicateUrl(cluster));
        }
        Ok(cluster)
    }

    /// [`Config::is_advertised_with`] for names with one address.
    pub fn is_advertised(&self, peer_urls: &[String], resolve: &dyn Fn(&str) -> Option<SocketAddr>) -> bool {
        self.is_advertised_with(peer_urls, &|authority| Vec::from_iter(resolve(authority)))
    }

    /// Whether these peer URLs equal the advertised ones, or resolve to the same addresses.
    pub fn is_advertised_with(&self, peer_urls: &[String], resolve: Resolve<'_>) -> bool {
        let Ok(mut urls) = peer_urls.iter().map(|url| Url::parse(url)).collect::<Result<Vec<Url>, _>>() else {
            return false;
        };
        urls.sort();
        check_same_addresses(&self.initial_advertise_peer_urls, &urls, resolve).is_ok()
    }

    /// Whether all duplicate URLs belong to this member. `check_advertised` reports those in more detail.
    fn has_only_own_duplicates(&self, cluster: &InitialCluster) -> bool {
        let mut once = cluster.clone();
        once.members.entry(self.name.clone()).or_default().dedup();
        !once.has_duplicate_url()
    }

    fn check_advertised(&self, cluster: &InitialCluster, resolve: Resolve<'_>) -> Result<(), ClusterError> {
        let listed = &cluster.members[&self.name];
        let advertised = &self.initial_advertise_peer_urls;
        let show = |urls: &[Url]| urls.iter().map(Url::to_string).collect::<Vec<_>>();
        let Err(difference) = check_same_addresses(advertised, listed, resolve) else {
            return Ok(());
        };
        let name = &self.name;
        let pairs = |urls: &[Url]| show(urls).iter().map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",");
        let missing: Vec<Url> = listed.iter().filter(|url| !advertised.contains(url)).cloned().collect();
        if !missing.is_empty() {
            let twice = match listed.len() {
                0 | 1 => String::new(),
                urls => format!("; {name} is listed {urls} times: is one of them another member?"),
            };
            return Err(ClusterError::UrlMissing(format!(
                "--initial-cluster has {} but missing from --initial-advertise-peer-urls={} ({difference}{twice})",
                pairs(&missing),
                show(advertised).join(",")
            )));
        }
        let missing: Vec<Url> = advertised.iter().filter(|url| !listed.contains(url)).cloned().collect();
        if !missing.is_empty() {
            return Err(ClusterError::UrlMissing(format!(
                "--initial-advertise-peer-urls has {} but missing from --initial-cluster={}",
                show(&missing).join(","),
                pairs(listed)
            )));
        }
        Err(ClusterError::Unresolved(format!(
            "failed to resolve {} to match --initial-cluster={} ({difference})",
            show(advertised).join(","),
            pairs(advertised)
        )))
    }
}

/// Checks that two sorted lists contain the same URLs after name resolution. One shared address is enough.
fn check_same_addresses(left: &[Url], right: &[Url], resolve: Resolve<'_>) -> Result<(), String> {
    // Two lookups of one name may differ, for example when the record of a new pod appears between them.
    if left == right {
        return Ok(());
    }
    if left.len() != right.len() {
        let show = |urls: &[Url]| urls.iter().map(|url| format!("\"{url}\"")).collect::<Vec<_>>().join(" ");
        return Err(format!("len([{}]) != len([{}])", show(left), show(right)));
    }
    let lookup = |url: &Url| if url.is_unix() { Vec::new() } else { resolve(url.authority()) };
    let [at_left, at_right] = [left, right].map(|urls| urls.iter().map(lookup).collect::<Vec<_>>());
    let is_shared = |address: &&SocketAddr| [&at_left, &at_right].iter().all(|side| side.concat().contains(address));
    let resolved = |(url, all): (&Url, &Vec<SocketAddr>)| match all.iter().filter(is_shared).min().or(all.first()) {
        Some(address) => (format!("{}://{address}", url.scheme()), url.to_string()),
        None => (url.to_string(), url.to_string()),
    };
    let sorted = |urls: &[Url], addresses: &[Vec<SocketAddr>]| {
        let mut pairs: Vec<(String, String)> = urls.iter().zip(addresses).map(resolved).collect();
        pairs.sort();
        pairs
    };
    for ((resolved, text), (other_resolved, other_text)) in
        sorted(left, &at_left).into_iter().zip(sorted(right, &at_right))
    {
        if resolved != other_resolved {
            return Err(format!(
                "\"{resolved}\"(resolved from \"{text}\") != \"{other_resolved}\"(resolved from \"{other_text}\")"
            ));
        }
    }
    Ok(())
}
