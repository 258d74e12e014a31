//! The keys of one token at the discovery service, and what they mean for this member. Does no I/O.
//!
//! ```text
//!   /_etcd/registry/TOKEN/_config/size   the number of members, written by the operator
//!   /_etcd/registry/TOKEN/members/ID     NAME=URL,NAME=URL, written by each member
//! ```
//!
//! The cluster consists of the registrations that were created first.

use config::InitialCluster;
use member::ids::MemberId;
use proto::mvccpb::KeyValue;

/// The keys of a token, and this member's registration.
pub struct Registry {
    pub size_key: String,
    pub members_prefix: String,
    pub own: Registration,
    /// Whether this process has written it.
    pub has_registered: bool,
}

/// The key of a member, and its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Registration {
    pub key: String,
    pub value: String,
}

/// What this member does next.
#[derive(Debug, PartialEq)]
pub enum Step {
    Register,
    Wait,
    Start(InitialCluster),
}

impl Registry {
    /// `own` lists only this member.
    pub fn new(token: &str, id: MemberId, own: &InitialCluster) -> Registry {
        let key = |rest: &str| {
            let path = syntax::go::path::clean(format!("/_etcd/registry/{token}/{rest}").as_bytes());
            String::from_utf8_lossy(&path).into_owned()
        };
        let own = Registration { key: key(&format!("members/{id:x}")), value: own.to_string() };
        Registry { size_key: key("_config/size"), members_prefix: key("members"), own, has_registered: false }
    }

    /// Parses the size key of the service at `endpoints`.
    pub fn size(&self, found: Option<&KeyValue>, endpoints: &[String]) -> Result<usize, String> {
        // The flag `--endpoints` is refused in a shell that has the variable.
        let [endpoints, key] = [&endpoints.join(","), &self.size_key].map(|word| syntax::shell_word(word));
        let advice = format!("set the number of members: `ETCDCTL_ENDPOINTS={endpoints} etcdctl put {key} 3`");
        let found = found.ok_or(format!("discovery: size key not found; check --discovery-token, or {advice}"))?;
        let text = String::from_utf8_lossy(&found.value);
        let size = text.parse().ok().filter(|size| *size > 0);
        size.ok_or_else(|| format!("discovery: size key is bad: {text:?} is not a positive number; {advice}"))
    }

    /// Decides the next step from the result of [`registrations`].
    pub fn step(&self, size: usize, all: &[Registration]) -> Result<Step, String> {
        let is_rival = |other: &&Registration| other.key == self.own.key && **other != self.own;
        if let Some(rival) = all.iter().find(is_rival)
            && self.has_registered
        {
            return Err(format!(
                "discovery: {} has the same name or URL as {}; give each member its own --initial-advertise-peer-urls",
                self.own.value, rival.value
            ));
        }
        let mut members = all[..size.min(all.len())].to_vec();
        let is_registered = members.contains(&self.own);
        if !is_registered {
            members.retain(|member| member.key != self.own.key);
            if members.len() == size {
                return Err(format!(
                    "discovery: cluster is full: --discovery-token was already used by {}, and {} is {size}. Use a new \
                     token for a new cluster, or `etcdctl member add` to extend this one",
                    members.iter().map(|member| member.value.as_str()).collect::<Vec<_>>().join(","),
                    self.size_key
                ));
            }
            members.push(self.own.clone());
        }
        let cluster = cluster_of(&members)?;
        Ok(match is_registered {
            false => Step::Register,
            true if members.len() < size => Step::Wait,
            true => Step::Start(cluster),
        })
    }
}

/// The registrations in the order of their creation. As in etcd, values without `=` do not count.
pub fn registrations(mut found: Vec<KeyValue>) -> Vec<Registration> {
    found.sort_by_key(|pair| pair.create_revision);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    let all = found.iter().map(|pair| Registration { key: text(&pair.key), value: text(&pair.value) });
    all.filter(|registration| registration.value.contains('=')).collect()
}

/// Refuses a repeated name or URL. Two members with one name would become one member with the URLs of both.
fn cluster_of(members: &[Registration]) -> Result<InitialCluster, String> {
    let mut cluster = InitialCluster { members: Default::default() };
    for Registration { key, value } in members {
        let parsed = InitialCluster::parse(value)
            .map_err(|_| format!("discovery: invalid peer URL in {value:?}; delete {key} at the discovery service"))?;
        for (name, urls) in parsed.members {
            let is_same =
                |(other, known): &(&String, &Vec<_>)| **other == name || urls.iter().any(|url| known.contains(url));
            if let Some((other, known)) = cluster.members.iter().find(is_same) {
                return Err(format!(
                    "discovery: {value} has the same name or URL as {other}={}; give each member its own --name and \
                     --initial-advertise-peer-urls, or delete the outdated registration at the discovery service",
                    syntax::url::to_strings(known).join(",")
                ));
            }
            cluster.members.insert(name, urls);
        }
    }
    Ok(cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The step of the member `a`. The registrations are `ID VALUE`, in the order of their creation.
    fn step(size: usize, created: &[&str]) -> Result<Step, String> {
        let pairs = created.iter().zip(1..).map(|(text, create_revision)| {
            let (id, value) = text.split_once(' ').unwrap();
            let (key, value) = (format!("/_etcd/registry/t/members/{id}").into(), value.to_owned().into());
            KeyValue { key, value, create_revision, ..KeyValue::default() }
        });
        let mut pairs: Vec<KeyValue> = pairs.collect();
        pairs.reverse();
        Registry::new("/t/", MemberId(0xa), &InitialCluster::parse("a=http://a:1").unwrap())
            .step(size, &registrations(pairs))
    }

    #[test]
    fn the_first_registrations_form_the_cluster() {
        let (a, b, c) = ("a a=http://a:1", "b b=http://b:1", "c c=http://c:1");
        assert_eq!(step(2, &[b]), Ok(Step::Register));
        assert_eq!(step(2, &[b, "a renamed=http://a:1"]), Ok(Step::Register));
        assert_eq!(step(2, &[a, "d junk"]), Ok(Step::Wait));
        assert_eq!(step(2, &[b, a, c]), Ok(Step::Start(InitialCluster::parse("a=http://a:1,b=http://b:1").unwrap())));
        assert!(step(2, &[b, c, a]).unwrap_err().starts_with("discovery: cluster is full"));
    }

    #[test]
    fn two_members_with_one_url_do_not_overwrite_each_other_forever() {
        let registry = Registry::new("t", MemberId(0xa), &InitialCluster::parse("a=http://a:1").unwrap());
        let rival = Registration { value: "b=http://a:1".to_owned(), ..registry.own.clone() };
        let refusal = Registry { has_registered: true, ..registry }.step(3, &[rival]).unwrap_err();
        assert!(refusal.contains("same name or URL as b=http://a:1"), "{refusal}");
    }

    #[test]
    fn unusable_registrations_are_refused_before_this_member_registers() {
        assert!(step(3, &["b a=http://b:1"]).unwrap_err().contains("same name or URL as a=http://b:1"));
        assert!(step(3, &["b b=http://a:1"]).unwrap_err().contains("same name or URL as b=http://a:1"));
        assert!(step(3, &["b b=ftp://b"]).unwrap_err().contains("delete /_etcd/registry/t/members/b"));
    }
}
