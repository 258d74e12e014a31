//! The files of another disk, with changes that are kept in memory.
//!
//! Opening a log repairs its tail, removes obsolete files and rewrites data that may not be durable. Read-only tools
//! open it through an [`Overlay`]: they see the repaired log, and the files stay unchanged. The files may be evidence
//! of a fault, or be on a read-only file system.

use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use crate::{Disk, DiskFile, OpenMode, parent};

/// A disk that keeps all changes in memory.
#[derive(Debug, Clone)]
pub struct Overlay {
    disk: Arc<dyn Disk>,
    files: Arc<Mutex<Files>>,
    /// The directories that exist only in memory.
    dirs: Arc<Mutex<BTreeSet<String>>>,
}

/// By path. `None`: the file or directory was removed.
type Files = BTreeMap<String, Option<OverlayFile>>;

/// An open file of an [`Overlay`].
#[derive(Debug, Clone)]
struct OverlayFile(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// `None` if the file exists only in memory.
    file: Option<Arc<dyn DiskFile>>,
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
    pub fn new(disk: &dyn Disk) -> Overlay {
        Overlay { disk: disk.shared(), files: Arc::default(), dirs: Arc::default() }
    }

    fn file(&self, path: &str, mode: OpenMode) -> io::Result<OverlayFile> {
        let known = self.files().get(path).cloned();
        let file = match (mode, known) {
            (OpenMode::Create, _) if self.exists(path)? => return Err(io::ErrorKind::AlreadyExists.into()),
            (OpenMode::Create, _) => None,
            (_, Some(known)) => return known.ok_or_else(|| io::ErrorKind::NotFound.into()),
            (_, None) => Some(self.disk.open(path, OpenMode::Read)?),
        };
        let len = file.as_deref().map_or(Ok(0), DiskFile::len)?;
        let changes = Mutex::new(Changes { kept: len, len, writes: Vec::new() });
        let file = OverlayFile(Arc::new(Shared { file, changes }));
        self.files().insert(path.to_owned(), Some(file.clone()));
        Ok(file)
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock()
    }

    fn dirs(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.dirs.lock()
    }
}

impl Disk for Overlay {
    fn shared(&self) -> Arc<dyn Disk> {
        Arc::new(self.clone())
    }

    fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(self.file(path, mode)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let file = self.file(from, OpenMode::Read)?;
        self.files().extend([(from.to_owned(), None), (to.to_owned(), Some(file))]);
        Ok(())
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
        if matches!(self.files().get(dir), Some(None)) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let dirs = self.dirs().clone();
        let mut names = BTreeSet::from_iter(if dirs.contains(dir) { Vec::new() } else { self.disk.list(dir)? });
        let below = dirs.iter().filter(|path| parent(path) == dir);
        names.extend(below.map(|path| path[dir.len()..].trim_start_matches('/').to_owned()));
        for (path, file) in self.files().iter().filter(|(path, _)| parent(path) == dir) {
            let name = path[dir.len()..].trim_start_matches('/');
            match file {
                Some(_) => names.insert(name.to_owned()),
                None => names.remove(name),
            };
        }
        Ok(names.into_iter().collect())
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        if !dir.is_empty() && !self.exists(dir)? {
            self.create_dir(parent(dir))?;
            self.files().remove(dir);
            self.dirs().insert(dir.to_owned());
        }
        Ok(())
    }

    fn remove_dir(&self, dir: &str) -> io::Result<()> {
        if self.list(dir)?.is_empty() { self.remove(dir) } else { Err(io::ErrorKind::DirectoryNotEmpty.into()) }
    }

    fn sync_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        match self.files().get(path) {
            Some(file) => Ok(file.is_some()),
            None => Ok(self.dirs().contains(path) || self.disk.exists(path)?),
        }
    }
}

impl OverlayFile {
    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.0.changes.lock()
    }

    fn read(&self, changes: &Changes, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let within = |end: u64| usize::try_from(end.saturating_sub(offset)).unwrap_or(usize::MAX).min(buffer.len());
        let (count, kept) = (within(changes.len), within(changes.kept));
        let read = self.0.file.as_ref().map_or(Ok(0), |file| file.read_at(offset, &mut buffer[..kept]))?;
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
    use crate::OsDisk;

    #[test]
    fn changes_are_visible_and_the_files_stay_unchanged() {
        let scratch = tempfile::tempdir().unwrap();
        std::fs::write(scratch.path().join("a"), b"0123456789").unwrap();
        std::fs::write(scratch.path().join("b"), b"").unwrap();
        let disk = Overlay::new(&OsDisk::new(&scratch).unwrap());
        let reader = disk.file("a", OpenMode::Read).unwrap();
        let writer = disk.file("a", OpenMode::ReadWrite).unwrap();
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
        disk.open("c", OpenMode::Create).unwrap().write_at(0, &[b"new"]).unwrap();
        disk.rename("c", "d").unwrap();
        assert_eq!(disk.list("").unwrap(), ["a", "d"]);
        assert_eq!(text(&disk.file("d", OpenMode::Read).unwrap()), "ew");
        assert_eq!(std::fs::read_dir(&scratch).unwrap().count(), 2);
        assert_eq!(std::fs::read(scratch.path().join("a")).unwrap(), b"0123456789");
        assert!(scratch.path().join("b").exists());
    }
}
