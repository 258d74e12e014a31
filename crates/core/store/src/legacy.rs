//! The parts of the v2 API that etcd 3.5 still uses.
//!
//! A 3.5 leader writes two kinds of cluster state as v2 requests: a member's name and client URLs, and the cluster
//! version. Such an entry is a bare `etcdserverpb.Request`, which never decodes as an `InternalRaftRequest` because its
//! field 5 is a number. A member that shares a cluster with 3.5 must apply these two. Requests for v2 keys do not
//! affect the replicated state, as in etcd 3.6. The keys are only counted ([`V2Keys`]).

mod json;
mod keys;
mod request;

use prost::Message;
use serde::Deserialize;

use crate::ids::{MemberId, RequestId};
use crate::roster::Malformed;

pub(crate) use json::{chain_in_store, lineage_in_store, store_with};
pub use keys::V2Keys;
pub use request::Request;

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
    /// Any other request. It has no effect on replicated state.
    Keys(Box<Request>),
}

/// What a member publishes.
#[derive(Deserialize)]
pub(crate) struct AttributesJson {
    #[serde(default)]
    pub(crate) name: String,
    #[serde(rename = "clientURLs", default)]
    pub(crate) client_urls: Option<Vec<String>>,
}

/// Decodes a v2 request into its request id and its change.
pub fn decode(data: &[u8]) -> Result<(RequestId, LegacyChange), Malformed> {
    let request = Request::decode(data).map_err(|error| Malformed::new("request of the v2 API", error))?;
    Ok((request.id, change(request)?))
}

fn change(request: Request) -> Result<LegacyChange, Malformed> {
    let written = if request.method == "PUT" { String::from_utf8_lossy(&request.path) } else { "".into() };
    if written == "/0/version" {
        return Ok(LegacyChange::ClusterVersion(String::from_utf8_lossy(&request.value).into_owned()));
    }
    let Some(id) = written.strip_prefix("/0/members/").and_then(|rest| rest.strip_suffix("/attributes")) else {
        return Ok(LegacyChange::Keys(Box::new(request)));
    };
    let id = u64::from_str_radix(id, 16)
        .map(MemberId)
        .map_err(|error| Malformed::new("member id of a v2 request", error))?;
    let attributes: AttributesJson =
        serde_json::from_slice(&request.value).map_err(|error| Malformed::new("attributes of a v2 request", error))?;
    let client_urls = attributes.client_urls.unwrap_or_default();
    Ok(LegacyChange::Attributes { id, name: attributes.name, client_urls })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(method: &str, path: &str, value: &str) -> Vec<u8> {
        Request { id: 7, method: method.into(), path: path.into(), value: value.into(), ..Request::default() }
            .encode_to_vec()
    }

    #[test]
    fn only_attributes_and_cluster_version_have_an_effect() {
        let json = r#"{"name":"m1","clientURLs":["http://a:2379"]}"#;
        let publish = request("PUT", "/0/members/8e9e05c52164694d/attributes", json);
        let attributes = LegacyChange::Attributes {
            id: MemberId(0x8e9e_05c5_2164_694d),
            name: "m1".into(),
            client_urls: vec!["http://a:2379".into()],
        };
        assert_eq!(decode(&publish), Ok((7, attributes)));
        let version = request("PUT", "/0/version", "3.5.0");
        assert_eq!(decode(&version), Ok((7, LegacyChange::ClusterVersion("3.5.0".into()))));
        let binary = Request { method: "PUT".into(), path: b"/1/\xff".into(), value: vec![0xff], ..Request::default() };
        for other in [request("SYNC", "", ""), request("PUT", "/1/foo", "bar"), binary.encode_to_vec()] {
            assert!(matches!(decode(&other), Ok((_, LegacyChange::Keys(_)))), "{other:?}");
        }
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
            id: MemberId(0x0294_3212_f5e2_cf73),
            name: "default".into(),
            client_urls: vec!["http://127.0.0.1:23792".into()],
        };
        assert_eq!(decode(&data), Ok((0xcf73_a204_781b_7c01, attributes)));
    }

    #[test]
    fn malformed_requests_are_errors() {
        assert!(decode(&request("PUT", "/0/members/zz/attributes", "{}")).is_err());
        assert!(decode(&request("PUT", "/0/members/1/attributes", "{")).is_err());
        assert!(decode(b"\xff").is_err());
    }
}
