//! Reads etcd's v2 store from the data of a raft snapshot, and replays entries on it.
//!
//! etcd 3.5 keeps the true membership there. Its bucket `members` can be stale: some releases never record a
//! promotion, new URLs or a name in it, or the removals of `--force-new-cluster`.

use std::collections::{BTreeMap, BTreeSet};

use proto::raftpb::ConfState;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::command::{self, Command};
use crate::entry::{Entry, EntryKind};
use crate::ids::MemberId;
use crate::legacy::{AttributesJson, LegacyChange, V2Keys};
use crate::roster::{self, Member, Roster, storage_version};
use crate::settings::Settings;

/// The contents of a v2 store. The default is the store before the first entry.
#[derive(Clone, Debug, Default)]
pub struct V2Store {
    roster: Roster,
    /// Its keys.
    pub keys: V2Keys,
    /// The paths of its hidden nodes, as clients write them. They are never removed, so that none is missed.
    pub hidden: BTreeSet<Vec<u8>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StoreJson<'a> {
    #[serde(borrow)]
    root: Node<'a>,
}

/// Children are parsed one level at a time, because the depth is unlimited.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Node<'a> {
    path: String,
    value: String,
    expire_time: String,
    /// `None` for a file.
    #[serde(borrow)]
    children: Option<BTreeMap<String, &'a RawValue>>,
}

impl<'a> Node<'a> {
    fn child(&self, name: &str) -> Option<Node<'a>> {
        serde_json::from_str(self.children.as_ref()?.get(name)?.get()).ok()
    }

    fn names(&self) -> impl Iterator<Item = &String> {
        self.children.iter().flat_map(BTreeMap::keys)
    }
}

#[derive(Deserialize)]
struct RaftAttributesJson {
    #[serde(rename = "peerURLs", default)]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "isLearner", default)]
    is_learner: bool,
}

impl V2Store {
    /// Reads the data of a snapshot, which has this raft configuration. `None` if it is not a v2 store.
    pub fn parse(data: &[u8], conf_state: ConfState) -> Option<V2Store> {
        let StoreJson { root } = serde_json::from_slice(data).ok()?;
        let cluster = root.child("0").unwrap_or_default();
        let [members, removed] = ["members", "removed_members"].map(|name| cluster.child(name).unwrap_or_default());
        let members: Vec<Member> = members.names().map(|id| member(id, &members.child(id)?)).collect::<Option<_>>()?;
        let removed = removed.names().filter_map(|id| u64::from_str_radix(id, 16).map(MemberId).ok());
        let version = cluster.child("version").map(|version| version.value);
        let roster = Roster::restore(members, removed, version, None, conf_state);
        let mut store = V2Store { roster, ..V2Store::default() };
        store.add_nodes(root.child("1").unwrap_or_default())?;
        Some(store)
    }

    fn add_nodes(&mut self, root: Node<'_>) -> Option<()> {
        let mut waiting: Vec<&RawValue> = root.children.into_iter().flat_map(BTreeMap::into_values).collect();
        while let Some(json) = waiting.pop() {
            let Node { path, value, expire_time, children } = serde_json::from_str(json.get()).ok()?;
            // Go's zero time means no expiry, and is out of range here.
            let expiration =
                expire_time.parse::<jiff::Timestamp>().ok().and_then(|at| at.as_nanosecond().try_into().ok());
            self.keys.set(path.as_bytes(), children.is_none().then_some(value.as_bytes()), expiration.unwrap_or(0));
            self.add_hidden(path.as_bytes());
            waiting.extend(children.into_iter().flat_map(BTreeMap::into_values));
        }
        Some(())
    }

    /// Records the hidden nodes at and above a path of the store. A write creates its missing directories.
    fn add_hidden(&mut self, path: &[u8]) {
        let Some(path) = path.strip_prefix(b"/1").filter(|path| path.starts_with(b"/")) else { return };
        let mut end = 0;
        for name in path.split(|byte| *byte == b'/').skip(1) {
            end += 1 + name.len();
            if name.starts_with(b"_") {
                self.hidden.insert(path[..end].to_vec());
            }
        }
    }

    /// Whether [`V2Store::apply`] needs an entry.
    pub fn is_affected_by(entry: &Entry) -> bool {
        let is_needed =
            |command| matches!(command, Command::Legacy(_) | Command::Attributes { .. } | Command::ClusterVersion(_));
        entry.kind != EntryKind::Normal || command::decode(&entry.data).is_ok_and(|(_, _, command)| is_needed(command))
    }

    /// Applies the next entry.
    pub fn apply(&mut self, entry: &Entry, settings: &Settings) {
        if let Some(command) = roster::Command::of(entry) {
            // etcd refuses the same changes.
            let _ = self.roster.apply(&command, settings.learners_max_at(&self.roster, entry.index, command.id));
            return;
        }
        let Ok((_, _, command)) = command::decode(&entry.data) else { return };
        match command {
            Command::Legacy(LegacyChange::Keys(request)) => {
                self.keys.apply(&request);
                if ["PUT", "POST"].contains(&request.method.as_str()) {
                    self.add_hidden(&request.path);
                }
            }
            Command::Legacy(LegacyChange::ClusterVersion(version)) => self.roster.set_cluster_version(version),
            Command::ClusterVersion(request) => self.roster.set_cluster_version(request.ver),
            Command::Legacy(LegacyChange::Attributes { id, name, client_urls }) => {
                self.roster.set_attributes(id, name, client_urls);
            }
            Command::Attributes { request, .. } => {
                let attributes = request.member_attributes.unwrap_or_default();
                self.roster.set_attributes(MemberId(request.member_id), attributes.name, attributes.client_urls);
            }
            _ => {}
        }
    }

    /// The cluster version, as `X.Y.Z`.
    pub fn cluster_version(&self) -> Option<&str> {
        self.roster.cluster_version()
    }

    /// The true roster, given that of the database at the same index. From cluster version 3.6 on, that is the one of
    /// the database.
    pub fn correct(&self, stored: &Roster) -> Roster {
        if storage_version(stored.cluster_version()).is_some() || self.roster.members().len() == 0 {
            return stored.clone();
        }
        // The name of an initial member that has never started is only in the database.
        let named = |member: &Member| match stored.get(member.id) {
            Some(known) if member.name.is_empty() => Member { name: known.name.clone(), ..member.clone() },
            _ => member.clone(),
        };
        Roster::restore(
            self.roster.members().map(named),
            self.roster.removed(),
            self.cluster_version().or(stored.cluster_version()).map(str::to_owned),
            stored.downgrade().cloned(),
            self.roster.conf_state().clone(),
        )
    }
}

fn member(id: &str, node: &Node<'_>) -> Option<Member> {
    let raft: RaftAttributesJson = serde_json::from_str(&node.child("raftAttributes")?.value).ok()?;
    let published = node.child("attributes").map_or_else(|| "{}".to_owned(), |attributes| attributes.value);
    let AttributesJson { name, client_urls } = serde_json::from_str(&published).ok()?;
    Some(Member {
        id: u64::from_str_radix(id, 16).map(MemberId).ok()?,
        peer_urls: raft.peer_urls.unwrap_or_default(),
        is_learner: raft.is_learner,
        name,
        client_urls: client_urls.unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::{Link, SnapshotChain};
    use crate::legacy::{Request, chain_in_store, store_with};

    fn roster(voters: &[u64], learners: &[u64], removed: &[u64], version: &str) -> Roster {
        let member = |&id: &u64| Member {
            id: MemberId(id),
            peer_urls: vec![format!("http://{id}:2380")],
            is_learner: learners.contains(&id),
            name: format!("m{id}"),
            client_urls: vec![format!("http://{id}:2379")],
        };
        let version = Some(version.to_owned());
        let (members, removed) = (voters.iter().chain(learners).map(member), removed.iter().copied().map(MemberId));
        Roster::restore(members, removed, version, None, ConfState::default())
    }

    #[test]
    fn the_v2_store_corrects_the_members_of_3_5_only() {
        let true_one = roster(&[0x1f, 0x2f], &[0x4f], &[0x3f], "3.5.0");
        let chain = SnapshotChain { base: 5, dropped: u64::MAX, link: Link { keys: 1 << 63, rest: 9 } };
        let data = store_with(&true_one, Some((chain, &crate::Lineage::default())));
        assert_eq!((chain_in_store(&data), chain_in_store(&store_with(&true_one, None))), (Some(chain), None));
        let store = V2Store::parse(&data, ConfState::default()).unwrap();
        let stale = |version| roster(&[0x1f, 0x3f], &[0x2f], &[], version);
        assert_eq!(store.correct(&stale("3.5.0")), true_one);
        assert_eq!(store.correct(&stale("3.6.0")), stale("3.6.0"));
        assert_eq!(V2Store::default().correct(&true_one), true_one);
        assert!([&b""[..], b"[]", b"{}"].iter().all(|data| V2Store::parse(data, ConfState::default()).is_none()));
    }

    #[test]
    fn keys_are_counted_at_any_depth_and_expire() {
        let file = |path: &str, time: &str| format!(r#"{{"Path":"{path}","ExpireTime":"{time}","Children":null}}"#);
        let deep = (0..300).fold(file("/1/deep", "0001-01-01T00:00:00Z"), |inner, depth| {
            format!(r#"{{"Path":"/1/{depth}","Children":{{"d":{inner}}}}}"#)
        });
        let lock = file("/1/lock", "1970-01-01T02:00:01.5+02:00");
        let data = format!(r#"{{"Root":{{"Children":{{"1":{{"Children":{{"d":{deep},"lock":{lock}}}}}}}}}}}"#);
        let mut keys = V2Store::parse(data.as_bytes(), ConfState::default()).unwrap().keys;
        for (time, count) in [(1_400_000_000, 2), (1_500_000_000, 1)] {
            keys.apply(&Request { method: "SYNC".into(), time, ..Request::default() });
            assert_eq!(keys.count(), count);
        }
    }
}
