//! Finds the initial members in DNS or at a discovery service. Writes nothing to the data directory.

mod records;
mod registry;
mod service;

use crate::StartError;
use config::{ClusterState, Config, Discovery, InitialCluster};

/// The result of discovery.
pub struct Discovered {
    /// The members. This member has its `--name`.
    pub cluster: InitialCluster,
    /// The name that the certificates of peers must have, in place of their hosts.
    pub server_name: Option<String>,
}

/// Finds the members. With a discovery service, this waits until all of them have registered.
pub async fn discover(config: &Config, discovery: &Discovery) -> Result<Discovered, StartError> {
    match discovery {
        Discovery::Srv { domain, name } => {
            let cluster = records::cluster(config, domain, name).await;
            let cluster = cluster
                .map_err(|reason| StartError::Discovery(format!("error setting up initial cluster: {reason}")))?;
            // Without a CA of the cluster, whoever forges a record could name a host with a valid certificate.
            let has_tls = cluster.members.values().flatten().any(syntax::Url::is_secure);
            let server_name = (has_tls && config.security.peers.authorities.is_none()).then(|| domain.clone());
            Ok(Discovered { cluster, server_name })
        }
        Discovery::Service(_) if config.initial_cluster_state == ClusterState::Existing => Err(StartError::Config(
            "discovery URL should not be set when joining existing initial cluster: replace --discovery-token and \
             --discovery-endpoints with the --initial-cluster that `etcdctl member add` prints"
                .to_owned(),
        )),
        Discovery::Service(settings) => {
            tracing::info!("Bootstrapping cluster using v3 discovery.");
            let cluster = service::join(config, settings).await;
            let cluster = cluster
                .map_err(|reason| StartError::Discovery(format!("failed to join discovery cluster ({reason})")))?;
            tracing::info!(cluster = cluster.to_string(), "discovery joined cluster successfully");
            Ok(Discovered { cluster, server_name: None })
        }
    }
}
