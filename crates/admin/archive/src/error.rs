//! The errors of this crate.

use std::io;
use std::path::{Path, PathBuf};

/// Why an archive cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A location, key, time or other argument is invalid.
    #[error("{0}")]
    Argument(String),
    /// The directory or the bucket has failed.
    #[error("{0}")]
    Store(String),
    /// A local file has failed.
    #[error("cannot {what} {}: {source}", path.display())]
    File {
        /// The operation.
        what: &'static str,
        /// The file, or the directory of a temporary one.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// An object is missing, or its content is invalid.
    #[error("the object {path} {what}")]
    Object {
        /// Its path below the location.
        path: String,
        /// The rest of the sentence.
        what: String,
    },
    /// An object is intact, but cannot be decrypted.
    #[error("{0}")]
    Key(&'static str),
    /// The objects are intact, but their data is invalid.
    #[error("{0}")]
    Data(String),
    /// The archive does not have the requested state, or has several.
    #[error("{0}")]
    Unavailable(String),
    /// The cluster has refused the archiver or failed.
    #[error("{0}")]
    Cluster(String),
}

impl Error {
    /// For `map_err`: adds the operation and the path to an I/O error.
    pub(crate) fn file(what: &'static str, path: &Path) -> impl Fn(io::Error) -> Error {
        move |source| Error::File { what, path: path.to_owned(), source }
    }
}

impl From<store::Fault> for Error {
    fn from(fault: store::Fault) -> Error {
        Error::Data(fault.to_string())
    }
}

impl From<offline::Error> for Error {
    fn from(error: offline::Error) -> Error {
        Error::Data(error.to_string())
    }
}
