//! The metrics that have no module of their own. Unless a name begins with `quorate`, its type, labels and buckets are
//! etcd's.

use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use std::sync::{Arc, LazyLock};
use telemetry::metrics::{Histogram, REGISTRY, Unit};

pub(super) static TABLE: LazyLock<Table> = LazyLock::new(Table::new);

pub(super) struct Table {
    pub(super) cluster_version: IntGaugeVec,
    pub(super) server_version: IntGaugeVec,
    pub(super) server_id: IntGaugeVec,
    pub(super) has_leader: IntGauge,
    pub(super) is_leader: IntGauge,
    pub(super) is_learner: IntGauge,
    pub(super) auth_revision: IntGauge,
    pub(super) leader_changes: IntCounter,
    pub(super) transfers: IntCounterVec,
    pub(super) stalled: IntGaugeVec,
    pub(super) other_histories: IntGauge,
    pub(super) repairs: IntGaugeVec,
    pub(super) last_repair: IntGaugeVec,
    pub(super) awaited_voters: IntGaugeVec,
    pub(super) replica_lag_revisions: IntGaugeVec,
    pub(super) replica_lag_seconds: IntGaugeVec,
    pub(super) kept_bytes: IntGaugeVec,
    pub(super) promoted: IntCounter,
    pub(super) not_promoted: IntCounterVec,
    pub(super) snapshot_applying: IntGauge,
    pub(super) proposals_applied: IntGauge,
    pub(super) proposals_committed: IntGauge,
    pub(super) reads_failed: IntCounter,
    pub(super) reads_slow: IntCounter,
    pub(super) quota: IntGauge,
    pub(super) memory_limit: IntGauge,
    pub(super) index_memory: IntGauge,
    pub(super) alarms: IntGaugeVec,
    pub(super) range_success: Arc<Histogram>,
    pub(super) range_failure: Arc<Histogram>,

    pub(super) size: IntGauge,
    pub(super) size_in_use: IntGauge,
    pub(super) open_reads: IntGauge,
    pub(super) puts: IntCounter,
    pub(super) put_bytes: IntGauge,
    pub(super) deletes: IntCounter,
    /// The sum of the next two, which are not exported.
    pub(super) txns: IntCounter,
    pub(super) txns_applied: IntCounter,
    pub(super) txns_read: IntCounter,
    /// The sum of the next two, which are not exported.
    pub(super) ranges: IntCounter,
    pub(super) ranges_applied: IntCounter,
    pub(super) ranges_read: IntCounter,
    pub(super) keys: IntGauge,
    pub(super) current_revision: IntGauge,
    pub(super) compact_revision: IntGauge,

    pub(super) leases_granted: IntCounter,
    pub(super) leases_revoked: IntCounter,
    pub(super) leases_expired: IntCounter,
    pub(super) leases_renewed: IntCounter,
    pub(super) lease_ttls: Arc<Histogram>,
}

impl Table {
    fn new() -> Table {
        let registry = &*REGISTRY;
        let unexported = |name: &str| IntCounter::new(name, "not exported").expect("the name is valid");
        let range_seconds = registry.histograms(
            "etcd_server_range_duration_seconds",
            "The latency distributions of txn.Range",
            &["success"],
            Unit::Seconds,
            0.0001,
            20,
        );
        Table {
            transfers: registry.counters(
                "quorate_leader_transfers_total",
                "The transfers of leadership that this member has started, by their reason.",
                &["reason"],
            ),
            stalled: registry.gauges(
                "quorate_member_stalled",
                "1 while this member makes no progress for this cause, although a majority does.",
                &["cause"],
            ),
            other_histories: registry.gauge(
                "quorate_peer_other_histories",
                "The number of peers with this cluster's id and another history. No entries are exchanged with them.",
            ),
            repairs: registry.gauges(
                "quorate_recorded_repairs",
                "The number of repairs of this kind that the data directory records. A restart does not reset it.",
                &["kind"],
            ),
            kept_bytes: registry.gauges(
                "quorate_kept_copies_bytes",
                "The size of the copies of replaced data in the data directory, by the first part of their names.",
                &["kind"],
            ),
            last_repair: registry.gauges(
                "quorate_last_repair_timestamp_seconds",
                "The time of the last repair of this kind that has found damage, or 0. 'files' is the folder with the damaged files.",
                &["kind", "files"],
            ),
            awaited_voters: registry.gauges(
                "quorate_awaited_voters",
                "1 for each voter that this member waits for, because the log in its 'data_dir' may have lost its end.",
                &["voter", "data_dir"],
            ),
            replica_lag_revisions: registry.gauges(
                "quorate_replica_lag_revisions",
                "The revisions of this leader that a replica lacks, by its last answer. Absent if it has never answered.",
                &["replica"],
            ),
            replica_lag_seconds: registry.gauges(
                "quorate_replica_lag_seconds",
                "The age of the oldest revision of this leader that a replica lacks, or the time for which that has been unknown.",
                &["replica"],
            ),
            cluster_version: registry.gauges(
                "etcd_cluster_version",
                "Which version is running. 1 for 'cluster_version' label with current cluster version",
                &["cluster_version"],
            ),
            server_version: registry.gauges(
                "etcd_server_version",
                "Which version is running. 1 for 'server_version' label with current version.",
                &["server_version"],
            ),
            server_id: registry.gauges(
                "etcd_server_id",
                "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.",
                &["server_id"],
            ),
            has_leader: registry
                .gauge("etcd_server_has_leader", "Whether or not a leader exists. 1 is existence, 0 is not."),
            is_leader: registry
                .gauge("etcd_server_is_leader", "Whether or not this member is a leader. 1 if is, 0 otherwise."),
            is_learner: registry
                .gauge("etcd_server_is_learner", "Whether or not this member is a learner. 1 if is, 0 otherwise."),
            auth_revision: registry.gauge("etcd_debugging_auth_revision", "The current revision of auth store."),
            leader_changes: registry
                .counter("etcd_server_leader_changes_seen_total", "The number of leader changes seen."),
            promoted: registry.counter(
                "etcd_server_learner_promote_successes",
                "The total number of successful learner promotions while this member is leader.",
            ),
            not_promoted: registry.counters(
                "etcd_server_learner_promote_failures",
                "The total number of failed learner promotions (likely learner not ready) while this member is leader.",
                &["Reason"],
            ),
            snapshot_applying: registry.gauge(
                "etcd_server_snapshot_apply_in_progress_total",
                "1 if the server is applying the incoming snapshot. 0 if none.",
            ),
            proposals_applied: registry
                .gauge("etcd_server_proposals_applied_total", "The total number of consensus proposals applied."),
            proposals_committed: registry
                .gauge("etcd_server_proposals_committed_total", "The total number of consensus proposals committed."),
            reads_failed: registry
                .counter("etcd_server_read_indexes_failed_total", "The total number of failed read indexes seen."),
            reads_slow: registry.counter(
                "etcd_server_slow_read_indexes_total",
                "The total number of pending read indexes not in sync with leader's or timed out read index requests.",
            ),
            quota: registry.gauge("etcd_server_quota_backend_bytes", "Current backend storage quota size in bytes."),
            memory_limit: registry.gauge(
                "quorate_memory_limit_bytes",
                "The memory from which the member sizes its buffers, or 0 without a limit.",
            ),
            index_memory: registry.gauge(
                "quorate_index_memory_bytes",
                "The estimated memory of the index of the keys and their history.",
            ),
            alarms: registry.gauges(
                "etcd_debugging_server_alarms",
                "Alarms for every member in cluster. 1 for 'server_id' label with current ID. 2 for 'alarm_type' label \
                 with type of this alarm",
                &["server_id", "alarm_type"],
            ),
            range_success: range_seconds.with(&["true"]),
            range_failure: range_seconds.with(&["false"]),
            size: registry.gauge(
                "etcd_mvcc_db_total_size_in_bytes",
                "Total size of the underlying database physically allocated in bytes.",
            ),
            size_in_use: registry.gauge(
                "etcd_mvcc_db_total_size_in_use_in_bytes",
                "Total size of the underlying database logically in use in bytes.",
            ),
            open_reads: registry
                .gauge("etcd_mvcc_db_open_read_transactions", "The number of currently open read transactions"),
            puts: registry.counter("etcd_mvcc_put_total", "Total number of puts seen by this member."),
            put_bytes: registry.gauge(
                "etcd_debugging_mvcc_total_put_size_in_bytes",
                "The total size of put kv pairs seen by this member.",
            ),
            deletes: registry.counter("etcd_mvcc_delete_total", "Total number of deletes seen by this member."),
            txns: registry.counter("etcd_mvcc_txn_total", "Total number of txns seen by this member."),
            ranges: registry.counter("etcd_mvcc_range_total", "Total number of ranges seen by this member."),
            txns_applied: unexported("txns_applied"),
            txns_read: unexported("txns_read"),
            ranges_applied: unexported("ranges_applied"),
            ranges_read: unexported("ranges_read"),
            keys: registry.gauge("etcd_debugging_mvcc_keys_total", "Total number of keys."),
            current_revision: registry.gauge("etcd_debugging_mvcc_current_revision", "The current revision of store."),
            compact_revision: registry
                .gauge("etcd_debugging_mvcc_compact_revision", "The revision of the last compaction in store."),
            leases_granted: registry
                .counter("etcd_debugging_lease_granted_total", "The total number of granted leases."),
            leases_revoked: registry
                .counter("etcd_debugging_lease_revoked_total", "The total number of revoked leases."),
            leases_expired: registry
                .counter("etcd_debugging_server_lease_expired_total", "The total number of expired leases."),
            leases_renewed: registry
                .counter("etcd_debugging_lease_renewed_total", "The number of renewed leases seen by the leader."),
            lease_ttls: registry.histogram(
                "etcd_debugging_lease_ttl_total",
                "Bucketed histogram of lease TTLs.",
                Unit::Plain,
                1.0,
                24,
            ),
        }
    }
}
