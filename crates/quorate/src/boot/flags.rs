//! The settings of a member, as the decision of its start sees them.

use super::errors::with_cluster_hint;
use crate::StartError;
use config::{ClusterError, ClusterState, Config, InitialCluster};
use member::start::{self, Flags, InitialRestore};
use std::net::SocketAddr;
use syntax::url;

/// `discovered` takes the place of `--initial-cluster`.
pub fn of(config: &Config, discovered: Option<&InitialCluster>) -> Flags {
    let cluster = discovered.cloned().or_else(|| config.join_cluster().ok());
    let is_first = cluster.as_ref().is_some_and(|cluster| cluster.members.keys().next() == Some(&config.name));
    let restorer = if is_first { InitialRestore::ByThisMember } else { InitialRestore::ByFirstMember };

    Flags {
        name: config.name.clone(),
        advertised_urls: url::to_strings(&config.initial_advertise_peer_urls),
        has_advertised_urls: config.given_for_first_start.contains(&"initial-advertise-peer-urls"),
        initial: cluster.and_then(|cluster| derive(config, &cluster)),
        uses_discovery: config.discovery.is_some(),
        token: config.initial_cluster_token.clone(),
        joins: config.initial_cluster_state == ClusterState::Existing,
        is_forced: config.force_new_cluster,
        is_strict: config.strict_first_start,
        begins_anew: config.begin_anew,
        auto_repair: config.auto_repair,
        auto_rejoin: config.auto_rejoin,
        learners_max: config.max_learners,
        initial_restore: config.initial_restore.as_ref().map(|_| restorer),
    }
}

/// Refuses an initial cluster with which an empty member cannot start.
pub fn check_initial_cluster(config: &Config, discovered: Option<&InitialCluster>) -> Result<(), StartError> {
    let is_new = config.initial_cluster_state == ClusterState::New;
    let cluster = match discovered {
        Some(cluster) => Ok(cluster.clone()),
        None if is_new => config.new_cluster_with(&resolve),
        None => config.join_cluster(),
    };
    let cluster = cluster.map_err(|error| with_cluster_hint(config, error))?;

    if !cluster.members.contains_key(&config.name) {
        return Err(StartError::Config(ClusterError::NameMissing(config.name.clone()).to_string()));
    }
    if let Some(record) = cluster.warning()
        && is_new
    {
        telemetry::logging::emit(&record);
    }
    Ok(())
}

fn derive(config: &Config, cluster: &InitialCluster) -> Option<start::InitialCluster> {
    let listed = cluster.members.iter().map(|(name, urls)| (name.clone(), url::to_strings(urls)));
    start::InitialCluster::derive(listed, &config.name, &config.initial_cluster_token)
}

/// Resolves `host:port` to its addresses, if it has any.
pub fn resolve(authority: &str) -> Vec<SocketAddr> {
    os::resolve(authority).unwrap_or_default()
}
