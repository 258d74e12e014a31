//! Runs Store's jobs and executes the resulting effects. `member/src/store_driver.rs` decides the effects and their
//! order.

use super::auth_log;
use super::fail::{Fatal, LogKind};
use super::hub_queue::HubQueue;
use super::inbox::Inbox;
use super::keeper_loop::KeeperInput;
use super::reclaim::Reclaim;
use super::waiters::AllWaiters;
use crate::metrics::Counted;
use crate::repairs::Repairs;
use arc_swap::ArcSwap;
use auth::Tokens;
use disk::OsDisk;
use member::boot::Kept;
use member::core::{Apply, Input, Status};
use member::corruption::Adoption;
use member::ids::RequestId;
use member::store_driver::{Effect, StoreDriver, Sync};
use member::{Fault, boot, limits};
use net::inline_poll;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};
use store::auth::AuthChange;
use store::{IndexWriter, Refusal, Reply, SweepStep, View};
use tokio::sync::oneshot;

/// Work for Store.
pub enum StoreJob {
    /// Committed entries or a snapshot from Core.
    Apply(Apply),
    /// A sync of the revision log has completed.
    Synced(Sync),
    /// A step of a sweep has run for this long.
    Swept(Box<SweepStep>, Duration),
    /// Adopt the hash chain of another member.
    Adopt(Adoption),
    /// Reclaim as much disk space as possible, then notify the sender.
    Defragment(oneshot::Sender<()>),
    /// Notify the sender when the applied compaction to this revision has finished.
    AwaitCompaction(i64, oneshot::Sender<()>),
    /// Core has stopped. This is the last job.
    End,
}

/// Whether requests compete with a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Load {
    Idle,
    Busy,
}

/// The dependencies and settings of the worker.
pub struct Context {
    pub disk: OsDisk,
    pub view: Arc<ArcSwap<View>>,
    pub status: Arc<ArcSwap<Status>>,
    pub waiters: Arc<AllWaiters>,
    pub hub: HubQueue,
    pub keeper: Sender<KeeperInput>,
    pub inbox: Arc<Inbox>,
    pub roster_changed: tokio::sync::watch::Sender<u64>,
    pub fatal: Fatal,
    pub tokens: Arc<Tokens>,
    pub certificates: Arc<tls::Register>,
    pub syncs: Sender<Sync>,
    pub sweeps: Sender<SweepStep>,
    pub indexes: Sender<IndexWriter>,
    /// The threshold for logging a slow apply (`--warning-apply-duration`).
    pub slow_threshold: Duration,
    /// Records a snapshot that lacks writes of this member.
    pub repairs: Arc<Repairs>,
}

/// While jobs keep Store busy and no request waits for the sweeps, a pause is this many times as long as a sweep step.
const BUSY_PAUSE_FACTOR: u32 = 4;
/// The longest pause between sweep steps.
const SWEEP_PAUSE_MAX: Duration = Duration::from_millis(50);
/// The interval at which buffered frames are written. A full buffer is written immediately.
pub const FLUSH_EVERY: Duration = Duration::from_millis(limits::FLUSH_INTERVAL_MS);

/// Store and its context. The executor ensures that only one thread at a time runs it.
pub struct Worker {
    driver: StoreDriver,
    context: Context,
    reclaim: Reclaim,
    /// Whether the current job has changed users or roles.
    has_changed_auth: bool,
    /// Whether the last sweep step has left work.
    has_sweeps: bool,
    /// How long that step took, or the beginning of the running one.
    sweep_took: Duration,
    /// When that step ended, or when none was needed. `None` while the sweep thread has a step.
    swept: Option<Instant>,
    counted_applies: Counted,
    counted_sweeps: Counted,
}

impl Worker {
    pub fn new(mut driver: StoreDriver, context: Context) -> Worker {
        let full = context.fatal.clone();
        driver.store_mut().wait_when_full(Box::new(move |fault| full.wait(LogKind::Revisions, fault.io_error())));
        let reclaim = Reclaim::new(context.disk.clone(), driver.store());
        Worker {
            driver,
            context,
            reclaim,
            has_changed_auth: false,
            has_sweeps: false,
            sweep_took: Duration::ZERO,
            swept: Some(Instant::now()),
            counted_applies: Counted::default(),
            counted_sweeps: Counted::default(),
        }
    }

    /// Runs the job if it is cheap and cannot block. Otherwise returns it.
    pub fn try_inline(&mut self, job: StoreJob) -> Option<StoreJob> {
        match &job {
            StoreJob::Apply(Apply::Entries(entries)) if self.driver.is_cheap(entries) => {
                self.work(job);
                None
            }
            _ => Some(job),
        }
    }

    /// Runs a job. A fault halts the member, and the worker does nothing from then on.
    pub fn work(&mut self, job: StoreJob) {
        if self.context.fatal.is_halted() {
            return;
        }

        let result = match job {
            StoreJob::Apply(Apply::Entries(entries)) => self.apply(&entries),
            StoreJob::Apply(Apply::Restore(meta)) => self.restore(&meta),
            StoreJob::Synced(sync) => {
                self.driver.synced(&sync);
                tracing::info!(snapshot_index = sync.1.0, "saved snapshot to disk");
                Ok(())
            }
            StoreJob::Swept(step, took) => self.finish_sweep(*step, took),
            StoreJob::Adopt(Adoption { base, index, link }) => {
                if self.driver.store_mut().adopt_chain(base, index, link) {
                    let base = format!("{base:x}");
                    tracing::info!(index = index.0, base = %base, "adopted the hash chain of the other members");
                    self.context.view.store(Arc::new(self.driver.store().view()));
                }
                Ok(())
            }
            StoreJob::Defragment(done) => {
                self.driver.store_mut().begin_defragmentation();
                self.reclaim.begin_defragmentation(self.driver.store(), done);
                Ok(())
            }
            StoreJob::AwaitCompaction(revision, done) => {
                self.reclaim.await_compaction(revision, done);
                Ok(())
            }
            StoreJob::End => Ok(()),
        };

        if let Err(fault) = result.and_then(|()| self.execute()) {
            self.context.fatal.stop(fault);
        } else if std::mem::take(&mut self.has_changed_auth) {
            // Each such change leaves a whole user or role to reclaim, and many of them keep Store from being idle.
            self.sweep();
        }
    }

    fn execute(&mut self) -> Result<(), Fault> {
        while !self.context.fatal.is_halted()
            && let Some(effect) = self.driver.next_effect()?
        {
            self.context.execute(effect);
        }
        Ok(())
    }

    fn apply(&mut self, entries: &[store::Entry]) -> Result<(), Fault> {
        let started = Instant::now();
        let slow_threshold = self.context.slow_threshold;
        let catches_up = self.driver.is_replaying();
        let compacted = self.driver.store().compacted();

        let is_awaited = |id| !self.context.waiters.proposals.is_abandoned(id);
        self.driver.apply(entries, is_awaited, |applied, store| {
            let took = started.elapsed();
            traces::proposal::applied(entries.iter().map(|entry| &entry.data[..]), started);
            self.has_changed_auth |= applied.auth.contains(&AuthChange::Changed);
            crate::metrics::applied(took, entries, applied, slow_threshold);
            crate::metrics::stored(&store.stats(), &mut self.counted_applies);

            // Log replay at startup uses large batches, which are expected to be slow.
            if took > slow_threshold && !catches_up {
                let is_protected = self.context.view.load().auth().is_enabled() || store.view().auth().is_enabled();
                let entries = entries.iter().map(|entry| &entry.data[..]);
                telemetry::slow::applied(took, slow_threshold, entries, telemetry::slow::Keys::hidden_if(is_protected));
            }
        })?;

        if self.driver.store().compacted() != compacted {
            self.reclaim.begin_compaction(self.driver.store());
        }
        self.context.fatal.written(LogKind::Revisions);
        Ok(())
    }

    fn restore(&mut self, meta: &raft::SnapshotMeta) -> Result<(), Fault> {
        tracing::info!(index = meta.index.0, term = meta.term.0, "applying snapshot");
        let _applying = crate::metrics::InFlight::applying_snapshot();
        let Worker { driver, context, .. } = self;
        let keep = || boot::keep_before_snapshot(&context.disk, &driver.store().view(), meta.index);
        let kept = context.fatal.retry_while_full(LogKind::Revisions, keep)?;
        if let Some(cause) = kept.loss() {
            context.repairs.add_loss(&context.disk, cause);
        }
        log_kept(&context.disk, kept);
        let install = || boot::install(&context.disk, driver.store_mut(), meta);
        context.fatal.retry_while_full(LogKind::Revisions, install)?;
        driver.replaced(meta.index);
        tracing::info!(index = meta.index.0, "applied snapshot");
        Ok(())
    }

    /// Writes the buffered frames, and starts an index file if one is due.
    pub fn flush(&mut self) {
        if self.context.fatal.is_halted() {
            return;
        }
        let started = Instant::now();
        let flushed = self.driver.store_mut().flush();
        crate::metrics::disk::flushed(started, &self.driver.store().stats());
        match flushed.and_then(|()| self.driver.store_mut().begin_index()) {
            Ok(index) => {
                self.context.fatal.written(LogKind::Revisions);
                if let Some(index) = index {
                    // The index thread outlives the worker.
                    drop(self.context.indexes.send(index));
                }
            }
            Err(fault) => self.context.fatal.stop(fault.into()),
        }
    }

    /// Begins a step of reclaiming disk space, if the pause after the last one has ended.
    pub fn sweep_if_due(&mut self, is_busy: bool) {
        let load = if is_busy { Load::Busy } else { Load::Idle };
        if self.swept.is_some_and(|swept| swept.elapsed() >= self.sweep_pause(load)) {
            self.sweep();
        }
    }

    /// Passes a step to the sweep thread, if that has none and there is work.
    fn sweep(&mut self) {
        if self.context.fatal.is_halted() || self.swept.is_none() {
            return;
        }
        if !self.driver.store().wants_sweep() {
            return self.report_sweeps();
        }
        self.swept = None;
        let started = Instant::now();
        let step = self.driver.store_mut().begin_sweep();
        self.sweep_took = started.elapsed();
        match step {
            // The sweep thread outlives the worker.
            Ok(step) => drop(self.context.sweeps.send(step)),
            Err(fault) => self.context.fatal.stop(fault.into()),
        }
    }

    fn finish_sweep(&mut self, step: SweepStep, ran: Duration) -> Result<(), Fault> {
        let started = Instant::now();
        if let Some(view) = self.driver.finish_sweep(step, &self.context.view.load_full())? {
            self.context.view.store(Arc::new(view));
        }
        let paused = self.sweep_took + started.elapsed();
        self.sweep_took = paused + ran;
        self.report_sweeps();
        crate::metrics::disk::swept(
            paused,
            self.sweep_took,
            self.has_sweeps,
            &self.driver.store().stats(),
            &mut self.counted_sweeps,
        );
        Ok(())
    }

    /// Reports the work that has finished.
    fn report_sweeps(&mut self) {
        self.swept = Some(Instant::now());
        self.reclaim.finish_compactions(self.driver.store());
        self.reclaim.finish_defragmentation(self.driver.store());
        self.has_sweeps = self.driver.store().wants_sweep();
        if !self.has_sweeps {
            self.context.fatal.warn_if_unreclaimable(self.driver.store().blocked_sweep());
        }
    }

    /// Makes all applied entries durable, and drops Store.
    pub fn shut_down(mut self) {
        if !self.context.fatal.is_halted()
            && let Err(fault) = self.driver.store_mut().sync()
        {
            return self.context.fatal.stop(fault.into());
        }
        if let Some(term) = self.context.status.load().leader_term()
            && !self.context.fatal.is_halted()
        {
            // Without the record, this stop counts as a crash.
            let _ = boot::repair::record_stop(&self.context.disk, self.driver.store(), term);
        }
    }

    /// The minimum time between sweep steps. It leaves the processors and the disk to requests.
    fn sweep_pause(&self, load: Load) -> Duration {
        let factor = match (self.reclaim.is_awaited(), load) {
            (true, Load::Idle) => 0,
            (true, Load::Busy) | (false, Load::Idle) => 1,
            (false, Load::Busy) => BUSY_PAUSE_FACTOR,
        };
        // Without work to do, a step only looks for some.
        if self.has_sweeps || load == Load::Idle {
            (self.sweep_took * factor).min(SWEEP_PAUSE_MAX)
        } else {
            SWEEP_PAUSE_MAX
        }
    }

    /// How long the store thread may wait for a job.
    pub fn idle_timeout(&self) -> Duration {
        if self.swept.is_some() && self.driver.store().wants_sweep() {
            self.sweep_pause(Load::Idle)
        } else {
            FLUSH_EVERY
        }
    }
}

impl Context {
    /// Logs how the users and roles of `next` differ from the published ones, and enforces new revocations. Then calls
    /// `publish`.
    fn report_auth(&self, next: View, publish: impl FnOnce(View)) {
        let published = self.view.load();
        let before = published.auth();
        let after = next.auth();
        let has_changed = before.revision() != after.revision() || before.is_enabled() != after.is_enabled();

        if has_changed {
            auth_log::log_changes(before, after);
            let roles = before.role_changes(after).filter_map(|[_, new]| Some(&new?.name));
            self.certificates.merge(&tls::Ledger::of_roles(roles));
            // The last connections of a deleted user must not act as a later one of that name.
            for user in before.user_changes(after).filter_map(|[_, new]| new) {
                self.certificates.stop_sparing(&String::from_utf8_lossy(&user.name));
            }
        }
        if after.is_enabled() && !before.is_enabled() {
            telemetry::slow::forget_keys();
        }
        drop(published);

        publish(next);
        if has_changed {
            self.certificates.announce();
        }
    }

    fn execute(&self, effect: Effect) {
        match effect {
            Effect::Auth(changes) => self.tokens.apply(&changes),
            Effect::Publish(view, events) => {
                self.report_auth(view, |view| self.hub.publish(&self.view, view, events));
            }
            Effect::Replace(view) => {
                // The snapshot may hide entries that revoke tokens.
                self.tokens.clear();
                self.report_auth(view, |view| self.hub.replace(&self.view, view));
            }
            Effect::Leases(changes) => drop(self.keeper.send(KeeperInput::Leases(changes))),
            Effect::ReplaceLeases(view) => drop(self.keeper.send(KeeperInput::Reset(view))),
            Effect::Answer(outcomes) if outcomes.len() == 1 => inline_poll::defer_poll(|| self.answer(outcomes)),
            Effect::Answer(outcomes) => self.answer(outcomes),
            Effect::Applied(applied) => self.inbox.applied(applied),
            Effect::Notify => self.roster_changed.send_modify(|count| *count += 1),
            Effect::Durable(index) => self.inbox.report_without_running(Input::Synced(index)),
            // The sync thread outlives the worker.
            Effect::Sync(sync) => drop(self.syncs.send(sync)),
        }
    }

    /// Passes each outcome to the waiter of its request.
    fn answer(&self, outcomes: Vec<(RequestId, Result<Reply, Refusal>)>) {
        for (id, outcome) in outcomes {
            self.waiters.outcome(id, outcome);
        }
    }
}

fn log_kept(disk: &OsDisk, kept: Kept) {
    const ADVICE: &str = "`etcdutl snapshot restore FILE --skip-hash-check` restores it (docs/guides/repair.md, \
        \"Copies that a member keeps\")";
    let file = |path: String| disk.root().join(path).display().to_string();
    match kept {
        Kept::NotNeeded => {}
        Kept::InDoubt(path) => tracing::info!(
            file = file(path),
            advice = ADVICE,
            "kept a copy of this member's data, because the snapshot does not prove that it has the same history"
        ),
        Kept::Differs(path) => tracing::error!(
            file = file(path),
            advice = ADVICE,
            "the leader's snapshot lacks writes that this member has applied; kept a copy of this member's data"
        ),
        Kept::Skipped(reason) => tracing::warn!(
            reason,
            "cannot keep a copy of this member's data, although the snapshot does not prove that it has the same history"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::hub_queue;
    use crate::scratch::scratch_disk;
    use member::ids::{Index, MemberId, Term};
    use member::store_driver::SyncRule;
    use prost::Message;
    use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest, PutRequest};
    use std::sync::mpsc;
    use store::Store;

    fn worker(disk: &OsDisk, settings: store::Settings) -> Worker {
        let store = Store::create(disk, boot::dirs::STORE, settings).unwrap();
        let context = Context {
            disk: disk.clone(),
            view: Arc::new(ArcSwap::from_pointee(store.view())),
            status: Arc::default(),
            waiters: Arc::default(),
            hub: hub_queue::new().0,
            keeper: mpsc::channel().0,
            inbox: Arc::default(),
            roster_changed: tokio::sync::watch::channel(0).0,
            fatal: Fatal::default(),
            tokens: Arc::new(Tokens::new(&auth::Settings::default())),
            certificates: Arc::default(),
            syncs: mpsc::channel().0,
            sweeps: mpsc::channel().0,
            indexes: mpsc::channel().0,
            repairs: Arc::default(),
            slow_threshold: Duration::MAX,
        };
        Worker::new(StoreDriver::new(store, MemberId(1), Index(0), SyncRule::after(10_000)), context)
    }

    /// A job that applies one put at the next index.
    fn put(worker: &Worker) -> StoreJob {
        let put = PutRequest { key: "k".into(), value: vec![7; 1_000].into(), ..Default::default() };
        next(worker, InternalRaftRequest { put: Some(put), ..Default::default() })
    }

    /// A job that applies `request` at the next index.
    fn next(worker: &Worker, request: InternalRaftRequest) -> StoreJob {
        let (applied, _) = worker.driver.store().applied();
        let data = request.encode_to_vec().into();
        let entry = store::Entry { index: applied + 1, term: Term(1), kind: store::EntryKind::Normal, data };
        StoreJob::Apply(Apply::Entries(vec![entry]))
    }

    #[test]
    fn reclaimed_space_is_published_without_a_write() {
        let (_directory, disk) = &scratch_disk("store-loop-sweep");
        let settings = store::Settings { segment_bytes: 4_096, ..store::Settings::default() };
        let (mut worker, (sweeps, steps)) = (worker(disk, settings), mpsc::channel());
        worker.context.sweeps = sweeps;
        for _ in 0..40 {
            let job = put(&worker);
            worker.work(job);
        }
        let compaction = CompactionRequest { revision: 41, physical: false };
        let job = next(&worker, InternalRaftRequest { compaction: Some(compaction), ..Default::default() });
        worker.work(job);
        let before = worker.context.view.load_full();
        while worker.driver.store().wants_sweep() {
            worker.sweep();
            let mut step = steps.try_recv().expect("a step has begun");
            step.run(limits::SWEEP_BYTES);
            worker.work(StoreJob::Swept(Box::new(step), Duration::ZERO));
        }
        let after = worker.context.view.load_full();
        assert!(after.size_in_use_bytes() < before.size_in_use_bytes() / 10, "one of forty values is live");
        assert!(after.size_bytes() < before.size_bytes() / 2, "segments are gone");
        assert_eq!(after.size_bytes(), worker.driver.store().stats().size_bytes);
        assert_eq!(after.applied(), before.applied());
    }
}
