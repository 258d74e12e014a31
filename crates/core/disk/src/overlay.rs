//! The files of an [`OsDisk`], with changes that are kept in memory.
//!
//! Opening a log repairs its tail, removes obsolete files and rewrites data that may not be durable. Read-only tools
//! open it through an [`Overlay`]: they see the repaired log, and the files stay unchanged. The files may be evidence
//! of a fault, or be on a read-only file system.
//!
//! Files and directories cannot be created.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::{Disk, DiskFile, OpenMode, OsDisk, OsFile};

/// A disk that keeps all changes in memory.
#[derive(Debug, Clone)]
pub struct Overlay {
    disk: OsDisk,
    /// By path. `None`: the file was removed.
    files: Arc<Mutex<BTreeMap<String, Option<OverlayFile>>>>,
}

/// An open file of an [`Overlay`].
#[derive(Debug, Clone)]
pub struct OverlayFile(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    file: OsFile,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    /// The length of the underlying file's prefix that has not been truncated.
    kept: u64,
    len: u64,
    /// Offset and bytes of each write, in order.
    writes: Vec<(u64, Vec<u8>)>,
}

impl Overlay {
    /// The files of this disk as they are now.
    pub fn new(disk: OsDisk) -> Overlay {
        Overlay { disk, files: Arc::default() }
    }

    fn files(&self) -> MutexGuard<'_, BTreeMap<String, Option<OverlayFile>>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refused(path: &str) -> io::Error {
    io::Error::new(io::ErrorKind::ReadOnlyFilesystem, format!("{path}: opened for reading only"))
}

impl Disk for Overlay {
    type File = OverlayFile;

    fn open(&self, path: &str, mode: OpenMode) -> io::Result<OverlayFile> {
        if mode == OpenMode::Create {
            return Err(refused(path));
        }
        match self.files().get(path) {
            Some(Some(file)) => return Ok(file.clone()),
            Some(None) => return Err(io::ErrorKind::NotFound.into()),
            None => {}
        }
        let file = self.disk.open(path, OpenMode::Read)?;
        let len = file.len()?;
        let changes = Mutex::new(Changes { kept: len, len, writes: Vec::new() });
        let file = OverlayFile(Arc::new(Shared { file, changes }));
        self.files().insert(path.to_owned(), Some(file.clone()));
        Ok(file)
    }

    fn rename(&self, from: &str, _: &str) -> io::Result<()> {
        Err(refused(from))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        if !self.exists(path)? {
            return Err(io::ErrorKind::NotFound.into());
        }
        self.files().insert(path.to_owned(), None);
        Ok(())
    }

    fn free_bytes(&self, dir: &str) -> io::Result<Option<u64>> {
        self.disk.free_bytes(dir)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let mut names = self.disk.list(dir)?;
        let files = self.files();
        names.retain(|name| {
            let path = if dir.is_empty() { name.clone() } else { format!("{dir}/{name}") };
            !matches!(files.get(&path), Some(None))
        });
        Ok(names)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        if self.disk.exists(dir)? { Ok(()) } else { Err(refused(dir)) }
    }

    fn sync_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        match self.files().get(path) {
            Some(file) => Ok(file.is_some()),
            None => self.disk.exists(path),
        }
    }
}

impl OverlayFile {
    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.0.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self, changes: &Changes, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let within = |end: u64| usize::try_from(end.saturating_sub(offset)).unwrap_or(usize::MAX).min(buffer.len());
        let (count, kept) = (within(changes.len), within(changes.kept));
        let read = self.0.file.read_at(offset, &mut buffer[..kept])?;
        buffer[read..count].fill(0);
        for (at, bytes) in &changes.writes {
            let (from, to) = (offset.max(*at), (offset + count as u64).min(at + bytes.len() as u64));
            if from < to {
                buffer[(from - offset) as usize..(to - offset) as usize]
                    .copy_from_slice(&bytes[(from - at) as usize..(to - at) as usize]);
            }
        }
        Ok(count)
    }
}

impl DiskFile for OverlayFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.read(&self.changes(), offset, buffer)
    }

    fn write_at(&self, offset: u64, data: &[&[u8]]) -> io::Result<()> {
        let bytes = data.concat();
        let mut changes = self.changes();
        let mut present = vec![0; bytes.len()];
        // Most writes during log recovery repeat the existing bytes.
        if self.read(&changes, offset, &mut present)? < bytes.len() || present != bytes {
            changes.len = changes.len.max(offset + bytes.len() as u64);
            changes.writes.push((offset, bytes));
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        let mut changes = self.changes();
        changes.kept = changes.kept.min(len);
        changes.len = len;
        for (at, bytes) in &mut changes.writes {
            bytes.truncate(usize::try_from(len.saturating_sub(*at)).unwrap_or(usize::MAX));
        }
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.changes().len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_visible_and_the_files_stay_unchanged() {
        let scratch = tempfile::tempdir().unwrap();
        std::fs::write(scratch.path().join("a"), b"0123456789").unwrap();
        std::fs::write(scratch.path().join("b"), b"").unwrap();
        let disk = Overlay::new(OsDisk::new(&scratch).unwrap());
        let (reader, writer) = (disk.open("a", OpenMode::Read).unwrap(), disk.open("a", OpenMode::ReadWrite).unwrap());
        let text = |file: &OverlayFile| {
            let mut buffer = [b'-'; 20];
            let count = file.read_at(1, &mut buffer).unwrap();
            String::from_utf8(buffer[..count].to_vec()).unwrap()
        };
        writer.write_at(2, &[b"2", b"3"]).unwrap();
        assert!(writer.changes().writes.is_empty(), "nothing is new");
        writer.write_at(3, &[b"ab", b"cd"]).unwrap();
        writer.truncate(5).unwrap();
        assert_eq!(text(&reader), "12ab");
        writer.write_at(7, &[b"x"]).unwrap();
        assert_eq!((text(&reader).as_str(), reader.len().unwrap()), ("12ab\0\0x", 8), "truncated data stays gone");
        disk.remove("b").unwrap();
        assert_eq!((disk.list("").unwrap(), disk.exists("b").unwrap()), (vec!["a".to_owned()], false));
        assert_eq!(disk.open("b", OpenMode::Read).unwrap_err().kind(), io::ErrorKind::NotFound);
        assert_eq!(disk.open("c", OpenMode::Create).unwrap_err().kind(), io::ErrorKind::ReadOnlyFilesystem);
        assert_eq!(std::fs::read(scratch.path().join("a")).unwrap(), b"0123456789");
        assert!(scratch.path().join("b").exists());
    }
}
