//! One incarnation of a simulated member, from a start to the next exit: the components of crate `member` and the
//! queues between them.

mod job;
pub mod leases;
mod mutations;
mod store_effects;
mod tuning;

use crate::check;
use crate::check::queues::{Bounds, QueueSizes};
use crate::check::raft::Written;
use crate::check::record::{LimitHits, Record};
use crate::mutant::Mutant;
use crate::time::{Micros, TIMING};
use disk::{Disk as _, DiskFile, SimDisk};
use leases::Leases;
use member::Fault;
use member::boot::{self, Opened, ReceivedSnapshots, Start};
use member::chain_driver::ChainDriver;
use member::core::{Apply, Config, Core, Input, Proposal};
use member::hub::{self, Hub, Response, Stop};
use member::ids::{IdGenerator, Index, MemberId, Term};
use member::log::{Identity, Log, LogReader, Release};
use member::store_driver::{Effect, StoreDriver, Sync, SyncRule};
use proto::etcdserverpb::InternalRaftRequest;
use raft::Append;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Weak;
use store::{AppliedEvents, IndexWriter, LeaseChange, Scrub, SweepStep, View};

pub use job::{Done, Job};
pub use mutations::mutate_repair;
pub use tuning::Tuning;

/// A running member.
pub struct Member {
    /// The consensus component.
    pub core: Core,
    log: Log,
    log_reader: LogReader,
    store: StoreDriver,
    /// The watch hub.
    pub hub: Hub,
    /// The lease driver.
    pub leases: Leases,
    disk: SimDisk,
    /// The queue of the write-ahead log.
    pub log_jobs: Vec<Append>,
    /// The log is writing.
    pub log_busy: bool,
    /// The number of appends in a slow write. A fast one also takes those that arrive meanwhile.
    pub log_batch: Option<usize>,
    /// The queue of Store.
    pub store_jobs: VecDeque<Job>,
    /// The store is applying.
    pub store_busy: bool,
    /// Pending syncs of the revision log.
    syncs: VecDeque<Sync>,
    /// A step of a sweep that has begun. Other jobs run before it is finished.
    sweep: Option<SweepStep>,
    /// The disk is syncing for Store.
    pub sync_busy: bool,
    /// A subtick is scheduled.
    pub awaits_subtick: bool,
    /// Core's last deadline for which an event was scheduled.
    pub deadline: Option<Micros>,
    /// The index file that is being written.
    index: Option<IndexWriter>,
    /// The segment that is being scrubbed.
    scrub: Option<Scrub>,
    /// Generates the request ids of this incarnation.
    pub ids: IdGenerator,
    leads: Option<Term>,
    /// The time of the last flush.
    flushed: Micros,
    /// The counters of Store and Hub at the last sample, and the batches applied since.
    limit_hits: LimitHits,
    batches: u64,
    /// The View that clients read.
    published: View,
    before: View,
    /// The tuning at the start of this incarnation.
    pub tuning: Tuning,
    /// For a mutant: appends that are acknowledged but not written.
    unwritten: Vec<Append>,
    /// For a mutant: an effect that is executed after its successor.
    swapped: Option<Effect>,
    /// For a mutant: the View and events withheld from Hub.
    withheld_view: Option<(View, AppliedEvents)>,
    /// The applied index of the last View that the store driver passed to Hub.
    hub_notified: Index,
    /// For a mutant: the changes withheld from the lease driver.
    withheld_leases: Vec<LeaseChange>,
    /// For a mutant: forwarded requests that are not applied yet, each with its term.
    forwarded: BTreeMap<u64, (Term, bytes::Bytes)>,
    /// For a mutant: the delayed response of each stream.
    held: BTreeMap<u64, Response>,
    /// Whether this member corrupts the value of the next put.
    pub corrupts_next: bool,
    /// Snapshots in flight, at most one per peer.
    pub snapshots_in_flight: BTreeMap<MemberId, Weak<Image>>,
    /// The chain driver.
    pub chains: ChainDriver,
    receipts: ReceivedSnapshots,
    /// Whether the end of a doubt about the log's tail has yet to be recorded.
    is_in_doubt: bool,
}

/// The values that differ at each start of a member.
#[derive(Clone, Copy, Debug)]
pub struct Startup {
    /// The time on the member's monotonic clock.
    pub now: Micros,
    /// A random number from which ids are derived.
    pub id_seed: u64,
    /// `--leader-priority`
    pub priority: u32,
}

/// A snapshot in flight.
#[derive(Debug)]
pub struct Image {
    /// The sequence number of the snapshot within the run.
    pub number: u64,
    /// The slot and incarnation of the sender.
    pub sender: (usize, u32),
    /// The data.
    pub content: Content,
}

/// The data of a snapshot.
#[derive(Clone, Debug)]
pub struct Content {
    /// etcd's database file.
    pub bytes: Vec<u8>,
    /// The data in the snapshot message itself.
    pub sidecar: Vec<u8>,
}

impl Content {
    /// The size in bytes.
    pub fn size(&self) -> u64 {
        (self.bytes.len() + self.sidecar.len()) as u64
    }

    /// Stores the data durably as the received snapshot at `index`.
    pub fn store(&self, disk: &SimDisk, index: Index) -> std::io::Result<()> {
        let (part, file) = boot::begin_snapshot(disk, index, 0)?;
        file.write_at(0, &[&self.bytes])?;
        file.sync()?;
        boot::commit_snapshot(disk, &part, index, &self.sidecar)
    }
}

impl Member {
    /// Opens the member on `disk`, or creates it.
    pub fn open(
        disk: SimDisk,
        identity: Identity,
        start: Start,
        seed: u64,
        startup: Startup,
        tuning: Tuning,
    ) -> Result<Member, Fault> {
        let Startup { now, mut id_seed, priority } = startup;
        if tuning.mutant == Some(Mutant::ReusesIncarnation) {
            id_seed = 1;
        }
        let mut core = Config::new(identity.member_id, seed, id_seed, TIMING, tuning.catch_up_entries);
        core.raft.inflight_bytes_max = tuning.in_flight_bytes;
        core.raft.message_bytes_max = tuning.message_bytes.min(tuning.in_flight_bytes);
        core.raft.uncommitted_bytes_max = tuning.uncommitted_bytes;
        core.bounds = tuning.core;
        core.bounds.retained_bytes = match tuning.mutant {
            Some(Mutant::RetainsNothing) => 0,
            Some(Mutant::RetainsWithoutLimit) => u64::MAX,
            _ => tuning.core.retained_bytes,
        };
        core.raft.retain_ticks = match tuning.mutant {
            Some(Mutant::RetainsWithoutProgress) => u32::MAX,
            _ => tuning.retain_ticks.unwrap_or(core.raft.retain_ticks),
        };
        core.priority = priority;
        if tuning.mutant == Some(Mutant::TrustsTornTail) {
            core.torn_tail_timeout = std::time::Duration::ZERO;
        }
        core.checks_changes = tuning.checks_changes;
        core.backlog_bytes_max = match tuning.mutant {
            Some(Mutant::StoreUnbounded) => u64::MAX,
            _ => tuning.backlog_bytes,
        };
        let settings = tuning.store_settings(identity);
        let Opened { core, log, mut store, .. } =
            boot::try_open(&disk, identity, start, core, settings, tuning.log_segment_bytes)?;
        // Space is freed as soon as Store finds the disk full.
        let full_disk = disk.clone();
        store.wait_when_full(Box::new(move |_| {
            full_disk.set_faults(disk::SimFaults { capacity_bytes: None, ..full_disk.faults() });
            true
        }));
        let hub_settings = hub::Settings {
            catch_up_revisions: tuning.slice.0,
            catch_up_bytes: tuning.slice.1,
            // Only large revisions have long responses. Those are read at once, so they cannot be left unread.
            inline_bytes: usize::MAX,
            inline_events: usize::MAX,
            ..hub::Settings::new(2_000, tuning.fragment_bytes)
        };
        let leases = Leases::new(&store.view(), now, tuning.checkpoint_ms, tuning.mutant);
        let committed = core.status().commit;
        let rule = SyncRule { entries: tuning.sync_every, bytes: tuning.sync_bytes };
        Ok(Member {
            is_in_doubt: core.status().doubt == raft::Doubt::Waiting,
            hub: Hub::new(hub_settings, store.view()),
            core,
            log,
            log_reader: LogReader::new(&disk, boot::dirs::LOG),
            leases,
            disk,
            log_jobs: Vec::new(),
            log_busy: false,
            log_batch: None,
            store_jobs: VecDeque::new(),
            store_busy: false,
            syncs: VecDeque::new(),
            sweep: None,
            sync_busy: false,
            awaits_subtick: false,
            deadline: None,
            index: None,
            scrub: None,
            ids: IdGenerator::new(identity.member_id, id_seed),
            leads: None,
            flushed: now,
            limit_hits: LimitHits { frames: store.stats().frames, ..LimitHits::default() },
            batches: 0,
            published: store.view(),
            hub_notified: store.view().applied(),
            before: store.view(),
            tuning,
            unwritten: Vec::new(),
            swapped: None,
            withheld_view: None,
            withheld_leases: Vec::new(),
            forwarded: BTreeMap::new(),
            held: BTreeMap::new(),
            corrupts_next: false,
            snapshots_in_flight: BTreeMap::new(),
            chains: ChainDriver::new(identity.member_id),
            receipts: ReceivedSnapshots::default(),
            store: StoreDriver::new(store, identity.member_id, committed, rule),
        })
    }

    /// Returns the limits on the member's queues.
    pub fn bounds(&self) -> Bounds {
        let Tuning { backlog_bytes, uncommitted_bytes, in_flight_bytes, .. } = self.tuning;
        let retained_bytes = self.tuning.core.retained_bytes as usize;
        Bounds { backlog_bytes: backlog_bytes as usize, uncommitted_bytes, in_flight_bytes, retained_bytes }
    }

    /// Returns the sizes of the queues between the components.
    pub fn queue_sizes(&self) -> QueueSizes {
        let bytes_of = |append: &Append| append.entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        let status = self.core.status();
        let mut waiting = QueueSizes {
            appends: self.log_jobs.len(),
            append_bytes: self.log_jobs.iter().map(bytes_of).sum(),
            held: status.held,
            held_bytes: status.held_bytes,
            ..QueueSizes::default()
        };
        for job in &self.store_jobs {
            if let Job::Apply(Apply::Entries(entries)) = job {
                waiting.entries += entries.len();
                waiting.entry_bytes += entries.iter().map(|entry| entry.data.len()).sum::<usize>();
            }
        }
        waiting
    }

    /// Returns the sizes of Core's and Hub's buffers and of the retained log, which are sampled once per tick.
    pub fn buffer_sizes(&self) -> QueueSizes {
        let status = self.core.raft_status();
        QueueSizes {
            tail_bytes: status.tail_bytes,
            in_flight_bytes: status.peers.values().map(|peer| peer.inflight_bytes).max().unwrap_or(0),
            retained_bytes: self.retained_bytes() as usize,
            watch_bytes: self.hub.stats().most_pending_bytes,
            ..QueueSizes::default()
        }
    }

    /// Returns the limits that were reached since the last call.
    pub fn take_limit_hits(&mut self) -> LimitHits {
        let bounds = self.tuning.core;
        let (frames, slices) = (self.store.store().stats().frames, self.hub.stats().partial_slices);
        let limit_hits = LimitHits {
            tails: u64::from(self.core.raft_status().tail_bytes as u64 > bounds.tail_bytes),
            retained: u64::from(self.retained_bytes() + self.tuning.log_segment_bytes > bounds.retained_bytes),
            frames: (frames - self.limit_hits.frames).saturating_sub(self.batches),
            slices: slices - self.limit_hits.slices,
            ..LimitHits::default()
        };
        (self.limit_hits.frames, self.limit_hits.slices, self.batches) = (frames, slices, 0);
        limit_hits
    }

    /// Whether a batch for Store has reached a limit.
    pub fn is_full_batch(&self, entries: &[store::Entry]) -> bool {
        let bytes = entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        entries.len() >= self.tuning.core.apply_batch || bytes >= self.tuning.core.apply_batch_bytes
    }

    /// Whether the start has used an index file. Call it before anything is applied.
    pub fn has_used_index(&self) -> bool {
        let stats = self.store.store().stats();
        stats.replayed_bytes < stats.size_bytes
    }

    /// The published View.
    pub fn view(&self) -> View {
        self.published.clone()
    }

    /// Store's current View, for the checkers.
    pub fn current_view(&self) -> View {
        self.store.store().view()
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.store.store().applied().0
    }

    /// Whether this member considers itself the leader.
    pub fn leads(&self) -> bool {
        self.leads.is_some()
    }

    /// Records the end of a doubt about the log's tail. As in production, a failure is only retried.
    fn conclude_doubt(&mut self) {
        if self.is_in_doubt {
            let doubt = self.core.status().doubt;
            self.is_in_doubt = doubt == raft::Doubt::Waiting || boot::tail::conclude(&self.disk, doubt).is_err();
        }
    }

    /// Whether this mutant is active.
    pub fn has_mutant(&self, rule: Mutant) -> bool {
        self.tuning.mutant == Some(rule)
    }

    /// Writes the queued appends as one batch.
    pub fn write_log(&mut self, record: &mut Record) -> Result<(), Fault> {
        self.conclude_doubt();
        let count = self.log_batch.take().unwrap_or(self.log_jobs.len());
        let mut batch: Vec<Append> = self.log_jobs.drain(..count).collect();
        let id = self.log.identity().member_id;
        if self.has_mutant(Mutant::AcknowledgesBeforeWriting) {
            let mark = batch.last().map(|last| last.mark);
            std::mem::swap(&mut batch, &mut self.unwritten);
            check::raft::writes(&mut record.raft, id, &batch);
            self.log.append(&batch)?;
            check::raft::wrote(&mut record.raft, id, &batch, Written::All);
            mark.into_iter().for_each(|mark| self.core.step(Input::Appended(mark)));
            return Ok(());
        }
        check::raft::writes(&mut record.raft, id, &batch);
        // The checker sees what Core has requested, so it must find a mutation on the disk.
        let mutated = self.mutate_appends(&batch);
        let written = self.log.append(mutated.as_ref().unwrap_or(&batch));
        if !written.as_ref().is_err_and(|fault| !fault.is_full()) {
            check::raft::wrote(
                &mut record.raft,
                id,
                &batch,
                if written.is_ok() { Written::All } else { Written::Nothing },
            );
        }
        if written.is_ok() && batch.iter().any(|append| append.must_sync) {
            check::raft::is_durable(id, &self.disk);
        }
        match written {
            Ok(mark) => mark.into_iter().for_each(|mark| self.core.step(Input::Appended(mark))),
            Err(fault) if fault.is_full() && self.has_mutant(Mutant::IgnoresFullDisk) => {
                batch.last().into_iter().for_each(|last| self.core.step(Input::Appended(last.mark)));
            }
            Err(fault) if fault.is_full() => {
                // Nothing was written. Retry the batch later.
                batch.append(&mut self.log_jobs);
                self.log_jobs = batch;
            }
            Err(fault) => return Err(fault),
        }
        Ok(())
    }

    /// Shuts down gracefully: writes the queued appends and closes both logs.
    pub fn stop(mut self, record: &mut Record) -> Result<(), Fault> {
        self.write_log(record)?;
        self.store.store_mut().sync()?;
        // A failure to close the log loses no data.
        let _ = self.log.close();
        Ok(())
    }

    /// Releases entries of the log.
    pub fn release_log(&mut self, release: Release) -> Result<(), Fault> {
        while self.log.release(release)? {}
        Ok(())
    }

    /// The size of the segments that only other members need.
    pub fn retained_bytes(&self) -> u64 {
        self.log.retained_bytes()
    }

    /// Reads entries from the log for a member that catches up.
    pub fn read_log(&mut self, fetch: &raft::Fetch) -> Result<Vec<raft::Entry>, Fault> {
        self.log_reader.read(fetch)
    }

    /// Passes a leadership change to Keeper. Returns the term if this member has just become the leader.
    pub fn update_leadership(&mut self, now: Micros) -> Option<Term> {
        let status = self.core.status();
        let leads = status.leader_term();
        if leads == self.leads {
            return None;
        }
        self.leads = leads;
        self.leases.leads(leads, status.lease_extension, &self.store.store().view(), now);
        leads
    }

    /// Creates a snapshot for a peer. Returns its position and data.
    pub fn snapshot(&self) -> Result<(raft::SnapshotMeta, Content), Fault> {
        let view = self.store.store().view();
        let plan = view.image()?;
        let mut image = Vec::new();
        plan.write(&mut |bytes| {
            image.extend_from_slice(bytes);
            Ok(())
        })
        .map_err(|error| Fault::Mismatch(format!("writing to memory failed: {error}")))?;
        let conf_state = boot::raft_conf_state(&view.conf_state());
        let index = view.applied() - u64::from(self.has_mutant(Mutant::SnapshotIndexTooLow));
        let meta = raft::SnapshotMeta { index, term: view.term(), conf_state };
        Ok((meta, Content { bytes: image, sidecar: plan.snapshot_data()? }))
    }

    /// Starts a read round for a renewal.
    pub fn confirm_leadership(&mut self, id: u64, forwarder: Option<raft::Forwarder>) {
        let waits_on = self.has_mutant(Mutant::RenewalWaitsForDisk);
        self.core.step(if waits_on { Input::Read(id) } else { Input::ConfirmLeader(id, forwarder) });
    }

    /// Proposes a request.
    pub fn propose(&mut self, id: u64, request: InternalRaftRequest, only_in: Option<Term>) {
        self.core.step(Input::Propose(Proposal::new(id, request, only_in)));
    }

    /// Records that a snapshot has reached a peer. Returns false if it is not the one in flight.
    pub fn has_arrived(&mut self, to: MemberId, number: u64) -> bool {
        let is_this = |image: &Weak<Image>| image.upgrade().is_none_or(|image| image.number == number);
        if !self.snapshots_in_flight.get(&to).is_some_and(is_this) {
            return false;
        }
        self.snapshots_in_flight.remove(&to);
        true
    }

    /// Returns the peers whose snapshot in flight was lost.
    pub fn lost_snapshots(&mut self) -> Vec<MemberId> {
        let lost: Vec<MemberId> =
            self.snapshots_in_flight.iter().filter(|(_, image)| image.strong_count() == 0).map(|(&to, _)| to).collect();
        self.snapshots_in_flight.retain(|_, image| image.strong_count() > 0);
        lost
    }

    /// Discards a received snapshot.
    pub fn discard_snapshot(&mut self, index: Index) -> std::io::Result<()> {
        self.receipts.discard(&self.disk, index, self.published.applied())
    }

    /// Stores a received snapshot under its final name. After a failure, tries to remove the partial file.
    pub fn receive_snapshot(&mut self, index: Index, image: &Content) -> std::io::Result<()> {
        let (part, file) = boot::begin_snapshot(&self.disk, index, 0)?;
        let stored = self.store_snapshot(index, image, &part, &*file);
        if stored.is_err() {
            let _ = self.disk.remove(&part);
        }
        stored
    }

    fn store_snapshot(
        &mut self,
        index: Index,
        image: &Content,
        part: &str,
        file: &dyn DiskFile,
    ) -> std::io::Result<()> {
        for (number, chunk) in image.bytes.chunks(4_096).enumerate() {
            file.write_at(number as u64 * 4_096, &[chunk])?;
        }
        if !self.has_mutant(Mutant::SnapshotUnsynced) {
            file.sync()?;
        }
        boot::check_image(&self.disk, part, &image.sidecar).map_err(std::io::Error::other)?;
        self.receipts.add(&self.disk, part, index, &image.sidecar)
    }

    /// Takes Hub's ready responses. A long one becomes its messages, which have their events and keep `long`.
    pub fn take_responses(&mut self) -> Result<Vec<(u64, Response)>, Fault> {
        let mut ready = Vec::new();
        let mut out = Vec::new();
        self.hub.take(&mut ready);
        let mut sources = self.hub.take_sources().into_iter();

        for (stream, response) in ready {
            let Some(mut long) = response.long.clone() else {
                out.push((stream, response));
                continue;
            };

            let view = sources.next().expect("each long response has a source").view;
            let mut events = Vec::new();
            let mut stop = Stop::Piece;
            while stop != Stop::End {
                stop = long.read(&view, usize::MAX, |event| events.push(event))?;
                if stop != Stop::Piece {
                    let events = std::mem::take(&mut events);
                    let fragment = stop == Stop::Fragment;
                    out.push((stream, Response { events, fragment, ..response.clone() }));
                }
            }
        }
        Ok(self.mutate_responses(out))
    }
}
