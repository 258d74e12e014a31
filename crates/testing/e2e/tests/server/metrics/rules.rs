//! Checks that all metrics used by etcd's alerts and dashboards (`contrib/mixin`) exist.

use super::page::{Page, labels};

/// A metric, the labels by which it is selected or grouped, and the alert or panel that uses it.
type Selector = (&'static str, &'static [(&'static str, &'static str)], &'static str);

const ALERTS: [Selector; 17] = [
    ("etcd_network_peer_sent_failures_total", &[("To", "")], "etcdMembersDown"),
    ("etcd_server_has_leader", &[], "etcdNoLeader"),
    ("etcd_server_leader_changes_seen_total", &[], "etcdHighNumberOfLeaderChanges"),
    ("grpc_server_handled_total", &[("grpc_code", "Unknown")], "etcdHighNumberOfFailedGRPCRequests"),
    ("grpc_server_handled_total", &[("grpc_code", "FailedPrecondition")], "etcdHighNumberOfFailedGRPCRequests"),
    ("grpc_server_handled_total", &[("grpc_code", "ResourceExhausted")], "etcdHighNumberOfFailedGRPCRequests"),
    ("grpc_server_handled_total", &[("grpc_code", "Internal")], "etcdHighNumberOfFailedGRPCRequests"),
    ("grpc_server_handled_total", &[("grpc_code", "Unavailable")], "etcdHighNumberOfFailedGRPCRequests"),
    ("grpc_server_handled_total", &[("grpc_code", "DeadlineExceeded")], "etcdHighNumberOfFailedGRPCRequests"),
    ("grpc_server_handling_seconds_bucket", &[("grpc_type", "unary"), ("grpc_method", "Put")], "etcdGRPCRequestsSlow"),
    ("etcd_network_peer_round_trip_time_seconds_bucket", &[("To", "")], "etcdMemberCommunicationSlow"),
    ("etcd_server_proposals_failed_total", &[], "etcdHighNumberOfFailedProposals"),
    ("etcd_disk_wal_fsync_duration_seconds_bucket", &[], "etcdHighFsyncDurations"),
    ("etcd_disk_backend_commit_duration_seconds_bucket", &[], "etcdHighCommitDurations"),
    ("etcd_mvcc_db_total_size_in_bytes", &[], "etcdDatabaseQuotaLowSpace"),
    ("etcd_server_quota_backend_bytes", &[], "etcdDatabaseQuotaLowSpace"),
    ("etcd_mvcc_db_total_size_in_use_in_bytes", &[], "etcdDatabaseHighFragmentationRatio"),
];

const DASHBOARD: [Selector; 8] = [
    ("grpc_server_started_total", &[("grpc_type", "unary")], "RPC rate"),
    ("grpc_server_started_total", &[("grpc_service", "etcdserverpb.Watch"), ("grpc_type", "bidi_stream")], "streams"),
    ("grpc_server_handled_total", &[("grpc_service", "etcdserverpb.Lease"), ("grpc_type", "bidi_stream")], "streams"),
    ("process_resident_memory_bytes", &[], "memory"),
    ("etcd_network_client_grpc_received_bytes_total", &[], "client traffic"),
    ("etcd_network_client_grpc_sent_bytes_total", &[], "client traffic"),
    ("etcd_network_peer_received_bytes_total", &[], "peer traffic"),
    ("etcd_network_peer_sent_bytes_total", &[], "peer traffic"),
];

/// Panics at the first selector that matches no row.
pub fn expect_all_match(page: &Page) {
    let rows: Vec<&String> = page.0.values().flat_map(|family| family.rows.keys()).collect();
    for (metric, wanted, used_by) in ALERTS.iter().chain(&DASHBOARD) {
        let has = |row: &str| {
            let has_label = |(name, value): &(&str, &str)| {
                labels(row).any(|(label, found)| label == *name && (value.is_empty() || found == *value))
            };
            row.split('{').next() == Some(*metric) && wanted.iter().all(has_label)
        };
        assert!(rows.iter().any(|row| has(row)), "{used_by} finds no {metric} with {wanted:?}");
    }
}
