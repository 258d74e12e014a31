//! The settings of a running member.

use crate::repairs::Repairs;
use member::ids::MemberId;
use parking_lot::Mutex;
use proto::quoratepb::KeptCopies;
use std::sync::Arc;
use std::time::Duration;

/// The immutable settings that the edge needs.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This member.
    pub member_id: MemberId,
    /// Its cluster.
    pub cluster_id: u64,
    /// The cluster token if a restore has chosen it, and otherwise empty. Some operators treat their own as a secret.
    pub restore_token: String,
    /// `--name`
    pub name: String,
    /// `--data-dir`, as an absolute path.
    pub data_dir: String,
    /// The repairs of its data, and the possible losses.
    pub repairs: Arc<Repairs>,
    /// The latest measurement of the copies in its data directory.
    pub kept: Arc<Mutex<KeptCopies>>,
    /// `--audit-log`
    pub audit: Option<telemetry::audit::Log>,
    /// What `doctor --production` examines, without the state of authentication.
    pub setup: proto::quoratepb::Setup,
    /// `--max-request-bytes`
    pub max_request_bytes: usize,
    /// `--max-txn-ops`
    pub max_txn_ops: usize,
    /// `--max-concurrent-streams`
    pub max_concurrent_streams: u32,
    /// `--grpc-keepalive-interval` and `--grpc-keepalive-timeout`
    pub keepalive: (Duration, Duration),
    /// `--cors`: origins whose scripts may read responses. Empty or `*` allows all, but empty keeps them from the API.
    pub cors: Vec<String>,
    /// `--host-whitelist`: host names allowed in HTTP requests without TLS. Empty allows all.
    pub host_whitelist: Vec<String>,
    /// `--enable-grpc-gateway`
    pub enable_grpc_gateway: bool,
    /// `--enable-v2`
    pub enable_v2: bool,
    /// `--enable-console`
    pub enable_console: bool,
    /// Whether `--auto-compaction-retention` is in effect.
    pub has_auto_compaction: bool,
    /// `--watch-eager-progress`
    pub watch_eager_progress: bool,
    /// `--client-cert-auth`: the common name of a client's certificate is a user name.
    pub client_cert_auth: bool,
    /// `--initial-auth`
    pub initial_auth: bool,
    /// The content of `--initial-root-password-file`.
    pub initial_root_password: Option<auth::Secret>,
    /// Whether the member has the configuration of `etcdutl cluster init`. A certificate then ends with its user.
    pub is_generated: bool,
    /// The flags that differ from their defaults, for the record of events.
    pub given: Vec<(&'static str, String)>,
    /// The version and the commit of the program, for the same.
    pub build: String,
    /// The certificates at its ports. Store adds the revocations of the replicated state.
    pub certificates: Arc<tls::Register>,
    /// The part of an observation that follows from the member's own authorities.
    pub own_identity: Arc<parking_lot::Mutex<proto::quoratepb::Identities>>,
    /// Whether clients may see what belongs to the whole process: its command line, slow requests and warnings.
    pub shows_process: bool,
    /// `--enable-pprof`
    pub enable_pprof: bool,
    /// `--warning-unary-request-duration`
    pub warning_unary_request_duration: Duration,
    /// `--warning-apply-duration`
    pub warning_apply_duration: Duration,
    /// The database size at which writes are refused. `None` means no limit.
    pub quota_bytes: Option<u64>,
    /// The interval at which the leader logs its comparison of hashes, if the gate `CompactHashCheck` is on.
    pub hash_check_log_interval: Option<Duration>,
    /// The election timeout.
    pub election_timeout: Duration,
    /// The heartbeat interval.
    pub heartbeat_interval: Duration,
    /// `--strict-reconfig-check`: refuses membership changes that put the quorum at risk.
    pub strict_reconfig_check: bool,
    /// `--max-learners`
    pub max_learners: usize,
    /// `--auto-rejoin`
    pub auto_rejoin: bool,
    /// `--auto-rejoin-interval`
    pub auto_rejoin_interval: Duration,
    /// `--removal-delay`
    pub removal_delay: Duration,
    /// `--raft-read-timeout` and `--raft-write-timeout`
    pub raft_timeouts: (Duration, Duration),
    /// How long a proposal or a read round may take (etcd: 5 s + 2 elections).
    pub request_timeout: Duration,
}
