//! Appends lines to a file, so that an incomplete line does not damage the next one.
//!
//! A single write is not atomic: Linux ends it at a page boundary if the process is killed or the disk is full.

use std::fs::{File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// What happens to the written part when a write fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Partial {
    /// A program that follows a file reads it all again if it shrinks, and other processes may append to it too.
    Keep,
    /// The audit log counts all lines of a failed write as lost, so none of them may remain.
    Remove,
}

/// A file that is open for appending.
#[derive(Debug)]
pub(super) struct LineFile {
    file: File,
    is_mid_line: bool,
}

impl LineFile {
    /// Takes the file that was opened from `path`. Writes nothing, because a member must start with a full disk.
    pub fn new(file: File, path: &Path) -> LineFile {
        LineFile { file, is_mid_line: ends_mid_line(path) }
    }

    pub fn metadata(&self) -> io::Result<Metadata> {
        self.file.metadata()
    }

    /// The offset at which the next line will begin.
    pub fn next_offset(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len() + u64::from(self.is_mid_line))
    }

    /// Ends an incomplete last line. It stays in the file, because it may be the only trace of a call.
    pub fn end_line(&mut self) -> io::Result<()> {
        if self.is_mid_line {
            self.file.write_all(b"\n")?;
            self.is_mid_line = false;
        }
        Ok(())
    }

    /// Appends whole lines.
    pub fn write(&mut self, lines: &[u8], partial: Partial) -> io::Result<()> {
        self.end_line()?;
        let mut written = 0;
        while written < lines.len() {
            match self.file.write(&lines[written..]) {
                Ok(count @ 1..) => written += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                failed => {
                    let remove = |found: Metadata| self.file.set_len(found.len().saturating_sub(written as u64));
                    // A pipe, a device or an append-only file cannot be truncated.
                    let remains =
                        written > 0 && (partial == Partial::Keep || self.metadata().and_then(remove).is_err());
                    self.is_mid_line = remains && lines[written - 1] != b'\n';
                    return Err(failed.err().unwrap_or(io::ErrorKind::WriteZero.into()));
                }
            }
        }
        Ok(())
    }
}

/// Whether `path` is a readable regular file whose last line is incomplete.
pub fn ends_mid_line(path: &Path) -> bool {
    // Opening a pipe could block, and reading would take a byte from its reader.
    let regular = path.metadata().ok().filter(Metadata::is_file);
    let Some(offset) = regular.and_then(|found| found.len().checked_sub(1)) else { return false };
    let mut last = [0];
    File::open(path).and_then(|file| file.read_exact_at(&mut last, offset)).is_ok() && last != *b"\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_incomplete_line_gets_a_line_break() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        for (before, after) in [("", "1\n2\n"), ("a\n", "a\n1\n2\n"), ("a\nb", "a\nb\n1\n2\n")] {
            std::fs::write(&path, before).unwrap();
            let mut file = LineFile::new(File::options().append(true).open(&path).unwrap(), &path);
            assert_eq!(std::fs::read_to_string(&path).unwrap(), before);
            file.write(b"1\n", Partial::Keep).unwrap();
            file.write(b"2\n", Partial::Keep).unwrap();
            assert_eq!(std::fs::read_to_string(&path).unwrap(), after);
        }
    }
}
