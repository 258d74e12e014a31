//! Takes a member from its flags to bound ports and open data.

use super::host::Host;
use super::lifecycle_log;
use crate::StartError;
use crate::bind::{self, Bound};
use crate::boot::{self, Booted, Starter, Surveyor};
use crate::seed::seed;
use config::{Config, InitialCluster};
use syntax::url;

/// The bound ports of a member.
pub(super) struct Listeners {
    pub peers: Vec<Bound>,
    pub grpc: Vec<Bound>,
    pub http: Vec<Bound>,
    pub metrics: Vec<Bound>,
    /// Must be held while the member runs.
    pub files: bind::Files,
}

/// `discovered` takes the place of `--initial-cluster`. Dropping the future cancels the start.
pub(super) async fn open(
    surveyor: Surveyor<'_>,
    host: &dyn Host,
    discovered: Option<&InitialCluster>,
) -> Result<(Listeners, Booted), StartError> {
    let config = surveyor.config;
    let mut starter = Starter::new(surveyor, discovered, Box::new(|restore| host.read_backup(config, restore)))?;
    boot::check_import(surveyor).await?;

    loop {
        // No peer port is bound yet. A peer that starts at the same time and asks this member then gets "connection
        // refused", instead of waiting on a port that is not served.
        let plan = starter.plan().await?;

        // The archive of a cluster that begins with a backup may have that very backup.
        if let Some(revision) = plan.begins_at
            && config.initial_restore.is_none()
        {
            let checked = host.check_bootstrap(config, plan.identity.cluster_id, revision).await;
            checked.map_err(|reason| boot::behind_archive(config, &plan, &reason))?;
        }

        // Bind before opening the data, so that a port conflict leaves no files behind.
        let listeners = listen(config).await?;
        // A cancelled start ends here. Loading the data cannot be interrupted.
        tokio::task::yield_now().await;

        match boot::boot(config, starter.flags(), plan, seed()) {
            Ok(booted) => return Ok((listeners, booted)),
            Err(error) => starter.recover(error)?,
        }
    }
}

async fn listen(config: &Config) -> Result<Listeners, StartError> {
    let mut files = bind::Files::default();
    lifecycle_log::peer_tls(config);
    tracing::info!(listen_peer_urls = ?url::to_strings(&config.listen_peer_urls), "configuring peer listeners");
    let peers = bind::each(config, &config.listen_peer_urls, "listen-peer-urls", &mut files).await?;
    tracing::info!(listen_client_urls = ?url::to_strings(&config.listen_client_urls), "configuring client listeners");
    lifecycle_log::plain_clients(config);
    let grpc = bind::shared(config, &config.listen_client_urls, "listen-client-urls", &mut files).await?;
    let http = bind::shared(config, &config.listen_client_http_urls, "listen-client-http-urls", &mut files).await?;
    let metrics = bind::shared(config, &config.listen_metrics_urls, "listen-metrics-urls", &mut files).await?;
    Ok(Listeners { peers, grpc, http, metrics, files })
}
