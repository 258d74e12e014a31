//! A log file that is rotated when it is full (`--enable-log-rotation`).

use super::file::{LineFile, Partial};
use super::rotation::{Backups, Rotation, new_file};
use jiff::{SignedDuration, Timestamp};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};

/// The number of names that are tried for a rotated file.
const NAMES_TRIED: i64 = 100;

/// Writes to the current file at `path`.
pub(crate) struct Rotating {
    path: PathBuf,
    max_bytes: u64,
    partial: Partial,
    backups: Backups,
    /// The open file and its length. `None` if it must be opened, for example after an error.
    current: Option<(LineFile, u64)>,
    /// Wakes the thread that deletes and compresses old files. That work is too slow for the writing thread.
    clean_up: SyncSender<()>,
}

impl Rotating {
    /// Opens the file, and creates its directory if needed.
    ///
    /// # Errors
    /// If the file cannot be opened or the thread cannot start.
    pub fn open(path: &Path, rotation: &Rotation, partial: Partial) -> io::Result<Rotating> {
        let (clean_up, wakeups) = sync_channel(1);
        let backups = Backups::new(path, rotation.clone());
        std::thread::Builder::new().name("log-backups".to_owned()).spawn(move || {
            for () in wakeups {
                // The error cannot be reported anywhere. The next rotation retries.
                let _ = backups.clean_up(Timestamp::now());
            }
        })?;
        let backups = Backups::new(path, rotation.clone());
        let mut rotating = Rotating {
            path: path.to_owned(),
            max_bytes: rotation.max_bytes,
            partial,
            backups,
            current: None,
            clean_up,
        };
        rotating.current = Some(rotating.reopen()?);
        rotating.wake();
        Ok(rotating)
    }

    /// Appends whole lines. They are never split between two files.
    ///
    /// # Errors
    /// If they are not written completely.
    pub fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let length = line.len() as u64;
        let (mut file, mut size) = match self.current.take() {
            Some(current) => current,
            None => self.reopen()?,
        };
        if size > 0 && size + length > self.max_bytes {
            // Readers concatenate rotated files. A failure must not prevent the rotation, which can free space.
            let _ = file.end_line();
            drop(file);
            (file, size) = (LineFile::new(self.rotate(Timestamp::now())?, &self.path), 0);
            self.wake();
        }
        file.write(line, self.partial)?;
        self.current = Some((file, size + length));
        Ok(())
    }

    /// Makes the next write open the path again, if another program has moved or deleted the file.
    pub fn close_if_replaced(&mut self) {
        let identity = |found: io::Result<fs::Metadata>| found.ok().map(|found| (found.dev(), found.ino()));
        self.current.take_if(|(file, _)| identity(file.metadata()) != identity(fs::metadata(&self.path)));
    }

    fn reopen(&self) -> io::Result<(LineFile, u64)> {
        let file = match File::options().append(true).open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                fs::create_dir_all(self.backups.folder())?;
                new_file(&self.path, None)?
            }
            opened => opened?,
        };
        let file = LineFile::new(file, &self.path);
        file.next_offset().map(|size| (file, size))
    }

    /// Renames the current file and creates a new one with the same owner and permissions.
    fn rotate(&self, now: Timestamp) -> io::Result<File> {
        fs::create_dir_all(self.backups.folder())?;
        let template = fs::metadata(&self.path).ok();
        if template.is_some() {
            fs::rename(&self.path, self.backup_path(now))?;
        }
        new_file(&self.path, template.as_ref())
    }

    /// An unused backup name with the current time or a slightly later one.
    fn backup_path(&self, now: Timestamp) -> PathBuf {
        let later = |milliseconds| now.checked_add(SignedDuration::from_millis(milliseconds)).unwrap_or(now);
        let mut names = (0..NAMES_TRIED).map(|milliseconds| self.backups.path_at(later(milliseconds)));
        names.find(|name| !name.exists()).unwrap_or_else(|| self.backups.path_at(now))
    }

    fn wake(&self) {
        // A full channel means that another pass is already pending.
        let _ = self.clean_up.try_send(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    /// The contents of a directory's files, sorted by file name.
    fn contents(directory: &Path) -> Vec<String> {
        let mut paths: Vec<PathBuf> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
        paths.sort();
        paths.iter().map(|path| fs::read_to_string(path).unwrap()).collect()
    }

    #[test]
    fn a_full_file_is_rotated_without_splitting_lines() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/etcd.log");
        let rotation = Rotation { max_bytes: 10, ..Rotation::read("{}").unwrap() };
        let mut log = Rotating::open(&path, &rotation, Partial::Keep).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        log.write(b"12345\n").unwrap();
        log.write(b"123\n").unwrap();
        assert_eq!(contents(path.parent().unwrap()), ["12345\n123\n"]);
        log.write(b"a\n").unwrap();
        assert_eq!(contents(path.parent().unwrap()), ["12345\n123\n", "a\n"]);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
        drop(log);
        // An existing file is appended to. A line above the size limit gets its own file.
        let mut log = Rotating::open(&path, &rotation, Partial::Keep).unwrap();
        log.write(b"b\n").unwrap();
        log.write(b"longer than ten\n").unwrap();
        let written = contents(path.parent().unwrap());
        assert_eq!(written, ["12345\n123\n", "a\nb\n", "longer than ten\n"]);
    }

    #[test]
    fn an_incomplete_line_is_ended_with_and_without_a_rotation() {
        for (max_bytes, expected) in [(6, &["cut\na\n"][..]), (5, &["cut\n", "a\n"])] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("etcd.log");
            fs::write(&path, "cut").unwrap();
            let rotation = Rotation { max_bytes, ..Rotation::read("{}").unwrap() };
            Rotating::open(&path, &rotation, Partial::Keep).unwrap().write(b"a\n").unwrap();
            assert_eq!(contents(directory.path()), expected);
        }
    }

    #[test]
    fn rotation_recreates_a_removed_directory() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log/etcd.log");
        let mut log =
            Rotating::open(&path, &Rotation { max_bytes: 10, ..Rotation::read("{}").unwrap() }, Partial::Keep).unwrap();
        log.write(b"12345678\n").unwrap();
        fs::remove_dir_all(path.parent().unwrap()).unwrap();
        // Writes fail while a file occupies the directory's path, and resume afterwards.
        fs::write(path.parent().unwrap(), "in the way").unwrap();
        assert!(log.write(b"lost\n").is_err());
        assert!(log.write(b"lost\n").is_err());
        fs::remove_file(path.parent().unwrap()).unwrap();
        log.write(b"found\n").unwrap();
        assert_eq!(contents(path.parent().unwrap()), ["found\n"]);
    }
}
