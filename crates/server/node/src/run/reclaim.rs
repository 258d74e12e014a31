//! Follows compactions and defragmentations to their end. It then writes etcd's log lines, which runbooks and alerts
//! search for, and answers the requests that wait. It never changes Store.

use disk::{Disk, OpenMode, OsDisk};
use member::boot::dirs;
use std::collections::VecDeque;
use std::io;
use std::time::Instant;
use store::{Stats, Store};
use syntax::go::size::si;
use tokio::sync::oneshot;

/// Exists during a compaction, and contains its revision in eight bytes. Only log lines depend on it, so it is not
/// synced and its errors are ignored.
const MARKER: &str = "member/compacting";
/// Above this many unfinished compactions, the latest one replaces its predecessor.
const COMPACTIONS_MAX: usize = 64;

/// Unfinished work that was requested at some time, with the state of Store at that time.
struct Task {
    started: Instant,
    before: Stats,
    waiters: Vec<oneshot::Sender<()>>,
}

impl Task {
    fn new(store: &Store) -> Task {
        Task { started: Instant::now(), before: store.stats(), waiters: Vec::new() }
    }

    fn add(&mut self, waiter: oneshot::Sender<()>) {
        self.waiters.retain(|earlier| !earlier.is_closed());
        self.waiters.push(waiter);
    }

    fn finish(self) {
        for waiter in self.waiters {
            // The client may have stopped waiting.
            let _ = waiter.send(());
        }
    }
}

/// The unfinished compactions and the defragmentation of one member.
pub struct Reclaim {
    disk: OsDisk,
    /// By ascending revision.
    compactions: VecDeque<(i64, Task)>,
    defragmentation: Option<Task>,
}

impl Reclaim {
    /// Resumes a compaction that the previous process did not finish. If Store does not have it yet, the write-ahead
    /// log repeats it.
    pub fn new(disk: OsDisk, store: &Store) -> Reclaim {
        let mut compactions = VecDeque::new();
        if read_marker(&disk).is_ok_and(|revision| revision == store.compacted()) {
            tracing::info!(scheduled_compact_revision = store.compacted(), "resume scheduled compaction");
            compactions.push_back((store.compacted(), Task::new(store)));
        }
        Reclaim { disk, compactions, defragmentation: None }
    }

    /// Records the compaction that Store has just applied.
    pub fn begin_compaction(&mut self, store: &Store) {
        let revision = store.compacted();
        let _ = write_marker(&self.disk, revision);
        let is_full = self.compactions.len() == COMPACTIONS_MAX;
        match self.compactions.back_mut() {
            Some((latest, _)) if is_full => *latest = revision,
            _ => self.compactions.push_back((revision, Task::new(store))),
        }
    }

    /// Notifies `waiter` when the applied compaction to `revision` has finished.
    pub fn await_compaction(&mut self, revision: i64, waiter: oneshot::Sender<()>) {
        match self.compactions.iter_mut().find(|(unfinished, _)| *unfinished >= revision) {
            Some((_, task)) => task.add(waiter),
            None => _ = waiter.send(()),
        }
    }

    /// Records a request for a defragmentation, and notifies `waiter` at its end.
    pub fn begin_defragmentation(&mut self, store: &Store, waiter: oneshot::Sender<()>) {
        let task = self.defragmentation.get_or_insert_with(|| {
            let task = Task::new(store);
            crate::metrics::disk::defragmenting();
            tracing::info!("starting defragment");
            tracing::info!(
                path = %self.disk.root().join(dirs::STORE).display(),
                current_db_size_bytes = task.before.size_bytes,
                current_db_size = si(task.before.size_bytes),
                current_db_size_in_use_bytes = task.before.size_in_use_bytes,
                current_db_size_in_use = si(task.before.size_in_use_bytes),
                "defragmenting"
            );
            task
        });
        task.add(waiter);
    }

    /// Whether a request waits for the sweeps.
    pub fn is_awaited(&self) -> bool {
        let tasks = self.compactions.iter().map(|(_, task)| task).chain(&self.defragmentation);
        tasks.flat_map(|task| &task.waiters).any(|waiter| !waiter.is_closed())
    }

    /// Reports the compactions that have finished. The current sizes must be published.
    pub fn finish_compactions(&mut self, store: &Store) {
        while let Some(finished) = self.compactions.front().and_then(|(first, _)| store.finished_compaction(*first))
            && let Some((revision, task)) = self.compactions.pop_front()
        {
            if self.compactions.is_empty() {
                let _ = self.disk.remove(MARKER);
            }
            let after = store.stats();
            tracing::info!(
                compact_revision = revision,
                took = ?task.started.elapsed(),
                number_of_keys_compacted = after.dropped - task.before.dropped,
                hash = finished.hash,
                current_db_size_bytes = after.size_bytes,
                current_db_size = si(after.size_bytes),
                current_db_size_in_use_bytes = after.size_in_use_bytes,
                current_db_size_in_use = si(after.size_in_use_bytes),
                "finished scheduled compaction"
            );
            task.finish();
            if let Some((_, next)) = self.compactions.front_mut() {
                next.before.dropped = after.dropped;
            }
        }
    }

    /// Reports a defragmentation that has finished. The current sizes must be published.
    pub fn finish_defragmentation(&mut self, store: &Store) {
        let Some(task) = self.defragmentation.take_if(|_| !store.is_defragmenting()) else { return };
        let after = store.stats();
        let change = |size: fn(&Stats) -> u64| size(&after).cast_signed() - size(&task.before).cast_signed();
        tracing::info!(
            path = %self.disk.root().join(dirs::STORE).display(),
            current_db_size_bytes_diff = change(|stats| stats.size_bytes),
            current_db_size_bytes = after.size_bytes,
            current_db_size = si(after.size_bytes),
            current_db_size_in_use_bytes_diff = change(|stats| stats.size_in_use_bytes),
            current_db_size_in_use_bytes = after.size_in_use_bytes,
            current_db_size_in_use = si(after.size_in_use_bytes),
            took = ?task.started.elapsed(),
            "finished defragmenting directory"
        );
        tracing::info!("finished defragment");
        crate::metrics::disk::defragmented(task.started);
        task.finish();
    }
}

fn read_marker(disk: &OsDisk) -> io::Result<i64> {
    let mut bytes = [0; 8];
    disk.open(MARKER, OpenMode::Read)?.read_at(0, &mut bytes)?;
    Ok(i64::from_le_bytes(bytes))
}

fn write_marker(disk: &OsDisk, revision: i64) -> io::Result<()> {
    disk.remove_if_exists(MARKER)?;
    disk.open(MARKER, OpenMode::Create)?.write_at(0, &[&revision.to_le_bytes()])
}
