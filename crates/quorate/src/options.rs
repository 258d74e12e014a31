//! Derives the settings of the crate `node` from the configuration.

use crate::seed::seed;
use config::Config;
use member::ids::MemberId;
use net::Dialer;
use node::tasks::Retention;
use node::{OnHalt, Options, Settings};
use syntax::url;

/// The settings of the member with these ids.
pub fn settings(config: &Config, member_id: MemberId, cluster_id: u64) -> Settings {
    Settings {
        member_id,
        cluster_id,
        name: config.name.clone(),
        data_dir: std::path::absolute(&config.data_dir).as_ref().unwrap_or(&config.data_dir).display().to_string(),
        repairs: Default::default(),
        kept: Default::default(),
        audit: None,
        restore_token: Some(config.initial_cluster_token.clone())
            .filter(|it| it.starts_with("restored-from-"))
            .unwrap_or_default(),
        setup: crate::setup::of(config),
        max_request_bytes: config.max_request_bytes,
        max_txn_ops: config.max_txn_ops,
        max_concurrent_streams: config.max_concurrent_streams,
        keepalive: config.keepalive,
        cors: config.cors.clone(),
        host_whitelist: config.host_whitelist.clone(),
        enable_grpc_gateway: config.enable_grpc_gateway,
        enable_v2: config.enable_v2,
        enable_console: config.enable_console,
        has_auto_compaction: config.retention.is_some(),
        watch_eager_progress: config.watch_eager_progress,
        initial_auth: config.initial_auth,
        initial_root_password: config.auth.initial_root_password.clone(),
        is_generated: config.initial_auth && config.security.clients.issuer.is_some(),
        given: config.given(),
        build: String::new(),
        certificates: Default::default(),
        own_identity: Default::default(),
        client_cert_auth: config.security.clients.needs_certificate,
        shows_process: false,
        enable_pprof: config.enable_pprof,
        warning_unary_request_duration: config.warning_unary_request_duration,
        warning_apply_duration: config.warning_apply_duration,
        quota_bytes: config.quota_bytes,
        hash_check_log_interval: config.hash_check_log_interval,
        election_timeout: config.election_timeout,
        heartbeat_interval: config.heartbeat_interval,
        strict_reconfig_check: config.strict_reconfig_check,
        max_learners: config.max_learners,
        auto_rejoin: config.auto_rejoin,
        auto_rejoin_interval: config.auto_rejoin_interval,
        removal_delay: config.removal_delay,
        raft_timeouts: config.raft_timeouts,
        request_timeout: member::limits::request_timeout(config.election_timeout),
    }
}

/// The options for running a member.
pub fn run_options(config: &Config, settings: Settings, dialer: Dialer, on_halt: OnHalt) -> Options {
    Options {
        settings,
        dialer,
        peer_urls: url::to_strings(&config.initial_advertise_peer_urls),
        snapshot_count: config.snapshot_count,
        watch_progress_interval: config.watch_progress_notify_interval,
        lease_checkpoint_interval: config.lease_checkpoint_interval,
        auth: config.auth.clone(),
        id_seed: seed(),
        on_halt,
    }
}

/// The history that automatic compaction keeps, if it is enabled.
pub fn retention(config: &Config) -> Option<Retention> {
    Some(match config.retention? {
        config::Retention::Period(period) => Retention::Period(period),
        config::Retention::Revisions(count) => Retention::Revisions(count),
    })
}
