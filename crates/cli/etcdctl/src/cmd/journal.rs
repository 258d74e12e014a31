//! Keeps the record of a run in a file, so that it can be undone after the process was killed, or after a repetition.

use std::fmt::Display;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use changes::{Line, Record, Undo};
use quorate_client::Client;

/// A digest can confirm a guess at a value.
const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// Few clusters keep their history for this long.
const AGE_MAX: Duration = Duration::from_hours(30 * 24);
/// A later run with the same input is a new change. The earlier one may have been completed in another way.
const REPETITION_DELAY_MAX: Duration = Duration::from_hours(1);

/// The record of one run. It stays in memory until [`Journal::save`].
pub struct Journal {
    /// The beginning of the file's name, which runs with the same input share.
    name: String,
    storage: Storage,
    /// Whether the file begins with an interrupted run.
    pub is_continued: bool,
}

enum Storage {
    Memory(String),
    /// It is locked, so no other run continues it meanwhile.
    File(File, PathBuf),
    /// The file may end with a part of a line, so nothing can follow.
    Torn(PathBuf, String),
}

impl Journal {
    /// Continues the record of a run with this identity that was interrupted recently, if that can still be undone.
    pub async fn open(client: &Client, identity: u64) -> Journal {
        let name = format!("{identity:016x}-");
        let is_candidate = |path: &PathBuf| {
            path.file_name().is_some_and(|it| it.to_string_lossy().starts_with(&name))
                && age(path) < REPETITION_DELAY_MAX
        };
        for path in files().filter(is_candidate) {
            if let Some((file, record)) = open_interrupted(&path)
                && Undo::is_possible(client, &record).await
            {
                return Journal { name, storage: Storage::File(file, path), is_continued: true };
            }
        }
        Journal { name, storage: Storage::Memory(String::new()), is_continued: false }
    }

    /// After one failure, all later lines fail too.
    pub fn add(&mut self, line: Line) -> io::Result<()> {
        match &mut self.storage {
            Storage::Memory(text) => *text += &line.to_string(),
            Storage::File(file, path) => {
                if let Err(error) = file.write_all(line.to_string().as_bytes()) {
                    self.storage = Storage::Torn(path.clone(), error.to_string());
                }
            }
            Storage::Torn(..) => {}
        }

        match &self.storage {
            Storage::Torn(_, cause) => Err(unwritable(cause)),
            Storage::Memory(_) | Storage::File(..) => Ok(()),
        }
    }

    /// Moves the record to a file, which also gets the later lines. Returns its path.
    pub fn save(&mut self) -> io::Result<&Path> {
        if let Storage::Memory(text) = &self.storage {
            self.storage = create(&self.name, text).map_err(unwritable)?;
        }
        match &self.storage {
            Storage::File(_, path) | Storage::Torn(path, _) => Ok(path),
            Storage::Memory(_) => unreachable!("the record was moved to a file"),
        }
    }

    /// Fails if no record can be created.
    pub fn rehearse() -> io::Result<()> {
        create_directory().and_then(tempfile::tempfile_in).map(drop).map_err(unwritable)
    }
}

fn unwritable(cause: impl Display) -> io::Error {
    let place = directory().map(|path| format!(" in {}", path.display())).unwrap_or_default();
    io::Error::other(format!(
        "cannot write the record for an undo{place}: {cause}. Mend that, or set XDG_STATE_HOME to the absolute path of \
         another directory"
    ))
}

fn create_directory() -> io::Result<PathBuf> {
    let directory = directory()?;
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(&directory)?;
    Ok(directory)
}

fn directory() -> io::Result<PathBuf> {
    let chosen = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let state = chosen.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    Ok(state.ok_or_else(|| io::Error::other("there is no home directory"))?.join("etcdctl/undo"))
}

fn files() -> impl Iterator<Item = PathBuf> {
    directory().and_then(fs::read_dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The time since the last write.
fn age(path: &Path) -> Duration {
    path.metadata().and_then(|it| it.modified()).ok().and_then(|time| time.elapsed().ok()).unwrap_or_default()
}

fn open_interrupted(path: &Path) -> Option<(File, Record)> {
    let mut file = OpenOptions::new().read(true).append(true).open(path).ok()?;
    file.try_lock().ok()?;

    let mut text = String::new();
    file.read_to_string(&mut text).ok()?;
    let record = Record::parse(&text).ok()?;
    if record.is_complete {
        return None;
    }

    // A full disk leaves a part of a line.
    file.set_len(text.rfind('\n')? as u64 + 1).ok()?;
    Some((file, record))
}

fn create(name: &str, text: &str) -> io::Result<Storage> {
    // A record that remains does no harm.
    files().filter(|path| age(path) > AGE_MAX).for_each(|path| drop(fs::remove_file(path)));

    let path = create_directory()?.join(format!("{name}{:08x}", fastrand::u32(..)));
    let mut file = OpenOptions::new().append(true).create_new(true).mode(FILE_MODE).open(&path)?;
    file.try_lock()?;
    file.write_all(text.as_bytes())?;
    Ok(Storage::File(file, path))
}
