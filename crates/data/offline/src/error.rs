//! The errors of this crate.

use std::io;
use std::path::{Path, PathBuf};

/// An error about a backup or a data directory. Messages match etcd's where it has an equivalent.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file operation failed.
    #[error("{call} {}: {}", path.display(), reason(source))]
    File {
        /// The operation, as Go names it.
        call: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// Another process has locked the file or directory.
    #[error("{} is in use by another process: stop the member first", .0.display())]
    InUse(PathBuf),
    /// The backup is truncated or corrupt.
    #[error("snapshot file integrity check failed. 1 errors found.\n{0}")]
    Damaged(String),
    /// A data directory is damaged.
    #[error(
        "{what}\nDo not delete this data. To recover it, run `etcdutl salvage {dir} --output salvaged.db`, and add the \
         data directories of all other members"
    )]
    NeedsSalvage {
        /// The damage.
        what: String,
        /// The directory, as a word for a shell.
        dir: String,
    },
    /// Data directories cannot be combined.
    #[error(transparent)]
    Salvage(#[from] member::salvage::Error),
    /// The flags or the request are invalid.
    #[error("{0}")]
    Refused(String),
    /// The data cannot be read or written.
    #[error(transparent)]
    Member(#[from] member::Fault),
}

impl Error {
    /// A fault of the data directory `dir`, with the remedy if it is damage.
    pub(crate) fn of_member(dir: &Path, fault: impl Into<member::Fault>) -> Error {
        let what = match fault.into() {
            member::Fault::Incomplete { what, .. } => what,
            fault if fault.is_damage() => fault.to_string(),
            fault => return fault.into(),
        };
        Error::NeedsSalvage { what, dir: crate::advice::argument(dir) }
    }

    /// For `map_err`: adds the operation and the path to an I/O error.
    pub(crate) fn file(call: &'static str, path: &Path) -> impl Fn(io::Error) -> Error {
        move |source| Error::File { call, path: path.to_owned(), source }
    }
}

impl From<store::Fault> for Error {
    fn from(fault: store::Fault) -> Error {
        match fault {
            store::Fault::Image(what) => Error::Damaged(what),
            other => Error::Member(other.into()),
        }
    }
}

/// Formats an OS error as Go does: in lower case, without the error number.
fn reason(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_lowercase().chain(letters).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_a_missing_file_matches_go() {
        let error = std::fs::metadata("/no/such/file").map_err(Error::file("stat", Path::new("/no/such/file")));
        assert_eq!(error.unwrap_err().to_string(), "stat /no/such/file: no such file or directory");
    }
}
