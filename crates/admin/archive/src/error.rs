//! The errors of this crate.

use std::io;
use std::path::{Path, PathBuf};

use object_store::client::HttpError;

/// The length to which the error page of a server is cut.
const ERROR_CHARACTERS_MAX: usize = 700;

/// Why an archive cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A location, key, time or other argument is invalid.
    #[error("{0}")]
    Argument(String),
    /// The directory or the bucket has failed.
    #[error("cannot {what} {location}: {}", cause(source))]
    Store {
        /// The operation.
        what: &'static str,
        /// The directory or the bucket, as given.
        location: String,
        /// The error of the store.
        source: Box<object_store::Error>,
    },
    /// The directory can be read, but its path cannot be resolved.
    #[error(transparent)]
    Directory(Box<object_store::Error>),
    /// The store is so far behind that no more changes can wait for it.
    #[error("{} MiB of changes wait for the store, which is the limit", bytes >> 20)]
    SpoolFull {
        /// The size that the waiting changes would have.
        bytes: u64,
    },
    /// The archiver was stopped, and the store has not accepted its last changes in time.
    #[error("the last changes could not be stored in {location}")]
    StopTimeout {
        /// The directory or the bucket, as given.
        location: String,
    },
    /// The archiver was stopped while its last changes were not restorable, for this reason.
    #[error("the last changes were not stored: {0}")]
    Unstored(String),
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

/// The essential part of an error of the store, whose message has the URL, the retries and the XML of the response.
fn cause(error: &object_store::Error) -> String {
    let text = error.to_string();
    let element = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let mut sources = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let cause = match (element("Code"), sources.find_map(|error| error.downcast_ref::<HttpError>())) {
        (Some(code @ ("SignatureDoesNotMatch" | "InvalidAccessKeyId")), _) => {
            format!("{code}: check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        }
        (Some(code), _) => format!("{code}: {}", element("Message").unwrap_or_default()),
        (None, Some(error)) => error.to_string().replace("HTTP error: ", ""),
        _ => text.split_once(" error: ").filter(|_| text.starts_with("Generic")).map_or(&*text, |it| it.1).into(),
    };
    cause.chars().take(ERROR_CHARACTERS_MAX).collect()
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
