//! Starts and stops the threads of a member.
//!
//! Components start in the reverse order of the data flow, so each one is given the queues that it sends to. Reports
//! flow back through Core's inbox. Shutdown follows the data flow: the inbox closes, dropping Core stops Log and Store,
//! and Hub and Keeper exit when the last sender of their queues is dropped.
//!
//! The simulator's counterpart of this file is `sim/src/member.rs`.

mod local;
mod wiring;

pub use wiring::Options;

use crate::handle::Handle;
use crate::run::fail::Fatal;
use crate::run::inbox::Inbox;
use crate::run::log_executor::LogExecutor;
use crate::run::waiters::AllWaiters;
use disk::{BackgroundGuard, OsDisk};
use member::boot::Opened;
use member::core::Input;
use member::ids::{Index, MemberId};
use os::threads::{self, guarded};
use peer::Runtimes;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use store::roster::Member;
use tokio::sync::{oneshot, watch};
use wiring::{Queues, Wiring, start_runtime};

/// A running member. Dropping it begins the shutdown.
pub struct Running {
    /// The interface for requests.
    pub handle: Handle,
    /// Counts changes of the roster. Also notified when the entries up to `committed_at_start` are applied.
    pub roster_changes: watch::Receiver<u64>,
    /// The commit index that was recovered from the log.
    pub committed_at_start: Index,
    /// See [`Opened::has_unconfirmed_restriction`].
    pub has_unconfirmed_restriction: bool,
    /// The runtime of the links to other members.
    pub links: tokio::runtime::Handle,
    /// The peers that have reported that this member was removed.
    pub removed: watch::Receiver<std::collections::BTreeSet<MemberId>>,
    /// A member whose host belongs to the cluster that has replaced this one.
    pub replaced: watch::Receiver<Option<Member>>,
    /// Set during the first start if the peer at this URL reports that this member has run before.
    pub has_run: watch::Receiver<Option<(String, Member)>>,
    inbox: Arc<Inbox>,
    waiters: Arc<AllWaiters>,
    stopping: Arc<AtomicBool>,
    /// Dropping these stops the links and appends threads.
    _links_stop: [oneshot::Sender<()>; 2],
    _file_check_stop: std::sync::mpsc::Sender<()>,
    _monitor_stop: std::sync::mpsc::Sender<()>,
    _disk_stop: BackgroundGuard,
    _events: crate::events::Writer,
    writers: watch::Sender<()>,
    fatal: Fatal,
}

/// Ends the threads of a start that has failed or panicked.
struct StartGuard {
    fatal: Fatal,
    inbox: Arc<Inbox>,
    log: Option<Arc<LogExecutor>>,
    is_complete: bool,
}

impl Drop for StartGuard {
    fn drop(&mut self) {
        if !self.is_complete {
            self.fatal.halt();
            self.inbox.close();
            self.inbox.shut_down();
            self.log.iter().for_each(|log| log.close());
        }
    }
}

/// Starts the threads of an opened member, in the current group of [`os::threads`]. The last of them exit when the
/// member has stopped and all its handles are dropped.
///
/// # Errors
/// If a thread or a runtime cannot be created. The other threads then exit.
pub fn start(disk: OsDisk, opened: Opened, options: Options, runtime: &tokio::runtime::Handle) -> io::Result<Running> {
    crate::metrics::register_all();
    let wiring = Wiring::new(options, disk, &opened.core, opened.store.view());
    let fatal = wiring.fatal.clone();
    let mut guard = StartGuard { fatal: fatal.clone(), inbox: wiring.inbox.clone(), log: None, is_complete: false };
    threads::on_panic(move || fatal.panicked());
    let Opened { core, log, store, history, has_unconfirmed_restriction, .. } = opened;
    let committed_at_start = core.status().commit;
    // Peer traffic has its own threads, so a message wakes only one thread and busy clients do not delay heartbeats.
    // Appends are separate from the other messages, because their thread may block on the disk.
    let (links, links_stop) = start_runtime("links")?;
    let (appends, appends_stop) = start_runtime("appends")?;

    let events = wiring.start_events()?;
    let file_check_stop = wiring.start_file_check()?;
    let disk_stop = wiring.start_disk()?;
    let keeper = wiring.start_keeper(store.view())?;
    let hub = wiring.start_hub()?;
    let (store_end, store_ended) = std::sync::mpsc::channel();
    let store = wiring.start_store(store, committed_at_start, &hub, &keeper, store_end)?;
    let queues = Queues { log: wiring.start_log(log, store_ended)?, store, hub, keeper };
    guard.log = Some(queues.log.clone());
    let handle = Handle::new(|handle| {
        let peers = wiring.peers(&queues, Runtimes { links: links.clone(), appends }, handle, history);
        wiring.handle_parts(&queues, peers, runtime)
    });

    wiring.start_core(core, &queues, handle.peers().clone())?;
    links.spawn(guarded(crate::tasks::chain::drive(handle.clone(), queues.store)));
    links.spawn(guarded(crate::tasks::write_window::maintain(handle.clone(), queues.log, wiring.waiters.clone())));
    let (monitor_stop, stopped) = std::sync::mpsc::channel();
    let monitored = handle.clone();
    threads::spawn("monitor", move || crate::tasks::monitor::drive(&monitored, &stopped))?;
    guard.is_complete = true;
    Ok(Running {
        handle,
        roster_changes: wiring.roster_changes,
        committed_at_start,
        has_unconfirmed_restriction,
        links,
        removed: wiring.removed.subscribe(),
        replaced: wiring.replaced.subscribe(),
        has_run: wiring.has_run.subscribe(),
        inbox: wiring.inbox,
        waiters: wiring.waiters,
        stopping: wiring.stopping,
        _links_stop: [links_stop, appends_stop],
        _file_check_stop: file_check_stop,
        _monitor_stop: monitor_stop,
        _disk_stop: disk_stop,
        _events: events,
        writers: wiring.writers,
        fatal: wiring.fatal,
    })
}

impl Running {
    /// Starts an election without waiting for the election timeout.
    pub fn campaign(&self) {
        // The inbox of a member that has just started is not full.
        let _ = self.inbox.request(Input::Campaign);
    }

    /// Halts the member after a fault that the caller reports.
    pub fn halt(&self) {
        self.fatal.halt();
    }

    /// Fails the waiting requests and closes the peer ports at once. The future resolves when both logs are closed.
    pub fn stop(self) -> impl Future<Output = ()> {
        let writers = self.writers.clone();
        drop(self);
        async move { writers.closed().await }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // If the owner is panicking, the member must halt before its last sync.
        drop(threads::PanicGuard);
        self.stopping.store(true, Ordering::Relaxed);
        self.waiters.proposals.clear();
        self.waiters.reads.clear();
        self.inbox.close();
        self.handle.peers().stop();
    }
}
