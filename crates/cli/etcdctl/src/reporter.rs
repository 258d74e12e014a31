//! Logs failing endpoints from time to time, so that a command without a timeout does not hang silently.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cmdline::log;
use futures_util::future::join_all;
use prost::Message;
use proto::health::HealthCheckResponse;
use proto::health::health_check_response::ServingStatus;
use proto::methods::path;
use quorate_client::internal::relay::Call;
use quorate_client::{Client, Trouble};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

/// The minimum interval between checks for failing endpoints.
const REPORT_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Added to the interval, so that a command that times out reports its endpoints first.
const REPORT_GRACE: Duration = Duration::from_millis(500);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);
const NOT_SERVING: &str = "the member may be stalled, and a watch there gets no events; run `etcdctl doctor`";

/// The task that logs. An endpoint is logged once until it recovers.
#[derive(Clone)]
pub struct Reporter {
    task: AbortHandle,
    checks_health: Arc<AtomicBool>,
}

impl Reporter {
    /// Starts the task. Its first look comes after a short command would have timed out.
    pub fn start(client: Client, command_timeout: Duration) -> Reporter {
        let checks_health = Arc::<AtomicBool>::default();
        let pause = command_timeout.max(REPORT_INTERVAL_MIN) + REPORT_GRACE;
        Reporter { task: tokio::spawn(report(client, pause, checks_health.clone())).abort_handle(), checks_health }
    }

    /// Also asks the endpoints for their health. An open watch at a stalled member is silent, but has no error.
    pub fn check_health(&self) {
        self.checks_health.store(true, Ordering::Relaxed);
    }

    /// Logs nothing more.
    pub fn stop(&self) {
        self.task.abort();
    }
}

async fn report(client: Client, pause: Duration, checks_health: Arc<AtomicBool>) {
    let (mut logged, mut members) = (Vec::<String>::new(), None);
    loop {
        sleep(pause).await;
        let mut failing = client.troubles();
        // A member that refuses streams stays connected. Unreachable ones matter only if no other serves.
        let is_served = client.is_connected() && failing.len() < client.endpoints().len();
        failing.retain(|trouble| trouble.answered || !is_served);
        if checks_health.load(Ordering::Relaxed) {
            let checks = members.get_or_insert_with(|| each_endpoint(&client)).iter().map(bad_health);
            let mut unhealthy: Vec<Trouble> = join_all(checks).await.into_iter().flatten().collect();
            unhealthy.retain(|one| failing.iter().all(|other| other.endpoint != one.endpoint));
            failing.extend(unhealthy);
        }
        let present = failing.iter().map(|trouble| trouble.endpoint.clone()).collect();
        failing.retain(|trouble| !logged.contains(&trouble.endpoint));
        log::troubles(&failing);
        logged = present;
    }
}

/// A client for each endpoint. A single one may be a load balancer, so it is asked on the connection that is in use.
fn each_endpoint(client: &Client) -> Vec<Client> {
    match client.endpoints() {
        [_] => vec![client.clone()],
        all => all.iter().flat_map(|endpoint| client.at(endpoint)).collect(),
    }
}

/// gRPC's health service needs no user, so this causes no login and no line in the audit log.
async fn bad_health(member: &Client) -> Option<Trouble> {
    let deadline = Some(Instant::now() + HEALTH_TIMEOUT);
    let call = Call { path: path::HEALTH_CHECK, metadata: Vec::new(), deadline, is_repeatable: false };
    let health = HealthCheckResponse::decode(member.relay(&call, Bytes::new()).await.ok()?).ok()?;
    let endpoint = member.endpoints().first()?.clone();
    (health.status() == ServingStatus::NotServing).then(|| Trouble::refused(endpoint, NOT_SERVING))
}
