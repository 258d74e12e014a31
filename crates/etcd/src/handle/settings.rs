//! The settings of a running member.

use crate::config::Config;
use member::ids::MemberId;
use std::time::Duration;

/// The immutable settings that the edge needs.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This member.
    pub member_id: MemberId,
    /// Its cluster.
    pub cluster_id: u64,
    /// `--name`
    pub name: String,
    /// `--max-request-bytes`
    pub max_request_bytes: usize,
    /// `--max-txn-ops`
    pub max_txn_ops: usize,
    /// `--max-concurrent-streams`
    pub max_concurrent_streams: u32,
    /// `--grpc-keepalive-interval` and `--grpc-keepalive-timeout`
    pub keepalive: (Duration, Duration),
    /// `--cors`: origins whose scripts may read responses. Empty allows all.
    pub cors: Vec<String>,
    /// `--host-whitelist`: host names allowed in HTTP requests without TLS. Empty allows all.
    pub host_whitelist: Vec<String>,
    /// `--enable-grpc-gateway`
    pub enable_grpc_gateway: bool,
    /// `--client-cert-auth`: the common name of a client's certificate is a user name.
    pub client_cert_auth: bool,
    /// `--enable-pprof`
    pub enable_pprof: bool,
    /// `--warning-unary-request-duration`
    pub warning_unary_request_duration: Duration,
    /// `--warning-apply-duration`
    pub warning_apply_duration: Duration,
    /// The database size at which writes are refused. `None` means no limit.
    pub quota_bytes: Option<u64>,
    /// See [`Config::hash_check_log_interval`].
    pub hash_check_log_interval: Option<Duration>,
    /// The election timeout.
    pub election_timeout: Duration,
    /// The heartbeat interval.
    pub heartbeat_interval: Duration,
    /// `--strict-reconfig-check`: refuses membership changes that put the quorum at risk.
    pub strict_reconfig_check: bool,
    /// `--raft-read-timeout` and `--raft-write-timeout`
    pub raft_timeouts: (Duration, Duration),
    /// How long a proposal or a read round may take (etcd: 5 s + 2 elections).
    pub request_timeout: Duration,
}

impl Settings {
    /// Derives the settings from the flags and the member's identity.
    pub fn new(config: &Config, member_id: MemberId, cluster_id: u64) -> Settings {
        Settings {
            member_id,
            cluster_id,
            name: config.name.clone(),
            max_request_bytes: config.max_request_bytes,
            max_txn_ops: config.max_txn_ops,
            max_concurrent_streams: config.max_concurrent_streams,
            keepalive: config.keepalive,
            cors: config.cors.clone(),
            host_whitelist: config.host_whitelist.clone(),
            enable_grpc_gateway: config.enable_grpc_gateway,
            client_cert_auth: config.security.clients.needs_certificate,
            enable_pprof: config.enable_pprof,
            warning_unary_request_duration: config.warning_unary_request_duration,
            warning_apply_duration: config.warning_apply_duration,
            quota_bytes: config.quota_bytes,
            hash_check_log_interval: config.hash_check_log_interval,
            election_timeout: config.election_timeout,
            heartbeat_interval: config.heartbeat_interval,
            strict_reconfig_check: config.strict_reconfig_check,
            raft_timeouts: config.raft_timeouts,
            request_timeout: member::limits::request_timeout(config.election_timeout),
        }
    }
}
