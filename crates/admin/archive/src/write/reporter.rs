//! Tells the cluster and the archiver's own program how recent the archive is, and what fails.

use std::time::Duration;

use proto::quoratepb::ReportBackupRequest;
use quorate_client::Client;
use tokio::time::{Instant, sleep};

use super::context::{Context, Event};
use super::health::{Health, Source};
use crate::Retain;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A change of what `doctor` finds is reported sooner.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

/// For `etcdctl doctor`. Never returns.
pub async fn to_cluster<T>(client: &Client, context: &Context) -> T {
    let client = client.clone().with_timeout(Some(context.settings.request_timeout));
    let mut last: Option<(Instant, [bool; 3])> = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let age = context.metrics.age(context.now());
        let (is_restorable, age_seconds) = (age.is_some(), age.unwrap_or_default().as_secs());
        let failure = match context.health() {
            // The report arrives only when this has ended, and the cluster has its own findings until then.
            Health::Blocked(cause) if context.lasting(Source::Cluster).is_none() => cause,
            _ => context.lasting(Source::Retention).unwrap_or_default(),
        };
        let longer = context.position().longer.clone();
        let (has_begun, state) =
            (context.metrics.timelines.get() > 0, [is_restorable, failure.is_empty(), longer.is_some()]);
        if !has_begun || last.is_some_and(|(at, was)| was == state && at.elapsed() < REPORT_INTERVAL) {
            continue;
        }
        let period = context.position().retain.and_then(Retain::period);
        let retain_seconds = period.map_or(0, |period| period.as_secs().max(1));
        // etcd does not know the call. Other failures also affect the recording, which reports them.
        let _ = client
            .report_backup(ReportBackupRequest { is_restorable, age_seconds, failure, retain_seconds, longer })
            .await;
        last = Some((Instant::now(), state));
    }
}

/// Never returns.
pub async fn to_program<T>(context: &Context) -> T {
    loop {
        for source in Source::ALL {
            context.metrics.failing.with_label_values(&[source.label()]).set(context.lasting(source).is_some().into());
        }
        context.report(Event::Health(context.health()));
        sleep(HEALTH_INTERVAL).await;
    }
}
