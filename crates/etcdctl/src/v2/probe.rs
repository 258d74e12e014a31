//! Finds out whether the server has API version 2, for a command line that both versions accept.
//!
//! The two versions have different keys. A wrong fallback would therefore print a wrong result and succeed, so only a
//! server that responds can cause one. The probe never prompts, and prints no requests.

use std::time::Duration;

use client::{Client, Config};
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, served};
use super::error::Error;
use super::http::{Endpoint, Request};
use super::line::Line;
use super::{settings, variables};

/// The pause between attempts. Version 3 waits for a server that is starting, so the probe does too.
const PAUSE: Duration = Duration::from_millis(100);
/// How long an endpoint may take to respond to gRPC.
const GRPC_TIMEOUT: Duration = Duration::from_secs(1);

/// What an endpoint has revealed.
enum Verdict {
    /// It has version 2.
    Present,
    /// It lacks version 2, for this reason.
    Absent(String),
    /// It accepts connections, but gave no response of etcd's HTTP API.
    Unclear,
    /// It is down or slow.
    Silent,
}

/// Why the line must run as version 3. `None` if it runs as version 2, which also reports unreachable endpoints.
pub async fn why_unavailable(line: &Line) -> Option<String> {
    // Version 3 ignores the TLS files of version 2, so they must not hide a server that has only version 3.
    let environments = [variables::get, variables::get_without_files];
    let mut clusters: Vec<Cluster> =
        environments.into_iter().flat_map(|get| settings::cluster(line, get, false)).collect();
    clusters.dedup_by(|a, b| a.tls == b.tls);
    clusters.iter_mut().for_each(|cluster| cluster.is_debug = false);
    let Some(first) = clusters.first() else { return Some("version 2 cannot use the connection settings".to_owned()) };
    let deadline = Instant::now() + first.total_timeout;
    while Instant::now() < deadline {
        for cluster in &clusters {
            let mut reason = None;
            for endpoint in &cluster.endpoints {
                match examine(cluster, endpoint).await {
                    Verdict::Present => return None,
                    Verdict::Absent(text) => reason = reason.or(Some(text)),
                    Verdict::Unclear | Verdict::Silent => {}
                }
            }
            if reason.is_some() {
                return reason;
            }
        }
        sleep(PAUSE).await;
    }
    None
}

/// An endpoint that speaks gRPC and still gives no clear response to HTTP serves gRPC alone.
async fn examine(cluster: &Cluster, endpoint: &Endpoint) -> Verdict {
    match ask(cluster, endpoint).await {
        Verdict::Unclear if speaks_grpc(cluster, endpoint).await => match ask(cluster, endpoint).await {
            Verdict::Unclear => Verdict::Absent(Error::disabled(&endpoint.url).to_string()),
            verdict => verdict,
        },
        verdict => verdict,
    }
}

async fn ask(cluster: &Cluster, endpoint: &Endpoint) -> Verdict {
    let request = Request::get("/v2/members");
    let response = match tokio::time::timeout(cluster.total_timeout, cluster.ask(endpoint, &request)).await {
        Ok(Ok(response)) => response,
        Ok(Err(Error::Tls(_) | Error::Other(_))) => return Verdict::Unclear,
        _ => return Verdict::Silent,
    };
    let json = response.json();
    let is_v2 = json["members"].is_array() || (response.status != 404 && json["message"].is_string());
    match served(&endpoint.url, response) {
        Err(Error::NoV2(reason)) => Verdict::Absent(reason),
        _ if is_v2 => Verdict::Present,
        _ => Verdict::Unclear,
    }
}

async fn speaks_grpc(cluster: &Cluster, endpoint: &Endpoint) -> bool {
    let config = Config { tls: cluster.tls.clone(), timeout: Some(GRPC_TIMEOUT), ..Config::to([&endpoint.url]) };
    let Ok(client) = Client::new(config) else { return false };
    // An error from the server, such as a missing login, is a response too.
    client.status().await.is_ok() || client.is_connected()
}
