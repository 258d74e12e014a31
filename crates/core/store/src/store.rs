//! The one owner of the replicated state.
//!
//! A store consists of the in-memory state and the revision log. Opening rebuilds the state from the log, applying
//! advances both, and installing a snapshot replaces both. Nothing else changes the replicated state.

use std::fmt;
use std::sync::Arc;

use disk::segment::BODY_BYTES_MAX;
use disk::{Disk, DiskFile};
use proto::raftpb::ConfState;

use crate::chain::{self, Chain, Link};
use crate::compact::{FinishedCompaction, Reclaimer, SweepStep};
use crate::entry::Entry;
use crate::fault::{Fault, WaitForSpace};
use crate::ids::{Index, Term};
use crate::settings::Settings;
use crate::snapshot;
use crate::state::State;
use crate::stats::Stats;
use crate::storage::{self, BlockedSweep, IndexWriter, Installer, Layout, Opened, Writer};
use crate::view::View;

/// The maximum overhead of a cheap entry in the revision log.
const CHEAP_FRAME_BYTES: u64 = 256;

/// The replicated state and its revision log.
pub struct Store {
    pub(crate) settings: Settings,
    pub(crate) writer: Writer,
    pub(crate) state: State,
    pub(crate) stats: Stats,
    pub(crate) reclaimer: Reclaimer,
}

impl Store {
    /// Whether there is a store in the directory.
    pub fn exists(disk: &dyn Disk, dir: &str) -> Result<bool, Fault> {
        storage::exists(disk, dir)
    }

    /// Creates an empty store at revision 1, with no entry applied. It is durable when this returns.
    pub fn create(disk: &dyn Disk, dir: &str, settings: Settings) -> Result<Store, Fault> {
        let mut state = State::new();
        state.chain = Chain::of(&state.roster, &state.alarms, chain::GENESIS, 0, 0);
        let writer = Writer::create(layout(disk, dir, &settings), &state)?;
        Ok(Store::new(settings, writer, state))
    }

    /// Opens the store in a directory. A tail torn by a crash is truncated. The store is then at an earlier entry, but
    /// never before the last one that [`Store::sync`] returned.
    pub fn open(disk: &dyn Disk, dir: &str, settings: Settings) -> Result<Store, Fault> {
        let Opened { writer, mut state, replayed_bytes, is_index_discarded, torn_bytes } =
            storage::open(layout(disk, dir, &settings), settings.reads_index)?;
        state.sample_link();
        let stats = Stats { replayed_bytes, is_index_discarded, torn_bytes, ..Stats::default() };
        Ok(Store { stats, ..Store::new(settings, writer, state) })
    }

    fn new(settings: Settings, writer: Writer, state: State) -> Store {
        let reclaimer = Reclaimer::new(state.compacted);
        Store { settings, writer, state, stats: Stats::default(), reclaimer }
    }

    /// See [`Lineage::continuing`](crate::Lineage::continuing). The result is stored with the next change of the roster.
    pub fn continue_lineage(&mut self, saved: Option<&crate::Lineage>) {
        self.state.lineage = self.state.lineage.clone().continuing(saved);
    }

    /// Sets the function to call while the disk is full. Applying resumes when there is free space. Without such a
    /// function, a full disk is a fault.
    pub fn wait_when_full(&mut self, wait: WaitForSpace) {
        self.writer.on_full.wait = Some(wait);
    }

    /// Writes the staged frames without syncing. No request waits for this, because the write-ahead log keeps all
    /// entries after [`Store::durable`].
    pub fn flush(&mut self) -> Result<(), Fault> {
        self.writer.flush()
    }

    /// Whether applying these entries does no disk I/O and takes no longer than a few puts.
    pub fn is_cheap(&self, entries: &[Entry]) -> bool {
        crate::cheap::are_cheap(&self.state, entries)
            && !self.state.keys.has_backlog()
            && !self.writer.wants_rotation(&self.state)
            && !self
                .writer
                .exceeds_staging_limit(entries.iter().map(|entry| entry.data.len() as u64 + CHEAP_FRAME_BYTES).sum())
    }

    /// Makes all applied entries durable. Returns the last one.
    pub fn sync(&mut self) -> Result<Index, Fault> {
        self.writer.sync()
    }

    /// Prepares a sync on another thread, so that applying need not wait. Returns the file to sync, the last entry that
    /// the sync makes durable, and the length to pass to [`Store::record_synced`]. Older files are already durable.
    pub fn begin_sync(&mut self) -> Result<(Arc<dyn DiskFile>, Index, u64), Fault> {
        self.writer.begin_sync()
    }

    /// Records a completed sync, given the values from [`Store::begin_sync`].
    pub fn record_synced(&mut self, file: &Arc<dyn DiskFile>, index: Index, len: u64) {
        self.writer.record_synced(file, index, len);
    }

    /// The last entry known durable.
    pub fn durable(&self) -> Index {
        self.writer.durable()
    }

    /// The last entry applied, and its term.
    pub fn applied(&self) -> (Index, Term) {
        (self.state.applied, self.state.term)
    }

    /// An immutable view of the current state.
    pub fn view(&self) -> View {
        View::new(
            self.state.clone(),
            self.writer.log().clone(),
            self.writer.background.hashes.clone(),
            &self.settings,
            self.writer.size_bytes(),
            self.writer.size_in_use_bytes(),
        )
    }

    /// Replaces all state with the image of a snapshot taken at `index` and `term` (a bbolt database, as etcd sends
    /// it). Durable when this returns. A [`Fault::Image`] leaves the store unchanged.
    pub fn install(
        &mut self,
        image: &dyn bolt::ReadAt,
        index: Index,
        term: Term,
        conf_state: ConfState,
    ) -> Result<(), Fault> {
        self.install_with(image, index, term, conf_state, &[])
    }

    /// [`Store::install`] with the v2 store that was sent with the image. etcd 3.5 keeps the true membership
    /// there.
    pub fn install_with(
        &mut self,
        image: &dyn bolt::ReadAt,
        index: Index,
        term: Term,
        conf_state: ConfState,
        snapshot_data: &[u8],
    ) -> Result<(), Fault> {
        let reader = snapshot::Reader::open(image)?;
        self.replace(reader, |metadata, sum| {
            let state = snapshot::state(metadata, index, term, Some(conf_state), snapshot_data);
            let chain = snapshot::chain(&state, sum, snapshot_data)?;
            Ok((state, chain))
        })
    }

    /// Replaces everything with the rows of an image and the state that `build_state` returns. `build_state` gets the
    /// image's metadata and the hash chain contribution of its rows. If it fails, the store is unchanged.
    pub(crate) fn replace(
        &mut self,
        reader: snapshot::Reader<'_>,
        build_state: impl FnOnce(snapshot::Metadata, u64) -> Result<(State, Chain), Fault>,
    ) -> Result<(), Fault> {
        self.writer.abort_background();
        let mut installer = Installer::new(&self.writer)?;
        let read = reader.rows(|row| installer.row(&row));
        let (state, chain) = match read.and_then(|metadata| build_state(metadata, installer.sum())) {
            Ok(built) => built,
            Err(fault) => {
                installer.abort();
                return Err(fault);
            }
        };
        self.reclaimer = Reclaimer::new(state.compacted);
        let (mut writer, state) = installer.finish(state, chain, &self.writer)?;
        // Move the policy only after success, so that it survives an installation that ran out of space.
        writer.on_full = std::mem::take(&mut self.writer.on_full);
        writer.background = std::mem::take(&mut self.writer.background).after_install();
        (self.writer, self.state) = (writer, state);
        self.state.sample_link();
        Ok(())
    }

    /// Adopts a peer's hash chain, given its base and its link after `index`. Returns false and changes nothing if
    /// there is no local sample for `index`, or if the non-key state differs.
    pub fn adopt_chain(&mut self, base: u64, index: Index, remote: Link) -> bool {
        self.state.chain.adopt(base, index, remote)
    }

    /// Reclaims space of compacted records on this thread, reading about `budget_bytes`. Returns the number of
    /// bytes freed. Existing views are not affected.
    ///
    /// Live records are copied before their segments are removed. A rewrite starts only if it fits on the disk, and is
    /// aborted if it still runs out of space.
    pub fn sweep(&mut self, mut budget_bytes: u64) -> Result<u64, Fault> {
        let mut freed_bytes = 0;
        while budget_bytes > 0 {
            let mut step = self.begin_sweep()?;
            budget_bytes = step.run(budget_bytes);
            freed_bytes += self.finish_sweep(step)?;
        }
        Ok(freed_bytes)
    }

    /// Begins a step of [`Store::sweep`]. The earlier step must be finished. The store may be used while the step runs.
    pub fn begin_sweep(&mut self) -> Result<SweepStep, Fault> {
        self.reclaimer.begin(&mut self.writer, &self.state)
    }

    /// Finishes a step, after [`SweepStep::run`].
    pub fn finish_sweep(&mut self, step: SweepStep) -> Result<u64, Fault> {
        self.reclaimer.finish(step, &mut self.writer, &mut self.state, &mut self.stats)
    }

    /// Whether [`Store::sweep`] can make progress. Call it after a compaction, after each step, and periodically,
    /// because it is false while the disk lacks free space.
    pub fn wants_sweep(&self) -> bool {
        self.reclaimer.wants_sweep(&self.writer, &self.state)
    }

    /// Starts a new index file if one is due, and makes all applied entries durable for it. Call it periodically. The
    /// writer needs nothing from the store, so any thread can run it. Drop an earlier one first.
    pub fn begin_index(&mut self) -> Result<Option<IndexWriter>, Fault> {
        IndexWriter::begin(&mut self.writer, &self.state)
    }

    /// The compacted revision, or -1 if there is none.
    pub fn compacted(&self) -> i64 {
        self.state.compacted
    }

    /// The result of the compaction to `revision`, once [`Store::sweep`] has found all its records and computed its
    /// hash. Their files are rewritten after that.
    pub fn finished_compaction(&self, revision: i64) -> Option<FinishedCompaction> {
        self.reclaimer.finished(&self.writer, revision)
    }

    /// Makes [`Store::sweep`] also rewrite the active segment and mostly live ones, until none is left.
    pub fn begin_defragmentation(&mut self) {
        self.writer.background.is_defragmenting = true;
        self.writer.background.may_seal = true;
    }

    /// Whether a defragmentation is unfinished.
    pub fn is_defragmenting(&self) -> bool {
        self.writer.background.is_defragmenting
    }

    /// The space that [`Store::sweep`] cannot reclaim because the disk is too full for a rewrite.
    pub fn blocked_sweep(&self) -> Option<BlockedSweep> {
        if self.wants_sweep() { None } else { storage::blocked(&self.writer) }
    }

    /// The counters and current sizes.
    pub fn stats(&self) -> Stats {
        let size_bytes = self.writer.size_bytes();
        Stats {
            keys: self.state.keys.len() as u64,
            live_keys: self.state.keys.live() as u64,
            leases: self.state.leases.len() as u64,
            segments: self.writer.log().segments() as u64,
            size_bytes,
            size_in_use_bytes: self.writer.size_in_use_bytes(),
            sweeps_aborted: self.writer.background.aborted_sweeps,
            keys_memory_bytes: self.state.keys.memory_bytes() as u64,
            ..self.stats
        }
    }

    /// The settings it was opened with.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let State { applied, term, revision, compacted, .. } = self.state;
        write!(formatter, "Store {{ applied: {applied}, term: {term}, revision: {revision}, compacted: {compacted} }}")
    }
}

fn layout(disk: &dyn Disk, dir: &str, settings: &Settings) -> Layout {
    assert!(
        settings.frame_bytes as u64 <= BODY_BYTES_MAX / 2,
        "a frame that is not full must have space for one more item"
    );
    let Settings { segment_bytes, frame_bytes, resident_bytes, sweep_reserve_bytes, .. } = *settings;
    Layout { disk: disk.shared(), dir: dir.to_owned(), segment_bytes, frame_bytes, resident_bytes, sweep_reserve_bytes }
}
