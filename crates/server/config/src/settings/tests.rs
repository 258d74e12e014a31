use super::*;
use crate::{Action, Exit, parse};
use std::net::SocketAddr;
use telemetry::logging::{Level, Record};

fn run(line: &str) -> Result<(Config, Vec<Record>), Exit> {
    let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    match parse(&arguments, &[])? {
        Action::Run(config, records) => Ok((*config, records)),
        other => panic!("{line:?} should run, but: {other:?}"),
    }
}

fn config(line: &str) -> Config {
    run(line).unwrap().0
}

/// Resolves only IP addresses and localhost, so that tests need no network.
fn resolve(address: &str) -> Vec<SocketAddr> {
    address.replace("localhost", "127.0.0.1").parse().into_iter().collect()
}

fn new_cluster(line: &str) -> Result<InitialCluster, String> {
    config(line).new_cluster_with(&resolve).map_err(|error| error.to_string())
}

#[test]
fn defaults_are_etcds() {
    let config = config("");
    assert_eq!(config.name, "default");
    assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(config.initial_cluster, "default=http://localhost:2380");
    assert_eq!(config.initial_cluster_state, ClusterState::New);
    assert_eq!(config.heartbeat_interval, Duration::from_millis(100));
    assert_eq!((config.election_timeout, config.election_ticks()), (Duration::from_secs(1), 10));
    assert_eq!((config.snapshot_count, config.snapshot_catchup_entries), (10_000, 5_000));
    assert_eq!(config.quota_bytes, Some(2 * 1024 * 1024 * 1024));
    assert_eq!((config.max_request_bytes, config.max_txn_ops), (1_572_864, 128));
    assert_eq!(config.watch_progress_notify_interval, Duration::from_secs(600));
    assert_eq!(config.log, logging::Settings::default());
    assert!(config.pre_vote && config.initial_election_tick_advance && !config.unsafe_no_fsync);
    assert!(config.listen_metrics_urls.is_empty());
    assert_eq!(config.new_cluster_with(&resolve).unwrap().members.len(), 1);
}

#[test]
fn errors_match_etcd() {
    let cases = [
        (
            "--listen-client-urls http://127.0.0.1:1",
            "--advertise-client-urls is required when --listen-client-urls is set explicitly",
        ),
        ("--heartbeat-interval=0", "--heartbeat-interval must be >0 (set to 0ms)"),
        ("--election-timeout=0", "--election-timeout must be >0 (set to 0ms)"),
        (
            "--heartbeat-interval=600",
            "--election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[600ms]",
        ),
        ("--election-timeout 60000", "--election-timeout[60000ms] is too long, and should be set less than 50000ms"),
        (
            "--listen-peer-urls http://foo.bar:2380",
            "expected IP in URL for binding (http://foo.bar:2380) (--listen-peer-urls)",
        ),
        (
            "--initial-advertise-peer-urls http://:2380",
            "--initial-advertise-peer-urls \"http://:2380\" must be \"host:port\" (unexpected empty host (http://:2380))",
        ),
        ("--logger foo", "unknown logger option \"foo\""),
        ("--compact-hash-check-time=0s", "--compact-hash-check-time must be >0 (set to 0s)"),
        (
            "--discovery-fallback=proxy",
            "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\"",
        ),
        ("--auth-token=foo", "--auth-token \"foo\": auth: invalid auth options; the type must be simple or jwt"),
        (
            "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2",
            "min version (TLS1.3) is greater than max version (TLS1.2) (--tls-min-version, --tls-max-version)",
        ),
        (
            "--tls-min-version=TLS1.3 --cipher-suites=TLS_AES_128_GCM_SHA256",
            "cipher suites cannot be configured when only TLS1.3 is enabled (--cipher-suites, --tls-min-version)",
        ),
        ("--cipher-suites=TLS_AES_128_GCM_SHA256,foo", "unexpected TLS cipher suite \"foo\" (--cipher-suites)"),
        ("--enable-log-rotation", "--log-outputs requires a single file path when --log-rotate-config-json is defined"),
    ];
    for (line, message) in cases {
        let exit = run(line).unwrap_err();
        assert_eq!((exit.code, exit.message.as_str()), (1, message), "{line}");
    }
}

#[test]
fn quota_zero_is_the_default_and_negative_is_unlimited() {
    assert_eq!(config("--quota-backend-bytes=-1").quota_bytes, None);
    assert_eq!(config("--quota-backend-bytes 8589934592").quota_bytes, Some(8 << 30));
}

#[test]
fn extensive_metrics_can_be_enabled() {
    assert!(config("--metrics=extensive").metrics_extensive);
    for line in ["", "--metrics=basic", "--metrics=other"] {
        assert!(!config(line).metrics_extensive, "{line}");
    }
}

#[test]
fn wildcard_advertised_urls_cause_a_warning() {
    let warnings = |line: &str| -> Vec<String> {
        let (_, records) = run(line).unwrap();
        let records =
            records.into_iter().filter(|record| record.message.starts_with("advertised URL is a wildcard address"));
        records.map(|record| format!("{} {}", record.fields[0].1, record.fields[1].1).replace('"', "")).collect()
    };
    assert!(warnings("--advertise-client-urls http://10.0.0.1:1,http://localhost:2").is_empty());
    assert!(warnings("--listen-client-urls http://0.0.0.0:1 --advertise-client-urls http://10.0.0.1:1").is_empty());
    assert_eq!(warnings("--advertise-client-urls http://0.0.0.0:1"), ["advertise-client-urls http://0.0.0.0:1"]);
    let peers = "--initial-advertise-peer-urls http://10.0.0.1:1,http://[::]:1";
    assert_eq!(warnings(peers), ["initial-advertise-peer-urls http://[::]:1"]);
}

#[test]
fn set_member_local_addr_selects_the_first_advertised_address() {
    let urls = "--initial-advertise-peer-urls http://127.0.0.1:1,http://m1.example:1,http://10.0.0.1:1";
    assert_eq!(config(urls).local_address, None);
    let local = config(&format!("{urls} --feature-gates=SetMemberLocalAddr=true")).local_address;
    assert_eq!(local.map(|address| address.to_string()).as_deref(), Some("10.0.0.1"));
}

#[test]
fn keepalive_settings_match_etcd() {
    let seconds = |interval, timeout| (Duration::from_secs(interval), Duration::from_secs(timeout));
    assert_eq!(config("").keepalive, seconds(7200, 20));
    assert_eq!(config("--grpc-keepalive-interval=10s --grpc-keepalive-timeout=3s").keepalive, seconds(10, 3));
    assert_eq!(config("--grpc-keepalive-interval=1ms").keepalive, seconds(1, 20));
    assert_eq!(config("--grpc-keepalive-interval=0 --grpc-keepalive-timeout=3s").keepalive, seconds(7200, 20));
}

#[test]
fn progress_notifications_are_bounded() {
    let interval = config("--watch-progress-notify-interval 1ms").watch_progress_notify_interval;
    assert_eq!(interval, WATCH_PROGRESS_INTERVAL_MIN);
}

#[test]
fn initial_cluster_is_parsed_into_names_and_urls() {
    let line = "--name b --initial-advertise-peer-urls http://b:1,http://b:2 \
                --initial-cluster a=http://a:1,b=http://b:2,c=http://c:1,b=http://b:1";
    let cluster = new_cluster(line).unwrap();
    assert_eq!(cluster.to_string(), "a=http://a:1,b=http://b:1,b=http://b:2,c=http://c:1");
    assert_eq!(cluster.warning(), None);
}

#[test]
fn a_name_matches_each_of_its_addresses() {
    assert!(config("--name a").new_cluster(&|_| None).is_ok(), "a program may still resolve to an Option");
    let both = |name: &str| ["10.0.0.1", "10.0.0.2"].map(|ip| resolve(&name.replace('a', ip))).concat();
    for (number, matches) in [(1, true), (2, true), (3, false)] {
        let line =
            format!("--name a --initial-advertise-peer-urls http://10.0.0.{number}:1 --initial-cluster a=http://a:1");
        assert_eq!(config(&line).new_cluster_with(&both).is_ok(), matches, "{line}");
    }
}

#[test]
fn identical_urls_are_equal_while_their_name_changes_its_address() {
    let lookups = std::cell::Cell::new(0);
    let resolve = |_: &str| vec![SocketAddr::from(([10, 0, 0, lookups.replace(lookups.get() + 1)], 2380))];
    let config = config("--name a --initial-advertise-peer-urls http://a:2380 --initial-cluster a=http://a:2380");
    assert_eq!(config.new_cluster_with(&resolve).unwrap().members.len(), 1);
}

#[test]
fn urls_that_resolve_to_the_same_address_are_equal() {
    let line = "--initial-advertise-peer-urls http://127.0.0.1:2380 --initial-cluster default=http://localhost:2380";
    assert_eq!(new_cluster(line).unwrap().members.len(), 1);
}

#[test]
fn an_invalid_initial_cluster_is_rejected_with_a_reason() {
    let cases = [
        (
            "--initial-cluster a=http://localhost:2380",
            "couldn't find local name \"default\" in the initial cluster configuration",
        ),
        (
            "--initial-cluster default=http://localhost:2390",
            "--initial-cluster has default=http://localhost:2390 but missing from \
             --initial-advertise-peer-urls=http://localhost:2380 (\"http://127.0.0.1:2380\"(resolved from \
             \"http://localhost:2380\") != \"http://127.0.0.1:2390\"(resolved from \"http://localhost:2390\"))",
        ),
        (
            "--initial-cluster default=http://localhost:2380,default=http://localhost:2380",
            "failed to resolve http://localhost:2380 to match --initial-cluster=default=http://localhost:2380 \
             (len([\"http://localhost:2380\"]) != len([\"http://localhost:2380\" \"http://localhost:2380\"]))",
        ),
        (
            "--initial-cluster default=http://localhost:2380,b=http://localhost:2380",
            "initial cluster b=http://localhost:2380,default=http://localhost:2380 has duplicate url",
        ),
        (
            "--initial-cluster default=localhost:2380",
            "error setting up initial cluster: URL scheme must be http, https, unix, or unixs: localhost:2380",
        ),
        ("--initial-cluster foo", "error setting up initial cluster: URL scheme must be http, https, unix, or unixs: "),
        (
            "--initial-advertise-peer-urls http://a:1,http://b:1 --initial-cluster default=http://a:1",
            "--initial-advertise-peer-urls has http://b:1 but missing from --initial-cluster=default=http://a:1",
        ),
    ];
    for (line, message) in cases {
        assert_eq!(new_cluster(line).unwrap_err(), message, "{line}");
    }
}

#[test]
fn joining_does_not_compare_own_urls() {
    let line = "--initial-cluster-state existing --initial-cluster default=http://elsewhere:1,b=http://b:1";
    let config = config(line);
    assert_eq!(config.initial_cluster_state, ClusterState::Existing);
    assert_eq!(config.join_cluster().unwrap().members.len(), 2);
    assert!(config.new_cluster_with(&resolve).is_err());
}

#[test]
fn an_even_member_count_causes_a_warning() {
    let cluster = InitialCluster::parse("a=http://a:1,b=http://b:1").unwrap();
    let record = cluster.warning().unwrap();
    assert_eq!(record.level, Level::Warn);
    assert_eq!(record.fields[1], ("tolerated-failures", serde_json::json!(0)));
}

#[test]
fn discouraged_settings_cause_warnings() {
    let (_, records) = run("--unsafe-no-fsync --max-request-bytes 20000000").unwrap();
    let messages: Vec<_> = records.iter().skip(1).map(|record| record.message.as_str()).collect();
    assert!(messages[0].starts_with("it isn't recommended to use default name"));
    assert!(messages[0].contains("--name. Note that etcd"), "{}", messages[0]);
    assert_eq!(messages[1], "'data-dir' was empty; using default");
    assert_eq!(messages[2], "exceeded recommended request limit");
    assert!(messages[3].starts_with("fsync is off"));
    let (_, records) = run("--name a --data-dir d").unwrap();
    assert_eq!(records.len(), 1, "only the command line: {records:?}");
}

#[test]
fn a_data_directory_that_is_a_file_is_rejected() {
    let mut config = config("");
    config.data_dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
    let message = config.check_data_dir().unwrap_err().to_string();
    assert!(message.starts_with("--data-dir ") && message.ends_with("Cargo.toml is not a directory"), "{message}");
    config.data_dir = PathBuf::from("does/not/exist/yet");
    assert!(config.check_data_dir().is_ok());
}

#[test]
fn values_that_are_probably_misread_cause_a_warning() {
    let flagged = |line: &str| -> Vec<serde_json::Value> {
        let records = run(line).unwrap().1.into_iter().filter(|record| record.message.contains("intended effect"));
        records.map(|record| record.fields[0].1.clone()).collect()
    };
    for line in [
        "--auto-compaction-retention=1h --auto-compaction-mode=revision",
        "--auto-compaction-retention=10000",
        "--quota-backend-bytes=8",
        "--max-txn-ops=0",
        "--metrics=Extensive",
        "--host-whitelist=localhost:2379",
        "--data-dir=~/etcd",
        "--name=$HOSTNAME",
        "--name=--force-new-cluster",
        "--log-outputs=journal",
    ] {
        assert_eq!(flagged(line), [line[2..].split('=').next().unwrap()], "{line}");
    }
    for line in [
        "--auto-compaction-retention=10000 --auto-compaction-mode=revision --host-whitelist=::1,localhost",
        "--auto-compaction-retention=8760h --log-outputs=stderr,journal.log --tls-min-version=",
        "--peer-cert-allowed-cn=member --peer-trusted-ca-file=ca.pem --listen-peer-urls=unix://a:1",
    ] {
        assert_eq!(flagged(line), [""; 0], "{line}");
    }
    let commented = crate::parse(&[], &[("ETCD_NAME".to_owned(), "m1 # first".to_owned())]);
    let Ok(crate::Action::Run(_, records)) = commented else { panic!("{commented:?}") };
    assert!(format!("{records:?}").contains("a comment needs its own line"), "{records:?}");
    let retention = config("--auto-compaction-retention=1s --auto-compaction-mode=revision").retention;
    assert_eq!(retention, Some(Retention::Revisions(1_000_000_000)), "as in etcd");
}

#[test]
fn the_gate_for_hash_checks_overrides_its_legacy_flag() {
    let interval = |line: &str| config(line).hash_check_log_interval;
    assert_eq!(interval("--experimental-compact-hash-check-enabled"), Some(Duration::from_secs(60)));
    assert_eq!(interval("--experimental-compact-hash-check-enabled --feature-gates=CompactHashCheck=false"), None);
}
