//! Logs the certificates of clients that expire soon. Only a handshake checks the date, so a client with an open
//! connection would otherwise fail much later, when a member restarts.

use crate::{identities, inspection};
use futures_util::future::BoxFuture;
use node::Handle;
use proto::quoratepb::ClientCertificate;
use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};
use telemetry::logging::timestamp::rfc3339;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(12 * 60 * 60);

/// Runs until shutdown.
pub fn watch_client_certificates(handle: Handle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut warned = BTreeMap::<String, Instant>::new();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let now = inspect::seconds(SystemTime::now());
            let is_ending = |it: &ClientCertificate| it.not_after as f64 - now < inspect::CERTIFICATE_WARNING_SECONDS;
            let mut clients = identities::clients(&handle, &[]);
            // The client may have connected to another member with its new certificate.
            if clients.iter().any(|it| is_ending(it) && !it.is_open) {
                clients = identities::clients(
                    &handle,
                    &inspect::used_certificates(&inspection::survey(&handle, false, &Default::default()).await),
                );
            }
            warned.retain(|_, time| time.elapsed() < WARNING_INTERVAL);
            for ClientCertificate { user, serial, not_after, .. } in clients.into_iter().filter(is_ending) {
                let has_expired = (not_after as f64) < now;
                let end = rfc3339(SystemTime::UNIX_EPOCH + Duration::from_secs(not_after.unsigned_abs()), 0);
                warned.entry(format!("{serial} {has_expired}")).or_insert_with(|| {
                    if has_expired {
                        tracing::error!(user, serial, "not-after" = end, "a client's certificate has expired");
                    } else {
                        tracing::warn!(user, serial, "not-after" = end, "a client's certificate expires soon");
                    }
                    Instant::now()
                });
            }
        }
    })
}
