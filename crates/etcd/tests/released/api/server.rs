//! The crate `etcd`.
//!
//! Types of other crates are here because a program reaches them through fields and results.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use super::checks::*;
use config::{ClusterError, ClusterState, DataDirError, Discovery, DiscoveryService, InitialCluster, Login};
use config::{Retention, Security, Side};
use etcd::embed::Embedded;
use etcd::{Config, DataPart, Failure, Fault, LocalCluster, Server, StartError, TlsError, playground, proxies, serve};
use syntax::{ParseError, Url};
use telemetry::logging::{self, Level, Record};

functions! {
    Server::member_id(&Server) -> u64;
    Server::client_urls(&'a Server) -> &'a [String];
    Server::peer_urls(&'a Server) -> &'a [String];
    Server::failure(&Server) -> Option<Failure>;
    LocalCluster::client_urls(&LocalCluster) -> Vec<String>;
    LocalCluster::member(&'a LocalCluster, usize) -> Option<&'a Server>;
    Embedded::start(&Config) -> Result<Embedded, String>;
    Embedded::address(&Embedded) -> SocketAddr;
    Embedded::failure(&Embedded) -> Option<Failure>;
    Fault::disk_error(&'a Fault) -> Option<disk::PathAndReason<'a>>;
    Fault::is_damage(&Fault) -> bool;
    Fault::is_full(&Fault) -> bool;
    store::Fault::io_error(&'a store::Fault) -> Option<disk::PathAndReason<'a>>;
    store::Fault::is_full(&store::Fault) -> bool;
    Config::election_ticks(&Config) -> u64;
    Config::check_data_dir(&Config) -> Result<(), DataDirError>;
    InitialCluster::parse(&str) -> Result<InitialCluster, ClusterError>;
    InitialCluster::other_urls(&InitialCluster, &str) -> Vec<String>;
    InitialCluster::warning(&InitialCluster) -> Option<Record>;
    Config::new_cluster(&Config, &dyn Fn(&str) -> Option<SocketAddr>) -> Result<InitialCluster, ClusterError>;
    Config::join_cluster(&Config) -> Result<InitialCluster, ClusterError>;
    Config::is_advertised(&Config, &[String], &dyn Fn(&str) -> Option<SocketAddr>) -> bool;
    Config::start_record(&Config, &str, bool) -> Record;
    Side::generates(&Side) -> bool;
    Side::requires_certificates(&Side) -> bool;
    Side::is_empty(&Side) -> bool;
    Url::parse(&str) -> Result<Url, ParseError>;
    Url::scheme(&Url) -> &'static str;
    Url::is_secure(&Url) -> bool;
    Url::is_unix(&Url) -> bool;
    Url::authority(&'a Url) -> &'a str;
    Url::host(&'a Url) -> &'a str;
    Url::port(&'a Url) -> &'a str;
    Url::has_same_address(&Url, &Url) -> bool;
    Url::check_listen(&Url) -> Result<(), ParseError>;
    Url::check_advertise(&Url) -> Result<(), ParseError>;
    Record::new(Level, &str) -> Record;
    logging::Rotation::read(&str) -> Result<logging::Rotation, String>;
    Level::parse(&str) -> Option<Level>;
    Level::names() -> [&'static str; 7];
    Level::name(Level) -> &'static str;
    etcd::exit_with_member() -> Result<(), String>;
    playground::add_endpoints() -> Result<(), String>;
    playground::exit_with_parent() -> Result<(), String>;
    playground::main(Vec<String>) -> i32;
    proxies::is_called() -> bool;
    proxies::main() -> ExitCode;
    serve::main(&Config, &str) -> i32;
}

futures! { [Send, Sync]
    Server::start(Config) -> Result<Server, StartError>;
    Server::ready(&Server) -> Result<(), Failure>;
    Server::failed(&Server) -> Failure;
    Server::shutdown(Server) -> Result<(), Failure>;
    LocalCluster::start(&Path, usize, &[&str]) -> Result<LocalCluster, StartError>;
    LocalCluster::ready(&LocalCluster) -> Result<(), Failure>;
    LocalCluster::stop(&mut LocalCluster, usize) -> Result<(), Failure>;
    LocalCluster::restart(&mut LocalCluster, usize) -> Result<(), StartError>;
}

traits! {
    [Send + Sync + Unpin] Config, DataDirError, Embedded, Failure, Fault, LocalCluster, Server, StartError, TlsError;
    [Send + Sync + Unpin + UnwindSafe + RefUnwindSafe] ClusterError, ClusterState, DataPart, Discovery, InitialCluster,
        Record, Retention, Security, Side, Url;
    [Debug] LocalCluster, Server;
    [Error] DataDirError, Fault, store::Fault, disk::SegmentError;
    [Clone + Error] Failure, StartError, TlsError;
    [Clone + Error + Eq] ClusterError, ParseError;
    [Clone + Debug + PartialEq] Config, Discovery, DiscoveryService, Login, Record, Security, Side, traces::Settings;
    [Clone + Debug + Display + Eq] InitialCluster;
    [Clone + Debug + Display + Ord] Url;
    [Clone + Debug + Default + Eq] logging::outputs::Targets;
    [Copy + Debug + Eq] ClusterState, DataPart, Retention, logging::Format, logging::Outputs, logging::Settings;
    [Copy + Debug + Ord] Level, tls::Version;
    [Copy + Debug + Display] disk::PathAndReason<'static>;
    [Default] logging::Settings;
    [From<store::Fault> + From<disk::SegmentError>] Fault;
    [Into<String>] ParseError;
}

inferred!(StartError, Failure, TlsError, ClusterError, DataDirError);

enums! {
    Fault { Store(store::Fault), Log { path: String, source: io::Error }, File { path: String, source: io::Error },
        Corrupt { path: String, what: String }, Segment(disk::SegmentError), Incomplete { path: String, what: String },
        RolledBack { id: u64 }, NotMember { id: u64, is_removed: bool }, Mismatch(String) }
    store::Fault { Disk { file: String, source: io::Error }, Corrupt { file: String, offset: u64, what: String },
        Unknown { index: u64, what: String }, Image(String) }
    disk::SegmentError { Io { file: String, source: io::Error }, Corrupt { file: String, offset: u64, what: String } }
    ClusterError { Syntax(ParseError), NameMissing(String), DuplicateUrl(InitialCluster), UrlMissing(String),
        Unresolved(String) }
    Discovery { Srv { domain: String, name: String }, Service(Box<DiscoveryService>) }
    Login { User(String, String), Token(String) }
    Retention { Period(Duration), Revisions(i64) }
}

numbered! {
    ClusterState { New = 0, Existing = 1 }
    Level { Debug = 0, Info = 1, Warn = 2, Error = 3, DPanic = 4, Panic = 5, Fatal = 6 }
    logging::Format { Json = 0, Console = 1 }
    tls::Version { Tls12 = 0, Tls13 = 1 }
}

/// A program cannot write a literal of this struct, so it may get more fields.
macro_rules! fields {
    ($($struct:ty { $($($field:ident).+: $type:ty),+ })+) => {$(
        const _: fn(&mut $struct) = |value| {
            $(has_type!(value.$($field).+ => $type);)+
        };
    )+};
}

fields! {
    Config { name: String, data_dir: PathBuf, wal_dir: Option<PathBuf>, listen_peer_urls: Vec<Url>,
        listen_client_urls: Vec<Url>, listen_client_http_urls: Vec<Url>, listen_metrics_urls: Vec<Url>,
        metrics_extensive: bool, feature_gates: Vec<(&'static str, &'static str, bool)>,
        initial_advertise_peer_urls: Vec<Url>, local_address: Option<IpAddr>, advertise_client_urls: Vec<Url>,
        initial_cluster: String, discovery: Option<Discovery>, initial_cluster_state: ClusterState,
        initial_cluster_token: String, given_for_first_start: Vec<&'static str>, heartbeat_interval: Duration,
        election_timeout: Duration, snapshot_count: u64, snapshot_catchup_entries: u64, quota_bytes: Option<u64>,
        max_request_bytes: usize, max_txn_ops: usize, max_learners: usize, retention: Option<Retention>,
        is_retention_given: bool, auto_repair: bool, auto_disarm_nospace: bool, auto_promote_learners: bool,
        auto_rejoin: bool, auto_rejoin_interval: Duration, archive_location: Option<String>, archive_args: Vec<String>,
        discard_v2_keys: bool, strict_reconfig_check: bool, max_concurrent_streams: u32,
        keepalive: (Duration, Duration), socket_reuse_port: bool, security: Security, initial_auth: bool,
        audit_log: Option<PathBuf>, cors: Vec<String>, host_whitelist: Vec<String>, enable_grpc_gateway: bool,
        enable_console: bool, enable_v2: bool, enable_pprof: bool, warning_unary_request_duration: Duration,
        warning_apply_duration: Duration, raft_timeouts: (Duration, Duration), memory_mlock: bool, pre_vote: bool,
        leader_priority: u32, initial_election_tick_advance: bool, watch_progress_notify_interval: Duration,
        lease_checkpoint_interval: Option<Duration>, hash_check_log_interval: Option<Duration>, force_new_cluster: bool,
        unsafe_no_fsync: bool, log: logging::Settings, log_targets: logging::outputs::Targets,
        tracing: Option<traces::Settings>, auth.bcrypt_cost: u32 }
    Security { clients: Side, peers: Side, versions: (tls::Version, tls::Version), cipher_suites: Vec<String>,
        generated_years: u64, issued_lifetime: Duration }
    Side { prefix: &'static str, certificate: Option<PathBuf>, key: Option<PathBuf>,
        client_certificate: Option<PathBuf>, client_key: Option<PathBuf>, authorities: Option<PathBuf>,
        issuer: Option<PathBuf>, needs_certificate: bool, revoked: Option<PathBuf>, allowed_names: Vec<String>,
        allowed_hosts: Vec<String>, is_generated: bool, checks_address: bool }
    DiscoveryService { token: String, endpoints: Vec<String>, dial_timeout: Option<Duration>,
        request_timeout: Option<Duration>, keepalive_time: Option<Duration>, keepalive_timeout: Option<Duration>,
        request_bytes_max: Option<usize>, response_bytes_max: Option<usize>, uses_tls: bool,
        authorities: Option<PathBuf>, pair: Option<client::Pair>, server_name: Option<String>,
        skips_verification: bool, login: Option<Login> }
    InitialCluster { members: std::collections::BTreeMap<String, Vec<Url>> }
    DataDirError { source: io::Error }
    Record { level: Level, message: String, fields: Vec<(&'static str, serde_json::Value)> }
    logging::Settings { level: Level, format: logging::Format, outputs.stderr: bool, outputs.stdout: bool }
    logging::outputs::Targets { files: Vec<PathBuf>, rotation: Option<logging::Rotation>, journal: bool }
    logging::Rotation { max_bytes: u64, max_days: Option<i64>, max_files: Option<usize>, is_local_time: bool,
        compresses: bool }
    traces::Settings { address: Url, service_name: String, instance_id: String, sampling_rate: u32 }
    disk::PathAndReason<'static> { file: &'static str, reason: &'static io::Error }
}

structs! {
    client::Pair { certificate: PathBuf, key: PathBuf }
}

/// The enum may get more variants. A variant with `..` may get more fields, and the others have literals.
macro_rules! variants {
    (@one $enum:ident $variant:ident ($type:ty)) => {
        const _: fn($type) -> $enum = $enum::$variant;
    };
    (@one $enum:ident $variant:ident { $($field:ident: $type:ty),+ }) => {
        const _: fn($($type),+) -> $enum = |$($field),+| $enum::$variant { $($field),+ };
        variants! { @one $enum $variant { $($field: $type,)+ .. } }
    };
    (@one $enum:ident $variant:ident { $($field:ident: $type:ty,)+ .. }) => {
        const _: fn($enum) = |value| {
            if let $enum::$variant { $($field,)+ .. } = value {
                has_type!($($field => $type),+);
            }
        };
    };
    ($($enum:ident { $($variant:ident $fields:tt),+ })+) => {
        $($(variants! { @one $enum $variant $fields })+)+
    };
}

variants! {
    StartError { Config(String), Join(String), Discovery(String), Import(String), Limit(String),
        Listen { address: String, source: Arc<io::Error>, message: String, .. },
        Locked { path: PathBuf, message: String, .. },
        Directory { path: PathBuf, source: Option<Arc<io::Error>>, message: String, .. },
        Damaged { part: DataPart, path: PathBuf, message: String, .. },
        DataLost { member_id: u64, message: String, .. }, Removed { member_id: u64, message: String, .. },
        Tls { context: String, source: TlsError, .. }, System { action: &'static str, source: Arc<io::Error> } }
    Failure { Disk(Arc<Fault>), CannotApply(Arc<Fault>), FirstStart(StartError),
        Damage { part: DataPart, path: PathBuf, message: String, .. }, FilesLost { message: String, .. },
        RolledBack { message: String, .. }, Panic { thread: String, .. } }
    TlsError { Generate(String), CipherSuites(String), Invalid { path: PathBuf, reason: String },
        Io { action: &'static str, path: PathBuf, source: Arc<io::Error> },
        KeyMismatch { certificate: PathBuf, key: PathBuf } }
}

const _: Failure = Failure::Removed;

fn takes_any_flags(flags: impl IntoIterator<Item: AsRef<str>>) -> Result<Config, StartError> {
    etcd::parse_flags(flags)
}

fn consuming_futures_are_static(config: Config, server: Server) -> impl Send + 'static {
    (Server::start(config), server.shutdown())
}

const _: () = {
    let _ = consuming_futures_are_static;
    let _ = |record: Record| -> Record { record.with("number", 1).with("text", "a") };
    let _ = |config: &mut Config| {
        config.auth = Default::default();
        (
            config.auth.clone() == config.auth,
            config.auth.tokens.clone() == config.auth.tokens,
            format!("{:?}", config.auth),
        )
    };
    // The types of the first two arguments cannot be named.
    let _ = |values, read| -> Result<Config, String> { Config::new(values, read, &mut Vec::<Record>::new()) };
};

#[test]
fn a_config_can_be_read_and_changed() {
    let mut config = takes_any_flags(["--name=a"]).expect("the flags are valid");
    config.election_timeout = 7 * config.heartbeat_interval;
    assert_eq!(config.election_ticks(), 7);
    assert_eq!(config.listen_client_urls[0].port(), "2379");
    assert_eq!(config.auth.tokens.to_string(), "simple for 300s");
    // Only the signature tells the compiler what this closure returns.
    assert!(config.new_cluster(&|_| Default::default()).is_ok_and(|cluster| cluster.members.contains_key("a")));
}

#[test]
fn data_parts_keep_their_numbers() {
    let parts = [DataPart::WriteAheadLog, DataPart::RevisionLog, DataPart::Snapshot, DataPart::EitherLog];
    assert_eq!(parts.map(|part| part as u8), [0, 1, 2, 3]);
}
