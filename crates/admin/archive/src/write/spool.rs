//! Holds chunks until their upload: a few in memory, and the others in temporary files.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Weak};

use bytes::Bytes;

use crate::{Error, scratch};

const MEMORY_BYTES_MAX: u64 = 8 << 20;
const BYTES_MAX: u64 = 1 << 30;
/// A file is freed when all its chunks are stored.
const FILE_BYTES: u64 = 64 << 20;

/// An object that waits.
pub enum Spooled {
    Memory(Bytes),
    File { file: Arc<File>, offset: u64, bytes: usize },
}

impl Spooled {
    pub fn len(&self) -> usize {
        match self {
            Spooled::Memory(object) => object.len(),
            Spooled::File { bytes, .. } => *bytes,
        }
    }

    pub fn read(&self, dir: &Path) -> Result<Bytes, Error> {
        match self {
            Spooled::Memory(object) => Ok(object.clone()),
            Spooled::File { file, offset, bytes } => {
                let mut object = vec![0; *bytes];
                file.read_exact_at(&mut object, *offset).map_err(scratch::failed(dir))?;
                Ok(object.into())
            }
        }
    }
}

/// The file to which objects are appended, and its size.
#[derive(Default)]
pub struct Spool(Weak<File>, u64);

impl Spool {
    /// Adds an object to those that wait, which have `pending_bytes`. It leaves half of the free space to others.
    pub fn push(&mut self, object: Bytes, pending_bytes: u64, dir: &Path) -> Result<Spooled, Error> {
        let total = pending_bytes + object.len() as u64;
        if total <= MEMORY_BYTES_MAX {
            return Ok(Spooled::Memory(object));
        }
        let (file, offset) = match self.0.upgrade().filter(|_| self.1 < FILE_BYTES) {
            Some(file) => (file, self.1),
            None => (Arc::new(scratch::file(dir)?), 0),
        };
        if total > BYTES_MAX.min(scratch::free_bytes(&file)) {
            return Err(Error::SpoolFull { bytes: total });
        }
        file.write_all_at(&object, offset).map_err(scratch::failed(dir))?;
        *self = Spool(Arc::downgrade(&file), offset + object.len() as u64);
        Ok(Spooled::File { file, offset, bytes: object.len() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_move_to_a_file_and_are_refused_at_the_limit() {
        let (dir, mut spool) = (tempfile::tempdir().unwrap(), Spool::default());
        let mut push = |object: &'static str, pending| spool.push(object.into(), pending, dir.path());
        let all = [("a", 0), ("bb", MEMORY_BYTES_MAX), ("ccc", MEMORY_BYTES_MAX)].map(|it| push(it.0, it.1).unwrap());
        assert!(matches!(all, [Spooled::Memory(_), Spooled::File { offset: 0, .. }, Spooled::File { offset: 2, .. }]));
        assert_eq!(all.map(|object| object.read(dir.path()).unwrap()), ["a", "bb", "ccc"]);
        assert!(push("d", BYTES_MAX).is_err());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
