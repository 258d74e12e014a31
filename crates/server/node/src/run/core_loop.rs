//! Runs Core one round at a time, and ticks it from the core thread. `member/src/core/dispatch.rs` defines the order in
//! which Core's outputs are dispatched.

use super::deferred_commits::DeferredCommits;
use super::fail::Fatal;
use super::hub_queue::HubQueue;
use super::inbox::{Batch, Consumer, Inbox, Wakeup};
use super::keeper_loop::KeeperInput;
use super::log_executor::{LogExecutor, LogJob};
use super::raft_log::{self, RaftLogger};
use super::store_executor::StoreExecutor;
use super::store_worker::StoreJob;
use super::waiters::AllWaiters;
use crate::events::{self, Recorder};
use arc_swap::ArcSwap;
use member::core::{Apply, Core, Executor, Input, InvalidMessage, Outputs, Rejection, Status};
use member::ids::{Index, ReadId, RequestId};
use member::keeper::driver::Notice;
use member::log::Release;
use peer::Peers;
use raft::{Append, Fetch, Message};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};
use std::vec::Drain;
use tokio::sync::watch;

/// The destinations of Core's outputs. Dropping this shuts down Log and Store.
pub struct Downstream {
    pub log: Arc<LogExecutor>,
    pub log_reader: Sender<Fetch>,
    pub store: Arc<StoreExecutor>,
    /// Tells whether clients watch at this member.
    pub hub: HubQueue,
    pub keeper: Sender<KeeperInput>,
    pub peers: Peers,
    pub fatal: Fatal,
    pub waiters: Arc<AllWaiters>,
    /// Tracks a commit index that followers have not received yet. The store thread polls it.
    pub deferred_commits: Arc<DeferredCommits>,
    /// Updated on every change of Core's status.
    pub latest_status: Arc<ArcSwap<Status>>,
    /// Updated only when the leader, its liveness, the role, the term or the stall changes, because each update wakes
    /// all receivers.
    pub status: watch::Sender<Arc<Status>>,
    pub events: Arc<Recorder>,
}

impl Drop for Downstream {
    fn drop(&mut self) {
        self.log.close();
        // This fails only if Store has already stopped.
        let _ = self.store.put(StoreJob::End);
    }
}

/// Core and the state that a round needs. The inbox ensures that only one thread at a time runs it.
pub struct Driver {
    core: Core,
    downstream: Downstream,
    /// The input of the next round.
    batch: Batch,
    outputs: Outputs,
    published: Arc<Status>,
    raft_log: RaftLogger,
    /// The zero of Core's time.
    epoch: Instant,
    /// The heartbeat interval.
    tick: Duration,
}

impl Driver {
    /// Publishes Core's initial status.
    pub fn new(core: Core, downstream: Downstream, tick: Duration) -> Driver {
        let published = Arc::new(core.status());
        downstream.latest_status.store(published.clone());
        downstream.status.send_replace(published.clone());
        if published.doubt == raft::Doubt::Waiting {
            raft_log::on_doubt(published.doubt);
        }
        Driver {
            core,
            downstream,
            batch: Batch::default(),
            outputs: Outputs::default(),
            published,
            raft_log: RaftLogger::default(),
            epoch: Instant::now(),
            tick,
        }
    }

    /// Dispatches Core's outputs. Returns false if Log or Store has stopped.
    fn dispatch_outputs(&mut self) -> bool {
        let Driver { outputs, downstream, raft_log, .. } = self;
        crate::metrics::sending(&outputs.messages);
        crate::metrics::reads_failed(&outputs.failed_reads);

        let mut dispatcher = Dispatcher { downstream, raft_log, is_running: true };
        outputs.dispatch(&mut dispatcher);
        dispatcher.is_running
    }

    fn publish_status(&mut self) {
        let status = self.core.status();
        if status == *self.published {
            return;
        }

        if status.leader_term() != self.published.leader_term() {
            // Keeper expires leases only while this member is the leader.
            let _ = self.downstream.keeper.send(KeeperInput::Leads(status.leader_term(), status.lease_extension));
        }

        let leadership_changed = leadership_differs(&status, &self.published);
        let before = std::mem::replace(&mut self.published, Arc::new(status));
        // The events are recorded before the status is published, so that no survey has a leader without its event.
        if leadership_changed || before.transfer != self.published.transfer {
            let recorder = &self.downstream.events;
            events::leadership::changes(&before, &self.published, self.tick)
                .into_iter()
                .for_each(|it| recorder.add(it));
            recorder.set_term(self.published.term);
        }
        self.downstream.latest_status.store(self.published.clone());
        if leadership_changed {
            self.downstream.status.send_replace(self.published.clone());
        }

        // Logging comes last because it may be slow.
        if let Some(transfer) = self.published.transfer.filter(|it| Some(*it) != before.transfer) {
            crate::metrics::transferring(transfer.reason);
            raft_log::on_transfer(transfer);
        }
        if before.stall != self.published.stall {
            raft_log::on_stall(self.published.stall);
        }
        if before.doubt != self.published.doubt {
            raft_log::on_doubt(self.published.doubt);
        }
        raft_log::on_leader(before.leader, &self.published);
    }
}

/// Whether two statuses differ in a field for which the receivers of [`Downstream::status`] are woken.
fn leadership_differs(status: &Status, before: &Status) -> bool {
    status.leader != before.leader
        || status.leader_is_silent != before.leader_is_silent
        || status.term != before.term
        || status.role != before.role
        || status.is_learner != before.is_learner
        || status.stall != before.stall
        || status.doubt != before.doubt
        || status.awaited_voters != before.awaited_voters
}

impl Consumer for Driver {
    fn batch(&mut self) -> &mut Batch {
        &mut self.batch
    }

    fn round(&mut self) -> bool {
        if self.downstream.fatal.is_halted() {
            return false;
        }

        let Driver { core, batch, outputs, .. } = self;
        core.step(Input::Time(self.epoch.elapsed()));
        core.step(Input::Watched(self.downstream.hub.has_immediate_streams()));
        batch.reports.drain(..).for_each(|input| core.step(input));
        batch.messages.drain(..).for_each(|message| core.step(Input::Message(message)));

        if !batch.requests.is_empty() {
            self.downstream.waiters.reads.seal();
        }
        batch.requests.drain(..).for_each(|input| core.step(input));
        batch.message_bytes = 0;
        batch.request_bytes = 0;

        if let Some(rollback) = core.rollback() {
            self.downstream.fatal.rolled_back(self.published.id, rollback);
            return false;
        }

        core.take(outputs);
        self.downstream.deferred_commits.set_pending(core.has_unsent_commits());
        // The status comes first, see `Status::forwarder_to`.
        self.publish_status();
        self.dispatch_outputs()
    }

    fn waits_for_applied(&self) -> bool {
        self.core.waits_for_applied()
    }

    fn needs_subticks(&self) -> bool {
        self.core.needs_subticks()
    }

    fn deadline(&self) -> Option<Instant> {
        self.core.deadline().map(|due| self.epoch + due)
    }

    fn raft_status(&self) -> raft::Status {
        self.core.raft_status()
    }
}

/// Routes Core's outputs to the other components.
struct Dispatcher<'a> {
    downstream: &'a Downstream,
    raft_log: &'a mut RaftLogger,
    /// False once Log or Store has stopped.
    is_running: bool,
}

impl Executor for Dispatcher<'_> {
    fn send(&mut self, messages: Drain<'_, Message>) {
        if !self.downstream.fatal.is_halted() {
            self.downstream.peers.send(messages);
        }
    }

    fn append(&mut self, appends: Vec<Append>) {
        self.is_running &= self.downstream.log.put(LogJob::Append(appends)).is_ok();
    }

    /// Cheap entries are applied inline, on this thread.
    fn apply(&mut self, apply: Apply) {
        if let Apply::Entries(entries) = &apply {
            traces::proposal::committed(entries.iter().map(|entry| &entry.data[..]));
        }
        self.is_running &= self.downstream.store.run_or_put(StoreJob::Apply(apply)).is_ok();
    }

    fn discard_snapshot(&mut self, index: Index) {
        self.downstream.peers.discard_snapshot(index);
    }

    fn fetch(&mut self, fetch: Fetch) {
        self.is_running &= self.downstream.log_reader.send(fetch).is_ok();
    }

    fn release(&mut self, release: Release) {
        self.is_running &= self.downstream.log.put(LogJob::Release(release)).is_ok();
    }

    fn notify(&mut self, notice: Notice) {
        let _ = self.downstream.keeper.send(KeeperInput::Notice(notice));
    }

    fn read(&mut self, id: ReadId, result: Result<(), Rejection>) {
        if !self.downstream.fatal.is_halted() {
            self.downstream.waiters.reads.answer(id, result);
        }
    }

    fn rejected(&mut self, id: RequestId, reason: Rejection) {
        if !self.downstream.waiters.proposals.answer(id, Err(reason)) {
            let _ = self.downstream.keeper.send(KeeperInput::Rejected(id));
        }
    }

    fn superseded(&mut self, id: RequestId) {
        // Usually the proposal has been applied and has no waiter any more.
        self.downstream.waiters.proposals.answer(id, Err(Rejection::Superseded));
    }

    fn invalid_message(&mut self, invalid_message: InvalidMessage) {
        self.raft_log.on_invalid_message(&invalid_message, Instant::now());
    }
}

/// The core thread: ticks Core and continues work that other threads hand over. Runs until the inbox is closed.
pub fn drive(inbox: &Inbox, tick: Duration) {
    /// Drops Core, even after a panic.
    struct ShutDown<'a>(&'a Inbox);
    impl Drop for ShutDown<'_> {
        fn drop(&mut self) {
            self.0.shut_down();
        }
    }
    let _shut_down = ShutDown(inbox);
    let mut next_tick = Instant::now() + tick;
    let mut next_subtick = None;
    loop {
        let from_now = || Instant::now() + tick / raft::SUBTICKS_PER_TICK;
        next_subtick = inbox.needs_subticks().then(|| next_subtick.unwrap_or_else(from_now));
        let wakeup = inbox.wait(next_subtick.map_or(next_tick, |due| due.min(next_tick)));
        let now = Instant::now();
        if next_subtick.take_if(|due| now >= *due).is_some() {
            inbox.report(Input::Subtick);
        }
        if now >= next_tick {
            // Missed ticks are skipped. A paused process cannot tell whether its peers sent anything in the meantime.
            let is_late = now - next_tick > tick;
            next_tick = if is_late { now + tick } else { next_tick + tick };
            crate::metrics::ticked(is_late);
            inbox.report(Input::Tick);
        }
        match wakeup {
            Wakeup::HandedOver => inbox.run(),
            Wakeup::Deadline => {}
            Wakeup::Closed => return,
        }
    }
}
