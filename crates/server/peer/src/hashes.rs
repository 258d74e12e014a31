//! Fetches HashKV from another member, through paths on the peer port that etcd has too.

use http::{Method, StatusCode};
use member::ids::MemberId;
use net::http_client;

use super::exchange::exchange;
use super::local::HashKv;
use super::remote::Remote;
use super::transport::Transport;

/// Request and response are those of the RPC, in JSON.
pub(super) const PATH: &str = "/members/hashkv";

/// The answer of a member that has applied all committed entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerHash {
    /// Its hash.
    Hash(HashKv),
    /// Its revision is below the requested one.
    FutureRevision,
    /// It has compacted the requested revision.
    Compacted,
}

/// See [`Peers::hash_kv`](crate::Peers::hash_kv).
pub(super) async fn fetch(transport: &Transport, id: MemberId, revision: i64) -> Option<PeerHash> {
    let remote = transport.member(id)?;
    read_linearizably(transport, &remote).await.then_some(())?;
    let (status, body) = get(transport, &remote, PATH, &format!(r#"{{"revision":{revision}}}"#)).await?;
    if status != StatusCode::OK {
        let refusals =
            [("is a future revision", PeerHash::FutureRevision), ("has been compacted", PeerHash::Compacted)];
        let text = String::from_utf8_lossy(&body);
        return refusals.into_iter().find_map(|(words, refusal)| text.contains(words).then_some(refusal));
    }
    let json: serde_json::Value = serde_json::from_slice(&body).ok()?;
    let current = json["header"]["revision"].as_i64()?;
    // Zeros are omitted, and etcd 3.5 has no `hash_revision`.
    Some(PeerHash::Hash(HashKv {
        hash: json["hash"].as_u64().unwrap_or(0).try_into().ok()?,
        compact_revision: json["compact_revision"].as_i64().unwrap_or(0),
        hash_revision: if revision == 0 { current } else { revision },
        revision: current,
    }))
}

/// Lets a peer make a linearizable read. If that succeeds, it has applied all entries that were committed before.
pub(super) async fn read_linearizably(transport: &Transport, remote: &Remote) -> bool {
    get(transport, remote, "/downgrade/enabled", "").await.is_some_and(|(status, _)| status.is_success())
}

async fn get(transport: &Transport, remote: &Remote, path: &str, body: &str) -> Option<(StatusCode, bytes::Bytes)> {
    let url = remote.url()?;
    let build = || {
        let mut request = http_client::request(Method::GET, &url, path, http_client::full_body(body.to_owned().into()));
        transport.add_identity(request.headers_mut(), Some(remote.id));
        request
    };
    exchange(transport, remote, &url, build).await.ok()?
}
