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
//! Here the keys and the log as of the compaction stay pinned until the hash is computed, either in small steps by
//! [`Store::sweep`](crate::Store::sweep) or at once when it is requested. The hashes are neither replicated nor
//! durable. After a restart the compacted revision is hashed like any other, as in etcd.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};

use disk::Disk;

use crate::fault::Fault;
use crate::hash::{HashKv, KvHash};
use crate::ids::Index;
use crate::read_context::OwnedReadContext;
use crate::records::{CompactionFilter, row_of};
use crate::revlog::log::Record;
use crate::revlog::walk::Walk;

/// The number of cached hashes, as in etcd.
const CACHED_MAX: usize = 10;

/// The maximum number of pinned states. A compaction beyond this limit gets no hash. etcd likewise stores none for a
/// compaction that overlaps the previous one.
const PINNED_MAX: usize = 4;

/// The size of one read.
const READ_BYTES: usize = 128 << 10;

/// A hash computation in progress. Pins the keys and the log.
pub(crate) struct Hashing<D: Disk> {
    context: OwnedReadContext<D::File>,
    walk: Walk<D::File>,
    filter: CompactionFilter,
    newest: CompactionFilter,
    hash: KvHash,
    /// The initial value of `hash`, for restarting after an error.
    empty: KvHash,
}

impl<D: Disk> Hashing<D> {
    /// Starts at the first row.
    pub(crate) fn new(context: OwnedReadContext<D::File>, hash: KvHash) -> Hashing<D> {
        let walk = context.log.walk_in(0, READ_BYTES);
        let filter = CompactionFilter::new(context.compacted);
        let newest = CompactionFilter::new(hash.revision());
        Hashing { context, walk, filter, newest, empty: hash.clone(), hash }
    }

    /// Hashes about `budget_bytes` more. Returns the hash when it is complete. After an error it starts over.
    fn step(&mut self, budget_bytes: u64) -> Result<Option<u32>, Fault> {
        let stepped = self.advance(budget_bytes);
        if stepped.is_err() {
            *self = Hashing::new(self.context.clone(), self.empty.clone());
        }
        stepped
    }

    fn advance(&mut self, mut left: u64) -> Result<Option<u32>, Fault> {
        while left > 0 {
            let Some(found) = self.walk.next().filter(|found| found.entry.revision.main <= self.hash.revision()) else {
                return Ok(Some(self.hash.finish()));
            };
            left = left.saturating_sub(found.entry.size.into());
            let record = self.walk.read(&found)?;
            self.add(record);
        }
        Ok(None)
    }

    /// Adds a record if it belongs in the hash.
    fn add(&mut self, record: Record) {
        let (context, change) = (self.context.borrowed(), record.change());
        if !self.filter.survives(&context, &change) {
            return;
        }
        // A transaction can delete a key with an open-ended range and put it again. At the revision of that
        // transaction, etcd counts neither change (`key_index.go`, `keep`).
        let is_put_again = change.revision.main == self.hash.revision()
            && change.previous.is_some_and(|previous| previous.main == change.revision.main);
        let is_newest = self.hash.needs_newest(change.revision, change.tombstone)
            && !is_put_again
            && self.newest.is_newest(&context, change.kv_fields.key, change.revision);
        let row = row_of(record);
        self.hash.add(row.revision, row.tombstone, &row.kv, is_newest);
    }

    /// Hashes all remaining rows.
    pub(crate) fn finish(mut self) -> Result<u32, Fault> {
        loop {
            if let Some(hash) = self.step(u64::MAX)? {
                return Ok(hash);
            }
        }
    }
}

/// The hash of a compaction.
struct CompactionHash<D: Disk> {
    /// The compacted revision.
    revision: i64,
    /// The previous compacted revision.
    before: i64,
    /// The applied index of the pinned state.
    applied: Index,
    /// Whether that state is still pinned.
    is_pinned: AtomicBool,
    progress: Mutex<Progress<D>>,
}

enum Progress<D: Disk> {
    Running(Box<Hashing<D>>),
    Hash(u32),
    Aborted,
}

impl<D: Disk> CompactionHash<D> {
    /// Hashes about `budget_bytes` more. Returns true when no work is left.
    fn step(&self, progress: &mut Progress<D>, budget_bytes: u64) -> Result<bool, Fault> {
        if let Progress::Running(hashing) = progress {
            let Some(hash) = hashing.step(budget_bytes)? else { return Ok(false) };
            self.complete(progress, Progress::Hash(hash));
        }
        Ok(true)
    }

    /// Stores the result and releases the pinned state.
    fn complete(&self, progress: &mut Progress<D>, result: Progress<D>) {
        *progress = result;
        self.is_pinned.store(false, Ordering::Relaxed);
    }

    /// `None` if another thread holds the lock.
    fn try_lock(&self) -> Option<MutexGuard<'_, Progress<D>>> {
        match self.progress.try_lock() {
            Ok(progress) => Some(progress),
            Err(TryLockError::Poisoned(progress)) => Some(progress.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    fn is_pinned(&self) -> bool {
        self.is_pinned.load(Ordering::Relaxed)
    }

    /// Whether the hash is unfinished and no other thread is computing it.
    fn is_pending(&self) -> bool {
        self.is_pinned() && self.try_lock().is_some()
    }

    /// Finishes the hash. `None` if it was aborted.
    fn hash(&self) -> Result<Option<HashKv>, Fault> {
        let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        while !self.step(&mut progress, u64::MAX)? {}
        let Progress::Hash(hash) = *progress else { return Ok(None) };
        Ok(Some(HashKv { hash, compact_revision: self.before, hash_revision: self.revision }))
    }
}

/// The hashes of the last compactions. Cloning increments one reference count.
pub(crate) struct Hashes<D: Disk>(Arc<Vec<Arc<CompactionHash<D>>>>);

impl<D: Disk> Clone for Hashes<D> {
    fn clone(&self) -> Hashes<D> {
        Hashes(self.0.clone())
    }
}

impl<D: Disk> Default for Hashes<D> {
    fn default() -> Hashes<D> {
        Hashes(Arc::default())
    }
}

impl<D: Disk> fmt::Debug for Hashes<D> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.0.iter().map(|cached| cached.revision)).finish()
    }
}

impl<D: Disk> Hashes<D> {
    /// Schedules the hashes of these compactions, each given as its revision and the previous compacted revision.
    pub(crate) fn schedule(&mut self, context: &OwnedReadContext<D::File>, applied: Index, compactions: &[(i64, i64)]) {
        let mut pinned: Vec<Index> =
            self.0.iter().filter(|cached| cached.is_pinned()).map(|cached| cached.applied).collect();
        pinned.dedup();
        if pinned.len() >= PINNED_MAX {
            return;
        }
        let is_aborted = |cached: &CompactionHash<D>| {
            cached.try_lock().is_some_and(|progress| matches!(*progress, Progress::Aborted))
        };
        let mut cached: Vec<_> = self.0.iter().filter(|cached| !is_aborted(cached)).cloned().collect();
        // A request for revision 0 means the current revision. (etcd returns the hash of a compaction to 0, if there
        // was one.)
        for &(revision, before) in compactions.iter().filter(|(revision, _)| *revision > 0) {
            let hashing = Hashing::new(context.compacted_to(before), KvHash::of_compaction(revision, before));
            let is_pinned = AtomicBool::new(true);
            let progress = Mutex::new(Progress::Running(Box::new(hashing)));
            cached.push(Arc::new(CompactionHash { revision, before, applied, is_pinned, progress }));
        }
        cached.drain(..cached.len().saturating_sub(CACHED_MAX));
        self.0 = Arc::new(cached);
    }

    /// The hash of the compaction to `revision`, if it is cached.
    pub(crate) fn at(&self, revision: i64) -> Result<Option<HashKv>, Fault> {
        let cached = self.0.iter().find(|cached| cached.revision == revision);
        cached.map_or(Ok(None), |cached| cached.hash())
    }

    /// Whether the hash of the compaction to `revision` is scheduled and unfinished.
    pub(crate) fn is_running(&self, revision: i64) -> bool {
        self.0.iter().any(|cached| cached.revision == revision && cached.is_pinned())
    }

    /// Whether every hash is finished or is being computed by another thread.
    pub(crate) fn is_idle(&self) -> bool {
        !self.0.iter().any(|cached| cached.is_pending())
    }

    /// Continues the first unfinished hash for about `budget_bytes`.
    pub(crate) fn step(&self, budget_bytes: u64) -> Result<(), Fault> {
        let mut waiting = self.0.iter().filter(|cached| cached.is_pinned());
        let first = waiting.find_map(|cached| Some((cached, cached.try_lock()?)));
        first.map_or(Ok(()), |(cached, mut progress)| cached.step(&mut progress, budget_bytes).map(|_| ()))
    }

    /// Aborts the unfinished hashes, in existing views too, because their pinned states keep deleted files open.
    /// Returns whether there were any.
    pub(crate) fn abort(&self) -> bool {
        let mut aborted = false;
        for cached in self.0.iter().filter(|cached| cached.is_pinned()) {
            if let Some(mut progress) = cached.try_lock() {
                cached.complete(&mut progress, Progress::Aborted);
                aborted = true;
            }
        }
        aborted
    }
}
