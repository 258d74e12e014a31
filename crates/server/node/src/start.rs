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
use crate::run::inbox::Inbox;
use crate::run::waiters::AllWaiters;
use disk::OsDisk;
use member::boot::Opened;
use member::core::Input;
use peer::Runtimes;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use store::roster::Member;
use tokio::sync::{oneshot, watch};
use wiring::{Queues, Wiring, start_runtime};

/// A running member.
pub struct Running {
    /// The interface for requests.
    pub handle: Handle,
    /// Counts changes of the roster. Also notified when the entries up to `committed_at_start` are applied.
    pub roster_changes: watch::Receiver<u64>,
    /// The commit index that was recovered from the log.
    pub committed_at_start: u64,
    /// See [`Opened::has_unconfirmed_restriction`].
    pub has_unconfirmed_restriction: bool,
    /// The runtime of the links to other members.
    pub links: tokio::runtime::Handle,
    /// The peers that have reported that this member was removed.
    pub removed: watch::Receiver<std::collections::BTreeSet<u64>>,
    /// Set during the first start if the peer at this URL reports that this member has run before.
    pub has_run: watch::Receiver<Option<(String, Member)>>,
    inbox: Arc<Inbox>,
    waiters: Arc<AllWaiters>,
    stopping: Arc<AtomicBool>,
    /// Dropping these stops the links and appends threads.
    links_stop: [oneshot::Sender<()>; 2],
    /// The threads that shutdown waits for. Hub and Keeper are not among them, because clients keep them running.
    threads: [JoinHandle<()>; 3],
}

/// Starts the threads of an opened member.
pub fn start(disk: OsDisk, opened: Opened<OsDisk>, options: Options, runtime: &tokio::runtime::Handle) -> Running {
    let Opened { core, log, store, has_unconfirmed_restriction, .. } = opened;
    let committed_at_start = core.status().commit;
    crate::metrics::register_all(options.settings.warning_apply_duration);
    let wiring = Wiring::new(options, disk, &core, store.view());

    wiring.start_file_check();
    let keeper = wiring.start_keeper(store.view());
    let hub = wiring.start_hub();
    let (store, store_thread) = wiring.start_store(store, committed_at_start, &hub, &keeper);
    let (log, log_thread) = wiring.start_log(log);
    let queues = Queues { log, store, hub, keeper };

    // Peer traffic has its own threads, so a message wakes only one thread and busy clients do not delay heartbeats.
    // Appends are separate from the other messages, because their thread may block on the disk.
    let (links, links_stop) = start_runtime("links");
    let (appends, appends_stop) = start_runtime("appends");
    let handle = Handle::new(|handle| {
        let peers = wiring.peers(&queues, Runtimes { links: links.clone(), appends }, handle);
        wiring.handle_parts(&queues, peers, runtime)
    });

    let core_thread = wiring.start_core(core, &queues, handle.peers().clone());
    links.spawn(crate::tasks::chain::drive(handle.clone(), queues.store));
    links.spawn(crate::tasks::write_window::maintain(handle.clone(), queues.log, wiring.waiters.clone()));
    Running {
        handle,
        roster_changes: wiring.roster_changes,
        committed_at_start,
        has_unconfirmed_restriction,
        links,
        removed: wiring.removed.subscribe(),
        has_run: wiring.has_run.subscribe(),
        inbox: wiring.inbox,
        waiters: wiring.waiters,
        stopping: wiring.stopping,
        links_stop: [links_stop, appends_stop],
        threads: [core_thread, log_thread, store_thread],
    }
}

impl Running {
    /// Starts an election without waiting for the election timeout.
    pub fn campaign(&self) {
        // The inbox of a member that has just started is not full.
        let _ = self.inbox.request(Input::Campaign);
    }

    /// Shuts down gracefully. All acknowledged writes are durable when this returns.
    pub fn stop(self) {
        self.stopping.store(true, Ordering::Relaxed);
        self.waiters.proposals.clear();
        self.waiters.reads.clear();
        self.inbox.close();
        self.handle.peers().stop();
        let Running { handle, threads, links_stop, .. } = self;
        drop(handle);
        drop(links_stop);
        for thread in threads {
            let name = thread.thread().name().map(str::to_owned);
            if thread.join().is_err() {
                tracing::error!(thread = name, "a thread of this member panicked while stopping");
            }
        }
    }
}
