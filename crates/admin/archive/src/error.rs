//! The errors of this crate.

use std::io;
use std::path::{Path, PathBuf};

use object_store::client::HttpError;
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;
use rustix::io::Errno;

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
    /// Whether the location has no space. S3 has no code for that, and each server has its own.
    pub(crate) fn is_full(&self) -> bool {
        let Error::Store { source, .. } = self else { return false };
        let text = source.to_string();
        // `object_store` passes some errors of a file system on only as text.
        let system = [Errno::NOSPC, Errno::DQUOT].map(|code| io::Error::from(code).to_string());
        let is_code = element(&text, "Code").is_some_and(|code| code.contains("Quota") || code.contains("Full"));
        is_code || text.contains("507 Insufficient Storage") || system.iter().any(|it| text.contains(it))
    }

    /// For `map_err`: adds the operation and the path to an I/O error.
    pub(crate) fn file(what: &'static str, path: &Path) -> impl Fn(io::Error) -> Error {
        move |source| Error::File { what, path: path.to_owned(), source }
    }
}

/// The essential part of an error of the store, whose message has the URL, the retries and the XML of the response.
fn cause(error: &object_store::Error) -> String {
    let text = error.to_string();
    let code = element(&text, "Code");
    let cause = match (code.as_deref(), sources(error).find_map(|error| error.downcast_ref::<HttpError>())) {
        (Some(code @ ("SignatureDoesNotMatch" | "InvalidAccessKeyId")), _) => {
            format!("{code}: check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        }
        (Some(code @ ("AuthenticationFailed" | "AuthorizationFailure")), _) => {
            format!(
                "{code}: check AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY, and the account's firewall"
            )
        }
        (Some(code), _) => {
            let message = element(&text, "Message").unwrap_or_default();
            format!("{code}: {}", message.lines().next().unwrap_or_default())
        }
        (None, Some(error)) => error.to_string().replace("HTTP error: ", ""),
        _ => text.split_once(" error: ").filter(|_| text.starts_with("Generic")).map_or(&*text, |it| it.1).into(),
    };
    // The query of a URL can hold a token.
    let words: Vec<&str> = cause.split(' ').map(|word| word.split_once('?').map_or(word, |it| it.0)).collect();
    words.join(" ").chars().take(ERROR_CHARACTERS_MAX).collect()
}

/// The status with which a bucket has answered. `object_store` passes it on only as text.
pub(crate) fn status(error: &object_store::Error) -> Option<u16> {
    error.to_string().split_once("status code: ")?.1.get(..3)?.parse().ok()
}

fn sources(error: &object_store::Error) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source())
}

/// The text of the first XML element with this name. A message with a URL may precede the document.
pub(crate) fn element(text: &str, name: &str) -> Option<String> {
    let mut reader = Reader::from_str(&text[text.find('<')?..]);
    loop {
        match reader.read_event().ok()? {
            Event::Start(tag) if tag.local_name().as_ref() == name => {
                let text = reader.read_text(tag.name()).ok()?;
                return Some(unescape(text.trim()).ok()?.into_owned());
            }
            Event::Eof => return None,
            _ => {}
        }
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

#[cfg(test)]
mod tests {
    #[test]
    fn an_element_is_found_behind_a_url() {
        let text = "GET /b?list-type=2&prefix=a: <?xml version=\"1.0\"?><Error><Code> A&amp;B </Code></Error>";
        assert_eq!(super::element(text, "Code").as_deref(), Some("A&B"));
        assert_eq!(super::element(text, "Message"), None);
    }
}
