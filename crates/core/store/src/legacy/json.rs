//! Writes etcd's v2 store as JSON, for the data of a raft snapshot.

use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::chain::{Link, SnapshotChain, VERSION};
use crate::lineage::Lineage;
use crate::roster::Roster;

/// Builds the v2 store for a raft snapshot's data. etcd up to 3.7 exits if it is missing. It holds the cluster's
/// members and no keys. The hash chain and the lineage go into extra fields, which etcd ignores. That of the chain has
/// the version, then base, dropped sum and link in hexadecimal.
pub(crate) fn store_with(roster: &Roster, extra: Option<(SnapshotChain, &Lineage)>) -> Vec<u8> {
    let members = roster.members().map(|member| {
        let path = format!("/0/members/{:x}", member.id);
        let mut raft = json!({ "peerURLs": member.peer_urls });
        if member.is_learner {
            raft["isLearner"] = true.into();
        }
        let mut parts = vec![("raftAttributes".to_owned(), file(&format!("{path}/raftAttributes"), &raft.to_string()))];
        if !member.name.is_empty() {
            let published = json!({ "name": member.name, "clientURLs": member.client_urls }).to_string();
            parts.push(("attributes".to_owned(), file(&format!("{path}/attributes"), &published)));
        }
        (format!("{:x}", member.id), directory(&path, parts))
    });
    let removed = roster.removed().map(|id| (format!("{id:x}"), file(&format!("/0/removed_members/{id:x}"), "")));
    let mut cluster = vec![("members".to_owned(), directory("/0/members", members))];
    if roster.removed().next().is_some() {
        cluster.push(("removed_members".to_owned(), directory("/0/removed_members", removed)));
    }
    if let Some(version) = roster.cluster_version() {
        cluster.push(("version".to_owned(), file("/0/version", version)));
    }
    let top = [("0".to_owned(), directory("/0", cluster)), ("1".to_owned(), directory("/1", []))];
    let mut store = json!({ "Root": directory("/", top), "CurrentIndex": 0, "CurrentVersion": 2 });
    if let Some((SnapshotChain { base, dropped, link: Link { keys, rest } }, lineage)) = extra {
        store["QuorateLineage"] = lineage.to_string().into();
        store["QuorateChain"] = format!("{VERSION}:{base:016x}:{dropped:016x}:{keys:016x}:{rest:016x}").into();
    }
    store.to_string().into_bytes()
}

/// The hash chain sent with a snapshot. `None` if the sender is etcd or uses another chain version.
pub(crate) fn chain_in_store(data: &[u8]) -> Option<SnapshotChain> {
    #[derive(Deserialize)]
    struct Extension {
        #[serde(rename = "QuorateChain")]
        chain: String,
    }
    let Extension { chain } = serde_json::from_slice(data).ok()?;
    let mut parts = chain.split(':');
    let version: u8 = parts.next()?.parse().ok()?;
    let mut number = || u64::from_str_radix(parts.next()?, 16).ok();
    let sent = SnapshotChain { base: number()?, dropped: number()?, link: Link { keys: number()?, rest: number()? } };
    (version == VERSION).then_some(sent)
}

/// The lineage sent with a snapshot, if any.
pub(crate) fn lineage_in_store(data: &[u8]) -> Option<Lineage> {
    #[derive(Deserialize)]
    struct Extension {
        #[serde(rename = "QuorateLineage")]
        lineage: String,
    }
    serde_json::from_slice::<Extension>(data).ok()?.lineage.parse().ok()
}

/// A file of the v2 store.
fn file(path: &str, value: &str) -> Value {
    node(path, value, Value::Null)
}

/// A directory of the v2 store.
fn directory(path: &str, children: impl IntoIterator<Item = (String, Value)>) -> Value {
    node(path, "", Value::Object(children.into_iter().collect::<Map<_, _>>()))
}

fn node(path: &str, value: &str, children: Value) -> Value {
    /// Go's zero time, which means no expiry.
    const NO_TIME: &str = "0001-01-01T00:00:00Z";
    json!({
        "Path": path, "CreatedIndex": 0, "ModifiedIndex": 0, "ExpireTime": NO_TIME, "Value": value, "Children": children,
    })
}
