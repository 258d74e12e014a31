//! `cluster-health`: asks every member for `/health`.

use std::time::Duration;

use cmdline::fail::{Failure, Result};
use cmdline::out;

use super::cluster::{Cluster, Member};
use super::commands::FOREVER;
use super::error::{Error, NOT_HEALTHY};
use super::http::Request;
use super::line::Line;
use super::{settings, variables};

/// The pause between the checks of `--forever`.
const INTERVAL: Duration = Duration::from_secs(10);
/// A member without a quorum answers only after its own request timeout, which exceeds `--total-timeout`.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs the command.
pub async fn run(line: &Line) -> Result<()> {
    let mut cluster = settings::cluster(line, variables::get, settings::Prompt::Allowed).await?;
    settings::debug_endpoints(&cluster);
    let members = match cluster.members().await {
        Ok(members) => members,
        Err(error) => return out::line("cluster may be unhealthy: failed to list members").and(Err(error.into())),
    };
    loop {
        let mut healthy = 0;
        for member in &members {
            healthy += usize::from(check(&cluster, member).await?);
        }
        out::line(match healthy {
            all if all == members.len() => "cluster is healthy",
            0 => "cluster is unavailable",
            _ => "cluster is degraded",
        })?;
        if !line.is_on(&FOREVER) {
            return if healthy == members.len() { Ok(()) } else { Err(Failure::silent(NOT_HEALTHY)) };
        }
        out::line(&format!("\nnext check after {} second...\n", INTERVAL.as_secs()))?;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Prints the health of a member, and returns whether it is healthy. The first URL that responds decides.
async fn check(cluster: &Cluster, Member { id, client_urls, .. }: &Member) -> Result<bool> {
    for url in client_urls {
        match is_healthy(cluster, url).await {
            Ok(is_healthy) => {
                let state = if is_healthy { "healthy" } else { "unhealthy" };
                out::line(&format!("member {id} is {state}: got {state} result from {url}"))?;
                return Ok(is_healthy);
            }
            Err(error) => {
                out::line(&format!(
                    "failed to check the health of member {id} on {url}: Get \"{url}/health\": {error}"
                ))?;
            }
        }
    }
    out::line(&match client_urls.is_empty() {
        true => format!("member {id} is unreachable: no available published client urls"),
        false => format!("member {id} is unreachable: [{}] are all unreachable", client_urls.join(" ")),
    })?;
    Ok(false)
}

async fn is_healthy(cluster: &Cluster, url: &str) -> std::result::Result<bool, Error> {
    let json = cluster.endpoint(url)?.send(&Request::get("/health"), None, Some(HEALTH_TIMEOUT)).await?.json();
    json.is_object().then(|| json["health"] == "true" || json["health"] == true).ok_or_else(Error::invalid_json)
}
