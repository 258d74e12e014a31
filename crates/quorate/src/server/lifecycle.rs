//! The main thread of a member: boot, run, publish, serve, stop. It also accepts connections and runs background tasks.

use super::host::{Archiver, Host, spawn};
use super::lifecycle_log;
use super::opening::{self, Listeners};
use super::progress::{Started, State, Stop};
use crate::bind::{self, Bound};
use crate::boot::{self, Booted, Discovered, initial_restore};
use crate::options;
use crate::secure::records::Records;
use crate::secure::renewal::Renewals;
use crate::secure::{TlsContext, expiry};
use crate::{Failure, StartError};
use api::Protocols;
use config::{Config, Discovery, InitialCluster};
use disk::OsDisk;
use futures_util::future::{FusedFuture, FutureExt};
use net::{Edge, TlsAcceptor, drain};
use node::events::{Event, Kind};
use node::{Handle, OnHalt, Running, tasks};
use os::threads::{self, guarded};
use parking_lot::Mutex;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};
use store::roster::Member;
use syntax::{Url, url};
use telemetry::audit;
use tokio::sync::watch;

/// How long in-flight requests may take to finish if the member has failed or was removed. Its writes cannot succeed.
const FAILED_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the remaining clients then have to receive the "server stopped" error.
const FINAL_RESPONSE_TIMEOUT: Duration = Duration::from_millis(100);

/// What is released only after all threads of the member have ended.
#[derive(Default)]
struct ReleasedLast {
    /// Dropped outside the runtime, it waits for the handshake threads.
    secure: Option<TlsContext>,
    /// No other member may open the data while a thread can still write it.
    lock: Option<boot::Locks>,
}

/// Runs a member until `request` is set or the member fails. Returns when all its resources are released.
pub(super) fn run(
    config: &Config,
    host: &Arc<dyn Host>,
    state: &watch::Sender<State>,
    request: &watch::Receiver<Option<Stop>>,
) {
    let mut held = ReleasedLast::default();
    let refuse = |error| state.send_modify(|state| _ = state.started.get_or_insert(Err(error)));
    let ended = threads::run_group(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| StartError::system("start the async runtime", error));
        match runtime.and_then(|runtime| runtime.block_on(run_member(config, host, state, request, &mut held))) {
            Ok(()) => state.send_modify(|state| state.is_closed = true),
            Err(error) => refuse(error),
        }
    });
    // After the start, a panic has been reported as a failure.
    if ended.is_err() {
        refuse(StartError::system("start the member", io::Error::other("its thread panicked")));
    }
    drop(held);
    state.send_modify(|state| state.is_released = true);
}

async fn run_member(
    config: &Config,
    host: &Arc<dyn Host>,
    state: &watch::Sender<State>,
    request: &watch::Receiver<Option<Stop>>,
    held: &mut ReleasedLast,
) -> Result<(), StartError> {
    host.begin(config);
    boot::tuning::divide_memory(config);

    check_place(config).await?;

    let had_directory = config.data_dir.exists();
    let audit = open_audit_log(config)?;
    let renewals = Renewals::start(config, audit.clone())?;
    let issued = renewals.files.clone();
    let own_identity = renewals.identity.clone();
    spawn(renewals.repeat());

    let (secure, discovered) = tokio::select! {
        discovered = discover(config) => discovered?,
        _ = requested(request) => return Ok(()),
    };
    let secure = &*held.secure.insert(secure);
    let surveyor = boot::Surveyor { config, dialer: &secure.dialer };

    let opened = open_data(surveyor, &**host, discovered.as_ref(), audit.clone(), request).await;
    if !matches!(opened, Ok(Some(_))) && !had_directory {
        remove_unused_directory(config);
    }
    let Some((listeners, booted)) = opened? else { return Ok(()) };

    let Booted { lock, disk, opened, mut settings, is_initialized, is_restored, first_start, join_members } = booted;
    held.lock = Some(lock);
    if request.borrow().is_some() {
        return Ok(());
    }

    let Listeners { files: _files, peers: peer_listeners, grpc, http, metrics: metrics_listeners } = listeners;
    // Without the gateway, operators expect that an HTTP port gives no access to data.
    let http_protocols = if config.enable_grpc_gateway { Protocols::All } else { Protocols::Http };
    let client_urls = bind::urls(&grpc);
    let peer_urls = bind::urls(&peer_listeners);
    let advertised = advertised_urls(config, if host.fills_in_ports() { &client_urls } else { &[] });
    let client_listeners = (grpc.into_iter().map(|bound| (bound, Protocols::All)))
        .chain(http.into_iter().map(|bound| (bound, http_protocols)))
        .collect();

    settings.audit.clone_from(&audit);
    settings.certificates = secure.register.clone();
    settings.own_identity = own_identity;
    settings.build = format!("{} ({})", syntax::version::QUORATE, host.commit());
    settings.shows_process = host.shows_process();
    settings.enable_pprof &= host.shows_process();

    warn_of_recovery(&opened);
    host.opened();
    lifecycle_log::starting(config, host.commit(), &settings, is_initialized, discovered.as_ref());
    api::configure_metrics(config.metrics_extensive, &config.feature_gates);
    let options =
        options::run_options(config, settings, secure.dialer.clone(), on_halt(config, host, state, audit.clone()));
    let running = node::start(disk.clone(), opened, options, &tokio::runtime::Handle::current());
    let running = running.map_err(|error| StartError::system("start the member's threads", error))?;
    let edge = Edge::start().map_err(|error| StartError::system("start the edge's threads", error))?;
    let edge = Arc::new(edge);
    host.limit_connections();

    let (stop, stopped) = watch::channel(false);
    let handle = running.handle.clone();
    let is_first_start = first_start.is_some();
    match first_start {
        Some(check) => handle.peers().begin_first_start_check(check),
        None => handle.peers().begin_restore_check(),
    }
    tasks::create_initial_links(&handle, running.roster_changes.clone(), running.committed_at_start, join_members)
        .await;
    if is_initialized {
        boot::log_ignored_flags(config, handle.settings().member_id, handle.view().roster());
    }

    serve_peers(&running, peer_listeners, secure);
    lifecycle_log::client_tls(config);
    for url in url::to_strings(&config.listen_metrics_urls) {
        tracing::info!(address = url, "serving metrics");
    }
    for bound in metrics_listeners {
        let endpoint = bound.endpoint(secure.metrics.as_ref(), None);
        spawn(api::serve_http(endpoint, edge.clone(), handle.clone(), stopped.clone()));
    }
    lifecycle_log::serving(config, &handle);

    start_tasks(config, &**host, &running, &disk, secure, issued);

    // A single voter or a new cluster has no leader to wait for, so it skips the election timeout.
    let skips_timeout = is_first_start || handle.view().voters().len() == 1;
    if skips_timeout && config.initial_election_tick_advance {
        running.campaign();
    }

    let mut progress = state.subscribe();
    let is_ready = async move { drop(progress.wait_for(|state| state.is_ready).await) };
    let archiver = host.start_archiver(config, &handle, &edge, Box::pin(is_ready));
    let started = Started { member_id: handle.settings().member_id, client_urls, peer_urls };
    state.send_modify(|state| state.started = Some(Ok(started)));

    let mut has_run = running.has_run.clone();
    let clients = (client_listeners, secure.clients.as_ref(), &advertised[..]);
    // A halt ends the waits of other tasks before it is reported. Their results must not hide it.
    let ready = || {
        if !handle.is_stopping() {
            spawn(tasks::forget_removal(disk.clone()));
            spawn(tasks::record_cluster_events(handle.clone()));
            spawn(tasks::measure_replicas(handle.clone()));
            host.ready();
            state.send_modify(|state| state.is_ready = true);
        }
    };
    let fail = async |failure: Failure| {
        if handle.is_stopping() {
            failed(state).await;
        } else if matches!(failure, Failure::FirstStart(StartError::Directory { source: Some(_), .. })) {
            running.halt();
        }
        state.send_modify(|state| state.fail(failure));
        Stop::Gracefully
    };
    let serving = async {
        if let Err(reason) = complete_start(surveyor, &**host, &handle, &disk, is_restored).await {
            return reason;
        }
        serve_clients(config, &disk, &edge, &running, clients, &stopped, ready).await
    };

    let how = tokio::select! {
        error = serving => fail(Failure::FirstStart(error)).await,
        () = host.removed(&running, &disk) => {
            let replaced = boot::check_replaced(surveyor, &disk, &handle).await;
            fail(replaced.map_or_else(Failure::FirstStart, |()| Failure::Removed)).await
        }
        () = tasks::replaced(disk.clone(), running.replaced.clone()) => fail(Failure::Replaced).await,
        error = earlier_run_detected(config, &mut has_run, is_first_start) => fail(Failure::FirstStart(error)).await,
        error = boot::until_listed_elsewhere(surveyor, &handle), if is_first_start => {
            fail(Failure::FirstStart(error)).await
        }
        () = failed(state) => Stop::Now,
        how = safe_to_stop(config, &handle, request) => how,
    };

    lifecycle_log::closing(config, "closing etcd server");
    handle.events().add(Event::new(Kind::Stopped));
    if let Some(archiver) = archiver {
        stop_archiver(archiver, how).await;
    }
    drop((handle, stopped));
    shut_down(how, running, edge, stop, state).await;
    audit.iter().for_each(audit::Log::flush);
    Ok(())
}

/// The checks that must precede every change of a file or of the cluster.
async fn check_place(config: &Config) -> Result<(), StartError> {
    // Check the data directory first, because certificates may be generated in it.
    unless_damaged(boot::check_directory(config))?;
    if config.auto_rejoin {
        // A copy of the configuration on another machine must fail before it can replace the original.
        bind::each(config, &config.listen_peer_urls, "listen-peer-urls", &mut bind::Files::default()).await?;
    }
    Ok(())
}

/// Binds the ports, and opens, repairs or creates the data. `None` if a stop was requested meanwhile.
async fn open_data(
    surveyor: boot::Surveyor<'_>,
    host: &dyn Host,
    discovered: Option<&InitialCluster>,
    audit: Option<audit::Log>,
    request: &watch::Receiver<Option<Stop>>,
) -> Result<Option<(Listeners, Booted)>, StartError> {
    let opening = Box::pin(opening::open(surveyor, host, discovered));
    tokio::select! {
        biased;
        _ = requested(request) => Ok(None),
        opened = boot::audited(audit, opening) => opened.map(Some),
    }
}

/// Removes the generated certificates from a directory that this start has created, unless it has got data.
fn remove_unused_directory(config: &Config) {
    if !config.data_dir.join("member").exists() {
        // The reason for the refusal matters more than an error here.
        let _ = fs::remove_dir_all(config.data_dir.join("fixtures")).and_then(|()| fs::remove_dir(&config.data_dir));
    }
}

fn warn_of_recovery(opened: &member::boot::Opened) {
    if let Some((file, offset)) = &opened.torn_tail {
        tracing::warn!(file, offset, "the end of the write-ahead log was torn by a crash and has been truncated");
    }

    let store::Stats { torn_bytes, is_index_discarded, .. } = opened.store.stats();
    if torn_bytes > 0 && opened.lost_store_end.is_none() {
        tracing::warn!(torn_bytes, "the end of the revision log was torn by a crash; its entries are applied again");
    }
    if is_index_discarded {
        tracing::warn!("the index file was damaged or outdated; all segments were read instead, and no data is lost");
    }
}

fn serve_peers(running: &Running, listeners: Vec<Bound>, secure: &TlsContext) {
    for bound in listeners {
        tracing::info!(address = bound.address, "serving peer traffic");
        let secured = if bound.is_secure { secure.peers.clone() } else { None };
        running.links.spawn(guarded(running.handle.peers().clone().serve(bound.listener, secured)));
    }
}

/// Starts the tasks that run as long as the member does. It renews the certificates in `issued` by itself.
fn start_tasks(
    config: &Config,
    host: &dyn Host,
    running: &Running,
    disk: &OsDisk,
    secure: &TlsContext,
    issued: Arc<Mutex<Vec<PathBuf>>>,
) {
    let handle = &running.handle;
    spawn(tasks::follow_roster(handle.clone(), running.roster_changes.clone()));
    spawn(tasks::report_awaited(handle.clone()));
    spawn(tasks::maintain_version(handle.clone()));
    host.start_upkeep(config, running, disk);
    spawn(api::serve_inspection(handle.clone()));

    spawn(expiry::watch(secure.clone(), issued));
    if secure.clients.is_some() || secure.metrics.is_some() {
        spawn(api::watch_client_certificates(handle.clone()));
    }
    Records::of(config).into_iter().for_each(|records| spawn(records.keep(secure.register.clone())));

    spawn(tasks::report_missing_leader(handle.clone(), url::to_strings(&config.initial_advertise_peer_urls)));
}

/// The parts of a start that need the running member. No client is served before they have succeeded.
async fn complete_start(
    surveyor: boot::Surveyor<'_>,
    host: &dyn Host,
    handle: &Handle,
    disk: &OsDisk,
    is_restored: bool,
) -> Result<(), StartError> {
    let config = surveyor.config;
    initial_restore::complete(config, handle, async || host.record_restore(config).await).await;
    boot::v2_keys::complete_first_start(config, handle, disk).await?;
    boot::check_join(surveyor, handle).await?;
    if is_restored {
        boot::use_restore(config, handle, disk).await?;
    }
    Ok(())
}

/// In a graceful stop, the archiver first stores the last changes, for which the member must still serve it.
async fn stop_archiver(Archiver { stop, task }: Archiver, how: Stop) {
    if how == Stop::Gracefully && stop.send(()).is_ok() {
        drop(task.await);
    } else {
        task.abort();
    }
}

fn open_audit_log(config: &Config) -> Result<Option<audit::Log>, StartError> {
    let Some(path) = &config.audit_log else { return Ok(None) };
    let opened = audit::Log::open(path, config.log_targets.rotation.as_ref(), &config.audit_read_prefixes);
    opened.map(Some).map_err(|error| StartError::Config(format!("cannot open --audit-log {}: {error}", path.display())))
}

/// Every listener and connection holds a receiver of `stop` until it has closed.
async fn shut_down(
    how: Stop,
    running: Running,
    edge: Arc<Edge>,
    stop: watch::Sender<bool>,
    state: &watch::Sender<State>,
) {
    let had_failed = state.borrow().failure.is_some();
    let is_graceful = how == Stop::Gracefully && !running.handle.is_stopping();
    if is_graceful {
        transfer_leadership(&running.handle).await;
    }
    stop.send_replace(true);
    if is_graceful {
        let began = Instant::now();
        running.handle.begin_drain();
        let timeout = if had_failed { FAILED_DRAIN_TIMEOUT } else { drain::TIMEOUT };
        tokio::select! {
            () = stop.closed() => {}
            () = tokio::time::sleep(timeout) => tracing::warn!(?timeout, "cutting off the requests that are still running"),
            () = failed(state), if !had_failed => {}
        }

        // The member has remained a voter, and may have won an election meanwhile.
        if running.handle.elected_since(began) && running.handle.leads() && state.borrow().failure.is_none() {
            transfer_leadership(&running.handle).await;
        }
    }
    // Requests that were still waiting now fail with "server stopped".
    let mut logs_closed = pin!(running.stop().fuse());
    // After a fault, the disk may hang.
    if is_graceful {
        tokio::select! {
            () = &mut logs_closed => {}
            () = failed(state), if !had_failed => {}
        }
    }
    let _ = tokio::time::timeout(FINAL_RESPONSE_TIMEOUT, stop.closed()).await;
    drop(edge);
    if !logs_closed.is_terminated() {
        logs_closed.await;
    }
}

async fn failed(state: &watch::Sender<State>) {
    drop(state.subscribe().wait_for(|state| state.failure.is_some()).await);
}

async fn requested(request: &watch::Receiver<Option<Stop>>) -> Stop {
    request.clone().wait_for(Option::is_some).await.ok().and_then(|how| *how).unwrap_or(Stop::Now)
}

/// Like [`requested`], but a graceful stop first waits as `--safe-stop-delay` asks.
async fn safe_to_stop(config: &Config, handle: &Handle, request: &watch::Receiver<Option<Stop>>) -> Stop {
    let how = requested(request).await;
    if how == Stop::Gracefully {
        Box::pin(tasks::await_safe_stop(handle, config.safe_stop_delay)).await;
    }
    how
}

fn on_halt(config: &Config, host: &Arc<dyn Host>, state: &watch::Sender<State>, audit: Option<audit::Log>) -> OnHalt {
    let (config, host, state) = (config.clone(), host.clone(), state.clone());
    Arc::new(move |halt| {
        let failure = halt.map(|halt| Failure::of(&config, halt));
        audit.iter().for_each(audit::Log::flush);
        host.halted(failure.as_ref());
        if let Some(failure) = failure {
            state.send_modify(|state| state.fail(failure));
        }
    })
}

/// `--advertise-client-urls`. Port 0 is replaced by that of the first URL in `bound` with the same scheme.
fn advertised_urls(config: &Config, bound: &[String]) -> Vec<Url> {
    let assigned = |url: &Url| {
        let host = url.authority().strip_suffix(":0")?;
        let bound = bound.iter().flat_map(|bound| Url::parse(bound)).find(|bound| bound.scheme() == url.scheme())?;
        Url::parse(&format!("{}://{host}:{}", url.scheme(), bound.port())).ok()
    };
    config.advertise_client_urls.iter().map(|url| assigned(url).unwrap_or_else(|| url.clone())).collect()
}

/// Ignores damage in an early check. The start finds it again, when a repair can connect to peers.
fn unless_damaged<T: Default>(checked: Result<T, StartError>) -> Result<T, StartError> {
    if matches!(checked, Err(StartError::Damaged { .. })) { Ok(T::default()) } else { checked }
}

/// Opens the TLS files, and finds the initial members if the member needs discovery.
async fn discover(config: &Config) -> Result<(TlsContext, Option<InitialCluster>), StartError> {
    let Some(discovery) = unless_damaged(boot::pending_discovery(config))? else {
        return Ok((TlsContext::open(config, None)?, None));
    };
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

/// Resolves with an error if this member started without data or from a backup, and a peer reports that it has run before.
async fn earlier_run_detected(
    config: &Config,
    has_run: &mut watch::Receiver<Option<(String, Member)>>,
    is_first_start: bool,
) -> StartError {
    match has_run.wait_for(Option::is_some).await.as_deref() {
        Ok(Some((url, _))) if !is_first_start => boot::undone_restore(config, url),
        Ok(Some((url, me))) => {
            boot::remember_run(config, me.id);
            boot::lost_data(config, me, url)
        }
        _ => std::future::pending().await,
    }
}

/// Publishes this member, then serves clients. Never returns. Earlier connections wait in
/// the accept queue, so clients use their other endpoints. A restarted member that finds no quorum accepts them for
/// diagnosis, as does the successor of a lost member until it votes.
async fn serve_clients(
    config: &Config,
    disk: &OsDisk,
    edge: &Arc<Edge>,
    running: &Running,
    (listeners, secured, advertised): (Vec<(Bound, Protocols)>, Option<&TlsAcceptor>, &[Url]),
    stopped: &watch::Receiver<bool>,
    ready: impl FnOnce(),
) -> StartError {
    let handle = &running.handle;
    spawn(tasks::confirm_history(handle.clone(), disk.clone()));
    spawn(boot::v2_keys::warn_of_keys(handle.clone()));
    let mut published = pin!(async {
        tasks::publish(handle, &config.name, advertised).await;
        tasks::await_version(handle).await;
        if config.initial_auth {
            tasks::enable_initial_auth(handle).await;
        }
        initial_restore::await_voters(handle).await;
        if config.initial_restore.is_some() && !handle.view().lineage().is_restored() {
            tracing::warn!("--initial-restore-from is ignored, because this cluster has begun without a backup");
        }
        if config.security.clients.issuer.is_some() {
            spawn(tasks::replicate_revocations(handle.clone()));
        }
    });

    if running.has_unconfirmed_restriction {
        tracing::info!(
            "permissions may have changed, or this member may have been removed; clients must wait for a quorum"
        );
    }
    let may_diagnose = async {
        tasks::await_missing_quorum(handle, running.committed_at_start).await;
        initial_restore::awaited(handle).is_empty()
    };
    let lacks_quorum = tokio::select! {
        () = &mut published => false,
        true = may_diagnose, if !running.has_unconfirmed_restriction => true,
    };

    let is_starting = lacks_quorum || tasks::awaits_promotion(handle);
    handle.set_starting(is_starting);
    let is_hidden = watch::Sender::new(is_starting && !config.serve_grpc_without_quorum);
    let mut serving = tokio::task::JoinSet::new();
    let mut announcements = Vec::new();
    for (bound, protocols) in listeners {
        announcements.push(lifecycle_log::serving_clients(&bound, protocols));
        let mut endpoint = bound.endpoint(secured, handle.settings().audit.as_ref());
        endpoint.is_hidden = (protocols == Protocols::All).then(|| is_hidden.subscribe());
        let serve = api::serve(endpoint, protocols, edge.clone(), handle.clone(), stopped.clone());
        serving.spawn(guarded(serve));
    }

    if lacks_quorum {
        tracing::warn!(
            advice = "use Quorate's etcdctl; other gRPC clients wait, unless --serve-grpc-without-quorum is set",
            "no quorum since the restart; answering only status, serializable reads and snapshots"
        );
        published.await;
    }

    let show = || {
        handle.set_starting(false);
        is_hidden.send_replace(false);
    };
    // The process is ready without the promotion, which depends on the leader.
    if !tasks::awaits_promotion(handle) {
        tasks::await_promotion(handle).await;
        show();
    }
    announcements.into_iter().for_each(|announce| announce());
    ready();
    tasks::await_promotion(handle).await;
    show();
    handle.track_diversions(!config.serve_grpc_without_quorum).await;
    std::future::pending().await
}

/// Transfers leadership before shutdown, so that the cluster need not wait for an election timeout.
async fn transfer_leadership(handle: &Handle) {
    if let Err(error) = handle.resign().await {
        tracing::warn!(%error, "failed to transfer leadership before shutdown");
    }
}
