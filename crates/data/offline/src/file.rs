//! Read-only access to a backup file.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use aws_lc_rs::digest::{Context, SHA256};
use bolt::ReadAt;
use store::View;
use store::snapshot::WriteError;

use crate::Error;

/// The size of the hash that follows the image.
const HASH_BYTES: u64 = 32;
/// The image size is a multiple of this, the smallest disk sector size.
const SECTOR_BYTES: u64 = 512;
/// The buffer size for hashing.
const READ_BYTES: usize = 256 << 10;

/// The image in a file, excluding its optional trailing hash.
#[derive(Debug)]
pub struct Backup {
    file: File,
    image_bytes: u64,
    /// The SHA-256 stored in the file.
    hash: Option<[u8; HASH_BYTES as usize]>,
}

impl Backup {
    /// Detects a trailing hash from the file length, as etcd does.
    pub fn new(file: File, path: &Path) -> Result<Backup, Error> {
        let len = file.metadata().map_err(Error::file("stat", path))?.len();
        if len % SECTOR_BYTES != HASH_BYTES {
            return Ok(Backup { file, image_bytes: len, hash: None });
        }
        let image_bytes = len - HASH_BYTES;
        let mut hash = [0; HASH_BYTES as usize];
        file.read_exact_at(&mut hash, image_bytes).map_err(Error::file("read", path))?;
        Ok(Backup { file, image_bytes, hash: Some(hash) })
    }

    /// Writes a View as an image, to an empty file.
    pub(crate) fn of_view(view: &View, mut file: File, path: &Path) -> Result<Backup, Error> {
        let written = view.image()?.write(&mut |bytes| file.write_all(bytes));
        written.map_err(|error| match error {
            WriteError::Sink(source) => Error::file("write", path)(source),
            WriteError::Fault(fault) => fault.into(),
        })?;
        Backup::new(file, path)
    }

    /// Whether the file ends with a hash.
    pub fn has_hash(&self) -> bool {
        self.hash.is_some()
    }

    /// Verifies the image against its hash, if it has one.
    pub fn check_hash(&self, path: &Path) -> Result<(), Error> {
        let Some(expected) = self.hash else { return Ok(()) };
        let mut hasher = Context::new(&SHA256);
        let mut buffer = vec![0; READ_BYTES];
        let mut offset = 0;
        while offset < self.image_bytes {
            let wanted = (self.image_bytes - offset).min(READ_BYTES as u64) as usize;
            self.file.read_exact_at(&mut buffer[..wanted], offset).map_err(Error::file("read", path))?;
            hasher.update(&buffer[..wanted]);
            offset += wanted as u64;
        }
        let digest = hasher.finish();
        let found = digest.as_ref();
        if found != expected {
            let numbers = |bytes: &[u8]| bytes.iter().map(u8::to_string).collect::<Vec<_>>().join(" ");
            let text = format!("expected sha256 [{}], got [{}]", numbers(&expected), numbers(found));
            return Err(Error::Refused(text));
        }
        Ok(())
    }
}

impl Drop for Backup {
    /// Unlocks explicitly, because a child process that is being spawned may hold a copy of the descriptor.
    fn drop(&mut self) {
        // If this fails, closing the last descriptor releases the lock.
        let _ = self.file.unlock();
    }
}

impl ReadAt for Backup {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let end = offset.checked_add(buffer.len() as u64);
        if end.is_none_or(|end| end > self.image_bytes) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.file.read_exact_at(buffer, offset)
    }

    fn len(&self) -> u64 {
        self.image_bytes
    }
}
