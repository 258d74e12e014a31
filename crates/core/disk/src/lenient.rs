//! Reads a file with bad sectors as one with damaged bytes. Only a reader that verifies checksums may use this.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use crate::{DiskFile, is_unreadable};

/// The page cache reads and fails in units of this size.
const BLOCK_BYTES: u64 = 4096;

/// A read-only file whose [unreadable](is_unreadable) blocks are replaced with a pattern. The pattern has no zeros, so
/// it is never taken for a torn tail or for unused space.
#[derive(Debug)]
pub struct LenientFile {
    file: Arc<dyn DiskFile>,
    /// The numbers of those blocks. They are not read again, because each attempt can take seconds.
    bad: Mutex<BTreeSet<u64>>,
}

impl LenientFile {
    /// Wraps an open file.
    pub fn new(file: Arc<dyn DiskFile>) -> LenientFile {
        LenientFile { file, bad: Mutex::default() }
    }

    /// Whether a block that reaches beyond `offset` was found to be unreadable.
    pub(crate) fn has_failed_after(&self, offset: u64) -> bool {
        self.bad().last() >= Some(&(offset / BLOCK_BYTES))
    }

    fn bad(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.bad.lock()
    }

    /// Returns `None` if the range has an unreadable block.
    fn try_read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let blocks = offset / BLOCK_BYTES..(offset + buffer.len() as u64).div_ceil(BLOCK_BYTES);
        if self.bad().range(blocks).next().is_some() {
            return Ok(None);
        }
        match self.file.read_at(offset, buffer) {
            Err(error) if is_unreadable(&error) => Ok(None),
            read => read.map(Some),
        }
    }
}

impl DiskFile for LenientFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(count) = self.try_read(offset, buffer)? {
            return Ok(count);
        }
        let (mut at, end) = (offset, self.len()?.min(offset + buffer.len() as u64));
        while at < end {
            let next = end.min((at + 1).next_multiple_of(BLOCK_BYTES));
            let part = &mut buffer[(at - offset) as usize..(next - offset) as usize];
            if self.try_read(at, part)? != Some(part.len()) {
                self.bad().insert(at / BLOCK_BYTES);
                part.iter_mut().zip(at..).for_each(|(byte, at)| *byte = 0xC0 | (at % 61) as u8);
            }
            at = next;
        }
        Ok((at - offset) as usize)
    }

    fn write_at(&self, _offset: u64, _data: &[&[u8]]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn truncate(&self, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}
