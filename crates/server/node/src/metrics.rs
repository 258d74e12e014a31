//! The metrics of raft, the logs, Store, Hub and Keeper.
//!
//! Components keep their own counts and pass copies of their `Stats`. The edge uses atomics. The member's state is
//! queried only when `/metrics` is scraped.

pub(crate) mod disk;
mod heartbeats;
mod requests;
mod state;
mod table;
mod totals;
mod watches;

use member::core::Rejection;
use member::ids::ReadId;
use requests::REQUESTS;
use std::sync::LazyLock;
use std::time::Duration;
use store::LeaseChange;
use table::TABLE;
use telemetry::metrics::saturating_i64;
use totals::add;

pub(crate) use heartbeats::{sending, ticked};
pub(crate) use requests::Pending;
pub use requests::{Read, ReadTimer, read};
pub(crate) use state::{refresh, refresh_replicas};
pub(crate) use totals::Counted;
pub(crate) use watches::hub;
pub use watches::{watch_events_sent, watch_response_sent};

/// Registers all metrics, so that unused ones are exported and the first call does not pay for it.
pub(crate) fn register_all() {
    LazyLock::force(&TABLE);
    LazyLock::force(&REQUESTS);
    LazyLock::force(&disk::DISK);
    LazyLock::force(&heartbeats::HEARTBEATS);
    LazyLock::force(&watches::WATCHES);
}

/// Records Store's current statistics.
pub(crate) fn stored(stats: &store::Stats, counted: &mut Counted) {
    TABLE.put_bytes.set(saturating_i64(stats.put_bytes));
    add(
        counted,
        [
            (&TABLE.puts, stats.puts),
            (&TABLE.deletes, stats.deletes),
            (&TABLE.txns_applied, stats.txns),
            (&TABLE.ranges_applied, stats.ranges),
        ],
    );
}

/// Records a batch that the store has applied. `slow` is `--warning-apply-duration`.
pub(crate) fn applied(took: Duration, entries: &[store::Entry], applied: &store::Applied, slow: Duration) {
    REQUESTS.applied(took, entries, &applied.refused, slow);
    for change in &applied.leases {
        match change {
            LeaseChange::Granted { ttl_seconds, .. } => {
                TABLE.leases_granted.inc();
                TABLE.lease_ttls.observe_value(u64::try_from(*ttl_seconds).unwrap_or(0));
            }
            LeaseChange::Revoked { .. } => TABLE.leases_revoked.inc(),
            LeaseChange::Checkpointed { .. } => {}
        }
    }
}

/// Records Keeper's current statistics.
pub(crate) fn keeper(stats: member::keeper::Stats, counted: &mut Counted) {
    add(counted, [(&TABLE.leases_expired, stats.expired), (&TABLE.leases_renewed, stats.renewed)]);
}

/// Records internal proposals that timed out, and writes that a stalled member has refused.
pub fn proposals_failed(count: usize) {
    REQUESTS.failed(count as u64);
}

/// Records a range read from a View.
pub fn range_read(took: Duration, success: bool) {
    TABLE.ranges_read.inc();
    let histogram = if success { &TABLE.range_success } else { &TABLE.range_failure };
    histogram.observe(took);
}

/// Records a read-only txn. `ranges` is its number of compares and ranges.
pub fn txn_read(ranges: usize) {
    TABLE.txns_read.inc();
    TABLE.ranges_read.inc_by(ranges as u64);
}

/// Records a batch of failed reads. It counts once, because, as in etcd, one read index serves all waiting reads.
pub(crate) fn reads_failed(reads: &[(ReadId, Rejection)]) {
    if !reads.is_empty() {
        TABLE.reads_slow.inc();
    }
}

/// Counts the start of a transfer of leadership.
pub(crate) fn transferring(reason: member::core::TransferReason) {
    TABLE.transfers.with_label_values(&[reason.label()]).inc();
}

/// Records the result of a learner promotion on the leader.
pub(crate) fn promoted(error: Option<String>) {
    match error {
        None => TABLE.promoted.inc(),
        Some(reason) => TABLE.not_promoted.with_label_values(&[reason]).inc(),
    }
}

/// Increments a gauge until it is dropped.
pub struct InFlight(&'static prometheus::IntGauge);

impl InFlight {
    /// Counts the installation of a snapshot from a peer.
    pub(crate) fn applying_snapshot() -> InFlight {
        InFlight::begin(&TABLE.snapshot_applying)
    }

    /// Counts an open read, which pins a View until the client has received the whole response.
    pub fn reading() -> InFlight {
        InFlight::begin(&TABLE.open_reads)
    }

    fn begin(gauge: &'static prometheus::IntGauge) -> InFlight {
        gauge.inc();
        InFlight(gauge)
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.dec();
    }
}
