//! The source of a restore: a backup, a copy of `member/snap/db`, or the data directory of a member.
//!
//! The store of a data directory may lag behind its log. The remaining entries may have been acknowledged to clients,
//! so all of them are applied, as if this member had been elected. They are applied to a copy; the source is not
//! modified.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::OsDisk;
use member::boot::rollback;
use member::{Fault, migration};
use store::snapshot;
use store::{Entry, EntryKind, Settings, Store, View};

use crate::Error;
use crate::copy::{self, TornEnd};
use crate::file::Backup;
use crate::location::{Defects, Location, LockTimeout, Locked, Logs, open_image, read_logs};

/// Temporary files in the staging directory.
const IMAGE: &str = "db";
const CAUGHT_UP: &str = "db.new";
const SCRATCH: &str = "scratch";
/// Entries per batch.
const BATCH: usize = 1000;

/// An opened source.
pub(crate) struct Source {
    state: State,
    /// The log entries that `state` has not applied.
    entries: Vec<raft::Entry>,
    /// The backup, if the caller must verify its hash.
    pub(crate) unverified: Option<Arc<Backup>>,
    /// What is wrong with a data directory.
    pub(crate) defects: Defects,
}

enum State {
    Image(Arc<Backup>),
    Member(Box<Locked>),
    Copy(View),
}

impl Source {
    /// Opens the source. Refuses a backup without a hash.
    pub(crate) fn open(path: &Path, skip_hash_check: bool, lock_timeout: LockTimeout) -> Result<Source, Error> {
        let database = match Location::of(path) {
            Location::Member(dir) => return Source::of_member(&dir, lock_timeout),
            Location::Copy(path) => {
                let torn_end = if skip_hash_check { TornEnd::Accepted } else { TornEnd::Refused };
                let state = State::Copy(copy::open(&path, torn_end)?.view());
                return Ok(Source { state, entries: Vec::new(), unverified: None, defects: Defects::default() });
            }
            Location::Image(database) => database,
        };
        fs::File::open(&database).map_err(Error::file("open", &database))?;
        let backup = Arc::new(open_image(&database, lock_timeout)?);
        if database != path {
            // This is an etcd data directory. Its database has no hash.
            let applied = snapshot::position(&*backup)?.applied;
            let disk = OsDisk::new(path).map_err(Error::file("open", path))?;
            let (_, entries) = migration::entries_after(&disk, applied)?;
            return Ok(Source { state: State::Image(backup), entries, unverified: None, defects: Defects::default() });
        }
        if !skip_hash_check && !backup.has_hash() {
            let mut text = "snapshot missing hash but --skip-hash-check=false".to_owned();
            if matches!(bolt::Image::open(&*backup), Err(bolt::Error::Truncated { .. })) {
                text += &format!("\n{} is truncated: copy it again, or use another backup", path.display());
            }
            return Err(Error::Refused(text));
        }
        let unverified = (!skip_hash_check).then(|| backup.clone());
        Ok(Source { state: State::Image(backup), entries: Vec::new(), unverified, defects: Defects::default() })
    }

    fn of_member(dir: &Path, lock_timeout: LockTimeout) -> Result<Source, Error> {
        let Logs { locked, mut recovered, defects, needs_decision } = read_logs(dir, lock_timeout)?;
        let (applied, _) = locked.store.applied();
        let (base, _) = recovered.base;
        if base > applied && !dir.join(member::boot::snapshot_path(base)).exists() {
            let what = format!("the revision log ends at index {applied}, but the write-ahead log starts after {base}");
            return Err(Error::NeedsSalvage { what, dir: crate::advice::argument(dir) });
        }
        if base > applied {
            return Err(Error::Refused(format!(
                "{} has a snapshot from a leader that is not in its store yet: start the member once, and stop it",
                dir.display()
            )));
        }
        let disk = OsDisk::new(dir).map_err(Error::file("open", dir))?;
        let loss = match rollback::check(&disk, &recovered) {
            Ok(()) => defects.loss.as_deref().filter(|_| needs_decision),
            Err(Fault::RolledBack { .. }) => Some("it was rolled back"),
            Err(fault) => return Err(fault.into()),
        };
        if let Some(loss) = loss {
            let what = format!("{} may lack acknowledged writes: {loss}", dir.display());
            return Err(Error::NeedsSalvage { what, dir: crate::advice::argument(dir) });
        }

        recovered.entries.retain(|entry| entry.index > applied);
        Ok(Source { state: State::Member(Box::new(locked)), entries: recovered.entries, unverified: None, defects })
    }

    /// Returns the image with all entries applied. Temporary files are written to `disk`.
    pub(crate) fn into_image(self, disk: &OsDisk) -> Result<Arc<Backup>, Error> {
        let image = match self.state {
            State::Image(backup) => backup,
            State::Member(locked) => write(&locked.store.view(), &disk.root().join(IMAGE))?,
            State::Copy(view) => write(&view, &disk.root().join(IMAGE))?,
        };
        if self.entries.is_empty() {
            return Ok(image);
        }
        let reader = snapshot::Reader::open(&*image)?;
        let (applied, term) = (reader.metadata().applied, reader.metadata().term);
        let conf_state = reader.metadata().roster.conf_state().clone();
        let mut store = Store::create(disk, SCRATCH, Settings::default())?;
        store.install(&*image, applied, term, conf_state)?;
        for entries in self.entries.chunks(BATCH) {
            let entries: Vec<Entry> = entries.iter().map(entry).collect();
            store.apply(&entries, &|_| false)?;
        }
        store.flush()?;
        write(&store.view(), &disk.root().join(CAUGHT_UP))
    }
}

fn entry(entry: &raft::Entry) -> Entry {
    let kind = match entry.kind {
        raft::EntryKind::Normal => EntryKind::Normal,
        raft::EntryKind::ConfChange => EntryKind::ConfChange,
        raft::EntryKind::ConfChangeV2 => EntryKind::ConfChangeV2,
    };
    Entry { index: entry.index, term: entry.term, kind, data: entry.data.clone() }
}

/// Writes a View as an image.
fn write(view: &View, path: &PathBuf) -> Result<Arc<Backup>, Error> {
    let created = fs::OpenOptions::new().read(true).write(true).create_new(true).open(path);
    Backup::of_view(view, created.map_err(Error::file("open", path))?, path).map(Arc::new)
}
