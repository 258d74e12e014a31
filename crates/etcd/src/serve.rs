//! The lifecycle of a server process: boot, run, publish, serve, stop.

use crate::StartError;
use crate::boot::{self, Booted, Discovered};
use crate::secure::{TlsContext, expiry};
use crate::seed::seed;
use crate::signals::Signals;
use crate::{limits, notify, options};
use api::Protocols;
use bind::Bound;
use config::{Config, Discovery, InitialCluster};
use disk::OsDisk;
use net::{Edge, TlsAcceptor, descriptors};
use node::{Handle, Running, exit_by_signal, tasks};
use std::fs;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use store::roster::Member;
use syntax::url;
use telemetry::logging;
use tokio::signal::unix::SignalKind;
use tokio::sync::watch;

pub(crate) mod bind;
mod lifecycle_log;

/// How long in-flight requests may take to finish at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the remaining clients then have to receive the "server stopped" error.
const FINAL_RESPONSE_TIMEOUT: Duration = Duration::from_millis(100);

/// Runs a member until it receives a signal or is removed from its cluster. Returns the exit code. After a signal, this
/// returns only if the process has pid 1.
pub fn main(config: &Config, commit: &str) -> i32 {
    exit_on_panic();
    export_build_info(commit);
    limits::raise_open_files();
    if let Err(reason) = descriptors::check_limit(config.quota_bytes.unwrap_or(0)) {
        return fail(&reason.to_string());
    }
    // The lock also covers threads and caches that are created later.
    if config.memory_mlock
        && let Err(reason) = limits::lock_memory()
    {
        return fail(&reason.to_string());
    }
    if let Err(error) = os::trim_heap_periodically() {
        return fail(&format!("cannot start a thread: {error}"));
    }
    if let Some(Err(reason)) = config.tracing.as_ref().map(traces::start) {
        return fail(&reason.to_string());
    }
    // The main thread accepts connections, publishes the member and waits for signals. Connections and components run
    // on other threads.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("cannot start the async runtime: {error}")),
    };
    let ended = runtime.block_on(run_member(config, commit, runtime.handle()));
    drop(runtime);
    traces::stop();
    match ended {
        Ok(signal) => {
            lifecycle_log::closing(config, "closed etcd server");
            signal.map_or(0, exit_by_signal)
        }
        Err(reason) => fail(&reason.to_string()),
    }
}

/// Only Quorate has this metric. `etcd_server_version` reports the release of etcd that it is compatible with.
fn export_build_info(commit: &str) {
    let help = "Which version of Quorate is running. The value is always 1.";
    let info = telemetry::metrics::REGISTRY.gauges("quorate_build_info", help, &["version", "commit"]);
    info.with_label_values(&[syntax::version::QUORATE, commit]).set(1);
}

fn fail(reason: &str) -> i32 {
    tracing::error!(error = reason, "failed to start etcd");
    logging::plain(&format!("etcd: {reason}"));
    1
}

/// A panic on any thread exits the process, because a partly working member is worse than a stopped one. A restart
/// recovers from the write-ahead log.
pub(crate) fn exit_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        // The default hook blocks if nobody reads stderr.
        logging::plain(&format!("thread '{}' {panic}", std::thread::current().name().unwrap_or("<unnamed>")));
        let backtrace = std::backtrace::Backtrace::capture();
        if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
            logging::plain(&format!("stack backtrace:\n{backtrace}"));
        }
        logging::flush();
        std::process::exit(2);
    }));
}

async fn run_member(
    config: &Config,
    commit: &str,
    runtime: &tokio::runtime::Handle,
) -> Result<Option<SignalKind>, StartError> {
    let mut signals = Signals::listen()?;
    // Check the data directory first, because certificates may be generated in it.
    boot::check_directory(config)?;
    let had_directory = config.data_dir.exists();
    let (secure, discovered) = discover(config).await?;
    let plan = boot::plan(config, &secure.dialer, discovered.clone()).await;
    if plan.is_err() && !had_directory && fs::read_dir(&config.data_dir).is_ok_and(|entries| entries.count() == 1) {
        // Only generated certificates have been written. The reason for the refusal matters more than an error here.
        let _ = fs::remove_dir_all(config.data_dir.join("fixtures")).and_then(|()| fs::remove_dir(&config.data_dir));
    }
    let plan = plan?;
    // Bind before opening the data, so that a port conflict leaves no files behind.
    let mut files = bind::Files::default();
    lifecycle_log::peer_tls(config);
    tracing::info!(listen_peer_urls = ?url::to_strings(&config.listen_peer_urls), "configuring peer listeners");
    let peer_listeners = bind::each(config, &config.listen_peer_urls, "listen-peer-urls", &mut files).await?;
    tracing::info!(listen_client_urls = ?url::to_strings(&config.listen_client_urls), "configuring client listeners");
    lifecycle_log::plain_clients(config);
    let grpc_listeners = bind::shared(config, &config.listen_client_urls, "listen-client-urls", &mut files).await?;
    let http_listeners =
        bind::shared(config, &config.listen_client_http_urls, "listen-client-http-urls", &mut files).await?;
    // Without the gateway, operators expect that an HTTP port gives no access to data.
    let http_protocols = if config.enable_grpc_gateway { Protocols::All } else { Protocols::Http };
    let client_listeners = (grpc_listeners.into_iter().map(|bound| (bound, Protocols::All)))
        .chain(http_listeners.into_iter().map(|bound| (bound, http_protocols)))
        .collect();
    let metrics_listeners =
        bind::shared(config, &config.listen_metrics_urls, "listen-metrics-urls", &mut files).await?;

    let Booted { lock, disk, opened, settings, is_initialized, is_first_start, join_members } =
        boot::boot(config, plan, seed())?;
    if let Some((file, offset)) = &opened.torn_tail {
        tracing::warn!(file, offset, "the end of the write-ahead log was torn by a crash and has been truncated");
    }
    if opened.store.stats().is_index_discarded {
        tracing::warn!("the index file was damaged or outdated; all segments were read instead, and no data is lost");
    }
    signals.enable_graceful_shutdown();
    lifecycle_log::starting(config, commit, &settings, is_initialized, discovered.as_ref());
    api::configure_metrics(config.metrics_extensive, &config.feature_gates);
    let running =
        node::start(disk.clone(), opened, options::run_options(config, settings, secure.dialer.clone()), runtime);
    let edge = Edge::start().map_err(|error| StartError::system("start the edge's threads", error))?;
    let edge = Arc::new(edge);
    runtime.spawn(descriptors::divide());
    let (stop, stopped) = watch::channel(false);
    let handle = running.handle.clone();
    if is_first_start {
        handle.peers().begin_first_start_check();
    }
    tasks::create_initial_links(&handle, running.roster_changes.clone(), running.committed_at_start, join_members)
        .await;
    if is_initialized {
        boot::log_ignored_flags(config, handle.settings().member_id, handle.view().roster());
    }
    for bound in peer_listeners {
        tracing::info!(address = bound.address, "serving peer traffic");
        let secured = secure.peers.clone().filter(|_| bound.is_secure);
        running.links.spawn(handle.peers().clone().serve(bound.listener, secured));
    }
    lifecycle_log::client_tls(config);
    for url in url::to_strings(&config.listen_metrics_urls) {
        tracing::info!(address = url, "serving metrics");
    }
    for bound in metrics_listeners {
        let endpoint = bound.endpoint(secure.metrics.as_ref());
        runtime.spawn(api::serve_http(endpoint, edge.clone(), handle.clone(), stopped.clone()));
    }
    lifecycle_log::serving(config, &handle);
    runtime.spawn(tasks::follow_roster(handle.clone(), running.roster_changes.clone()));
    runtime.spawn(tasks::maintain_version(handle.clone()));
    runtime.spawn(tasks::compare_member_lists(handle.clone()));
    runtime.spawn(tasks::compare_inherited_keys(handle.clone()));
    if config.auto_disarm_nospace {
        runtime.spawn(tasks::auto_disarm_nospace(handle.clone(), running.committed_at_start));
    }
    if config.auto_promote_learners {
        runtime.spawn(tasks::promote_learners(handle.clone()));
    }
    if let Some(retention) = options::retention(config) {
        runtime.spawn(tasks::auto_compact(handle.clone(), retention));
    }
    if config.enable_v2 {
        runtime.spawn(v2::upkeep(handle.clone(), !config.is_retention_given));
    }
    runtime.spawn(api::serve_inspection(handle.clone()));
    runtime.spawn(expiry::watch(secure.clone()));
    runtime.spawn(tasks::report_missing_leader(handle.clone(), url::to_strings(&config.initial_advertise_peer_urls)));
    // A single voter or a new cluster has no leader to wait for, so it skips the election timeout.
    let skips_timeout = is_first_start || handle.view().conf_state().voters.len() == 1;
    if skips_timeout && config.initial_election_tick_advance {
        running.campaign();
    }
    let mut has_run = running.has_run.clone();
    let mut failure = None;
    let clients = (client_listeners, secure.clients.as_ref());
    let ended = tokio::select! {
        reason = serve_clients(config, &disk, &edge, &running, clients, &stopped) => {
            failure = Some(reason);
            None
        }
        signal = signals.next() => Some(signal),
        () = tasks::removed(handle.clone(), running.roster_changes.clone(), running.removed.clone()) => None,
        message = data_loss_detected(config, &mut has_run) => {
            failure = Some(message);
            None
        }
    };
    lifecycle_log::closing(config, "closing etcd server");
    transfer_leadership(&handle).await;
    let _ = stop.send(true);
    // Every listener and connection holds a receiver until it has closed.
    drop(stopped);
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, stop.closed()).await;
    drop(handle);
    stop_running(running).await;
    // Requests that were still waiting now fail with "server stopped".
    let _ = tokio::time::timeout(FINAL_RESPONSE_TIMEOUT, stop.closed()).await;
    drop(files);
    drop(lock);
    failure.map_or(Ok(ended), Err)
}

/// Opens the TLS files, and finds the initial members if the member needs discovery.
async fn discover(config: &Config) -> Result<(TlsContext, Option<InitialCluster>), StartError> {
    let Some(discovery) = boot::pending_discovery(config)? else { return Ok((TlsContext::open(config, None)?, None)) };
    let mut opened = None;
    // A registration takes a place in the cluster, so the peer ports and certificates are checked before it.
    if matches!(discovery, Discovery::Service(_)) {
        bind::each(config, &config.listen_peer_urls, "listen-peer-urls", &mut bind::Files::default()).await?;
        // Generated certificates would stay in the data directory if discovery fails.
        if !config.security.clients.generates() && !config.security.peers.generates() {
            opened = Some(TlsContext::open(config, None)?);
        }
    }
    let Discovered { cluster, server_name } = boot::discover(config, discovery).await?;
    Ok((opened.map_or_else(|| TlsContext::open(config, server_name), Ok)?, Some(cluster)))
}

/// Resolves with an error message if this member started without data and a peer reports that it has run before.
async fn data_loss_detected(config: &Config, has_run: &mut watch::Receiver<Option<(String, Member)>>) -> StartError {
    match has_run.wait_for(Option::is_some).await.as_deref() {
        Ok(Some((url, me))) => boot::lost_data(config, me, url),
        _ => std::future::pending().await,
    }
}

/// Publishes this member, then serves clients. Returns only on failure, with the reason. Earlier connections wait in
/// the accept queue, so clients use their other endpoints. A restarted member that finds no quorum accepts them.
async fn serve_clients(
    config: &Config,
    disk: &OsDisk,
    edge: &Arc<Edge>,
    running: &Running,
    (listeners, secured): (Vec<(Bound, Protocols)>, Option<&TlsAcceptor>),
    stopped: &watch::Receiver<bool>,
) -> StartError {
    let handle = &running.handle;
    if let Err(reason) = boot::v2_keys::complete_first_start(config, handle, disk).await {
        return reason;
    }
    tokio::spawn(boot::v2_keys::warn_of_keys(handle.clone()));
    let mut published = pin!(async {
        tasks::publish(handle, &config.name, &config.advertise_client_urls).await;
        tasks::await_version(handle).await;
    });
    if running.has_unconfirmed_restriction {
        tracing::info!("the log ends with an unconfirmed change of permissions; clients must wait for a quorum");
    }
    let lacks_quorum = tokio::select! {
        () = &mut published => false,
        () = tasks::await_missing_quorum(handle, running.committed_at_start),
            if !running.has_unconfirmed_restriction => true,
    };
    handle.set_starting(lacks_quorum);
    let (mut serving, mut announcements) = (tokio::task::JoinSet::new(), Vec::new());
    for (bound, protocols) in listeners {
        announcements.push(lifecycle_log::serving_clients(&bound, protocols));
        serving.spawn(api::serve(bound.endpoint(secured), protocols, edge.clone(), handle.clone(), stopped.clone()));
    }
    if lacks_quorum {
        tracing::warn!("no quorum since the restart; answering only status, serializable reads and snapshots");
        published.await;
        handle.set_starting(false);
    }
    announcements.into_iter().for_each(|announce| announce());
    notify::ready();
    handle.interrupt_while_stalled().await;
    std::future::pending().await
}

/// Transfers leadership before shutdown, so that the cluster need not wait for an election timeout.
async fn transfer_leadership(handle: &Handle) {
    if let Err(error) = handle.resign().await {
        tracing::warn!(%error, "failed to transfer leadership before shutdown");
    }
}

async fn stop_running(running: Running) {
    let stopped = tokio::task::spawn_blocking(move || running.stop()).await;
    assert!(stopped.is_ok(), "stopping does not panic");
}
