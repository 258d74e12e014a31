//! Computes HashKV, and caches the hashes of recent compactions.
//!
//! etcd hashes the rows that it visits during a compaction. It returns this hash for the revision of that compaction,
//! even after later ones, and its leader compares it between members (`server/storage/mvcc/hash.go`,
//! `etcdserver/corrupt.go`). The rows are hashed before they are deleted, so the hash belongs to the previous compacted
//! revision:
//!
//! ```text
//!              before    compacted
//!   ─────────────┼───────────┼──────────▶
//!    live keys     every row   no row
//! ```
//!
//! Here the keys and the log as of the compaction stay pinned until the hash is computed, either in the steps of a sweep
//! or at once when it is requested. The hashes are neither replicated nor durable. After a restart the compacted
//! revision is hashed like any other, as in etcd.

mod compaction;
mod crc;
mod revision;
mod rows;

use parking_lot::{Mutex, MutexGuard};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::fault::Fault;
use crate::hash::HashKv;
use crate::ids::Index;
use crate::read_context::OwnedReadContext;
use compaction::{CompactionHashing, LiveRows};

pub(crate) use revision::hash_at;

/// The number of cached hashes, as in etcd.
const CACHED_MAX: usize = 10;

/// The maximum number of pinned states. A compaction beyond this limit gets no hash. etcd likewise stores none for a
/// compaction that overlaps the previous one.
const PINNED_MAX: usize = 4;

/// The hash of a compaction.
struct CompactionHash {
    /// The compacted revision.
    revision: i64,
    /// The previous compacted revision.
    before: i64,
    /// The applied index of the pinned state.
    applied: Index,
    /// Whether that state is still pinned.
    is_pinned: AtomicBool,
    /// Whether the next step aborts it. Set if an abort finds another thread at work.
    is_unwanted: AtomicBool,
    progress: Mutex<Progress>,
}

enum Progress {
    Running(Box<CompactionHashing>),
    Hash(u32),
    Aborted,
}

impl CompactionHash {
    /// Hashes about `budget_bytes` more. Returns true when no work is left.
    fn step(&self, progress: &mut Progress, budget_bytes: u64) -> Result<bool, Fault> {
        if let Progress::Running(hashing) = progress {
            let Some(hash) = hashing.step(budget_bytes)? else { return Ok(false) };
            self.complete(progress, Progress::Hash(hash));
        }
        Ok(true)
    }

    /// Stores the result and releases the pinned state.
    fn complete(&self, progress: &mut Progress, result: Progress) {
        *progress = result;
        self.is_pinned.store(false, Ordering::Relaxed);
    }

    /// `None` if another thread holds the lock.
    fn try_lock(&self) -> Option<MutexGuard<'_, Progress>> {
        self.progress.try_lock()
    }

    fn is_pinned(&self) -> bool {
        self.is_pinned.load(Ordering::Relaxed)
    }

    /// Finishes the hash. `None` if it was aborted.
    fn hash(&self) -> Result<Option<HashKv>, Fault> {
        let mut progress = self.progress.lock();
        while !self.step(&mut progress, u64::MAX)? {}
        let Progress::Hash(hash) = *progress else { return Ok(None) };
        Ok(Some(HashKv { hash, compact_revision: self.before, hash_revision: self.revision }))
    }
}

/// The hashes of the last compactions. Cloning increments one reference count.
pub(crate) struct Hashes(Arc<Inner>);

struct Inner {
    cached: Vec<Arc<CompactionHash>>,
    live: LiveRows,
}

impl Clone for Hashes {
    fn clone(&self) -> Hashes {
        Hashes(self.0.clone())
    }
}

impl Default for Hashes {
    fn default() -> Hashes {
        Hashes(Arc::new(Inner { cached: Vec::new(), live: LiveRows::default() }))
    }
}

impl fmt::Debug for Hashes {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.0.cached.iter().map(|cached| cached.revision)).finish()
    }
}

impl Hashes {
    /// Schedules the hashes of these compactions, each given as its revision and the previous compacted revision.
    pub(crate) fn schedule(&mut self, context: &OwnedReadContext, applied: Index, compactions: &[(i64, i64)]) {
        let mut pinned: Vec<Index> =
            self.0.cached.iter().filter(|cached| cached.is_pinned()).map(|cached| cached.applied).collect();
        pinned.dedup();
        if pinned.len() >= PINNED_MAX {
            return;
        }
        let is_aborted =
            |cached: &CompactionHash| cached.try_lock().is_some_and(|progress| matches!(*progress, Progress::Aborted));
        let mut cached: Vec<_> = self.0.cached.iter().filter(|cached| !is_aborted(cached)).cloned().collect();
        // A request for revision 0 means the current revision. (etcd returns the hash of a compaction to 0, if there
        // was one.)
        for &(revision, before) in compactions.iter().filter(|(revision, _)| *revision > 0) {
            let hashing = CompactionHashing::new(context.compacted_to(before), revision, self.0.live.clone());
            let (is_pinned, is_unwanted) = (AtomicBool::new(true), AtomicBool::new(false));
            let progress = Mutex::new(Progress::Running(Box::new(hashing)));
            cached.push(Arc::new(CompactionHash { revision, before, applied, is_pinned, is_unwanted, progress }));
        }
        cached.drain(..cached.len().saturating_sub(CACHED_MAX));
        self.0 = Arc::new(Inner { cached, live: self.0.live.clone() });
    }

    /// The hashes after a snapshot has replaced the rows. The next compaction reads all of them.
    pub(crate) fn after_install(&self) -> Hashes {
        Hashes(Arc::new(Inner { cached: self.0.cached.clone(), live: LiveRows::default() }))
    }

    /// The hash of the compaction to `revision`, if it is cached.
    pub(crate) fn at(&self, revision: i64) -> Result<Option<HashKv>, Fault> {
        let cached = self.0.cached.iter().find(|cached| cached.revision == revision);
        cached.map_or(Ok(None), |cached| cached.hash())
    }

    /// Whether the hash of the compaction to `revision` is scheduled and unfinished.
    pub(crate) fn is_running(&self, revision: i64) -> bool {
        self.0.cached.iter().any(|cached| cached.revision == revision && cached.is_pinned())
    }

    /// Whether a step has nothing to do.
    pub(crate) fn is_idle(&self) -> bool {
        self.next().is_none()
    }

    /// Continues the first unfinished hash for about `budget_bytes`, unless another thread is computing it. The later
    /// ones wait, because each begins with the rows of its predecessor.
    pub(crate) fn step(&self, budget_bytes: u64) -> Result<(), Fault> {
        let Some((first, mut progress)) = self.next() else { return Ok(()) };
        if !first.step(&mut progress, budget_bytes)? && first.is_unwanted.load(Ordering::Relaxed) {
            first.complete(&mut progress, Progress::Aborted);
        }
        Ok(())
    }

    fn next(&self) -> Option<(&CompactionHash, MutexGuard<'_, Progress>)> {
        let first = self.0.cached.iter().find(|cached| cached.is_pinned())?;
        Some((first, first.try_lock()?))
    }

    /// Aborts the unfinished hashes, in existing views too, because their pinned states keep deleted files open.
    /// Returns whether that has released any. A running step releases its hash when it ends.
    pub(crate) fn abort(&self) -> bool {
        let mut aborted = false;
        for cached in self.0.cached.iter().filter(|cached| cached.is_pinned()) {
            cached.is_unwanted.store(true, Ordering::Relaxed);
            if let Some(mut progress) = cached.try_lock()
                && cached.is_pinned()
            {
                cached.complete(&mut progress, Progress::Aborted);
                aborted = true;
            }
        }
        aborted
    }
}
