//! Physical compaction: frees the space of compacted records.
//!
//! A compaction takes effect logically at once: the frame of its entry stores the compacted revision, and reads respect
//! it. The dropped records are found later (`dead`). This gives each segment a count of dead bytes. A sweep rewrites
//! segments that are mostly dead (`storage/sweep`).
//!
//! The work is divided into steps. The store begins and finishes each one. In between, the step does all reading and
//! copying without the store, so it can run on another thread while entries are applied.
//!
//! A rewrite needs free space for the copy. It starts only if the whole copy fits, and it leaves a reserve for client
//! writes. After an aborted rewrite, the next one waits for more free space or for the log to grow. Segments that are
//! almost entirely dead need little space and are rewritten first.
//!
//! Each step also continues the hashes of compactions (`hashes`).
//!
//! None of this is replicated, and it affects only disk usage. Members may be at different stages.

use std::fmt;

use crate::dead::{Dead, Search};
use crate::fault::Fault;
use crate::hashes::Hashes;
use crate::read_context::OwnedReadContext;
use crate::state::State;
use crate::stats::Stats;
use crate::storage::{SharedSweep, Sweep, SweepStart, Writer, lacks_space, seal_if_dirty};

/// The hashing budget of a step is the step's budget divided by this.
const HASHED_SHARE: u64 = 2;

/// A compaction whose records no longer count as in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinishedCompaction {
    /// Its HashKV, unless that was not computed or is no longer cached.
    pub hash: Option<u32>,
}

/// A step of reclaiming space, from [`Store::begin_sweep`](crate::Store::begin_sweep). Any thread can run it.
pub struct SweepStep {
    /// The first segment of the log. It changes when a snapshot is installed.
    base: u64,
    hashes: Hashes,
    task: Task,
    fault: Option<Fault>,
}

enum Task {
    None,
    /// Continue a search, and collect what it finds.
    Search(Box<Search>, Dead),
    /// Continue a rewrite. The keys decide which records are live.
    Copy(SharedSweep, Box<OwnedReadContext>),
}

impl SweepStep {
    /// Reads about `budget_bytes`, and returns the part of them that is left for a next step.
    /// [`Store::finish_sweep`](crate::Store::finish_sweep) reports an error.
    pub fn run(&mut self, budget_bytes: u64) -> u64 {
        // An unreadable record only cancels the hash. The scrub or a read reports it.
        if self.hashes.step(budget_bytes / HASHED_SHARE).is_err() {
            self.hashes.abort();
        }
        let result = match &mut self.task {
            Task::None => Ok(0),
            Task::Search(search, dead) => search.step(budget_bytes, dead),
            Task::Copy(sweep, context) => sweep.step(&context.borrowed(), budget_bytes),
        };
        result.unwrap_or_else(|fault| {
            // A rewrite has skipped a record or lost a frame, and must not continue.
            (self.task, self.fault) = (Task::None, Some(fault));
            0
        })
    }

    /// Takes an error after which the store must stop, so that the caller can stop it before the step is finished.
    pub fn take_fault(&mut self) -> Option<Fault> {
        self.fault.take_if(|fault| !fault.is_full())
    }
}

impl fmt::Debug for SweepStep {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "SweepStep {{ hashes: {:?}, fault: {:?} }}", self.hashes, self.fault)
    }
}

/// The progress of finding the records that compactions have dropped.
pub(crate) struct Reclaimer {
    /// Dead records have been counted up to this compacted revision.
    counted: i64,
    /// The unfinished search, unless a step has it.
    search: Option<Box<Search>>,
}

impl Reclaimer {
    pub(crate) fn new(counted: i64) -> Reclaimer {
        Reclaimer { counted, search: None }
    }

    /// See [`Store::begin_sweep`](crate::Store::begin_sweep).
    pub(crate) fn begin(&mut self, writer: &mut Writer, state: &State) -> Result<SweepStep, Fault> {
        // Finish a running rewrite first, because it reads the log as it was when the rewrite started.
        let task = if writer.background.sweep.is_none() && self.counted < state.compacted {
            let begin = || Box::new(Search::new(writer.log(), self.counted, state.compacted));
            Task::Search(self.search.take().unwrap_or_else(begin), Dead::default())
        } else {
            match rewrite(writer, state)? {
                Some(sweep) => Task::Copy(sweep, Box::new(OwnedReadContext::new(state, writer.log()))),
                None => Task::None,
            }
        };
        Ok(SweepStep { base: writer.base(), hashes: writer.background.hashes.clone(), task, fault: None })
    }

    /// See [`Store::finish_sweep`](crate::Store::finish_sweep).
    pub(crate) fn finish(
        &mut self,
        step: SweepStep,
        writer: &mut Writer,
        state: &mut State,
        stats: &mut Stats,
    ) -> Result<u64, Fault> {
        match step.fault {
            Some(fault) if !fault.is_full() => return Err(fault),
            // The results describe a log that a snapshot has replaced.
            _ if step.base != writer.base() => return Ok(0),
            Some(_) => _ = writer.abort_rewrite(),
            None => {}
        }
        // Unfinished hashes keep deleted files open.
        if !step.hashes.is_idle() && writer.is_low_on_space() {
            step.hashes.abort();
        }
        match step.task {
            Task::None => {}
            Task::Search(search, dead) => {
                stats.dropped += dead.record(writer, state);
                match search.finished() {
                    Some(revision) => self.counted = revision,
                    None => self.search = Some(search),
                }
            }
            Task::Copy(shared, _) => {
                let Some(sweep) = shared.take_if_copied() else { return Ok(0) };
                writer.background.sweep = None;
                match sweep.finish(writer)? {
                    Ok(freed_bytes) => {
                        writer.background.backoff = None;
                        stats.segments_swept += 1;
                        stats.swept_bytes += freed_bytes;
                        return Ok(freed_bytes);
                    }
                    Err(backoff) => writer.background.record_aborted(backoff),
                }
            }
        }
        Ok(0)
    }

    /// See [`Store::finished_compaction`](crate::Store::finished_compaction).
    pub(crate) fn finished(&self, writer: &Writer, revision: i64) -> Option<FinishedCompaction> {
        let hashes = &writer.background.hashes;
        let is_finished = revision <= self.counted && !hashes.is_running(revision);
        is_finished.then(|| FinishedCompaction { hash: hashes.at(revision).ok().flatten().map(|kv| kv.hash) })
    }

    /// See [`Store::wants_sweep`](crate::Store::wants_sweep).
    pub(crate) fn wants_sweep(&self, writer: &Writer, state: &State) -> bool {
        !writer.background.hashes.is_idle()
            || writer.background.sweep.is_some()
            || self.counted < state.compacted
            || writer.background.is_defragmenting
            || Sweep::is_due(writer)
    }
}

/// The rewrite to continue, if any. It may be a new one.
fn rewrite(writer: &mut Writer, state: &State) -> Result<Option<SharedSweep>, Fault> {
    if writer.background.sweep.is_none() {
        if std::mem::take(&mut writer.background.may_seal) {
            seal_if_dirty(writer, state)?;
        }
        match Sweep::begin(writer, state)? {
            SweepStart::Sweep(sweep) => writer.background.sweep = Some(SharedSweep::new(sweep)),
            SweepStart::Nothing => {}
            SweepStart::NoSpace(backoff) => writer.background.record_aborted(backoff),
        }
        writer.background.is_defragmenting &= writer.background.sweep.is_some();
    }
    if lacks_space(writer) {
        writer.abort_rewrite();
    }
    Ok(writer.background.sweep.clone())
}
