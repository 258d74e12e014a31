//! The part of the configuration that a member shows to `etcdctl doctor --production`. It must have no secrets.

use config::{ClusterState, Config, Retention, Side};
use proto::quoratepb::Setup;
use proto::quoratepb::setup::{Kind, Port};
use std::collections::{BTreeMap, BTreeSet};
use syntax::Url;

/// Reads the files of trusted authorities.
pub fn of(config: &Config) -> Setup {
    let (clients, peers) = (&config.security.clients, &config.security.peers);
    let listeners = [
        (Kind::Client, &config.listen_client_urls, clients),
        (Kind::Client, &config.listen_client_http_urls, clients),
        (Kind::Peer, &config.listen_peer_urls, peers),
        (Kind::Metrics, &config.listen_metrics_urls, clients),
    ];
    let ports = listeners.into_iter().flat_map(|(kind, urls, side)| {
        let needs_certificate = move |url: &Url| url.is_secure() && side.requires_certificates();
        urls.iter().map(move |url| Port {
            kind: kind.into(),
            url: url.to_string(),
            needs_certificate: needs_certificate(url),
        })
    });
    let unsafe_flags = [
        ("--force-new-cluster", config.force_new_cluster),
        ("--begin-anew", config.begin_anew),
        ("--unsafe-no-fsync", config.unsafe_no_fsync),
        ("--strict-reconfig-check=false", !config.strict_reconfig_check),
        ("--pre-vote=false", !config.pre_vote),
        ("--enable-pprof", config.enable_pprof),
        ("--socket-reuse-port", config.socket_reuse_port),
        ("--discard-v2-keys", config.discard_v2_keys),
        ("--initial-cluster-state=new", begins_alone(config)),
        ("--strict-first-start=false", begins_with_majority(config)),
    ];
    Setup {
        ports: ports.collect(),
        shared: shared(config),
        unsafe_flags: unsafe_flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_owned()).collect(),
        peers_trust_clients: peers_trust_clients(peers, clients),
        is_auth_enabled: false,
    }
}

/// Whether the member would begin a cluster without asking another, if it lost its data.
fn begins_alone(config: &Config) -> bool {
    let is_own = |entry: &str| entry.split('=').next() == Some(&config.name);
    config.initial_cluster_state == ClusterState::New
        && config.discovery.is_none()
        && config.initial_cluster.split(',').all(is_own)
}

/// Whether the member would begin a cluster without asking all initial members, if it lost its data.
fn begins_with_majority(config: &Config) -> bool {
    config.initial_cluster_state == ClusterState::New && !config.strict_first_start && !begins_alone(config)
}

fn peers_trust_clients(peers: &Side, clients: &Side) -> bool {
    let is_restricted = !peers.allowed_names.is_empty() || !peers.allowed_hosts.is_empty();
    match (&peers.authorities, &clients.authorities) {
        (Some(peers), Some(clients)) if !is_restricted => tls::share_certificate(peers, clients),
        _ => false,
    }
}

/// The values are those in effect, so that two spellings of one value do not differ.
fn shared(config: &Config) -> BTreeMap<String, String> {
    const NOT_SET: &str = "not set";
    let is_set = |is_set| if is_set { "set" } else { NOT_SET }.to_owned();
    let retention = match config.retention {
        Some(Retention::Period(period)) => format!("{period:?}"),
        Some(Retention::Revisions(count)) => format!("{count} revisions"),
        None => "0".to_owned(),
    };
    // Their values may be secret.
    let archive_flags =
        config.archive_args.iter().filter(|it| it.starts_with("--")).filter_map(|it| it.split('=').next());
    let read_prefixes: BTreeSet<&str> = config.audit_read_prefixes.iter().map(String::as_str).collect();
    let settings = [
        ("archive-args", format!("[{}]", archive_flags.collect::<Vec<_>>().join(","))),
        ("archive-location", config.archive_location.clone().unwrap_or_else(|| NOT_SET.to_owned())),
        ("archive-recipient", archive_recipients(config)),
        ("archive-retain", archive_retain(config).unwrap_or_else(|| NOT_SET.to_owned())),
        ("audit-log", is_set(config.audit_log.is_some())),
        ("audit-read-prefixes", format!("[{}]", Vec::from_iter(read_prefixes).join(","))),
        ("auth-token", config.auth.tokens.to_string()),
        ("auto-compaction-retention", retention),
        ("auto-promote-learners", config.auto_promote_learners.to_string()),
        ("auto-rejoin", config.auto_rejoin.to_string()),
        ("bcrypt-cost", config.auth.bcrypt_cost.to_string()),
        ("client-cert-auth", config.security.clients.needs_certificate.to_string()),
        ("client-crl-file", is_set(config.security.clients.revoked.is_some())),
        ("election-timeout", config.election_timeout.as_millis().to_string()),
        ("enable-grpc-gateway", config.enable_grpc_gateway.to_string()),
        ("enable-v2", config.enable_v2.to_string()),
        ("feature-gates=LeaseCheckpoint", config.lease_checkpoint_interval.is_some().to_string()),
        ("heartbeat-interval", config.heartbeat_interval.as_millis().to_string()),
        ("max-learners", config.max_learners.to_string()),
        ("max-request-bytes", config.max_request_bytes.to_string()),
        ("max-txn-ops", config.max_txn_ops.to_string()),
        ("peer-crl-file", is_set(config.security.peers.revoked.is_some())),
        ("quota-backend-bytes", config.quota_bytes.map_or("no limit".to_owned(), |bytes| bytes.to_string())),
    ];
    settings.into_iter().map(|(flag, value)| (flag.to_owned(), value)).collect()
}

/// The ends of the public keys, which are their checksums. Anything else may be a secret that was given by mistake.
fn archive_recipients(config: &Config) -> String {
    let keys = config::argument_values(&config.archive_args, "--recipient").flat_map(|keys| keys.split(','));
    let public = keys.filter(|key| key.starts_with("age1"));
    let ends: BTreeSet<&str> = public.filter_map(|key| key.get(key.len().checked_sub(6)?..)).collect();
    format!("[{}]", ends.iter().map(|end| format!("age1…{end}")).collect::<Vec<_>>().join(","))
}

fn archive_retain(config: &Config) -> Option<String> {
    const DAY_SECONDS: u64 = 24 * 60 * 60;
    let text = config::argument_values(&config.archive_args, "--retain").last()?;
    Some(match period::parse(text) {
        Some(period) if period.as_secs() >= DAY_SECONDS && period.as_secs().is_multiple_of(DAY_SECONDS) => {
            format!("{}d", period.as_secs() / DAY_SECONDS)
        }
        Some(period) => format!("{period:?}"),
        None => text.to_ascii_lowercase(),
    })
}
