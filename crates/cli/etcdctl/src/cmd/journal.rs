//! Keeps the record of a run in a file, so that it can be undone after the process was killed, or after a repetition.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use changes::{Line, Reach, Record, Undo};
use cmdline::out;
use quorate_client::Client;

/// A digest can confirm a guess at a value.
const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// Few clusters keep their history for this long.
const AGE_MAX: Duration = Duration::from_hours(30 * 24);

/// The record of one run. It stays in memory until [`Journal::save`].
pub struct Journal {
    /// Runs with the same cluster and the same input share the part before the last hyphen.
    name: String,
    storage: Storage,
    /// Whether the file begins with an interrupted run.
    pub is_continued: bool,
}

enum Storage {
    Memory(String),
    /// It is locked, so no other run continues it meanwhile.
    File(File, PathBuf),
    Failed,
}

impl Journal {
    /// Continues the record of an interrupted run with this identity, if that can still be undone.
    pub async fn begin(client: &Client, reach: &Reach, identity: u64) -> Journal {
        let stem = format!("{:x}-{identity:016x}-", reach.cluster);
        let mut storage = Storage::Memory(String::new());
        for path in
            files().filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&stem)))
        {
            if let Some((file, record)) = open_interrupted(&path)
                && Undo::is_possible(client, &record).await
            {
                storage = Storage::File(file, path);
                break;
            }
        }

        let is_continued = matches!(storage, Storage::File(..));
        let mut journal = Journal { name: format!("{stem}{}", reach.revision), storage, is_continued };
        reach.lines().for_each(|line| journal.add(line));
        journal
    }

    pub fn add(&mut self, line: Line) {
        match &mut self.storage {
            Storage::Memory(text) => *text += &line.to_string(),
            Storage::File(file, _) => {
                if let Err(error) = file.write_all(line.to_string().as_bytes()) {
                    self.fail(&error);
                }
            }
            Storage::Failed => {}
        }
    }

    /// Moves the record to a file, which also gets the later lines. Returns its path, unless that has failed.
    pub fn save(&mut self) -> Option<&Path> {
        if let Storage::Memory(text) = &self.storage {
            match create(&self.name, text) {
                Ok(storage) => self.storage = storage,
                Err(error) => self.fail(&error),
            }
        }
        match &self.storage {
            Storage::File(_, path) => Some(path),
            _ => None,
        }
    }

    fn fail(&mut self, error: &io::Error) {
        out::warning(&format!(
            "cannot write the record for an undo: {error}. Without it, there is none if this is interrupted or others \
             write meanwhile. Set XDG_STATE_HOME to a directory that can be written"
        ));
        self.storage = Storage::Failed;
    }
}

fn directory() -> io::Result<PathBuf> {
    let chosen = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let state = chosen.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    Ok(state.ok_or_else(|| io::Error::other("there is no home directory"))?.join("etcdctl/undo"))
}

fn files() -> impl Iterator<Item = PathBuf> {
    directory().and_then(fs::read_dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn open_interrupted(path: &Path) -> Option<(File, Record)> {
    let mut file = OpenOptions::new().read(true).append(true).open(path).ok()?;
    file.try_lock().ok()?;

    let mut text = String::new();
    file.read_to_string(&mut text).ok()?;
    let record = Record::parse(&text).ok()?;
    (!record.is_complete && text.ends_with('\n')).then_some((file, record))
}

fn create(name: &str, text: &str) -> io::Result<Storage> {
    let is_old = |path: &PathBuf| {
        let age = path.metadata().and_then(|it| it.modified()).ok().and_then(|time| time.elapsed().ok());
        age.is_some_and(|age| age > AGE_MAX)
    };
    // A record that remains does no harm.
    files().filter(is_old).for_each(|path| drop(fs::remove_file(path)));

    let directory = directory()?;
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(&directory)?;
    let path = directory.join(format!("{name}.{}", std::process::id()));
    let mut file = OpenOptions::new().append(true).create_new(true).mode(FILE_MODE).open(&path)?;
    file.try_lock()?;
    file.write_all(text.as_bytes())?;
    Ok(Storage::File(file, path))
}
