//! The log record that lists a member's configuration at startup. It uses etcd's names, because tools wait for it and
//! parse it.

use serde_json::{Value as Json, json};

use super::{Config, compaction};
use crate::flags::{Value, Values, table};
use crate::{banner, gates};
use syntax::{Url, url, version};
use telemetry::logging::{Level, Record};

/// Fields that copy a flag's value: (field name, flag name).
const COPIED_FIELDS: [(&str, &str); 23] = [
    ("max-request-bytes", "max-request-bytes"),
    ("max-concurrent-streams", "max-concurrent-streams"),
    ("pre-vote", "pre-vote"),
    ("feature-gates", "feature-gates"),
    ("corrupt-check-time-interval", "corrupt-check-time"),
    ("compact-check-time-interval", "compact-hash-check-time"),
    ("auto-compaction-mode", "auto-compaction-mode"),
    ("auto-compaction-retention", "auto-compaction-retention"),
    ("auto-compaction-interval", "auto-compaction-retention"),
    ("discovery-token", "discovery-token"),
    ("discovery-endpoints", "discovery-endpoints"),
    ("discovery-dial-timeout", "discovery-dial-timeout"),
    ("discovery-request-timeout", "discovery-request-timeout"),
    ("discovery-keepalive-time", "discovery-keepalive-time"),
    ("discovery-keepalive-timeout", "discovery-keepalive-timeout"),
    ("discovery-insecure-transport", "discovery-insecure-transport"),
    ("discovery-insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"),
    ("discovery-cert", "discovery-cert"),
    ("discovery-key", "discovery-key"),
    ("discovery-cacert", "discovery-cacert"),
    ("discovery-user", "discovery-user"),
    ("downgrade-check-interval", "downgrade-check-time"),
    ("max-learners", "max-learners"),
];

/// The fields that depend on the flags.
pub(super) fn fields(config: &Config, values: &Values) -> Vec<(&'static str, Json)> {
    let flag = |name| flag_json(name, values);
    let mut fields = vec![
        ("name", json!(config.name)),
        ("data-dir", json!(config.data_dir.display().to_string())),
        ("wal-dir", flag("wal-dir")),
        ("wal-dir-dedicated", flag("wal-dir")),
        ("member-dir", json!(config.data_dir.join("member").display().to_string())),
        ("force-new-cluster", flag("force-new-cluster")),
        ("heartbeat-interval", json!(format!("{:?}", config.heartbeat_interval))),
        ("election-timeout", json!(format!("{:?}", config.election_timeout))),
        ("initial-election-tick-advance", flag("initial-election-tick-advance")),
        ("snapshot-count", flag("snapshot-count")),
        ("max-wals", flag("max-wals")),
        ("max-snapshots", flag("max-snapshots")),
        ("snapshot-catchup-entries", flag("snapshot-catchup-entries")),
        ("initial-advertise-peer-urls", urls(&config.initial_advertise_peer_urls)),
        ("listen-peer-urls", urls(&config.listen_peer_urls)),
        ("advertise-client-urls", urls(&config.advertise_client_urls)),
        ("listen-client-urls", urls(&config.listen_client_urls)),
        ("listen-metrics-urls", urls(&config.listen_metrics_urls)),
        ("local-address", json!(config.local_address.map_or_else(String::new, |address| address.to_string()))),
        ("cors", if config.cors.is_empty() { json!(["*"]) } else { json!(config.cors) }),
        ("host-whitelist", flag("host-whitelist")),
        ("initial-cluster", json!(config.initial_cluster)),
        ("initial-cluster-state", flag("initial-cluster-state")),
        ("initial-cluster-token", json!(config.initial_cluster_token)),
        // etcd logs a negative number if there is no quota.
        ("quota-backend-bytes", config.quota_bytes.map_or_else(|| flag("quota-backend-bytes"), |bytes| json!(bytes))),
    ];
    fields.extend(COPIED_FIELDS.map(|(field, name)| (field, flag(name))));
    // The corruption check is always on.
    fields.push(("initial-corrupt-check", json!(true)));
    // The default is enforced regardless of the flag.
    fields.push(("v2-deprecation", json!("write-only")));
    fields
}

fn flag_json(name: &str, values: &Values) -> Json {
    match values.get(name) {
        Value::Bool(value) => json!(value),
        Value::Int(value) => json!(value),
        Value::Uint(value) => json!(value),
        Value::List(items) if name != "discovery-endpoints" => json!(items),
        _ if name == "feature-gates" => json!(gates::display(&values.text(name))),
        _ if name == "auto-compaction-retention" => json!(compaction::display(values)),
        value => {
            let text = value.to_string();
            let flag = table::find(name).filter(|_| !text.is_empty());
            json!(flag.map_or("", |flag| flag.redact(&text)))
        }
    }
}

fn urls(urls: &[Url]) -> Json {
    json!(url::to_strings(urls))
}

impl Config {
    /// The startup log record. The initial cluster and its token are blank for a member that already has data.
    pub fn start_record(&self, commit: &str, is_initialized: bool) -> Record {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let mut record = Record::new(Level::Info, "starting an etcd server")
            .with("etcd-version", version::SERVER)
            .with("git-sha", commit)
            .with("go-version", "none (Rust)")
            .with("go-os", std::env::consts::OS)
            .with("go-arch", banner::architecture())
            .with("max-cpu-set", threads)
            .with("max-cpu-available", threads)
            .with("member-initialized", is_initialized);
        for (name, value) in &self.start_fields {
            let applies = !is_initialized || !matches!(*name, "initial-cluster" | "initial-cluster-token");
            record = record.with(name, if applies { value.clone() } else { json!("") });
        }
        record
    }
}
