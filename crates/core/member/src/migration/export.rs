//! Exports the data directory of a member to etcd's format.
//!
//! | step | Quorate, if it is started now | etcd | the next export |
//! |---|---|---|---|
//! | [`stage`] writes etcd's files under temporary names | runs | exits | starts again |
//! | [`commit`] renames the database to `db.exported` | exits | exits | continues |
//! | [`finish`] renames the other files, archives Quorate's, and removes the guard | exits | exits | continues |
//! | the database gets its name | imports | runs | has nothing to do |
//!
//! etcd gets one snapshot at the commit index, and the entries after it.

use super::layout::{DATABASE, EXPORTED_DATABASE, WAL};
use super::progress::{Meter, Metered, Progress};
use super::wal::{self, Record};
use super::{guard, snap, source};
use crate::Fault;
use crate::boot::archive::Archive;
use crate::boot::progress::is_only_voter;
use crate::boot::tail::OnlyVoter;
use crate::boot::{self, RepairedCopy, dirs, force_new};
use crate::files::{self, at, exists};
use crate::history::saved;
use crate::ids::{Index, MemberId};
use crate::log::{Identity, Recovered};
use disk::{Disk, Overlay};
use proto::walpb;
use raft::{Entry, HardState};
use store::snapshot::WriteError;
use store::{ImagePlan, Settings, Store, View};

/// The name of the directory for Quorate's files.
pub const ARCHIVE: &str = "before-export";
/// The suffix of the snapshot file and the log until they are committed.
const STAGED: &str = ".staged";
/// The database until it is committed.
const STAGED_DATABASE: &str = "member/snap/db.staged";

/// What [`stage`] has written.
pub struct Staged {
    /// The member and its cluster.
    pub identity: Identity,
    /// The state in the database.
    pub view: View,
    /// The term, the vote and the commit index.
    pub hard_state: HardState,
    /// The number of entries after the database.
    pub tail: usize,
    /// Damage in the member's files that did not affect the result.
    pub damage: Option<String>,
    /// A description of the loss, if its files may lack acknowledged entries that a start would not wait for either.
    pub loss: Option<String>,
}

/// Writes and verifies etcd's files under temporary names.
///
/// # Errors
/// If a disk operation fails, the data is damaged, or the member is not part of a cluster. The member can still run.
pub fn stage(disk: &dyn Disk, report: &dyn Fn(Progress)) -> Result<Staged, Fault> {
    let mut damage = None;
    let (store, recovered, would_doubt) = open(disk).or_else(|fault| {
        let RepairedCopy { store, recovered, cause, would_doubt } = repair(disk, &fault)?.ok_or(fault)?;
        damage = Some(cause);
        Ok::<_, Fault>((store, recovered, would_doubt))
    })?;

    let roster = force_new::store_roster_after(&store, &recovered.entries);
    if is_only_voter(&roster, recovered.identity.member_id) {
        boot::tail::check(disk, &recovered, OnlyVoter::Now)?;
    }
    let needs_decision = boot::tail::needs_decision(disk, &store, &recovered, would_doubt)?;
    let loss = boot::tail::possible_loss(disk, &recovered)?;

    let (store, Recovered { identity, hard_state, entries, .. }) = apply_committed(store, recovered)?;
    let view = store.view();
    if view.roster().get(identity.member_id).is_none() || exists(disk, dirs::FIRST_START)? {
        let why = match view.roster().is_removed(identity.member_id) {
            true => "was removed from its cluster",
            false => "has not received its cluster's data yet",
        };
        return Err(Fault::Mismatch(format!(
            "member {:x} {why}, so there is nothing to export: add an etcd member with an empty data directory instead",
            identity.member_id
        )));
    }
    if exists(disk, dirs::V2_KEYS)? {
        return Err(Fault::Mismatch(format!(
            "member {:x} lacks the keys of API version 2 that its cluster has: remove it from the cluster, and add an \
             etcd member with an empty data directory instead",
            identity.member_id
        )));
    }
    // etcd knows no doubt, and would vote as if its log were whole.
    if needs_decision {
        return Err(Fault::Mismatch(format!(
            "the write-ahead log of member {:x} may have lost its end, so etcd could lose acknowledged writes: start the \
             member with Quorate, stop it when it is ready, and export then. If it waits for voters that cannot return, \
             `etcdutl accept-loss` permits the export",
            identity.member_id
        )));
    }

    guard::place(disk)?;
    discard(disk)?;
    saved::update(disk, &mut None, &view.lineage().clone().continuing(saved::read(disk).as_ref()))?;
    let tail: Vec<Entry> = entries.into_iter().filter(|entry| entry.index > view.applied()).collect();
    let staged = Staged { identity, view, hard_state, tail: tail.len(), damage, loss };
    match write(disk, &staged, tail, report).and_then(|()| Archive::begin(disk, ARCHIVE)) {
        Ok(_) => Ok(staged),
        Err(fault) => {
            // The next export or start removes what remains.
            let _ = discard(disk);
            Err(fault)
        }
    }
}

/// Makes the staged files the valid ones. [`finish`] must follow.
///
/// # Errors
/// If a disk operation fails.
pub fn commit(disk: &dyn Disk) -> Result<(), Fault> {
    files::rename(disk, STAGED_DATABASE, EXPORTED_DATABASE)
}

/// Completes a committed export. Returns the directory that has Quorate's files.
///
/// # Errors
/// If a disk operation fails, or the log was staged in another directory. The call can be repeated.
pub fn finish(disk: &dyn Disk) -> Result<String, Fault> {
    for path in staged(disk)? {
        files::rename(disk, &path, path.trim_end_matches(STAGED))?;
    }
    if wal::files(disk, WAL)?.is_empty() {
        return Err(Fault::Mismatch(format!(
            "an interrupted export has written etcd's log to another directory than {WAL}: give the same --wal-dir as \
             then"
        )));
    }
    let archive = Archive::last(disk, ARCHIVE)?;
    for dir in [dirs::LOG, dirs::STORE] {
        archive.take(disk, dir)?;
        files::remove(disk, &format!("{dir}/{}", dirs::OWNER))?;
        // A link, a mount point or a directory with an archive remains.
        let _ = disk.remove_dir(dir);
    }
    // A link to `--wal-dir` would make a later import look for the log there. This fails for a directory.
    let _ = files::remove(disk, dirs::LOG);
    boot::received::sweep_snapshots(disk, Index::MAX)?;
    [dirs::STOPPED, dirs::REPAIRING, dirs::ROLLED_BACK, dirs::FORCED, dirs::RESERVE]
        .iter()
        .try_for_each(|marker| files::remove(disk, marker))?;
    boot::tail::forget(disk)?;
    guard::remove(disk)?;
    // If etcd is started before this, it creates an empty database and exits. The rename replaces that.
    files::rename(disk, EXPORTED_DATABASE, DATABASE)?;
    Ok(archive.path())
}

/// Removes the files of an export that was not committed.
///
/// # Errors
/// If a disk operation fails.
pub fn discard(disk: &dyn Disk) -> Result<(), Fault> {
    staged(disk)?.iter().try_for_each(|path| files::remove(disk, path))
}

fn staged(disk: &dyn Disk) -> Result<Vec<String>, Fault> {
    let mut paths = Vec::new();
    for dir in [dirs::SNAPSHOTS, WAL] {
        let names = files::list(disk, dir)?.into_iter().flatten();
        paths.extend(names.filter(|name| name.ends_with(STAGED)).map(|name| format!("{dir}/{name}")));
    }
    Ok(paths)
}

/// Opens both logs, and tells whether a start [would be in doubt](boot::tail::read_log). Changes stay in memory, because the
/// member's flags are unknown here, and it may still run again.
fn open(disk: &dyn Disk) -> Result<(Store, Recovered, bool), Fault> {
    boot::repair::check_complete(disk)?;
    let (recovered, would_doubt) = boot::tail::read_log(disk)?;

    // etcd knows neither record, and would run without acknowledged entries.
    boot::rollback::check(disk, &recovered)?;
    boot::repair::check_stop(disk, &recovered)?;
    let open = || Store::open(&Overlay::new(disk), dirs::STORE, Settings::default());
    let mut store = open()?;
    boot::check(disk, &store, &recovered)?;
    if recovered.base.0 > store.applied().0 {
        drop(store);
        boot::install_pending(disk, &mut Store::open(disk, dirs::STORE, Settings::default())?, &recovered)?;
        store = open()?;
    }
    Ok((store, recovered, would_doubt))
}

/// Repairs both logs in memory, unless the result depends on `--max-learners`.
fn repair(disk: &dyn Disk, fault: &Fault) -> Result<Option<RepairedCopy>, Fault> {
    let with = |learners_max| RepairedCopy::after(fault, disk, Settings { learners_max, ..Settings::default() });
    let Some(roster) = with(usize::MAX)?.map(|copy| copy.store.view().roster().clone()) else { return Ok(None) };
    Ok(with(1)?.filter(|copy| *copy.store.view().roster() == roster))
}

fn apply_committed(mut store: Store, mut recovered: Recovered) -> Result<(Store, Recovered), Fault> {
    let Recovered { base: (base, base_term), entries, hard_state, .. } = &mut recovered;
    hard_state.commit = hard_state.commit.max(store.applied().0);
    // A crash can keep the entries of a new term and lose the hard state that follows them.
    let last_term = entries.last().map_or(*base_term, |entry| entry.term);
    if last_term > hard_state.term {
        (hard_state.term, hard_state.vote) = (last_term, MemberId::NONE);
    }
    let committed = &entries[(store.applied().0 - *base) as usize..(hard_state.commit - *base) as usize];
    force_new::foresee(&mut store, entries);
    let addition = |entry: &Entry| force_new::command(entry).filter(|change| change.depends_on_flag());
    for run in committed.chunk_by(|_, next| addition(next).is_none()) {
        let view = store.view();
        let is_open = |id| store.settings().accepted_members.learners_max(view.roster(), run[0].index, id).is_none();
        // If only `--max-learners` can decide about a second learner, etcd applies the entries from there on.
        if addition(&run[0]).is_some_and(|it| is_open(it.id)) && view.roster().members().any(|it| it.is_learner) {
            break;
        }
        force_new::apply(&mut store, run)?;
    }
    store.flush()?;
    Ok((store, recovered))
}

fn write(disk: &dyn Disk, staged: &Staged, tail: Vec<Entry>, report: &dyn Fn(Progress)) -> Result<(), Fault> {
    let Staged { identity, view, hard_state, .. } = staged;
    let plan = view.image()?;
    let snapshot =
        walpb::Snapshot { index: view.applied().0, term: view.term().0, conf_state: Some(view.conf_state()) };
    let v2_store = plan.snapshot_data()?;
    let records = [Record::Identity(*identity), Record::Snapshot(snapshot.clone())];
    let records =
        records.into_iter().chain(tail.into_iter().map(Record::Entry)).chain([Record::HardState(*hard_state)]);
    files::write(disk, &format!("{WAL}/{}{STAGED}", wal::FIRST_FILE), &wal::encode(records))?;
    files::write(disk, &format!("{}{STAGED}", snap::path(&snapshot)), &snap::encode(&snapshot, v2_store.clone()))?;
    write_database(disk, &plan, report)?;
    // The v2 store has the member's hash chain, which covers all replicated state.
    Ok(store::snapshot::check(&Metered::new(source::open(disk, STAGED_DATABASE)?, "verifying", report), &v2_store)?)
}

fn write_database(disk: &dyn Disk, plan: &ImagePlan, report: &dyn Fn(Progress)) -> Result<(), Fault> {
    let needed = plan.size_bytes();
    if let Some(free) = disk.free_bytes(dirs::SNAPSHOTS).map_err(at(dirs::SNAPSHOTS))?.filter(|free| *free < needed) {
        return Err(Fault::Mismatch(format!(
            "etcd's database needs {needed} bytes, but only {free} are free: free some space, for example by deleting \
             member/before-import, or compact the history"
        )));
    }
    let file = files::create(disk, STAGED_DATABASE)?;
    let meter = Meter::begin("writing", needed, report);
    let mut offset = 0;
    let written = plan.write(&mut |bytes| {
        file.write_at(offset, &[bytes])?;
        offset += bytes.len() as u64;
        meter.add(bytes.len());
        Ok(())
    });
    written.map_err(|error| match error {
        WriteError::Sink(error) => at(STAGED_DATABASE)(error),
        WriteError::Fault(fault) => fault.into(),
    })?;
    file.sync().map_err(at(STAGED_DATABASE))
}
