//! Finds the data directory with the newest state, for recovery after the loss of a quorum.
//!
//! The newest is the one that would win an election: its last entry has the highest term, then the highest index. It
//! has every acknowledged write that any of the others has. That holds only within one history.

use std::path::{Path, PathBuf};

use disk::{OsDisk, Overlay};
use member::boot::tail;
use member::history::{Lineage, StoredHistory, saved};
use member::ids::{Index, Term};
use member::log::Recovered;
use member::migration;
use store::lineage::FOUNDING_TERM;
use store::revision::FIRST_REVISION;
use store::snapshot;

use crate::identity::Identity;
use crate::location::{Defects, Location, LockTimeout, Logs, lock_store, open_image, read_logs};
use crate::{Error, histories};

/// The log position and state of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The data directory.
    pub dir: PathBuf,
    /// The member id and cluster id.
    pub identity: Identity,
    /// Term of the last entry in the log.
    pub last_term: u64,
    /// Index of the last entry in the log.
    pub last_index: u64,
    /// Index of the last entry whose effects are in the store. The member applies the rest when it starts.
    pub applied: u64,
    /// The main revision at `applied`.
    pub revision: i64,
    /// What is wrong with a data directory.
    pub defects: Defects,
    /// The number of its history, from 1. The order of the histories has no meaning.
    pub history: usize,
    /// The last revision that it is known to share with the other histories, if there are any.
    pub shared_revision: Option<i64>,
}

/// Inspects Quorate or etcd data directories and returns them by history, and newest first within each. Ties keep the
/// given order.
///
/// # Errors
/// If a directory cannot be read, or the directories belong to different clusters.
pub fn freshest(dirs: &[PathBuf], lock_timeout: LockTimeout) -> Result<Vec<Survivor>, Error> {
    let mut found = dirs.iter().map(|dir| inspect(dir, lock_timeout)).collect::<Result<Vec<_>, Error>>()?;
    check_one_cluster(&found)?;

    found.sort_by_key(|(it, _)| std::cmp::Reverse((it.last_term, it.last_index, it.applied, it.revision)));
    let (mut survivors, stored): (Vec<Survivor>, Vec<StoredHistory>) = found.into_iter().unzip();

    let numbers = histories::numbers(&stored);
    assert_eq!(numbers.len(), survivors.len(), "every directory has the number of a history");
    for (at, survivor) in survivors.iter_mut().enumerate() {
        survivor.history = numbers[at];
        survivor.shared_revision = histories::shared_revision(&stored[at], &stored);
    }

    // The sort is stable, so the newest stays first within each history.
    survivors.sort_by_key(|survivor| survivor.history);
    Ok(survivors)
}

/// The term and the index of the last entry in the write-ahead log of Quorate. This does not read the store.
///
/// # Errors
/// If the directory is in use, or that log cannot be read.
pub fn last_entry(dir: &Path, lock_timeout: LockTimeout) -> Result<(u64, u64), Error> {
    let (disk, _locks) = lock_store(dir, lock_timeout)?;
    let (recovered, _) = tail::read_log(&Overlay::new(&disk)).map_err(|fault| Error::of_member(dir, fault))?;
    let (index, term) = end_of(&recovered);
    Ok((term.0, index.0))
}

fn end_of(log: &Recovered) -> (Index, Term) {
    log.entries.last().map_or(log.base, |entry| (entry.index, entry.term))
}

/// Refuses directories of different clusters.
fn check_one_cluster(found: &[(Survivor, StoredHistory)]) -> Result<(), Error> {
    let differs = |pair: &&[(Survivor, StoredHistory)]| pair[0].0.identity.cluster_id != pair[1].0.identity.cluster_id;
    if let Some([(one, _), (other, _)]) = found.windows(2).find(differs) {
        return Err(Error::Refused(format!(
            "{} belongs to cluster {:x}, but {} to cluster {:x}: they cannot be compared",
            one.dir.display(),
            one.identity.cluster_id,
            other.dir.display(),
            other.identity.cluster_id
        )));
    }
    Ok(())
}

/// Like [`survivor`], with errors that name the directory.
fn inspect(dir: &Path, lock_timeout: LockTimeout) -> Result<(Survivor, StoredHistory), Error> {
    match survivor(dir, lock_timeout) {
        // These name a file relative to the directory, or none.
        Err(error @ (Error::Member(_) | Error::Damaged(_) | Error::NeedsSalvage { .. })) => {
            Err(Error::Refused(format!("{}: {error}", dir.display())))
        }
        result => result,
    }
}

/// Reads the position and the history of one data directory, of Quorate or of etcd.
fn survivor(dir: &Path, lock_timeout: LockTimeout) -> Result<(Survivor, StoredHistory), Error> {
    match Location::of(dir) {
        Location::Member(root) => {
            let Logs { locked, recovered, defects, .. } = read_logs(&root, lock_timeout)?;
            let view = locked.store.view();

            let (last_index, last_term) = end_of(&recovered);
            let survivor = Survivor {
                dir: dir.to_owned(),
                identity: recovered.identity.into(),
                last_term: last_term.0,
                last_index: last_index.0,
                applied: view.applied().0,
                revision: view.revision(),
                defects,
                history: 1,
                shared_revision: None,
            };

            let saved = saved::read(&OsDisk::new(&root).map_err(Error::file("open", &root))?);
            let lineage = view.lineage().clone().continuing(saved.as_ref());
            Ok((survivor, StoredHistory::new(&lineage, Some(view.roster()), Some(&recovered))))
        }
        Location::Image(database) if dir.is_dir() => {
            // The lock also keeps etcd from running while its log is read.
            let backup = open_image(&database, lock_timeout)?;
            let position = snapshot::position(&backup)?;
            let disk = OsDisk::new(dir).map_err(Error::file("open", dir))?;
            let (identity, entries) = migration::entries_after(&disk, position.applied)?;

            let (last_index, last_term) =
                entries.last().map_or((position.applied, position.term), |entry| (entry.index, entry.term));
            let survivor = Survivor {
                dir: dir.to_owned(),
                identity: identity.into(),
                last_term: last_term.0,
                last_index: last_index.0,
                applied: position.applied.0,
                revision: position.revision,
                defects: Defects::default(),
                history: 1,
                shared_revision: None,
            };

            // etcd 3.4 records no term. The members in the database of etcd 3.5 may be out of date.
            let lineage = match position.term {
                Term(0) => Lineage::default(),
                // This may be a bootstrap, or the restore of a backup without keys.
                FOUNDING_TERM if position.revision == FIRST_REVISION => Lineage::default(),
                term => Lineage::unmarked(position.applied, term, position.revision),
            };
            Ok((survivor, StoredHistory::new(&lineage, None, None)))
        }
        Location::Image(path) | Location::Copy(path) => {
            std::fs::metadata(&path).map_err(Error::file("stat", &path))?;
            Err(Error::Refused(format!("{} is not a data directory", path.display())))
        }
    }
}
