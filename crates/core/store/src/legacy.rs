//! The parts of the v2 API that etcd 3.5 still uses for cluster state.
//!
//! A 3.5 leader still writes two kinds of cluster state as v2 requests: a member's name and client URLs, and the
//! cluster version. Such an entry is a bare `etcdserverpb.Request`, which never decodes as an `InternalRaftRequest`
//! because its field 5 is a number. A member that shares a cluster with 3.5 must apply these two. All other v2 requests
//! do not affect the replicated state and are ignored, as in etcd 3.6.

use prost::Message;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::chain::{Link, SnapshotChain, VERSION};
use crate::ids::{MemberId, RequestId};
use crate::roster::{Malformed, Roster};

/// What a v2 request changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LegacyChange {
    /// A member publishes its name and client URLs.
    Attributes {
        /// The member.
        id: MemberId,
        /// Its name.
        name: String,
        /// Its client URLs.
        client_urls: Vec<String>,
    },
    /// The cluster version, as `X.Y.Z`.
    ClusterVersion(String),
    /// No effect on replicated state.
    Nothing,
}

/// The fields of `etcdserverpb.Request` that matter here.
#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    method: String,
    #[prost(string, tag = "3")]
    path: String,
    #[prost(string, tag = "4")]
    value: String,
}

#[derive(Deserialize)]
struct AttributesJson {
    #[serde(default)]
    name: String,
    #[serde(rename = "clientURLs", default)]
    client_urls: Option<Vec<String>>,
}

/// Decodes a v2 request into its request id and its change.
pub fn decode(data: &[u8]) -> Result<(RequestId, LegacyChange), Malformed> {
    let request = Request::decode(data).map_err(|error| Malformed::new("request of the v2 API", error))?;
    Ok((request.id, change(&request)?))
}

/// The member attributes that a 3.5 leader sends with its image, as the v2 store's JSON in the raft snapshot's data.
///
/// 3.5 keeps names and client URLs there and not in the image. Empty or unrecognized data yields no attributes.
pub(crate) fn attributes_in_store(data: &[u8]) -> Vec<LegacyChange> {
    let Ok(store) = serde_json::from_slice::<Value>(data) else { return Vec::new() };
    let members = store.pointer("/Root/Children/0/Children/members/Children").and_then(Value::as_object);
    let change = |(id, member): (&String, &Value)| {
        let value = member.pointer("/Children/attributes/Value")?.as_str()?;
        let path = format!("/0/members/{id}/attributes");
        change(&Request { id: 0, method: "PUT".into(), path, value: value.into() }).ok()
    };
    members.into_iter().flatten().filter_map(change).collect()
}

/// Builds the v2 store for a raft snapshot's data. etcd up to 3.7 exits if it is missing. It holds the cluster's
/// members and no keys. `chain` goes into an extra field, which etcd ignores like any unknown field.
pub(crate) fn store_with(roster: &Roster, chain: Option<SnapshotChain>) -> Vec<u8> {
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
    if let Some(SnapshotChain { base, dropped, link: Link { keys, rest } }) = chain {
        store[CHAIN] = format!("{VERSION}:{base:016x}:{dropped:016x}:{keys:016x}:{rest:016x}").into();
    }
    store.to_string().into_bytes()
}

/// The field of the hash chain: the version, then base, dropped sum and link in hexadecimal.
const CHAIN: &str = "QuorateChain";

/// The hash chain sent with a snapshot. `None` if the sender is etcd or uses another chain version.
pub(crate) fn chain_in_store(data: &[u8]) -> Option<SnapshotChain> {
    let store = serde_json::from_slice::<Value>(data).ok()?;
    let mut parts = store.get(CHAIN)?.as_str()?.split(':');
    let version: u8 = parts.next()?.parse().ok()?;
    let mut number = || u64::from_str_radix(parts.next()?, 16).ok();
    let sent = SnapshotChain { base: number()?, dropped: number()?, link: Link { keys: number()?, rest: number()? } };
    (version == VERSION).then_some(sent)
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

fn change(request: &Request) -> Result<LegacyChange, Malformed> {
    if request.method != "PUT" {
        return Ok(LegacyChange::Nothing);
    }
    if request.path == "/0/version" {
        return Ok(LegacyChange::ClusterVersion(request.value.clone()));
    }
    let id = request.path.strip_prefix("/0/members/");
    let Some(id) = id.and_then(|rest| rest.strip_suffix("/attributes")) else {
        return Ok(LegacyChange::Nothing);
    };
    let id = MemberId::from_str_radix(id, 16).map_err(|error| Malformed::new("member id of a v2 request", error))?;
    let attributes: AttributesJson =
        serde_json::from_str(&request.value).map_err(|error| Malformed::new("attributes of a v2 request", error))?;
    let client_urls = attributes.client_urls.unwrap_or_default();
    Ok(LegacyChange::Attributes { id, name: attributes.name, client_urls })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(method: &str, path: &str, value: &str) -> Vec<u8> {
        let id = 7;
        Request { id, method: method.into(), path: path.into(), value: value.into() }.encode_to_vec()
    }

    #[test]
    fn only_attributes_and_cluster_version_have_an_effect() {
        let json = r#"{"name":"m1","clientURLs":["http://a:2379"]}"#;
        let publish = request("PUT", "/0/members/8e9e05c52164694d/attributes", json);
        let attributes = LegacyChange::Attributes {
            id: 0x8e9e_05c5_2164_694d,
            name: "m1".into(),
            client_urls: vec!["http://a:2379".into()],
        };
        assert_eq!(decode(&publish), Ok((7, attributes)));
        let version = request("PUT", "/0/version", "3.5.0");
        assert_eq!(decode(&version), Ok((7, LegacyChange::ClusterVersion("3.5.0".into()))));
        let sync = request("SYNC", "", "");
        assert_eq!(decode(&sync), Ok((7, LegacyChange::Nothing)));
        let key = request("PUT", "/1/foo", "bar");
        assert_eq!(decode(&key), Ok((7, LegacyChange::Nothing)));
    }

    #[test]
    fn a_request_as_3_5_1_wrote_it() {
        let mut data = b"\x08\x81\xf8\xed\xc0\xc7\xc0\xe8\xb9\xcf\x01\x12\x03PUT".to_vec();
        data.extend(b"\x1a%/0/members/2943212f5e2cf73/attributes");
        data.extend(b"\":{\"name\":\"default\",\"clientURLs\":[\"http://127.0.0.1:23792\"]}");
        data.extend(b"\x28\x00\x32\x00\x38\x00\x48\x00\x50\x00\x58\x00\x60\x00\x68\x00\x70\x00\x78\x00\x80\x01\x00");
        assert!(
            proto::etcdserverpb::InternalRaftRequest::decode(&data[..]).is_err(),
            "it must not decode as an InternalRaftRequest"
        );
        let attributes = LegacyChange::Attributes {
            id: 0x0294_3212_f5e2_cf73,
            name: "default".into(),
            client_urls: vec!["http://127.0.0.1:23792".into()],
        };
        assert_eq!(decode(&data), Ok((0xcf73_a204_781b_7c01, attributes)));
    }

    #[test]
    fn attributes_are_read_from_a_v2_store() {
        let attributes = r#""{\"name\":\"m1\",\"clientURLs\":[\"http://a:2379\"]}""#;
        let member =
            format!(r#"{{"Children":{{"attributes":{{"Value":{attributes}}},"raftAttributes":{{"Value":"{{}}"}}}}}}"#);
        let members = format!(r#"{{"members":{{"Children":{{"1f":{member},"2f":{{}}}}}}}}"#);
        let store = format!(r#"{{"Root":{{"Children":{{"0":{{"Children":{members}}}}}}},"CurrentVersion":2}}"#);
        let one = LegacyChange::Attributes { id: 0x1f, name: "m1".into(), client_urls: vec!["http://a:2379".into()] };
        assert_eq!(attributes_in_store(store.as_bytes()), [one]);
        assert_eq!(attributes_in_store(b""), []);
        assert_eq!(attributes_in_store(b"[]"), []);
    }

    #[test]
    fn a_v2_store_round_trips() {
        let member = |id, name: &str| crate::roster::Member {
            id,
            peer_urls: vec![format!("http://{id}:2380")],
            is_learner: false,
            name: name.to_owned(),
            client_urls: vec!["http://a:2379".to_owned()],
        };
        let members = [member(0x1f, "m1"), member(0x2f, "")];
        let roster = Roster::restore(members, [7], Some("3.5.0".to_owned()), None, Default::default());
        let chain = SnapshotChain { base: 5, dropped: u64::MAX, link: Link { keys: 1 << 63, rest: 9 } };
        let store = store_with(&roster, Some(chain));
        assert_eq!(chain_in_store(&store), Some(chain));
        assert_eq!(chain_in_store(&store_with(&roster, None)), None);
        let one = LegacyChange::Attributes { id: 0x1f, name: "m1".into(), client_urls: vec!["http://a:2379".into()] };
        assert_eq!(attributes_in_store(&store), [one]);
        let read: Value = serde_json::from_slice(&store).unwrap();
        let at = |path: &str| read.pointer(path).unwrap_or_else(|| panic!("no {path} in {read}")).clone();
        let cluster = "/Root/Children/0/Children";
        assert_eq!(at(&format!("{cluster}/version/Value")), "3.5.0");
        assert_eq!(at(&format!("{cluster}/removed_members/Children/7/Children")), Value::Null);
        let raft = at(&format!("{cluster}/members/Children/2f/Children/raftAttributes"));
        assert_eq!(
            (&raft["Path"], &raft["Value"]),
            (&json!("/0/members/2f/raftAttributes"), &json!(r#"{"peerURLs":["http://47:2380"]}"#))
        );
        assert_eq!(at("/Root/Children/1/Children"), json!({}));
    }

    #[test]
    fn malformed_requests_are_errors() {
        assert!(decode(&request("PUT", "/0/members/zz/attributes", "{}")).is_err());
        assert!(decode(&request("PUT", "/0/members/1/attributes", "{")).is_err());
        assert!(decode(b"\xff").is_err());
    }
}
