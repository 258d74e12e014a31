//! The initial membership of a cluster, derived from the bootstrap flags.

use std::collections::{BTreeMap, BTreeSet};

use member::ids::MemberId;
use store::roster::{Member, identity};
use syntax::Url;

/// The initial members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Derived from the member ids.
    pub id: u64,
    /// Sorted by id.
    pub members: Vec<Member>,
    /// The id of the local member.
    pub me: u64,
}

impl Cluster {
    /// Applies the same checks and derives the same ids as etcd does for a new cluster.
    ///
    /// `initial_cluster` has the form `name=url,name=url`. `peer_urls` is comma-separated and must match the URLs of
    /// `name`.
    ///
    /// # Errors
    /// The messages match etcd's.
    pub fn new(name: &str, initial_cluster: &str, token: &str, peer_urls: &str) -> Result<Cluster, String> {
        let advertised = sorted_urls(peer_urls.split(','))?;
        let named = parse(initial_cluster)?;
        let mine = named
            .get(name)
            .ok_or_else(|| format!("couldn't find local name {name:?} in the initial cluster configuration"))?;
        check_advertised(name, mine, &advertised)?;
        let mut all = BTreeSet::new();
        if !named.values().flatten().all(|url| all.insert(url)) {
            return Err(format!("initial cluster {} has duplicate url", pairs(&named)));
        }
        let mut members: Vec<Member> = named.iter().map(|(name, urls)| member(name, urls, token)).collect();
        members.sort_by_key(|member| member.id);
        let me = members.iter().find(|member| member.name == name).map_or(0, |member| member.id.0);
        let ids: Vec<MemberId> = members.iter().map(|member| member.id).collect();
        Ok(Cluster { id: identity::cluster_id(&ids), members, me })
    }
}

fn member(name: &str, urls: &[Url], token: &str) -> Member {
    let peer_urls: Vec<String> = urls.iter().map(Url::to_string).collect();
    let id = identity::member_id(&peer_urls, token, None);
    Member { id, name: name.to_owned(), peer_urls, ..Member::default() }
}

/// URLs by name, sorted. An item without `=` counts as a name without a URL.
fn parse(text: &str) -> Result<BTreeMap<String, Vec<Url>>, String> {
    let mut texts: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for part in text.split(',').filter(|part| !part.is_empty()) {
        let (name, url) = part.split_once('=').unwrap_or((part, ""));
        texts.entry(name.to_owned()).or_default().push(url);
    }
    texts.into_iter().map(|(name, urls)| Ok((name, sorted_urls(urls.into_iter())?))).collect()
}

fn sorted_urls<'a>(texts: impl Iterator<Item = &'a str>) -> Result<Vec<Url>, String> {
    let mut urls = texts.map(Url::parse).collect::<Result<Vec<Url>, _>>()?;
    urls.sort();
    Ok(urls)
}

/// The URL with each address of its host, and then as it is, so that equivalent URLs have one in common. As in etcd,
/// `localhost` is not resolved.
fn resolved_urls(url: &Url) -> Vec<String> {
    let addresses = match url.is_unix() || url.host() == "localhost" {
        true => Vec::new(),
        false => os::resolve(url.authority()).unwrap_or_default(),
    };
    addresses.iter().map(|address| format!("{}://{address}", url.scheme())).chain([url.to_string()]).collect()
}

fn check_advertised(name: &str, listed: &[Url], advertised: &[Url]) -> Result<(), String> {
    let covers = |urls: &[Url], others: &[Url]| {
        let known: BTreeSet<String> = urls.iter().flat_map(resolved_urls).collect();
        others.iter().all(|url| resolved_urls(url).iter().any(|resolved| known.contains(resolved)))
    };
    let is_equivalent = || listed.len() == advertised.len() && covers(listed, advertised) && covers(advertised, listed);
    if listed == advertised || is_equivalent() {
        return Ok(());
    }
    let texts = |urls: &[Url]| urls.iter().map(Url::to_string).collect::<Vec<_>>();
    let named = |urls: &[Url]| urls.iter().map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",");
    let without = |urls: &[Url], others: &[Url]| -> Vec<Url> {
        urls.iter().filter(|url| !others.contains(url)).cloned().collect()
    };
    let difference = match listed.len() == advertised.len() {
        true => {
            let first = |url| resolved_urls(url).swap_remove(0);
            let mut places = advertised.iter().map(first).zip(listed.iter().map(first));
            let differ = places.find(|(one, other)| one != other);
            differ.map_or_else(String::new, |(one, other)| format!("resolved urls: {one:?} != {other:?}"))
        }
        false => {
            let list = |urls: &[Url]| texts(urls).iter().map(|url| format!("{url:?}")).collect::<Vec<_>>().join(" ");
            format!("len([{}]) != len([{}])", list(advertised), list(listed))
        }
    };
    let missing = without(listed, advertised);
    if !missing.is_empty() {
        let (missing, given) = (named(&missing), texts(advertised).join(","));
        return Err(format!(
            "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={given} ({difference})"
        ));
    }
    let missing = texts(&without(advertised, listed)).join(",");
    Err(format!("--initial-advertise-peer-urls has {missing} but missing from --initial-cluster={}", named(advertised)))
}

fn pairs(named: &BTreeMap<String, Vec<Url>>) -> String {
    let pairs = named.iter().flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
    pairs.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    const URL: &str = "http://localhost:2380";

    #[test]
    fn default_flags_produce_the_known_ids() {
        let cluster = Cluster::new("default", &format!("default={URL}"), "etcd-cluster", URL).unwrap();
        assert_eq!((cluster.me, cluster.id), (0x8e9e_05c5_2164_694d, 0xcdf8_1819_4e3a_8c32));
        assert_eq!(cluster.members[0].name, "default");
    }

    #[test]
    fn both_forms_of_a_socket_url_produce_the_same_ids() {
        let cluster = |url| Cluster::new("a", &format!("a={url}"), "t", url).unwrap();
        assert_eq!(cluster("unix:/run/a.sock"), cluster("unix:///run/a.sock"));
    }

    #[test]
    fn errors_match_etcd() {
        for (name, cluster, urls, reason) in [
            ("m", "a=http://a:1", URL, "couldn't find local name \"m\" in the initial cluster configuration"),
            (
                "a",
                "a=http://a:1,b=http://a:1",
                "http://a:1",
                "initial cluster a=http://a:1,b=http://a:1 has duplicate url",
            ),
            ("a", "a", URL, "URL scheme must be http, https, unix, or unixs: "),
            (
                "a",
                "a=http://127.0.0.1:1",
                "http://127.0.0.1:1,http://127.0.0.1:2",
                "--initial-advertise-peer-urls has http://127.0.0.1:2 but missing from \
                 --initial-cluster=a=http://127.0.0.1:1,a=http://127.0.0.1:2",
            ),
            (
                "a",
                "a=http://127.0.0.1:1",
                "http://127.0.0.1:2",
                "--initial-cluster has a=http://127.0.0.1:1 but missing from \
                 --initial-advertise-peer-urls=http://127.0.0.1:2 (resolved urls: \"http://127.0.0.1:2\" != \"http://127.0.0.1:1\")",
            ),
        ] {
            assert_eq!(Cluster::new(name, cluster, "t", urls).unwrap_err(), reason);
        }
    }
}
