//! The steps of starting a member. Each one builds a part from the shared state and the parts that it sends to.

use super::local::LocalMember;
use crate::events::{self, Event, Kind, Recorder};
use crate::handle::{Parts, RetryBuffer, View, WeakHandle};
use crate::kept;
use crate::run::deferred_commits::DeferredCommits;
use crate::run::fail::{Fatal, OnHalt};
use crate::run::hub_queue::{self, HubQueue};
use crate::run::inbox::Inbox;
use crate::run::keeper_loop::{self, KeeperInput};
use crate::run::log_executor::LogExecutor;
use crate::run::store_executor::{self, StoreExecutor};
use crate::run::waiters::AllWaiters;
use crate::run::{core_loop, hub_loop, index_loop, progress_loop, store_worker};
use crate::settings::Settings;
use crate::shares::Shares;
use arc_swap::ArcSwap;
use auth::{self, Passwords, Tokens};
use disk::{BackgroundGuard, OsDisk};
use member::core::{Core, Status};
use member::history::AtStart;
use member::hub;
use member::ids::{IdGenerator, Index, MemberId};
use member::log::{Log, LogReader};
use member::store_driver::{StoreDriver, SyncRule};
use net::Dialer;
use os::threads::{self, spawn};
use parking_lot::Mutex;
use peer::{Identity, Peers, Runtimes, Timeouts};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, Instant};
use store::Store;
use store::roster::Member;
use tokio::runtime;
use tokio::sync::{oneshot, watch};

/// The configuration of a running member.
pub struct Options {
    /// The settings that are shared with the edge.
    pub settings: Settings,
    /// Connects to other members.
    pub dialer: Dialer,
    /// The advertised peer URLs.
    pub peer_urls: Vec<String>,
    /// `--snapshot-count`
    pub snapshot_count: u64,
    /// `--watch-progress-notify-interval`
    pub watch_progress_interval: Duration,
    /// The interval between checkpoints of a lease, if the feature gate `LeaseCheckpoint` is enabled.
    pub lease_checkpoint_interval: Option<Duration>,
    /// The settings of tokens and passwords.
    pub auth: auth::Settings,
    /// The seed of request ids. It must differ at each start.
    pub id_seed: u64,
    /// Receives the failure of the member. Its owner must then stop it.
    pub on_halt: OnHalt,
}

/// The state that the parts of a member share.
///
/// Drop it after startup: it holds senders of watch channels, which must close when Core and Store stop.
pub struct Wiring {
    pub inbox: Arc<Inbox>,
    pub waiters: Arc<AllWaiters>,
    pub stopping: Arc<AtomicBool>,
    pub roster_changes: watch::Receiver<u64>,
    pub removed: watch::Sender<std::collections::BTreeSet<MemberId>>,
    pub replaced: watch::Sender<Option<Member>>,
    pub has_run: watch::Sender<Option<(String, Member)>>,
    pub fatal: Fatal,
    /// Each thread that writes files holds a receiver.
    pub writers: watch::Sender<()>,
    options: Options,
    disk: OsDisk,
    events: Arc<Recorder>,
    tokens: Arc<Tokens>,
    view: Arc<ArcSwap<View>>,
    ids: Arc<Mutex<IdGenerator>>,
    latest_status: Arc<ArcSwap<Status>>,
    status: watch::Sender<Arc<Status>>,
    roster_changed: watch::Sender<u64>,
    deferred_commits: Arc<DeferredCommits>,
}

/// The queues of the components downstream of Core.
pub struct Queues {
    pub log: Arc<LogExecutor>,
    pub store: Arc<StoreExecutor>,
    pub hub: HubQueue,
    pub keeper: Sender<KeeperInput>,
}

impl Wiring {
    /// Creates the shared state from the recovered state of Core and Store.
    pub fn new(options: Options, disk: OsDisk, core: &Core, view: View) -> Wiring {
        options.settings.certificates.merge(&tls::Ledger::of_roles(view.auth().roles().map(|role| &role.name)));
        let stopping = Arc::new(AtomicBool::new(false));
        let (roster_changed, roster_changes) = watch::channel(0);
        let events = Arc::new(Recorder::new(options.settings.member_id, core.status().term));
        if view.lineage().is_restored() && view.lineage().id().is_none() {
            events.add(events::Event::new(events::Kind::Restored).with_detail(view.revision().to_string()));
        }

        Wiring {
            inbox: Arc::default(),
            waiters: Arc::default(),
            removed: watch::Sender::default(),
            replaced: watch::Sender::default(),
            has_run: watch::Sender::new(None),
            fatal: Fatal::of_member(&disk, stopping.clone(), recording(options.on_halt.clone(), events.clone())),
            writers: watch::Sender::default(),
            view: Arc::new(ArcSwap::from_pointee(view)),
            ids: Arc::new(Mutex::new(IdGenerator::new(options.settings.member_id, options.id_seed))),
            latest_status: Arc::new(ArcSwap::from_pointee(core.status())),
            status: watch::Sender::new(Arc::new(core.status())),
            deferred_commits: Arc::default(),
            tokens: Arc::new(Tokens::new(&options.auth)),
            stopping,
            roster_changed,
            roster_changes,
            options,
            disk,
            events,
        }
    }

    /// Starts the thread that saves the events.
    pub fn start_events(&self) -> io::Result<events::Writer> {
        events::Writer::start(self.events.clone(), &self.disk)
    }

    /// Starts the thread that checks the member's files, and measures its copies. It exits when the returned sender is
    /// dropped.
    pub fn start_file_check(&self) -> io::Result<Sender<()>> {
        let data_dir = self.disk.root().to_owned();
        let view = self.view.clone();
        let copies = self.options.settings.kept.clone();
        let mut measured: Option<std::time::Instant> = None;
        let measure = move || {
            if measured.is_none_or(|at| at.elapsed() >= kept::INTERVAL) {
                let applied = view.load().applied();
                let now = kept::measure(&data_dir, applied);
                *copies.lock() = now;
                measured = Some(std::time::Instant::now());
            }
        };

        let fatal = self.fatal.clone();
        let (stop, stopped) = mpsc::channel();
        spawn("file-check", move || fatal.check_files(&stopped, measure))?;
        Ok(stop)
    }

    /// Starts the disk thread. Dropping the guard ends it.
    pub fn start_disk(&self) -> io::Result<BackgroundGuard> {
        let (work, guard) = self.disk.background();
        spawn("disk", move || crate::run::disk_loop::drive(&work))?;
        Ok(guard)
    }

    /// Starts the keeper thread with the leases in `view`.
    pub fn start_keeper(&self, view: View) -> io::Result<Sender<KeeperInput>> {
        let ids = self.ids.clone();
        let context = keeper_loop::Context {
            inbox: self.inbox.clone(),
            fatal: self.fatal.clone(),
            next_id: Arc::new(move || ids.lock().next_id()),
            retry: self.options.settings.request_timeout,
            checkpoint_interval: self.options.lease_checkpoint_interval,
        };
        let (sender, inputs) = mpsc::channel();
        spawn("keeper", move || keeper_loop::drive(view, inputs, context))?;
        Ok(sender)
    }

    /// Starts the hub thread.
    pub fn start_hub(&self) -> io::Result<HubQueue> {
        let progress_interval_ms = self.options.watch_progress_interval.as_millis() as u64;
        let mut settings = hub::Settings::new(
            progress_interval_ms,
            self.options.settings.max_request_bytes + member::limits::GRPC_OVERHEAD_BYTES,
        );
        settings.total_bytes = fair::memory::EVENTS.bytes();
        let (view, fatal) = (self.view.clone(), self.fatal.clone());
        let (queue, receiver) = hub_queue::new();
        spawn("hub", move || hub_loop::drive(settings, view, receiver, fatal))?;
        Ok(queue)
    }

    /// Starts the store, sync and index threads. `committed` is the recovered commit index.
    pub fn start_store(
        &self,
        store: Store,
        committed: Index,
        hub: &HubQueue,
        keeper: &Sender<KeeperInput>,
        ended: Sender<()>,
    ) -> io::Result<Arc<StoreExecutor>> {
        let (syncs, sync_jobs) = mpsc::channel();
        let (sweeps, sweep_steps) = mpsc::channel();
        let (indexes, index_jobs) = mpsc::channel();
        let (disk, view, fatal) = (self.disk.clone(), self.view.clone(), self.fatal.clone());
        self.spawn_writer("index", move || index_loop::drive(&index_jobs, &disk, &view, &fatal))?;
        let context = store_worker::Context {
            status: self.latest_status.clone(),
            disk: self.disk.clone(),
            view: self.view.clone(),
            waiters: self.waiters.clone(),
            hub: hub.clone(),
            keeper: keeper.clone(),
            inbox: self.inbox.clone(),
            roster_changed: self.roster_changed.clone(),
            fatal: self.fatal.clone(),
            tokens: self.tokens.clone(),
            certificates: self.options.settings.certificates.clone(),
            syncs,
            sweeps,
            indexes,
            repairs: self.options.settings.repairs.clone(),
            slow_threshold: self.options.settings.warning_apply_duration,
        };
        let mut rule = SyncRule::after(self.options.snapshot_count);
        rule.bytes = fair::memory::ENTRIES.scale(rule.bytes as usize) as u64;
        let driver = StoreDriver::new(store, self.options.settings.member_id, committed, rule);
        let worker = store_worker::Worker::new(driver, context);
        let executor = Arc::new(StoreExecutor::new(worker, self.deferred_commits.clone(), self.fatal.clone()));
        let (for_store, for_syncs, inbox) = (executor.clone(), executor.clone(), self.inbox.clone());
        let progress_stop = self.start_progress()?;
        self.spawn_writer("store", move || {
            for_store.drive(&inbox);
            drop(progress_stop);
            // The log thread is gone if its start has failed.
            let _ = ended.send(());
        })?;
        spawn("sync", move || store_executor::drive_syncs(&sync_jobs, &for_syncs))?;
        let for_sweeps = executor.clone();
        self.spawn_writer("sweep", move || store_executor::drive_sweeps(&sweep_steps, &for_sweeps))?;
        Ok(executor)
    }

    /// Starts the progress thread. It exits when the returned sender is dropped.
    fn start_progress(&self) -> io::Result<Sender<()>> {
        let Settings { member_id, cluster_id, ref repairs, .. } = self.options.settings;
        let context = progress_loop::Context {
            identity: member::log::Identity { member_id, cluster_id },
            disk: self.disk.clone(),
            view: self.view.clone(),
            status: self.latest_status.clone(),
            inbox: self.inbox.clone(),
            fatal: self.fatal.clone(),
            repairs: repairs.clone(),
            first_applied: self.view.load().applied(),
            waited_seconds: self.latest_status.load().doubt_time.waited_seconds,
            is_loss_recorded: false,
            saved: None,
            is_in_doubt: self.latest_status.load().doubt == raft::Doubt::Waiting,
        };
        let (stop, stopped) = mpsc::channel();
        self.spawn_writer("progress", move || progress_loop::drive(context, &stopped))?;
        Ok(stop)
    }

    /// Starts the log thread. At shutdown, it closes the log when Store has reported its end.
    pub fn start_log(&self, log: Log, store_ended: mpsc::Receiver<()>) -> io::Result<Arc<LogExecutor>> {
        let executor = Arc::new(LogExecutor::new(log, self.inbox.clone(), self.fatal.clone()));
        let for_log = executor.clone();
        self.spawn_writer("log", move || {
            for_log.drive();
            for_log.finish(store_ended.recv().is_ok());
        })?;
        Ok(executor)
    }

    fn spawn_writer(&self, name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let writing = self.writers.subscribe();
        spawn(name, move || {
            body();
            drop(writing);
        })
    }

    /// Creates the peer transport, without any links yet.
    pub fn peers(&self, queues: &Queues, runtimes: Runtimes, handle: WeakHandle, history: AtStart) -> Peers {
        let local = LocalMember {
            inbox: self.inbox.clone(),
            log: queues.log.clone(),
            view: self.view.clone(),
            disk: self.disk.clone(),
            fatal: self.fatal.clone(),
            removed: self.removed.clone(),
            replaced: self.replaced.clone(),
            predecessors: syntax::token::replaced_members(&self.options.settings.restore_token),
            has_run: self.has_run.clone(),
            parts: AtomicU64::new(0),
            received: Arc::default(),
            history,
            status: self.latest_status.clone(),
            handle,
        };
        let Settings { member_id, cluster_id, election_timeout, raft_timeouts: (read, write), .. } =
            self.options.settings;
        let identity = Identity { member_id, cluster_id, peer_urls: self.options.peer_urls.clone() };
        let timeouts = Timeouts { read, write, ..Timeouts::new(election_timeout) };
        Peers::new(identity, timeouts, Arc::new(local), runtimes, self.options.dialer.clone())
    }

    /// Assembles the state of the handle, and spawns the task that records elections for it.
    pub fn handle_parts(&self, queues: &Queues, peers: Peers, runtime: &runtime::Handle) -> Parts {
        let leader_elected = Arc::new(Mutex::new(None));
        runtime.spawn(threads::guarded(record_elections(self.status.subscribe(), leader_elected.clone())));
        Parts {
            settings: self.options.settings.clone(),
            events: self.events.clone(),
            inbox: self.inbox.clone(),
            waiters: self.waiters.clone(),
            view: self.view.clone(),
            latest_status: self.latest_status.clone(),
            status: self.status.subscribe(),
            roster_changes: self.roster_changes.clone(),
            hub: queues.hub.clone(),
            keeper: queues.keeper.clone(),
            peers,
            ids: self.ids.clone(),
            stream_ids: Arc::new(AtomicU64::new(1)),
            fatal: self.fatal.clone(),
            store: queues.store.clone(),
            stopping: self.stopping.clone(),
            departure: Default::default(),
            departing: Default::default(),
            is_starting: AtomicBool::default(),
            port_opened: Default::default(),
            leaderless_since: Default::default(),
            diversion_changed: tokio::sync::Notify::new(),
            leader_elected,
            last_replacement: tokio::sync::Mutex::default(),
            raising_alarm: tokio::sync::Mutex::default(),
            comparisons: Default::default(),
            disarm_threshold: AtomicU64::default(),
            shares: Shares::default(),
            retry_buffer: RetryBuffer::default(),
            tokens: self.tokens.clone(),
            passwords: Passwords::new(&self.options.auth),
            is_confirmed: AtomicBool::default(),
            extensions: Default::default(),
        }
    }

    /// Opens the inbox and starts the core thread and the log's reader.
    pub fn start_core(&self, core: Core, queues: &Queues, peers: Peers) -> io::Result<()> {
        let (log_reader, fetches) = mpsc::channel();
        let reader = LogReader::new(&self.disk, member::boot::dirs::LOG);
        let inbox = self.inbox.clone();
        let downstream = core_loop::Downstream {
            log_reader,
            fatal: self.fatal.clone(),
            log: queues.log.clone(),
            store: queues.store.clone(),
            hub: queues.hub.clone(),
            keeper: queues.keeper.clone(),
            peers,
            waiters: self.waiters.clone(),
            deferred_commits: self.deferred_commits.clone(),
            latest_status: self.latest_status.clone(),
            status: self.status.clone(),
            events: self.events.clone(),
        };
        spawn("log-reader", move || crate::run::log_reader::drive(reader, &fetches, &inbox))?;
        let tick = self.options.settings.heartbeat_interval;
        self.inbox.open(Box::new(core_loop::Driver::new(core, downstream, tick)));
        let inbox = self.inbox.clone();
        spawn("core", move || core_loop::drive(&inbox, tick))
    }
}

/// Records a halt before `on_halt` runs, because that may exit the process.
fn recording(on_halt: OnHalt, events: Arc<Recorder>) -> OnHalt {
    Arc::new(move |halt| {
        if let Some(halt) = &halt {
            events.add(Event::new(Kind::Halted).with_detail(halt.reason()));
        }
        events.close();
        on_halt(halt);
    })
}

/// Starts a single-threaded runtime on a new thread. The thread exits when the returned sender is dropped.
pub fn start_runtime(name: &str) -> io::Result<(runtime::Handle, oneshot::Sender<()>)> {
    let runtime = runtime::Builder::new_current_thread().on_thread_start(threads::inherit()).enable_all().build()?;
    let handle = runtime.handle().clone();
    let (stop, stopped) = oneshot::channel();
    spawn(name, move || drop(runtime.block_on(stopped)))?;
    Ok((handle, stop))
}

/// Records the time of the latest election, which determines the error for a request that times out.
async fn record_elections(mut status: watch::Receiver<Arc<Status>>, at: Arc<Mutex<Option<Instant>>>) {
    let mut changes = status.borrow().leader_changes;
    while status.changed().await.is_ok() {
        let now = status.borrow().leader_changes;
        if std::mem::replace(&mut changes, now) != now {
            *at.lock() = Some(Instant::now());
        }
    }
}
