//! Starts a member: in a new cluster, by joining an existing one, or from its two logs.
//!
//! Startup is the only place that compares the write-ahead log with the store. An entry is durable in the log before
//! Store applies it, and durable in Store before the log releases it. On a healthy disk `log base ≤ store applied ≤ log
//! end` therefore holds. The exception is a snapshot that is being installed; its file is then still on disk.

pub(crate) mod archive;
mod before_snapshot;
pub(crate) mod force_new;
mod older_copy;
mod open_error;
pub mod progress;
pub(crate) mod received;
pub mod removal;
pub mod repair;
mod repaired_copy;
pub(crate) mod restore;
pub mod rollback;
pub mod tail;

use crate::core::{self, Core};
use crate::ids::{Index, MemberId, Term};
use crate::log::{Identity, Log, Recovered, Unopened};
use crate::{Fault, files, history, limits};
use bytes::Bytes;
use disk::Disk;
use raft::{
    Append, AppendMark, ChangeKind, ConfChange, ConfState, Entry, EntryKind, HardState, Restored, SnapshotMeta,
};
use received::{open_snapshot, read_sidecar, sweep_snapshots};
use store::{Roster, Store};

pub use crate::dirs;
pub use before_snapshot::{Kept, Keys, keep_before_snapshot, record_keys};
pub use open_error::OpenError;
pub use received::{ReceivedSnapshots, begin_snapshot, check_image, commit_snapshot, sidecar_path, snapshot_path};
pub use repair::repair;
pub use repaired_copy::RepairedCopy;
pub use restore::restore;

/// How a member starts.
#[derive(Clone, Debug)]
pub enum Start {
    /// Create a cluster. Holds the configuration entries that all initial members write, ordered by member id (encoded
    /// `raftpb.ConfChange`).
    New(Vec<Bytes>),
    /// Join an existing cluster. The leader sends the data.
    Join,
    /// Keep the existing data and remove all other members (`--force-new-cluster`).
    ForceNewCluster,
}

/// A member ready to run.
pub struct Opened {
    /// The consensus state.
    pub core: Core,
    /// The write-ahead log.
    pub log: Log,
    /// The replicated state.
    pub store: Store,
    /// The member and cluster that the data belongs to.
    pub identity: Identity,
    /// What the write-ahead log shows about the member's history.
    pub history: history::AtStart,
    /// The file and offset at which a torn tail of the log was truncated.
    pub torn_tail: Option<(String, u64)>,
    /// A description of acknowledged writes that this start may have lost, and that no peer will bring back.
    pub possible_loss: Option<String>,
    /// A description of the loss, if the log lacks entries that this member has applied. The start was forced, the
    /// entries were not synced or have changed no data, or peers may have them.
    pub lost_log_end: Option<String>,
    /// A description of the damage, if the revision log has lost an end that was durable. The write-ahead log has
    /// those entries, and they are applied again.
    pub lost_store_end: Option<String>,
    /// Whether an entry after the recovered commit index restricts access. It may have been applied before a crash.
    /// A possible [removal] of this member counts too.
    pub has_unconfirmed_restriction: bool,
}

/// Returns the identity of the member on this disk, if any. Changes nothing.
///
/// # Errors
/// If the log cannot be read.
pub fn identity(disk: &dyn Disk) -> Result<Option<Identity>, Fault> {
    if files::exists(disk, dirs::SETTING_ASIDE)? { Ok(None) } else { Log::identity_in(disk, dirs::LOG) }
}

/// The members according to the two logs.
pub struct Rosters {
    /// After the last entry that is known to be committed.
    pub committed: Roster,
    /// After all entries. A crash can lose the knowledge that they are committed too.
    pub newest: Roster,
}

/// Finds the members. This recovers both logs, so pass an [`Overlay`](disk::Overlay) to change nothing.
///
/// # Errors
/// If a log is missing or cannot be read.
pub fn rosters(disk: &dyn Disk, settings: store::Settings) -> Result<Rosters, Fault> {
    let (_, Recovered { entries, hard_state, .. }) = Log::open(disk, dirs::LOG, 0)?;
    let mut store = Store::open(disk, dirs::STORE, settings)?;
    force_new::foresee(&mut store, &entries);

    let committed = &entries[..entries.partition_point(|entry| entry.index <= hard_state.commit)];
    Ok(Rosters {
        committed: force_new::store_roster_after(&store, committed),
        newest: force_new::store_roster_after(&store, &entries),
    })
}

/// Records whether the last start had `--force-new-cluster`.
///
/// # Errors
/// If a disk operation fails.
pub fn record_forced(disk: &dyn Disk, is_forced: bool) -> Result<(), Fault> {
    files::mark(disk, dirs::FORCED, is_forced)
}

/// Removes the marker of restored data. It must be gone before any peer can see this member run.
///
/// # Errors
/// If a disk operation fails.
pub fn use_restore(disk: &dyn Disk) -> Result<(), Fault> {
    files::mark(disk, dirs::RESTORED, false)
}

/// Opens the data on `disk`, or creates it. Existing data overrides `identity` and `start`, except for
/// [`Start::ForceNewCluster`].
///
/// # Errors
/// If a disk operation fails, a log is corrupt, the two logs are inconsistent, or the member was rolled back.
pub fn open(
    disk: &dyn Disk,
    identity: Identity,
    start: Start,
    core: core::Config,
    store: store::Settings,
) -> Result<Opened, Fault> {
    Ok(try_open(disk, identity, start, core, store, limits::LOG_SEGMENT_BYTES)?)
}

/// Like [`open`], with a segment size for the write-ahead log, and an error that tells lost logs from damaged ones.
///
/// # Errors
/// As [`open`].
pub fn try_open(
    disk: &dyn Disk,
    identity: Identity,
    start: Start,
    core: core::Config,
    store: store::Settings,
    log_segment_bytes: u64,
) -> Result<Opened, OpenError> {
    let is_forced = matches!(start, Start::ForceNewCluster);

    if files::exists(disk, dirs::SETTING_ASIDE)? {
        repair::set_aside(disk)?;
    }
    repair::check_complete(disk)?;
    repair::aside::sync_markers(disk)?;

    let mut lost_log_end = progress::check_logs_exist(disk, identity, matches!(start, Start::Join))?;
    create_missing_logs(disk, identity, &store, log_segment_bytes)?;

    // Both logs are checked before the write-ahead log is resumed. A refused start must keep a torn tail, which shows a
    // salvage that the end of the log may be lost.
    let unopened = Log::read(disk, dirs::LOG)?;
    if !is_forced {
        rollback::check(disk, &unopened.recovered)?;
        let recovered = &unopened.recovered;
        lost_log_end = lost_log_end.or(older_copy::check(disk, recovered, || data_hash(disk, recovered, &store))?);
        tail::check(disk, &unopened.recovered, tail::OnlyVoter::IfRecorded)?;
    }

    let mut store = Store::open(disk, dirs::STORE, store)?;
    check(disk, &store, &unopened.recovered)?;
    let saved = history::saved::read_for(disk, store.view().lineage(), &unopened.recovered.entries);
    store.continue_lineage(saved.as_ref());
    let lost_store_end = lost_store_end(disk, &store, &unopened)?;

    let roster = force_new::store_roster_after(&store, &unopened.recovered.entries);
    let is_only_voter = progress::is_only_voter(&roster, unopened.recovered.identity.member_id);
    let tail = tail::Tail::examine(disk, &unopened, is_only_voter, is_forced)?;

    let was_closed = unopened.is_closed();
    tail.before_resume(disk)?;
    let (mut log, mut recovered) = Log::resume(disk, dirs::LOG, unopened, log_segment_bytes)?;
    progress::raise_commit(disk, &mut recovered)?;
    let forces_doubt = is_forced && !is_only_voter && tail::is_in_doubt(disk)?;
    let doubt = tail.after_resume(disk, &mut log)?;

    let (last, _) = recovered.end();
    let mut possible_loss = if (is_only_voter || is_forced) && tail.is_cut(&log)? {
        Some(format!("{} was cut after index {last}", dirs::LOG))
    } else {
        forces_doubt.then(|| format!("{} may have lost entries after index {last}", dirs::LOG))
    };

    if is_blank(&recovered)
        && let Start::New(changes) = start
    {
        bootstrap(&mut log, &mut recovered, changes)?;
    }

    // A crash has interrupted the installation of a snapshot.
    if recovered.base.0 > store.applied().0 {
        possible_loss = keep_before_snapshot(disk, &store.view(), recovered.base.0)?.loss().or(possible_loss);
    }
    install_pending(disk, &mut store, &recovered)?;
    force_new::foresee(&mut store, &recovered.entries);

    if is_forced {
        repair::aside::keep_all(disk)?;
        force_new::make_sole_member(&mut log, &mut store, &mut recovered)?;
        history::unconfirmed::confirm(disk)?;
    }

    // These records stop being true as soon as the member acknowledges anything.
    rollback::clear(disk)?;
    files::remove(disk, dirs::STOPPED)?;
    if was_closed {
        // The store may be written before the log is, and a crash can then tear it like any other.
        log.repeat_hard_state()?;
    }
    files::remove(disk, dirs::REJOINING)?;
    // Any remaining snapshot files are incomplete or were never accepted.
    sweep_snapshots(disk, Index::MAX)?;

    let mut core = Core::new(core, restored(&store, &recovered));
    if let Some(doubt) = doubt {
        core.doubt_tail(doubt.torn, doubt.waited);
    }

    let commit = core.status().commit;
    let history = history_at_start(disk, &store, &recovered, commit)?;
    let has_unconfirmed_restriction = has_unconfirmed_restriction(disk, &recovered, commit)?;
    repair::aside::prune(disk, &history.committed);

    Ok(Opened {
        core,
        log,
        store,
        identity: recovered.identity,
        history,
        torn_tail: recovered.torn_tail,
        possible_loss,
        lost_log_end: lost_log_end.or(tail.loss),
        lost_store_end,
        has_unconfirmed_restriction,
    })
}

/// Creates both logs of a member that has none. Fails if only the revision log is missing.
fn create_missing_logs(
    disk: &dyn Disk,
    identity: Identity,
    settings: &store::Settings,
    log_segment_bytes: u64,
) -> Result<(), Fault> {
    match (Log::exists(disk, dirs::LOG)?, Store::exists(disk, dirs::STORE)?) {
        (true, true) => return Ok(()),
        (true, false) => {
            let what = format!(
                "there is a write-ahead log in {}, but no revision log in {}: put it back if it was moved",
                dirs::LOG,
                dirs::STORE
            );
            return Err(Fault::incomplete(dirs::STORE, what));
        }
        (false, true) => {}
        (false, false) => {
            tail::forget(disk)?;
            history::saved::forget(disk)?;
        }
    }

    // The store comes first, because a log without a store is refused.
    create_store(disk, settings)?;
    rollback::clear(disk)?;
    Log::create(disk, dirs::LOG, identity, log_segment_bytes).map(drop)
}

fn history_at_start(disk: &dyn Disk, store: &Store, log: &Recovered, commit: Index) -> Result<history::AtStart, Fault> {
    Ok(history::AtStart {
        committed: history::committed(store.view().lineage(), &log.entries, commit),
        has_request: history::has_request(&log.entries),
        is_restore: history::begins_with_restore(log.base.0, log.end().1),
        is_confirmed: !files::exists(disk, dirs::FIRST_START)? && !files::exists(disk, dirs::UNCONFIRMED)?,
    })
}

/// See [`Opened::has_unconfirmed_restriction`].
fn has_unconfirmed_restriction(disk: &dyn Disk, log: &Recovered, commit: Index) -> Result<bool, Fault> {
    let unconfirmed = &log.entries[log.entries.partition_point(|entry| entry.index <= commit)..];

    Ok(removal::is_possible(disk, log.identity.member_id, unconfirmed)?
        || unconfirmed.iter().any(|entry| entry.kind == EntryKind::Normal && store::may_restrict_access(&entry.data)))
}

/// An orderly stop syncs the store before it closes the log, so a store that is torn or behind after one has lost durable
/// data.
fn lost_store_end(disk: &dyn Disk, store: &Store, log: &Unopened) -> Result<Option<String>, Fault> {
    let (applied, _) = store.applied();
    let is_lost = match repair::stop::of(disk, &log.recovered)? {
        // A forced start accepts a log that ends before the stop. That is a loss, and no repair.
        Some(stop) => applied < stop.applied.0 && stop.applied.0 <= log.recovered.end().0,
        None => log.is_closed() && store.stats().torn_bytes > 0,
    };
    Ok(is_lost.then(|| format!("the end of {} after index {applied} was lost since an orderly stop", dirs::STORE)))
}

/// Installs a received snapshot and removes its files, and older ones.
///
/// # Errors
/// If the file is missing or not a snapshot, or a disk operation fails.
pub fn install(disk: &dyn Disk, store: &mut Store, meta: &SnapshotMeta) -> Result<(), Fault> {
    let image = open_snapshot(disk, meta.index)?;
    let sidecar = read_sidecar(disk, meta.index)?;
    let has_marks = store::snapshot::lineage(&sidecar).is_some_and(|sent| sent.has_marks());
    let saved = if has_marks { history::saved::read(disk) } else { history::saved::keep_origin(disk)? };
    store.install_with(&image, meta.index, meta.term, store_conf_state(&meta.conf_state), &sidecar)?;
    store.continue_lineage(saved.as_ref());

    // An open file would keep its space.
    drop(image);
    sweep_snapshots(disk, meta.index)
}

/// Creates an empty store for a member without a log. Fails if the store has data, which a fresh start would wipe.
fn create_store(disk: &dyn Disk, settings: &store::Settings) -> Result<(), Fault> {
    if !Store::exists(disk, dirs::STORE)? {
        Store::create(disk, dirs::STORE, settings.clone())?;
        return Ok(());
    }
    // An empty store means that the process exited between creating the store and the log.
    match Store::open(disk, dirs::STORE, settings.clone())?.applied() {
        (Index(0), _) => Ok(()),
        (applied, _) => Err(Fault::incomplete(
            dirs::LOG,
            format!(
                "{} has applied index {applied}, but there is no write-ahead log in {}: \
                 put it back if it was moved",
                dirs::STORE,
                dirs::LOG
            ),
        )),
    }
}

/// Whether the log is still empty, because it is new or the process exited before writing the first entries.
fn is_blank(recovered: &Recovered) -> bool {
    recovered.entries.is_empty()
        && recovered.base == (Index(0), Term(0))
        && recovered.hard_state == HardState::default()
}

/// Writes the first entries of a new cluster. They are committed in term 1 without an election, because all initial
/// members write the same ones.
fn bootstrap(log: &mut Log, recovered: &mut Recovered, changes: Vec<Bytes>) -> Result<(), Fault> {
    let entries: Vec<Entry> = changes
        .into_iter()
        .zip(1..)
        .map(|(data, index)| Entry { kind: EntryKind::ConfChange, term: Term(1), index: Index(index), data })
        .collect();
    let hard_state = HardState { term: Term(1), vote: MemberId::NONE, commit: Index(entries.len() as u64) };
    let append = Append {
        mark: AppendMark::default(),
        entries: entries.clone(),
        hard_state: Some(hard_state),
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    };
    log.append(&[append])?;
    recovered.entries = entries;
    recovered.hard_state = hard_state;
    Ok(())
}

/// The hash of the data after all entries of `log`, which the only member is going to commit. Changes nothing.
fn data_hash(disk: &dyn Disk, log: &Recovered, settings: &store::Settings) -> Result<u64, Fault> {
    let overlay = disk::Overlay::new(disk);
    let mut store = Store::open(&overlay, dirs::STORE, settings.clone())?;

    check(&overlay, &store, log)?;
    install_pending(&overlay, &mut store, log)?;
    force_new::foresee(&mut store, &log.entries);
    force_new::apply(&mut store, &log.entries)?;
    Ok(store.view().data_hash())
}

/// Installs a snapshot that the log recorded but Store did not install before a crash.
pub(crate) fn install_pending(disk: &dyn Disk, store: &mut Store, recovered: &Recovered) -> Result<(), Fault> {
    let (index, term) = recovered.base;
    let (applied, _) = store.applied();
    if index > applied {
        // The log records only the position. The configuration is in the image.
        let conf_state = store::snapshot::conf_state(&open_snapshot(disk, index)?, &read_sidecar(disk, index)?)?;
        let conf_state = raft_conf_state(&conf_state);
        if conf_state.voters.is_empty() {
            let path = snapshot_path(index);
            return Err(Fault::incomplete(&path, format!("{path} lists no voters")));
        }
        install(disk, store, &SnapshotMeta { index, term, conf_state })?;
    } else {
        sweep_snapshots(disk, applied)?;
    }
    Ok(())
}

/// Checks that the write-ahead log continues the store, or a snapshot that is pending. Changes nothing.
pub(crate) fn check(disk: &dyn Disk, store: &Store, recovered: &Recovered) -> Result<(), Fault> {
    let (base, _) = recovered.base;
    let (last, _) = recovered.end();

    if store.applied().0 < base {
        open_snapshot(disk, base)?;
    } else if history::of_log(recovered.base, &recovered.entries, recovered.hard_state.commit)
        .is_apart_from(store.view().lineage())
    {
        let what = format!(
            "{} and {} have different histories: one of them comes from another cluster, or from before a restore. \
             Put this member's own files back",
            dirs::STORE,
            dirs::LOG
        );
        return Err(Fault::incomplete(disk::parent(dirs::LOG), what));
    }

    let (applied, term) = store.applied().max(recovered.base);
    if applied > last {
        let what = format!(
            "the revision log has applied index {applied}, but the write-ahead log holds {base} to {last}: \
             they come from different members or different times"
        );
        return Err(Fault::incomplete(disk::parent(dirs::LOG), what));
    }
    if let Some(entry) = recovered.entries[..(applied - base) as usize].last().filter(|entry| entry.term != term) {
        let what = format!(
            "entry {applied} has term {term} in the revision log, but {} in the write-ahead log: \
             they come from different members or different times",
            entry.term
        );
        return Err(Fault::incomplete(disk::parent(dirs::LOG), what));
    }

    let commit = recovered.hard_state.commit;
    if commit > last {
        let what = format!(
            "the write-ahead log ends at index {last}, but index {commit} was committed: \
             its end is missing"
        );
        return Err(Fault::incomplete(dirs::LOG, what));
    }
    Ok(())
}

fn restored(store: &Store, recovered: &Recovered) -> Restored {
    let (index, term) = recovered.base;
    let (applied, _) = store.applied();
    assert_eq!(store.durable(), applied, "Core lets the log release the entries that were applied before its start");
    let mut hard_state = recovered.hard_state;
    // An update that changes only the commit index is not always synced, but every applied entry was committed.
    hard_state.commit = hard_state.commit.max(applied);
    let conf_state = raft_conf_state(&store.view().conf_state());
    Restored {
        hard_state,
        snapshot: SnapshotMeta { index, term, conf_state },
        entries: recovered.entries.clone(),
        applied,
    }
}

/// Converts raft's configuration to Store's type.
pub fn store_conf_state(from: &ConfState) -> proto::raftpb::ConfState {
    let numbers = |ids: &[MemberId]| ids.iter().map(|id| id.0).collect();
    proto::raftpb::ConfState {
        voters: numbers(&from.voters),
        learners: numbers(&from.learners),
        voters_outgoing: numbers(&from.voters_outgoing),
        learners_next: numbers(&from.learners_next),
        auto_leave: from.auto_leave,
    }
}

/// Converts Store's configuration to raft's type.
pub fn raft_conf_state(from: &proto::raftpb::ConfState) -> ConfState {
    let ids = |numbers: &[u64]| numbers.iter().copied().map(MemberId).collect();
    ConfState {
        voters: ids(&from.voters),
        learners: ids(&from.learners),
        voters_outgoing: ids(&from.voters_outgoing),
        learners_next: ids(&from.learners_next),
        auto_leave: from.auto_leave,
    }
}

/// Converts a roster change for raft. Every configuration entry yields a change; a rejected one yields the empty
/// change.
pub fn raft_change(change: &store::RosterChange) -> Option<ConfChange> {
    let store::ClusterChange::Configuration(accepted) = &change.change else { return None };
    Some(match accepted {
        None => ConfChange::refused(),
        Some(change) => ConfChange::simple(
            match change.kind {
                store::ChangeKind::AddVoter => ChangeKind::AddVoter,
                store::ChangeKind::Remove => ChangeKind::Remove,
                store::ChangeKind::Update => ChangeKind::Update,
                store::ChangeKind::AddLearner => ChangeKind::AddLearner,
            },
            change.id,
        ),
    })
}
