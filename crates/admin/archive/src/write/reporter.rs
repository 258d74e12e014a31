//! Tells the cluster how recent the archive is, for `etcdctl doctor --production`.

use std::time::Duration;

use proto::quoratepb::ReportBackupRequest;
use quorate_client::Client;
use tokio::time::{Instant, sleep};

use super::context::Context;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A change between restorable and not is reported sooner.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Never returns.
pub async fn repeatedly<T>(client: &Client, context: &Context) -> T {
    let client = client.clone().with_timeout(Some(context.settings.request_timeout));
    let mut last: Option<(Instant, bool)> = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let age = context.metrics.age();
        let (is_restorable, age_seconds) = (age.is_some(), age.unwrap_or_default().as_secs());
        let has_begun = context.metrics.timelines.get() > 0;
        if !has_begun || last.is_some_and(|(at, was)| was == is_restorable && at.elapsed() < REPORT_INTERVAL) {
            continue;
        }
        // etcd does not know the call. Other failures also affect the recording, which reports them.
        let _ = client.report_backup(ReportBackupRequest { is_restorable, age_seconds }).await;
        last = Some((Instant::now(), is_restorable));
    }
}
