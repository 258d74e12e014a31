//! I/O errors that include the file's path exactly once.
//!
//! The operating system reports only "No space left on device". A disk adds the file or directory. Callers know a path
//! too, but sometimes only the directory. [`path_and_reason`] shows the more precise one.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, io};

/// An I/O error with its path.
#[derive(Debug)]
struct Named {
    /// The base of `file`, if that is relative.
    root: Option<Arc<PathBuf>>,
    /// Empty for the root itself.
    file: String,
    reason: io::Error,
}

/// A path relative to the root of its disk, and its error. Displayed as `file: reason`, or only the reason for the root
/// itself.
#[derive(Debug, Clone, Copy)]
pub struct PathAndReason<'a> {
    /// The file or directory.
    pub file: &'a str,
    /// The operating system's error.
    pub reason: &'a io::Error,
}

/// Splits `error` into path and reason. `file` is used if the error carries no path.
pub fn path_and_reason<'a>(file: &'a str, error: &'a io::Error) -> PathAndReason<'a> {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Named>()) {
        Some(named) => PathAndReason { file: &named.file, reason: &named.reason },
        None => PathAndReason { file, reason: error },
    }
}

/// Adds the path `file`, relative to `root` if given, to an error. The error kind is preserved.
pub(crate) fn named(root: Option<&Arc<PathBuf>>, file: &str, reason: io::Error) -> io::Error {
    io::Error::new(reason.kind(), Named { root: root.cloned(), file: file.to_owned(), reason })
}

impl fmt::Display for PathAndReason<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.file {
            "" => write!(formatter, "{}", self.reason),
            file => write!(formatter, "{file}: {}", self.reason),
        }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Named { root, file, reason } = self;
        match root {
            Some(root) if file.is_empty() => write!(formatter, "{}: {reason}", root.display()),
            Some(root) => write!(formatter, "{}: {reason}", root.join(file).display()),
            None => write!(formatter, "{file}: {reason}"),
        }
    }
}

impl std::error::Error for Named {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_named_once() {
        let root = Arc::new(PathBuf::from("/data"));
        let full = || io::Error::from(io::ErrorKind::StorageFull);
        let error = named(Some(&root), "member/log/3.wal", full());
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(error.to_string(), "/data/member/log/3.wal: no storage space");
        assert_eq!(
            path_and_reason("member/log", &error).to_string(),
            "member/log/3.wal: no storage space",
            "more precise"
        );
        assert_eq!(path_and_reason("member/log", &full()).to_string(), "member/log: no storage space");
        let error = named(Some(&root), "", full());
        assert_eq!(error.to_string(), "/data: no storage space");
        assert_eq!(path_and_reason("", &error).to_string(), "no storage space");
        let error = named(None, "/", full());
        assert_eq!(
            (error.to_string(), path_and_reason("", &error).to_string()),
            ("/: no storage space".into(), "/: no storage space".into())
        );
    }
}
