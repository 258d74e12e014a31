//! Finds out whether the server has API version 2, for a command line that both versions accept.
//!
//! The two versions have different keys. A wrong fallback would therefore print a wrong result and succeed, so only a
//! server that responds can cause one. The probe never prompts, and does not print its requests.

use std::time::Duration;

use cmdline::out;
use quorate_client::{Client, Config};
use syntax::go;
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

/// The result of probing an endpoint.
enum Support {
    /// It has version 2.
    Present,
    /// It lacks version 2, for this reason.
    Absent(String),
    /// It accepts connections, but gave no response of etcd's HTTP API. The text describes what it did instead.
    Unclear(String),
    /// It is down or slow.
    Silent,
}

/// Why the line must run as version 3. `None` if it runs as version 2, which also reports unreachable endpoints.
pub async fn why_unavailable(line: &Line) -> Option<String> {
    // Version 3 ignores the TLS files of version 2, so they must not hide a server that has only version 3.
    let mut clusters: Vec<Cluster> = Vec::new();
    for environment in [variables::get, variables::get_without_files] {
        clusters.extend(settings::cluster(line, environment, settings::Prompt::Never).await);
    }
    clusters.dedup_by(|a, b| a.tls == b.tls);
    clusters.iter_mut().for_each(|cluster| cluster.is_debug = false);
    let Some(first) = clusters.first() else { return Some("version 2 cannot use the connection settings".to_owned()) };
    let started = Instant::now();
    let given = go::Duration::parse(variables::get("ETCDCTL_COMMAND_TIMEOUT").trim()).map(go::Duration::to_std);
    let (timeout, is_watch) = (given.unwrap_or(first.total_timeout), line.path[0].name() == "watch");
    let mut is_late = false;
    // As in version 3, a watch waits for its server without a limit.
    while !is_late || is_watch {
        for cluster in &clusters {
            let mut reason = None;
            for endpoint in &cluster.endpoints {
                match examine(line, cluster, endpoint).await {
                    Support::Present => return None,
                    Support::Absent(text) => reason = reason.or(Some(text)),
                    Support::Unclear(_) | Support::Silent => {}
                }
            }
            if reason.is_some() {
                return reason;
            }
        }
        sleep(PAUSE).await;
        if !is_late && started.elapsed() >= timeout {
            is_late = true;
            if is_watch {
                out::warning(&format!("no response from {}; still trying", first.urls().join(",")));
            }
        }
    }
    None
}

/// An endpoint that speaks gRPC and still gives no clear response to HTTP serves gRPC alone.
async fn examine(line: &Line, cluster: &Cluster, endpoint: &Endpoint) -> Support {
    match ask(line, cluster, endpoint).await {
        Support::Unclear(_) if speaks_grpc(cluster, endpoint).await => match ask(line, cluster, endpoint).await {
            Support::Unclear(why) => {
                Support::Absent(format!("{} serves only gRPC to this client: {why}", endpoint.url))
            }
            support => support,
        },
        support => support,
    }
}

async fn ask(line: &Line, cluster: &Cluster, endpoint: &Endpoint) -> Support {
    let request = Request::get("/v2/members");
    let response = match tokio::time::timeout(cluster.total_timeout, cluster.ask(endpoint, &request)).await {
        Ok(Ok(response)) => response,
        Ok(Err(Error::Tls(why) | Error::Other(why))) => return Support::Unclear(why),
        _ => return Support::Silent,
    };
    let (status, json) = (response.status, response.json());
    let is_v2 = json["members"].is_array() || (status != 404 && json["message"].is_string());
    match served(&endpoint.url, response) {
        // The keys are those of version 2 although they cannot be read yet. The members are the same in both versions.
        Err(Error::MixedCluster(_)) if line.path[0].name() != "member" => Support::Present,
        Err(error @ (Error::Disabled(_) | Error::MixedCluster(_))) => Support::Absent(error.to_string()),
        _ if is_v2 => Support::Present,
        _ => Support::Unclear(format!("HTTP status {status}")),
    }
}

async fn speaks_grpc(cluster: &Cluster, endpoint: &Endpoint) -> bool {
    let mut config = Config::to([&endpoint.url]).with_timeout(GRPC_TIMEOUT);
    config.tls = cluster.tls.clone();
    let Ok(client) = Client::new(config) else { return false };
    // An error from the server, such as a missing login, is a response too.
    client.status().await.is_ok() || client.is_connected()
}
