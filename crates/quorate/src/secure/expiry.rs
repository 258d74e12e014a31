//! Exports certificate expiry times as metrics, and logs warnings weeks in advance.

use super::TlsContext;
use parking_lot::Mutex;
use prometheus::IntGaugeVec;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime};
use telemetry::logging::timestamp::rfc3339;
use telemetry::metrics::REGISTRY;
use tls::Expiry;

/// Warnings begin this long before a certificate expires.
const WARNING_PERIOD: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How often the files are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How often a warning is repeated.
const WARNING_INTERVAL: Duration = Duration::from_secs(12 * 60 * 60);

static NOT_AFTER: LazyLock<IntGaugeVec> = LazyLock::new(|| {
    let help = "When a certificate of the TLS files expires, in seconds since unix epoch.";
    REGISTRY.gauges("quorate_tls_certificate_not_after_seconds", help, &["file", "subject"])
});

/// Periodically updates the metrics and warns about certificates that expire soon. Runs until shutdown. The
/// `issued` files get no warning, because a failed renewal is reported.
pub async fn watch(secure: TlsContext, issued: Arc<Mutex<Vec<PathBuf>>>) {
    let mut ticks = tokio::time::interval(CHECK_INTERVAL);
    let mut warned_at: Option<Instant> = None;
    let mut exported = BTreeMap::<[String; 2], i64>::new();
    loop {
        ticks.tick().await;
        let secure = secure.clone();
        // Files may be on a disk that hangs.
        let Ok(found) = tokio::task::spawn_blocking(move || secure.expiries()).await else { return };
        if warned_at.is_none_or(|warned_at| warned_at.elapsed() >= WARNING_INTERVAL) {
            warned_at = Some(Instant::now());
            let given = found.iter().filter(|expiry| !issued.lock().contains(&expiry.file));
            given.for_each(|expiry| log_expiry(expiry, SystemTime::now()));
        }
        // If several certificates in a file have the same subject, the earliest expiry is reported.
        let labels = |expiry: &Expiry| [expiry.file.display().to_string(), expiry.subject.clone()];
        let current: BTreeMap<_, _> = found.iter().rev().map(|expiry| (labels(expiry), expiry.not_after)).collect();
        for (labels, not_after) in &current {
            NOT_AFTER.with_label_values(labels).set(*not_after);
        }
        for replaced in exported.keys().filter(|old| !current.contains_key(*old)) {
            let _ = NOT_AFTER.remove_label_values(replaced);
        }
        exported = current;
    }
}

/// Logs a certificate that has expired or expires soon.
fn log_expiry(expiry: &Expiry, now: SystemTime) {
    let end = SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(expiry.not_after).unwrap_or(0));
    let (file, subject, not_after) = (expiry.file.display(), &expiry.subject, rfc3339(end, 0));
    match end.duration_since(now) {
        Ok(left) if left > WARNING_PERIOD => {}
        Ok(left) => {
            let days = left.as_secs() / (24 * 60 * 60);
            tracing::warn!(%file, subject, "not-after" = not_after, days, "a TLS certificate expires soon; replace the file in time");
        }
        Err(_) => {
            tracing::error!(%file, subject, "not-after" = not_after, "a TLS certificate has expired; connections that need it are refused");
        }
    }
}
