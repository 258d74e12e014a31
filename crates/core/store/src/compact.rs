//! Physical compaction: frees the space of compacted records.
//!
//! A compaction takes effect logically at once: the frame of its entry stores the compacted revision, and reads respect
//! it. The dropped records are found later, in small steps between applies, by walking the index. A change
//! at or below the compacted revision makes the key's previous change dead. A deletion below it is itself dead, and its
//! key is removed from the tree. This gives each segment a count of dead bytes. A sweep rewrites segments that are
//! mostly dead (`revlog`).
//!
//! A rewrite needs free space for the copy. It starts only if the whole copy fits, and it leaves a reserve for client
//! writes. After an aborted rewrite, the next one waits for more free space or for the log to grow. Segments that are
//! almost entirely dead need little space and are rewritten first.
//!
//! The hashes of compactions (`hashes`) are computed here too, in smaller steps, because no request waits for them.
//!
//! None of this is replicated, and it affects only disk usage. Members may be at different stages.

use disk::Disk;

use crate::fault::Fault;
use crate::revision::Revision;
use crate::revlog::page::IndexEntry;
use crate::revlog::walk::Walk;
use crate::state::State;
use crate::stats::Stats;
use crate::storage::{Sweep, SweepStart, Writer, seal_if_dirty};

/// The size of one read. Only deletions are read, for their keys.
const READ_BYTES: usize = 4 << 10;

/// The cost of counting one record, in bytes of sequential reading.
const COUNT_BYTES: u64 = 128;

/// The hashing budget of a step is the step's budget divided by this.
const HASHED_SHARE: u64 = 2;

/// A compaction whose records no longer count as in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinishedCompaction {
    /// Its HashKV, unless that was not computed or is no longer cached.
    pub hash: Option<u32>,
}

/// The progress of finding the records that compactions have dropped.
pub(crate) struct Reclaimer<D: Disk> {
    /// Dead records have been counted up to this compacted revision.
    accounted: i64,
    accounting: Option<Accounting<D>>,
}

/// A walk over compacted history.
struct Accounting<D: Disk> {
    walk: Walk<D::File>,
    /// The compacted revision.
    upto: i64,
}

impl<D: Disk> Reclaimer<D> {
    pub(crate) fn new(accounted: i64) -> Reclaimer<D> {
        Reclaimer { accounted, accounting: None }
    }

    /// See [`Store::sweep`](crate::Store::sweep).
    pub(crate) fn sweep(
        &mut self,
        writer: &mut Writer<D>,
        state: &mut State,
        stats: &mut Stats,
        budget_bytes: u64,
    ) -> Result<u64, Fault> {
        let hashes = &writer.background.hashes;
        if !hashes.is_idle() {
            // An unreadable record only cancels the hash. The scrub or a read reports it.
            let stepped = hashes.step(budget_bytes / HASHED_SHARE);
            if stepped.is_err() || writer.is_low_on_space() {
                hashes.abort();
            }
        }
        let mut left = budget_bytes;
        let mut freed_bytes = 0;
        while left > 0 {
            // Finish a running rewrite first, because it reads the log as it was when the rewrite started.
            if let Some(mut sweep) = writer.background.sweep.take() {
                let step =
                    if sweep.has_space(writer) { sweep.step(writer.log(), state, left).map(Some) } else { Ok(None) };
                let (read_bytes, is_copied) = match step {
                    Ok(Some(step)) => step,
                    Err(fault) if !fault.is_full() => return Err(fault),
                    Ok(None) | Err(_) => {
                        let backoff = sweep.abort(&writer.layout, writer.size_bytes());
                        writer.background.record_aborted(backoff);
                        break;
                    }
                };
                left = left.saturating_sub(read_bytes);
                if !is_copied {
                    writer.background.sweep = Some(sweep);
                    continue;
                }
                match sweep.finish(writer)? {
                    Ok(bytes) => freed_bytes += bytes,
                    Err(backoff) => {
                        writer.background.record_aborted(backoff);
                        break;
                    }
                }
                stats.segments_swept += 1;
                writer.background.backoff = None;
            } else if self.accounted < state.compacted {
                left = left.saturating_sub(account(self, writer, state, stats, left)?);
            } else if std::mem::take(&mut writer.background.may_seal) {
                seal_if_dirty(writer, state)?;
            } else {
                match Sweep::begin(writer, state)? {
                    SweepStart::Sweep(sweep) => {
                        writer.background.sweep = Some(sweep);
                        continue;
                    }
                    SweepStart::Nothing => {}
                    SweepStart::NoSpace(backoff) => writer.background.record_aborted(backoff),
                }
                writer.background.is_defragmenting = false;
                break;
            }
        }
        stats.swept_bytes += freed_bytes;
        Ok(freed_bytes)
    }

    /// See [`Store::finished_compaction`](crate::Store::finished_compaction).
    pub(crate) fn finished(&self, writer: &Writer<D>, revision: i64) -> Option<FinishedCompaction> {
        let hashes = &writer.background.hashes;
        let is_finished = revision <= self.accounted && !hashes.is_running(revision);
        is_finished.then(|| FinishedCompaction { hash: hashes.at(revision).ok().flatten().map(|kv| kv.hash) })
    }

    /// See [`Store::wants_sweep`](crate::Store::wants_sweep).
    pub(crate) fn wants_sweep(&self, writer: &Writer<D>, state: &State) -> bool {
        !writer.background.hashes.is_idle()
            || writer.background.sweep.is_some()
            || self.accounted < state.compacted
            || writer.background.is_defragmenting
            || Sweep::is_due(writer)
    }
}

/// Counts dead records in about `budget_bytes` of the log. Returns the number of bytes read.
fn account<D: Disk>(
    reclaimer: &mut Reclaimer<D>,
    writer: &mut Writer<D>,
    state: &mut State,
    stats: &mut Stats,
    budget_bytes: u64,
) -> Result<u64, Fault> {
    let done = reclaimer.accounted;
    let accounting = reclaimer.accounting.get_or_insert_with(|| {
        // Deletions exactly at the previous compacted revision were kept for watchers. They can be dropped now.
        let walk = writer.log().walk_from(Revision { main: done, sub: 0 }, READ_BYTES);
        Accounting { walk, upto: state.compacted }
    });
    let mut read_bytes = 0;
    while read_bytes < budget_bytes {
        let Some(found) = accounting.walk.next().filter(|found| found.entry.revision.main <= accounting.upto) else {
            reclaimer.accounted = accounting.upto;
            reclaimer.accounting = None;
            break;
        };
        let IndexEntry { revision, tombstone, previous, .. } = found.entry;
        read_bytes += COUNT_BYTES;
        let mut dead = [previous.filter(|_| revision.main > done), None];
        if tombstone && revision.main < accounting.upto {
            let record = accounting.walk.read(&found)?;
            let key = record.change().kv_fields.key;
            read_bytes += u64::from(found.entry.size);
            if state.keys.get(key).is_some_and(|head| head.modified == revision) {
                state.keys.remove(key);
                dead[1] = Some(revision);
            }
        }
        for revision in dead.into_iter().flatten() {
            if let Some(found) = writer.log().find(revision) {
                writer.record_dead(found.id, found.entry.size.into());
                stats.dropped += 1;
            }
        }
    }
    Ok(read_bytes.max(1))
}
