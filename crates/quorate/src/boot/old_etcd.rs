//! Refuses a first start beside etcd before 3.5, whose members panic on entries that this server proposes.

use super::refusals::PEER_TIMEOUT;
use crate::StartError;
use futures_util::future::join_all;
use net::Dialer;
use peer::Versions;
use syntax::version::{self, OLDEST_ETCD, Version};

/// Asks each peer URL for its versions, and sends nothing else. A peer that does not respond is skipped.
///
/// # Errors
/// If a peer or its cluster is too old.
pub async fn refuse_old_etcd(dialer: &Dialer, urls: Vec<&String>) -> Result<(), StartError> {
    let responses = join_all(urls.iter().map(|url| peer::fetch_versions(dialer, url, PEER_TIMEOUT))).await;
    for (url, versions) in urls.iter().zip(responses) {
        let Some(Versions { server, cluster }) = versions else { continue };
        // A new cluster has the minimum version until all its members have started.
        let cluster = cluster.filter(|cluster| Some(*cluster) != Version::parse(version::MIN_CLUSTER));
        let found = match cluster {
            _ if server < OLDEST_ETCD => format!("runs etcd {server}"),
            Some(cluster) if cluster < OLDEST_ETCD => format!("has the cluster version {cluster}"),
            _ => continue,
        };
        return Err(StartError::Join(format!(
            "the member at {url} (--initial-cluster) {found}, and Quorate cannot be in one cluster with etcd before \
             3.5: upgrade all members to etcd 3.5 first"
        )));
    }
    Ok(())
}
