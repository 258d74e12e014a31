//! Fetches the member list and the versions of a cluster from one of its members.

use member::history::HistorySummary;
use member::ids::MemberId;
use member::start::Versions;
use net::{Dialer, http_client};
use std::time::Duration;
use store::roster::{self, Member};
use syntax::Version;

/// A cluster as one of its members reports it.
#[derive(Debug)]
pub struct Cluster {
    /// The cluster id.
    pub id: u64,
    /// The member list, which may be out of date.
    pub members: Vec<Member>,
    /// The history of that member. `None` if it runs etcd.
    pub summary: Option<HistorySummary>,
}

impl Cluster {
    /// The member with this id, if it has run before. A member publishes its client URLs when it first serves.
    pub fn has_run(&self, id: MemberId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id && member.has_run())
    }
}

/// Why [`fetch_cluster`] failed. The message does not include the URL.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// There is no response.
    #[error(transparent)]
    Request(#[from] http_client::GetError),
    /// The response is not that of a member.
    #[error("{0}")]
    Invalid(String),
}

/// Fetches the cluster id and the member list from a peer URL.
///
/// # Errors
/// If there is no valid response.
pub async fn fetch_cluster(dialer: &Dialer, url: &str, timeout: Duration) -> Result<Cluster, FetchError> {
    let response = http_client::get(dialer, url, "/members", timeout).await?;
    let id = response.headers().get("X-Etcd-Cluster-ID").and_then(|value| value.to_str().ok());
    let id = id.and_then(|hex| u64::from_str_radix(hex, 16).ok());
    let id = id.ok_or_else(|| FetchError::Invalid("the response has no cluster id".to_owned()))?;
    let list: Vec<&serde_json::value::RawValue> = serde_json::from_slice(response.body())
        .map_err(|error| FetchError::Invalid(format!("cannot parse the member list: {error}")))?;
    let members: Result<Vec<Member>, _> =
        list.iter().map(|one| roster::member_from_json(one.get().as_bytes())).collect();
    let members = members.map_err(|error| FetchError::Invalid(error.to_string()))?;
    Ok(Cluster { id, members, summary: super::headers::summary(response.headers()) })
}

/// Fetches the versions from a peer URL. Returns `None` if there is no valid response.
pub async fn fetch_versions(dialer: &Dialer, url: &str, timeout: Duration) -> Option<Versions> {
    let response = http_client::get(dialer, url, "/version", timeout).await.ok()?;
    let json: serde_json::Value = serde_json::from_slice(response.body()).ok()?;
    let read = |name: &str| json[name].as_str().and_then(Version::parse);
    Some(Versions { server: read("etcdserver")?, cluster: read("etcdcluster") })
}
