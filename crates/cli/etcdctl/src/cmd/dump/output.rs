//! Where a dump goes. An earlier file is replaced only by a whole one that is on disk.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use tempfile::NamedTempFile;

pub enum Output {
    Standard,
    /// The temporary file has mode 0600, and is removed when it is dropped.
    File {
        temporary: NamedTempFile,
        target: PathBuf,
    },
}

impl Output {
    pub fn open(path: Option<PathBuf>) -> Result<Output> {
        let Some(path) = path else { return Ok(Output::Standard) };
        // A symbolic link stays, and its target is replaced.
        let target =
            path.canonicalize().or_else(|_| std::path::absolute(&path)).map_err(|error| failed(&path, error))?;
        if target.metadata().is_ok_and(|existing| !existing.is_file()) {
            let text = format!("--output {} is not a regular file; omit the flag for standard output", path.display());
            return Err(Failure::arguments(text));
        }

        let directory = target.parent().unwrap_or(Path::new("/"));
        let temporary = tempfile::Builder::new().prefix(".dump-").suffix(".part").tempfile_in(directory);
        Ok(Output::File { temporary: temporary.map_err(|error| failed(&path, error))?, target })
    }

    /// Whether there is an earlier file with more than this many bytes.
    pub fn replaces_more_than(&self, bytes: usize) -> bool {
        matches!(self, Output::File { target, .. } if target.metadata().is_ok_and(|it| it.len() > bytes as u64))
    }

    pub fn write(&mut self, text: &str) -> Result<()> {
        match self {
            Output::Standard => out::write(text.as_bytes()),
            Output::File { temporary, target } => {
                temporary.as_file_mut().write_all(text.as_bytes()).map_err(|error| failed(target, error))
            }
        }
    }

    pub fn finish(self) -> Result<()> {
        let Output::File { temporary, target } = self else { return Ok(()) };
        temporary.as_file().sync_all().map_err(|error| failed(&target, error))?;
        temporary.persist(&target).map(drop).map_err(|refused| failed(&target, refused.error))
    }
}

fn failed(path: &Path, error: io::Error) -> Failure {
    Failure::new(Exit::Io, format!("cannot write {}: {error}", path.display()))
}
