//! A member's configuration: typed, validated and immutable.
//!
//! [`Config::new`] validates the flag values and uses etcd's error messages where they exist. It does no I/O. Checks
//! that depend on the data directory or on name resolution run at startup, through methods here and in [`cluster`].

pub mod cluster;
mod compaction;
pub mod gates;
pub(crate) mod host;
mod log;
mod record;
pub mod security;
mod unused;
pub mod url;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use cluster::{InitialCluster, Resolve};
pub use compaction::Retention;
pub use gates::Gates;
pub use security::Security;
pub use url::Url;

use crate::flags::{Value, Values};
use crate::logging::{self, Level, Note};

/// Flags that define the cluster of a new member. They are ignored once the member has data.
pub const FOR_FIRST_START: [&str; 3] = ["initial-cluster", "initial-cluster-token", "initial-advertise-peer-urls"];
/// The name a member has when none is given.
pub const DEFAULT_NAME: &str = "default";
/// The quota of the store when `--quota-backend-bytes` is 0.
pub const QUOTA_BYTES_DEFAULT: u64 = 2 * 1024 * 1024 * 1024;
/// The maximum election timeout.
pub const ELECTION_TIMEOUT_MS_MAX: u64 = 50_000;
/// Progress notifications come at most this often.
pub const WATCH_PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The minimum interval between keepalive pings to a client.
const KEEPALIVE_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// The default keepalive interval and timeout.
const KEEPALIVE_DEFAULT: (Duration, Duration) = (Duration::from_secs(2 * 60 * 60), Duration::from_secs(20));
/// The interval between lease checkpoints, if they are enabled. As in etcd, there is no flag for it.
pub const LEASE_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Shorter timeouts of connections between members are raised to this.
const RAFT_TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// A larger `--max-request-bytes` is accepted with a warning.
const REQUEST_BYTES_RECOMMENDED: u64 = 10 * 1024 * 1024;

/// Whether the cluster is to be started or exists already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterState {
    /// All members of `--initial-cluster` start it together.
    New,
    /// The cluster is running, and this member was added to it.
    Existing,
}

/// A member's configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// Human-readable name of this member.
    pub name: String,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The directory of the write-ahead log, if it is outside the data directory.
    pub wal_dir: Option<PathBuf>,
    /// Listen URLs for peers. Never empty.
    pub listen_peer_urls: Vec<Url>,
    /// Listen URLs for clients. Never empty.
    pub listen_client_urls: Vec<Url>,
    /// Additional listen URLs for clients.
    pub listen_client_http_urls: Vec<Url>,
    /// Additional listen URLs for `/metrics` and `/health`.
    pub listen_metrics_urls: Vec<Url>,
    /// Record latency per gRPC method (`--metrics=extensive`). Any other value means basic, as in etcd.
    pub metrics_extensive: bool,
    /// `--feature-gates`, as the metrics show them.
    pub feature_gates: Vec<gates::GateStatus>,
    /// The peer URLs that are advertised at the first start.
    pub initial_advertise_peer_urls: Vec<Url>,
    /// The address that connections to other members come from. None: the system chooses.
    pub local_address: Option<IpAddr>,
    /// The advertised client URLs.
    pub advertise_client_urls: Vec<Url>,
    /// Text of `--initial-cluster`; see [`Config::new_cluster`] and [`Config::join_cluster`].
    pub initial_cluster: String,
    /// New or existing. Ignored once the member has data.
    pub initial_cluster_state: ClusterState,
    /// An input to the ids of a new cluster and its members.
    pub initial_cluster_token: String,
    /// The flags of [`FOR_FIRST_START`] that were set.
    pub given_for_first_start: Vec<&'static str>,
    /// Time between a leader's heartbeats: one tick.
    pub heartbeat_interval: Duration,
    /// Time without a leader's message after which a follower starts an election. At least five ticks.
    pub election_timeout: Duration,
    /// Applied entries between persisted snapshots.
    pub snapshot_count: u64,
    /// Entries kept for slow followers.
    pub snapshot_catchup_entries: u64,
    /// Size at which the store refuses to grow. None: no bound.
    pub quota_bytes: Option<u64>,
    /// The maximum request size.
    pub max_request_bytes: usize,
    /// The maximum number of operations in a transaction.
    pub max_txn_ops: usize,
    /// The maximum number of learners. All members must use the same value.
    pub max_learners: usize,
    /// The history that automatic compaction keeps, if it is enabled.
    pub retention: Option<Retention>,
    /// Disarm this member's NOSPACE alarm when space is available again.
    pub auto_disarm_nospace: bool,
    /// As leader, promote learners that have caught up.
    pub auto_promote_learners: bool,
    /// Reject membership changes that risk a loss of quorum.
    pub strict_reconfig_check: bool,
    /// Streams one client connection may have open.
    pub max_concurrent_streams: u32,
    /// The interval and timeout of keepalive pings to idle clients.
    pub keepalive: (Duration, Duration),
    /// Let others listen on the same ports (`SO_REUSEPORT`).
    pub socket_reuse_port: bool,
    /// TLS.
    pub security: Security,
    /// Allowed origins of cross-origin requests. Empty allows all.
    pub cors: Vec<String>,
    /// Allowed `Host` names of HTTP requests without TLS. Empty allows all.
    pub host_whitelist: Vec<String>,
    /// Serve the JSON gateway.
    pub enable_grpc_gateway: bool,
    /// Serve profiles below `/debug/pprof/`.
    pub enable_pprof: bool,
    /// A unary request that takes longer is logged.
    pub warning_unary_request_duration: Duration,
    /// A request that takes longer to apply is logged.
    pub warning_apply_duration: Duration,
    /// The read and write timeouts of peer connections.
    pub raft_timeouts: (Duration, Duration),
    /// Keep the memory of the process out of swap space.
    pub memory_mlock: bool,
    /// Run raft's pre-vote phase before an election.
    pub pre_vote: bool,
    /// Shorten the first election when starting.
    pub initial_election_tick_advance: bool,
    /// The interval between progress notifications to an idle watch.
    pub watch_progress_notify_interval: Duration,
    /// Time between two checkpoints of a lease, if the gate `LeaseCheckpoint` is on.
    pub lease_checkpoint_interval: Option<Duration>,
    /// Start a one-member cluster from the data of a cluster that has lost its quorum.
    pub force_new_cluster: bool,
    /// Do not wait for the disk. Loses data on power failure.
    pub unsafe_no_fsync: bool,
    /// Level, format and standard streams of the log.
    pub log: logging::Settings,
    /// Additional log outputs: files and the journal.
    pub log_places: logging::outputs::Targets,
    /// The fields of [`Config::start_record`].
    record: Vec<(&'static str, serde_json::Value)>,
}

impl Config {
    /// Reads and validates the values. Warnings are added to `notes`.
    pub fn new(values: &Values, notes: &mut Vec<Note>) -> Result<Config, String> {
        let (log, log_places) = log::settings(values)?;
        let name = text(values, "name");
        let lacks_advertised = values.is_given("listen-client-urls") && !values.is_given("advertise-client-urls");
        if lacks_advertised && !values.is_from_file() {
            return Err("--advertise-client-urls is required when --listen-client-urls is set explicitly".to_owned());
        }
        let initial_advertise_peer_urls =
            host::advertised(values, "initial-advertise-peer-urls", "listen-peer-urls", notes);
        unused::check(values)?;
        let security = Security::new(values)?;
        let (gates, feature_gates) = gates(values)?;
        let data_dir = PathBuf::from(data_dir(values, &name));
        let mut config = Config {
            wal_dir: wal_dir(values, &data_dir),
            data_dir,
            listen_peer_urls: urls(values, "listen-peer-urls"),
            listen_client_urls: urls(values, "listen-client-urls"),
            listen_client_http_urls: urls(values, "listen-client-http-urls"),
            listen_metrics_urls: urls(values, "listen-metrics-urls"),
            metrics_extensive: text(values, "metrics") == "extensive",
            feature_gates,
            advertise_client_urls: host::advertised(values, "advertise-client-urls", "listen-client-urls", notes),
            initial_cluster: initial_cluster(values, &name, &initial_advertise_peer_urls),
            local_address: gates.set_member_local_addr.then(|| local_address(&initial_advertise_peer_urls)).flatten(),
            initial_advertise_peer_urls,
            initial_cluster_state: match text(values, "initial-cluster-state").as_str() {
                "new" => ClusterState::New,
                "existing" => ClusterState::Existing,
                other => return Err(format!("unexpected clusterState {other:?}")),
            },
            initial_cluster_token: text(values, "initial-cluster-token"),
            given_for_first_start: FOR_FIRST_START.into_iter().filter(|name| values.is_given(name)).collect(),
            heartbeat_interval: Duration::from_millis(uint(values, "heartbeat-interval")),
            election_timeout: Duration::from_millis(uint(values, "election-timeout")),
            snapshot_count: uint(values, "snapshot-count"),
            snapshot_catchup_entries: uint(values, "snapshot-catchup-entries"),
            quota_bytes: quota(int(values, "quota-backend-bytes")),
            max_request_bytes: size(values, "max-request-bytes")?,
            max_txn_ops: size(values, "max-txn-ops")?,
            max_learners: usize::try_from(int(values, "max-learners"))
                .map_err(|_| "--max-learners must not be negative".to_owned())?,
            retention: compaction::retention(values)?,
            auto_disarm_nospace: boolean(values, "auto-disarm-nospace"),
            auto_promote_learners: boolean(values, "auto-promote-learners"),
            strict_reconfig_check: boolean(values, "strict-reconfig-check"),
            max_concurrent_streams: u32::try_from(uint(values, "max-concurrent-streams")).unwrap_or(u32::MAX),
            keepalive: keepalive(values),
            socket_reuse_port: boolean(values, "socket-reuse-port"),
            security,
            cors: url::texts(&urls(values, "cors")),
            host_whitelist: host_whitelist(values),
            enable_grpc_gateway: boolean(values, "enable-grpc-gateway"),
            enable_pprof: boolean(values, "enable-pprof"),
            warning_unary_request_duration: duration(values, "warning-unary-request-duration"),
            warning_apply_duration: duration(values, "warning-apply-duration"),
            raft_timeouts: (
                duration(values, "raft-read-timeout").max(RAFT_TIMEOUT_MIN),
                duration(values, "raft-write-timeout").max(RAFT_TIMEOUT_MIN),
            ),
            memory_mlock: boolean(values, "memory-mlock"),
            pre_vote: boolean(values, "pre-vote"),
            initial_election_tick_advance: boolean(values, "initial-election-tick-advance"),
            watch_progress_notify_interval: progress_interval(values)?,
            lease_checkpoint_interval: gates.lease_checkpoint.then_some(LEASE_CHECKPOINT_INTERVAL),
            force_new_cluster: boolean(values, "force-new-cluster"),
            unsafe_no_fsync: boolean(values, "unsafe-no-fsync"),
            log,
            log_places,
            name,
            record: Vec::new(),
        };
        config.check()?;
        config.record = record::fields(&config, values);
        config.add_warnings(values, notes);
        Ok(config)
    }

    /// Validates combinations of values, in etcd's order.
    fn check(&self) -> Result<(), String> {
        for (flag, urls) in [
            ("listen-peer-urls", &self.listen_peer_urls),
            ("listen-client-urls", &self.listen_client_urls),
            ("listen-client-http-urls", &self.listen_client_http_urls),
            ("listen-metrics-urls", &self.listen_metrics_urls),
        ] {
            let refused = |reason| format!("{reason} (--{flag})");
            urls.iter().try_for_each(Url::check_listen).map_err(refused)?;
        }
        let is_taken = |url: &&Url| self.listen_client_urls.iter().any(|other| other.is_beside(url));
        if let Some(url) = self.listen_client_http_urls.iter().find(is_taken) {
            return Err(format!(
                "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {url}"
            ));
        }
        for url in &self.initial_advertise_peer_urls {
            url.check_advertise().map_err(|reason| {
                format!("--initial-advertise-peer-urls {:?} must be \"host:port\" ({reason})", url.to_string())
            })?;
        }
        for url in &self.advertise_client_urls {
            url.check_advertise().map_err(|reason| {
                format!(
                    "--advertise-client-urls {:?} must be in the format \"host:port\", \"unix:/path/to/socket\" or \
                     \"unixs:/path/to/socket\" ({reason})",
                    url.to_string()
                )
            })?;
        }
        let tick_ms = self.heartbeat_interval.as_millis();
        let election_ms = self.election_timeout.as_millis();
        if tick_ms == 0 {
            return Err("--heartbeat-interval must be >0 (set to 0ms)".to_owned());
        }
        if election_ms == 0 {
            return Err("--election-timeout must be >0 (set to 0ms)".to_owned());
        }
        if tick_ms.saturating_mul(5) > election_ms {
            return Err(format!(
                "--election-timeout[{election_ms}ms] should be at least as 5 times as --heartbeat-interval[{tick_ms}ms]"
            ));
        }
        if election_ms > u128::from(ELECTION_TIMEOUT_MS_MAX) {
            return Err(format!(
                "--election-timeout[{election_ms}ms] is too long, and should be set less than \
                 {ELECTION_TIMEOUT_MS_MAX}ms"
            ));
        }
        if self.max_txn_ops == 0 || self.max_request_bytes == 0 {
            return Err("--max-txn-ops and --max-request-bytes must be >0".to_owned());
        }
        Ok(())
    }

    fn add_warnings(&self, values: &Values, notes: &mut Vec<Note>) {
        if self.name == DEFAULT_NAME {
            let message = "it isn't recommended to use default name, please set a value for --name. Note that etcd might \
                           run into issue when multiple members have the same default name";
            notes.push(Note::new(Level::Warn, message).with("name", self.name.as_str()));
        }
        if values.is_given("listen-client-urls") && !values.is_given("advertise-client-urls") {
            let message = "advertise-client-urls is missing in the configuration file; clients are told the default";
            notes.push(Note::new(Level::Warn, message).with("urls", url::texts(&self.advertise_client_urls)));
        }
        for (flag, urls) in [
            ("advertise-client-urls", &self.advertise_client_urls),
            ("initial-advertise-peer-urls", &self.initial_advertise_peer_urls),
        ] {
            for url in urls.iter().filter(|url| matches!(url.host(), "0.0.0.0" | "::" | "[::]")) {
                let message = "advertised URL names no machine: whoever is told so looks on its own";
                notes.push(Note::new(Level::Warn, message).with("flag", flag).with("url", url.to_string()));
            }
        }
        if !values.is_given("data-dir") {
            let note = Note::new(Level::Warn, "'data-dir' was empty; using default");
            notes.push(note.with("data-dir", self.data_dir.display().to_string()));
        }
        let request_bytes = self.max_request_bytes as u64;
        if request_bytes > REQUEST_BYTES_RECOMMENDED {
            let note = Note::new(Level::Warn, "exceeded recommended request limit");
            let note = note.with("max-request-bytes", request_bytes);
            notes.push(note.with("recommended-request-bytes", REQUEST_BYTES_RECOMMENDED));
        }
        if uint(values, "bootstrap-defrag-threshold-megabytes") > 0 {
            notes.push(
                Note::new(Level::Info, "Skipping defragmentation").with("reason", "space is given back by itself"),
            );
        }
        if self.unsafe_no_fsync {
            notes.push(Note::new(Level::Warn, "fsync is off: acknowledged writes are lost if the machine stops"));
        }
    }

    /// One election timeout in ticks.
    pub fn election_ticks(&self) -> u64 {
        let ticks = self.election_timeout.as_millis() / self.heartbeat_interval.as_millis();
        u64::try_from(ticks).unwrap_or(u64::MAX)
    }

    /// Checks that the data directory is usable or does not exist yet.
    pub fn check_data_dir(&self) -> Result<(), String> {
        check_directory(&self.data_dir)
    }
}

fn check_directory(path: &Path) -> Result<(), String> {
    let shown = path.display();
    match std::fs::metadata(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => match std::fs::read_link(path) {
            Ok(target) => Err(format!(
                "--data-dir {shown} is a symbolic link to {}, which is not there: a volume that is not mounted?",
                target.display()
            )),
            Err(_) => Ok(()),
        },
        Err(error) => Err(format!("cannot access data directory {shown}: {error}")),
        Ok(found) if !found.is_dir() => Err(format!("--data-dir {shown} is not a directory")),
        Ok(_) => match std::fs::read_dir(path) {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("failed to list data directory {shown}: {error}")),
        },
    }
}

/// `--wal-dir`, unless that is where etcd has its log anyway.
fn wal_dir(values: &Values, data_dir: &Path) -> Option<PathBuf> {
    let given = PathBuf::from(text(values, "wal-dir"));
    (!given.as_os_str().is_empty() && given != data_dir.join("member/wal")).then_some(given)
}

fn data_dir(values: &Values, name: &str) -> String {
    let given = text(values, "data-dir");
    if values.is_given("data-dir") && !given.is_empty() { given } else { format!("{name}.etcd") }
}

/// The flag's value. Defaults to this member with its advertised URLs.
fn initial_cluster(values: &Values, name: &str, advertised: &[Url]) -> String {
    if values.is_given("initial-cluster") {
        return text(values, "initial-cluster");
    }
    advertised.iter().map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",")
}

/// The first advertised IP address that is neither loopback nor a wildcard, as in etcd.
fn local_address(advertised: &[Url]) -> Option<IpAddr> {
    let mut addresses = advertised.iter().filter_map(|url| url.host().parse::<IpAddr>().ok());
    addresses.find(|address| !address.is_loopback() && !address.is_unspecified())
}

fn quota(given: i64) -> Option<u64> {
    match given {
        0 => Some(QUOTA_BYTES_DEFAULT),
        _ => u64::try_from(given).ok(),
    }
}

/// As in etcd, the defaults apply unless both values are positive, and the minimum interval is one second.
fn keepalive(values: &Values) -> (Duration, Duration) {
    let time = |name| match values.get(name) {
        Value::Duration(nanoseconds @ 1..) => Some(Duration::from_nanos(nanoseconds.unsigned_abs())),
        _ => None,
    };
    match (time("grpc-keepalive-interval"), time("grpc-keepalive-timeout")) {
        (Some(interval), Some(timeout)) => (interval.max(KEEPALIVE_INTERVAL_MIN), timeout),
        _ => KEEPALIVE_DEFAULT,
    }
}

/// As with etcd, an empty list and a list with `*` allow every name.
fn host_whitelist(values: &Values) -> Vec<String> {
    match values.get("host-whitelist") {
        Value::List(names) if !names.iter().any(|name| name == "*") => names,
        _ => Vec::new(),
    }
}

/// A negative duration becomes zero.
fn duration(values: &Values, name: &str) -> Duration {
    match values.get(name) {
        Value::Duration(nanoseconds) => Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(0)),
        _ => Duration::ZERO,
    }
}

fn progress_interval(values: &Values) -> Result<Duration, String> {
    let Value::Duration(nanoseconds) = values.get("watch-progress-notify-interval") else {
        return Err("watch-progress-notify-interval is no duration".to_owned());
    };
    let interval = Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(0));
    Ok(interval.max(WATCH_PROGRESS_INTERVAL_MIN))
}

/// Reads the feature gates and the legacy flags that they replace.
fn gates(values: &Values) -> Result<(Gates, Vec<gates::GateStatus>), String> {
    let legacy = |name| values.is_given(name).then(|| boolean(values, name));
    let checkpoint = legacy("experimental-enable-lease-checkpoint");
    let persist = legacy("experimental-enable-lease-checkpoint-persist");
    let text = text(values, "feature-gates");
    Ok((Gates::read(&text, checkpoint, persist)?, gates::all(&text, checkpoint, persist)?))
}

fn text(values: &Values, name: &str) -> String {
    match values.get(name) {
        Value::Text(text) => text,
        other => other.to_string(),
    }
}

fn boolean(values: &Values, name: &str) -> bool {
    values.get(name) == Value::Bool(true)
}

fn uint(values: &Values, name: &str) -> u64 {
    let value = values.get(name);
    assert!(matches!(value, Value::Uint(_)), "--{name} is an unsigned number");
    if let Value::Uint(value) = value { value } else { 0 }
}

fn int(values: &Values, name: &str) -> i64 {
    let value = values.get(name);
    assert!(matches!(value, Value::Int(_)), "--{name} is a number");
    if let Value::Int(value) = value { value } else { 0 }
}

fn size(values: &Values, name: &str) -> Result<usize, String> {
    usize::try_from(uint(values, name)).map_err(|_| format!("--{name} is too large"))
}

/// The URLs of a flag. An empty string selects the default.
fn urls(values: &Values, name: &str) -> Vec<Url> {
    let default = || crate::flags::table::find(name).map(crate::flags::Flag::default_value);
    match (values.get(name), default()) {
        (Value::Urls(Some(urls)), _) | (_, Some(Value::Urls(Some(urls)))) => urls,
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
