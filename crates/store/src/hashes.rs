//! Making a HashKV, and keeping those that compactions leave behind.
//!
//! etcd hashes what it walks over while it deletes the rows that a compaction has dropped. It answers with that number when
//! it is asked for the revision of that compaction, also after later ones, and its leader compares it with the other
//! members' (`server/storage/mvcc/hash.go`, `etcdserver/corrupt.go`). The rows are those from before the deletion, so such a
//! hash belongs to the compacted revision of before:
//!
//! ```text
//!              before    compacted
//!   ─────────────┼───────────┼──────────▶
//!    what lives    every row   no row
//! ```
//!
//! Here the moment of the compaction is held until its hash is made: in small steps by [`Store::sweep`](crate::Store::sweep),
//! or at once by who asks for it. Nothing of this is replicated or durable. After a restart the compacted revision is hashed
//! like any other, as in etcd.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};

use disk::Disk;

use crate::fault::Fault;
use crate::hash::{HashKv, KvHash};
use crate::ids::Index;
use crate::moment::OwnedMoment;
use crate::records::{Survival, row_of};
use crate::revision::Revision;
use crate::revlog::log::Record as Found;
use crate::revlog::walk::Walk;

/// So many are kept, as in etcd.
const KEPT: usize = 10;

/// So many moments are held at most. A compaction that comes while they are leaves no hash, as one in etcd that comes while
/// the one before it is under way.
const MOMENTS: usize = 4;

/// How much is read at once.
const READ_BYTES: usize = 128 << 10;

/// A hash that is being made. Holds its moment.
pub(crate) struct Hashing<D: Disk> {
    moment: OwnedMoment<D::File>,
    walk: Walk<D::File>,
    survival: Survival,
    newest: Survival,
    /// A row that is not judged yet.
    next: Option<Found>,
    /// Whether `next` is known to have survived the previous compaction.
    survived: bool,
    hash: KvHash,
    /// Before any row.
    empty: KvHash,
}

impl<D: Disk> Hashing<D> {
    /// Begins on the rows that the view has.
    pub(crate) fn new(moment: OwnedMoment<D::File>, hash: KvHash) -> Hashing<D> {
        let walk = moment.log.walk_from(Revision::default(), READ_BYTES);
        let survival = Survival::new(moment.compacted);
        let newest = Survival::new(hash.revision());
        Hashing { moment, walk, survival, newest, next: None, survived: false, empty: hash.clone(), hash }
    }

    /// Goes on for about so many bytes. The hash, when all rows are in it. After an error it begins again.
    fn step(&mut self, budget_bytes: u64) -> Result<Option<u32>, Fault> {
        let stepped = self.go_on(budget_bytes);
        if stepped.is_err() {
            *self = Hashing::new(self.moment.clone(), self.empty.clone());
        }
        stepped
    }

    fn go_on(&mut self, mut left: u64) -> Result<Option<u32>, Fault> {
        while left > 0 {
            let found = match self.next.take() {
                Some(found) => found,
                None => {
                    let found = self.walk.next_change()?.map(|found| found.record);
                    let upto = self.hash.revision();
                    let Some(found) = found.filter(|found| found.change().revision.main <= upto) else {
                        return Ok(Some(self.hash.finish()));
                    };
                    left = left.saturating_sub(found.size_bytes() as u64);
                    found
                }
            };
            if !self.judge(&found, &mut left)? {
                self.next = Some(found);
            }
        }
        Ok(None)
    }

    /// Adds a row if it counts. False when `left` was used up before that is known.
    fn judge(&mut self, found: &Found, left: &mut u64) -> Result<bool, Fault> {
        let moment = self.moment.borrowed();
        if !self.survived {
            match self.survival.survives(&moment, found, left)? {
                None => return Ok(false),
                Some(false) => return Ok(true),
                Some(true) => self.survived = true,
            }
        }
        let row = row_of(found);
        let newest = if self.hash.asks_newest(row.revision, row.tombstone) {
            self.newest.is_newest(&moment, &row.key, row.revision, left)?
        } else {
            Some(false)
        };
        let Some(newest) = newest else { return Ok(false) };
        // A transaction can delete a key by a range without end and put it again. At the revision of that transaction itself
        // etcd counts neither (`key_index.go`, `keep`).
        let change = found.change();
        let is_put_again = change.revision.main == self.hash.revision()
            && change.previous.is_some_and(|previous| previous.main == change.revision.main);
        let newest = newest && !is_put_again;
        self.hash.add(row.revision, row.tombstone, &row.kv, newest);
        self.survived = false;
        Ok(true)
    }

    /// The hash.
    pub(crate) fn finish(mut self) -> Result<u32, Fault> {
        loop {
            if let Some(hash) = self.step(u64::MAX)? {
                return Ok(hash);
            }
        }
    }
}

/// The hash of a compaction.
struct Kept<D: Disk> {
    /// What was compacted to,
    revision: i64,
    /// and what before.
    before: i64,
    /// The last entry applied in the moment that is held.
    applied: Index,
    /// Whether that moment is still held.
    holds_moment: AtomicBool,
    made: Mutex<Made<D>>,
}

enum Made<D: Disk> {
    NotYet(Box<Hashing<D>>),
    Hash(u32),
    GivenUp,
}

impl<D: Disk> Kept<D> {
    /// Goes on for about so many bytes. True when there is no more to do.
    fn step(&self, made: &mut Made<D>, budget_bytes: u64) -> Result<bool, Fault> {
        if let Made::NotYet(hashing) = made {
            let Some(hash) = hashing.step(budget_bytes)? else { return Ok(false) };
            self.settle(made, Made::Hash(hash));
        }
        Ok(true)
    }

    /// Lets go of the moment.
    fn settle(&self, made: &mut Made<D>, settled: Made<D>) {
        *made = settled;
        self.holds_moment.store(false, Ordering::Relaxed);
    }

    /// What is made of it, unless somebody else is making it.
    fn free(&self) -> Option<MutexGuard<'_, Made<D>>> {
        match self.made.try_lock() {
            Ok(made) => Some(made),
            Err(TryLockError::Poisoned(made)) => Some(made.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    fn holds_moment(&self) -> bool {
        self.holds_moment.load(Ordering::Relaxed)
    }

    /// Whether there is something to do that nobody else does.
    fn waits(&self) -> bool {
        self.holds_moment() && self.free().is_some()
    }

    /// None if it was given up.
    fn hash(&self) -> Result<Option<HashKv>, Fault> {
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        while !self.step(&mut made, u64::MAX)? {}
        let Made::Hash(hash) = *made else { return Ok(None) };
        Ok(Some(HashKv { hash, compact_revision: self.before, hash_revision: self.revision }))
    }
}

/// The hashes of the last compactions. Cloning is one reference count.
pub(crate) struct Hashes<D: Disk>(Arc<Vec<Arc<Kept<D>>>>);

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
        out.debug_list().entries(self.0.iter().map(|kept| kept.revision)).finish()
    }
}

impl<D: Disk> Hashes<D> {
    /// Keeps the hashes of compactions that the view has, each to a revision from one before.
    pub(crate) fn keep(&mut self, moment: &OwnedMoment<D::File>, applied: Index, compactions: &[(i64, i64)]) {
        let mut held: Vec<Index> = self.0.iter().filter(|kept| kept.holds_moment()).map(|kept| kept.applied).collect();
        held.dedup();
        if held.len() >= MOMENTS {
            return;
        }
        let is_given_up = |kept: &Kept<D>| kept.free().is_some_and(|made| matches!(*made, Made::GivenUp));
        let mut kept: Vec<_> = self.0.iter().filter(|kept| !is_given_up(kept)).cloned().collect();
        // A request for revision 0 means the present. (etcd then answers with the hash of a compaction to 0.)
        for &(revision, before) in compactions.iter().filter(|(revision, _)| *revision > 0) {
            let hashing = Hashing::new(moment.compacted_to(before), KvHash::of_compaction(revision, before));
            let holds_moment = AtomicBool::new(true);
            let made = Mutex::new(Made::NotYet(Box::new(hashing)));
            kept.push(Arc::new(Kept { revision, before, applied, holds_moment, made }));
        }
        kept.drain(..kept.len().saturating_sub(KEPT));
        self.0 = Arc::new(kept);
    }

    /// The hash that the compaction to `revision` has left.
    pub(crate) fn at(&self, revision: i64) -> Result<Option<HashKv>, Fault> {
        let kept = self.0.iter().find(|kept| kept.revision == revision);
        kept.map_or(Ok(None), |kept| kept.hash())
    }

    /// Whether all are made, or are being made elsewhere.
    pub(crate) fn are_made(&self) -> bool {
        !self.0.iter().any(|kept| kept.waits())
    }

    /// Goes on with the first that is not made, for about so many bytes.
    pub(crate) fn step(&self, budget_bytes: u64) -> Result<(), Fault> {
        let mut waiting = self.0.iter().filter(|kept| kept.holds_moment());
        let first = waiting.find_map(|kept| Some((kept, kept.free()?)));
        first.map_or(Ok(()), |(kept, mut made)| kept.step(&mut made, budget_bytes).map(|_| ()))
    }

    /// Forgets those that are not made, also for views that have them: the moments they hold keep files from giving their
    /// room back. Returns whether there were any.
    pub(crate) fn give_up(&self) -> bool {
        let mut given_up = false;
        for kept in self.0.iter().filter(|kept| kept.holds_moment()) {
            if let Some(mut made) = kept.free() {
                kept.settle(&mut made, Made::GivenUp);
                given_up = true;
            }
        }
        given_up
    }
}
