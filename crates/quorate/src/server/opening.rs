//! Binds the ports and opens the data of a member. If that finds damage, the data is repaired and opened again.

use super::lifecycle_log;
use crate::StartError;
use crate::bind::{self, Bound};
use crate::boot::{self, Booted, Plan};
use crate::seed::seed;
use config::{Config, InitialCluster};
use net::Dialer;
use syntax::url;

/// One start may finish an interrupted repair and then make another. More damage than that ends the start.
const REPAIRS_MAX: usize = 2;

/// The bound ports of a member.
pub(super) struct Listeners {
    pub peers: Vec<Bound>,
    pub grpc: Vec<Bound>,
    pub http: Vec<Bound>,
    pub metrics: Vec<Bound>,
    /// Must be held while the member runs.
    pub files: bind::Files,
}

/// Continues with the result of [`boot::plan`]. Dropping the future cancels the start.
pub(super) async fn open(
    config: &Config,
    dialer: &Dialer,
    discovered: Option<&InitialCluster>,
    plan: Result<Plan, StartError>,
) -> Result<(Listeners, Booted), StartError> {
    let mut opened = attempt(config, dialer, plan).await;
    for _ in 0..REPAIRS_MAX {
        let Err(error) = opened else { break };
        let plan = match boot::repair(config, dialer, error).await? {
            Some(plan) => Ok(plan),
            None => boot::plan(config, dialer, discovered.cloned()).await,
        };
        opened = attempt(config, dialer, plan).await;
    }
    opened
}

async fn attempt(
    config: &Config,
    dialer: &Dialer,
    plan: Result<Plan, StartError>,
) -> Result<(Listeners, Booted), StartError> {
    let plan = plan?;
    let accepted_members = boot::accepted_members(dialer, &plan).await;
    // Bind before opening the data, so that a port conflict leaves no files behind.
    let listeners = listen(config).await?;
    // A cancelled start ends here. Loading the data cannot be interrupted.
    tokio::task::yield_now().await;
    Ok((listeners, boot::boot(config, plan, accepted_members, seed())?))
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
