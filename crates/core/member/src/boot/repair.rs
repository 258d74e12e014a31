//! Repairs a member whose start has found damage (`docs/decisions/023-repair.md`).
//!
//! One flipped bit makes a log unusable, although the other log or a peer usually has the same data. The store can be
//! rebuilt from committed entries, and the write-ahead log needs no entries that the store has applied. But a repair
//! changes several files, and a crash in between can leave logs that look intact and have less data.
//!
//! `plan` therefore decides without changing anything, and this module changes the files under a marker:
//!
//! 1. The marker `member/repairing` is created.
//! 2. If needed, one new segment replaces the write-ahead log.
//! 3. The revision log is cut to its valid prefix, or replaced by an image or the empty store.
//! 4. The committed entries are applied, so the member never runs with an older configuration or older permissions.
//!
//! Invariants:
//!
//! - A start refuses the directory while the marker exists, and it is removed only when the repaired store is durable.
//! - No step removes data that a later one needs. An interrupted repair is therefore simply planned again.
//! - Replaced files are kept until other data provably has all that they had committed.

pub(super) mod aside;
mod contents;
mod outcome;
mod peers;
mod plan;
mod proof;
mod replay;
pub(crate) mod stop;
mod suffix;

use super::archive::Archive;
use super::received::sweep_snapshots;
use super::{check, dirs, force_new, install_pending};
use crate::Fault;
use crate::files::{self, at};
use crate::history::Lineage;
use crate::ids::{Index, Term};
use crate::log::Log;
use disk::{Disk, OpenMode};
use plan::{Decision, Evidence, Plan};
use store::{Prefix, Store, Survey};

pub use aside::{check_complete, free_space, kept_folders, last_archive, set_aside};
pub use contents::Contents;
pub use outcome::{Kind, Options, Outcome, Report};
pub use peers::Peers;
pub use stop::{check_stop, check_stopped_store, record_stop};

/// The limit on the cache of the store while entries are applied again. Nothing else reads it.
const RESIDENT_BYTES_MAX: usize = 4 << 20;
/// The last line of the marker of a repair that has found no damage.
const NO_DAMAGE: &str = "no damage\n";

/// Whether this fault of a start calls for [`repair`].
pub fn is_needed_after(fault: &Fault) -> bool {
    fault.is_damage()
        || matches!(fault, Fault::Incomplete { .. } | Fault::RolledBack { .. } | Fault::Store(store::Fault::Image(_)))
}

/// Whether the files point to a failing disk: a log is unreadable or corrupt, or has lost a part. A log that is missing
/// altogether does not, and neither do intact files that are outdated or foreign. They result from replacing a volume.
pub fn has_damage(disk: &dyn Disk) -> bool {
    Evidence::read(disk).map_or_else(|fault| !fault.is_damage(), |evidence| evidence.has_damage)
}

/// Reads both logs, and repairs them if the member's own files suffice.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn repair(disk: &dyn Disk, options: &Options) -> Result<Outcome, Fault> {
    let outcome = run(disk, options, None)?;
    if matches!(outcome, Outcome::NeedsImage { .. }) {
        // Those of interrupted attempts would fill the disk.
        sweep_snapshots(disk, Index::MAX)?;
    }
    Ok(outcome)
}

/// Completes a repair that [needs an image](Outcome::NeedsImage). The image must come from a member of the same cluster,
/// and be stored as the [received snapshot](super::commit_snapshot) of `index`.
///
/// # Errors
/// [`store::Fault::Image`] if the image cannot be used. It is then removed. Otherwise as [`repair`].
pub fn install_image(disk: &dyn Disk, options: &Options, index: Index, term: Term) -> Result<Report, Fault> {
    match run(disk, options, Some((index, term))) {
        Ok(Outcome::Repaired(report)) => Ok(report),
        Ok(Outcome::BeyondRepair { cause, .. }) => Err(Fault::incomplete(dirs::LOG, cause)),
        Ok(_) => Err(Fault::Mismatch("the member's files have changed during their repair".to_owned())),
        Err(fault @ Fault::Store(store::Fault::Image(_))) => sweep_snapshots(disk, index).and(Err(fault)),
        Err(fault) => Err(fault),
    }
}

/// If the disk is full, gives up the redundant files of earlier repairs, and then those of this one.
fn run(disk: &dyn Disk, options: &Options, image: Option<(Index, Term)>) -> Result<Outcome, Fault> {
    let mut remedies = [free_space, aside::drop_store].into_iter();
    'attempts: loop {
        let plan = match decide(disk, options, image)? {
            Ok(plan) => plan,
            Err(outcome) => return Ok(outcome),
        };

        if options.is_forced {
            // A forced start may drop writes that only the files of earlier repairs still have.
            aside::keep_all(disk)?;
        }

        let repaired = plan.lineage.clone();
        let result = execute(disk, plan, &options.store);
        if result.as_ref().is_err_and(Fault::is_full) {
            // Each remedy is used once, which bounds the attempts. The failed attempt has changed the files, so the
            // next one needs a new plan.
            for remedy in remedies.by_ref() {
                if remedy(disk, &repaired)? {
                    continue 'attempts;
                }
            }
        }
        return result.map(Outcome::Repaired);
    }
}

fn decide(disk: &dyn Disk, options: &Options, image: Option<(Index, Term)>) -> Result<Decision, Fault> {
    // The id of these files is already removed. A repair of those that were not moved yet would revive a part of them.
    if files::exists(disk, dirs::SETTING_ASIDE)? {
        set_aside(disk)?;
    }

    let mut evidence = match Evidence::read(disk) {
        // All files belonged to this member when the repair began. Its new segment looks stray if it loses its header.
        Err(fault) if fault.is_damage() && files::exists(disk, dirs::REPAIRING)? => {
            let cause = format!("{fault}, after an interrupted repair");
            return Ok(Err(Outcome::BeyondRepair { identity: None, peers: Vec::new(), cause, can_force: false }));
        }
        // A file belongs to another member, program or version. Its data may be intact, so it is left to the operator.
        Err(fault) if fault.is_damage() => return Ok(Err(Outcome::NotDamage)),
        read => read?,
    };

    // The logs of an interrupted repair can look whole before the committed entries are applied again.
    if evidence.is_whole() && !files::exists(disk, dirs::REPAIRING)? {
        return Ok(Err(Outcome::NotDamage));
    }

    let settings = evidence.examine_replay(options);
    if let Some(position) = image {
        evidence.add_image(disk, position)?;
    }
    evidence.decide(options, settings)
}

fn execute(disk: &dyn Disk, plan: Plan, settings: &store::Settings) -> Result<Report, Fault> {
    let Plan { kind, cause, has_damage, is_torn, log, prefix, commit, lineage, proof, accepted_members, dropped } =
        plan;
    crate::log::dropped::keep(disk, &dropped)?;

    // The next steps make the log look whole, so any doubt about its end must be recorded first.
    let was_flush = super::tail::before_repair(disk)?;
    if is_torn {
        super::tail::mark(disk)?;
    }

    let marker = format!("{kind:?} {cause}\n{}", if has_damage { "" } else { NO_DAMAGE });
    let archive = aside::begin(disk, dirs::REPAIRING, marker.as_bytes(), proof.as_ref())?;

    if let Some(log) = log {
        if let Some(path) = prefix.as_ref().map(|prefix| prefix.path(dirs::STORE)) {
            // The new log lacks the entries of the prefix, which a crashed process may have left unsynced. A power loss
            // would then take them from both logs.
            let synced = disk.open(&path, OpenMode::ReadWrite).and_then(|file| file.sync());
            synced.and_then(|()| disk.sync_dir(dirs::STORE)).map_err(at(&path))?;
        }
        let replaced = Log::supersede(disk, dirs::LOG, &log)?;
        archive.take_if(disk, dirs::LOG, |name| replaced.contains(&format!("{}/{name}", dirs::LOG)))?;
    }

    let (mut log, mut recovered) = Log::open(disk, dirs::LOG, 0)?;
    if matches!(kind, Kind::StoreFromLog | Kind::StoreFromPeer) {
        cut_store(disk, &archive, prefix.as_ref(), &lineage)?;
    }

    let resident_bytes = settings.resident_bytes.min(RESIDENT_BYTES_MAX);
    let open = if prefix.is_some() { Store::open } else { Store::create };
    let mut store = open(disk, dirs::STORE, store::Settings { resident_bytes, accepted_members, ..settings.clone() })?;
    check(disk, &store, &recovered)?;
    install_pending(disk, &mut store, &recovered)?;

    // Later entries stay in the log, but are not applied: a leader may still replace them.
    recovered.entries.retain(|entry| entry.index <= commit.max(recovered.hard_state.commit));
    force_new::apply(&mut store, &recovered.entries)?;
    let applied = store.sync()?;
    assert!(recovered.entries.last().is_none_or(|last| last.index <= applied), "all committed entries are applied");

    // The next start would take a file without preallocated space for one that was cut.
    log.preallocate(crate::limits::LOG_SEGMENT_BYTES);
    super::tail::mark_if_cut(disk, &log, was_flush)?;

    // After an interruption, only the marker describes the original damage.
    let marked = parse_marker(&files::read(disk, dirs::REPAIRING)?);
    let (kind, cause, has_damage) = marked.unwrap_or((kind, cause, has_damage));
    let has_files = archive.is_used(disk)?;
    files::remove(disk, dirs::REPAIRING)?;
    Ok(Report { kind, cause, has_damage, applied, files: has_files.then(|| archive.path()) })
}

/// Moves everything after `prefix` to the archive.
fn cut_store(disk: &dyn Disk, archive: &Archive, prefix: Option<&Prefix>, repaired: &Lineage) -> Result<(), Fault> {
    // The archive may have a damaged segment with the name of one that an interrupted attempt has written.
    for place in archive.places_of(dirs::STORE) {
        for name in files::list(disk, &place)?.iter().flatten().filter(|name| Survey::is_after(prefix, name)) {
            files::remove(disk, &format!("{}/{name}", dirs::STORE))?;
        }
    }
    archive.take_if(disk, dirs::STORE, |name| Survey::is_after(prefix, name))?;

    let Some(prefix) = prefix else { return Ok(()) };
    let path = prefix.path(dirs::STORE);
    let file = disk.open(&path, OpenMode::ReadWrite).map_err(at(&path))?;
    if file.len().map_err(at(&path))? > prefix.len {
        aside::copy(disk, archive, &path, repaired)?;
        file.truncate(prefix.len).and_then(|()| file.sync()).map_err(at(&path))?;
    }
    Ok(())
}

fn parse_marker(marker: &[u8]) -> Option<(Kind, String, bool)> {
    let text = str::from_utf8(marker).ok()?;
    let (text, has_damage) = text.strip_suffix(NO_DAMAGE).map_or((text, true), |rest| (rest, false));
    let (name, cause) = text.strip_suffix('\n')?.split_once(' ')?;
    let mut kinds = [Kind::StoreFromLog, Kind::StoreFromPeer, Kind::Wal, Kind::WalWithoutEnd].into_iter();
    Some((kinds.find(|kind| format!("{kind:?}") == name)?, cause.to_owned(), has_damage))
}
