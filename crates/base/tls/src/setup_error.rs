//! Errors in certificates, keys and settings. They occur before any handshake.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Why TLS cannot be set up.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SetupError {
    /// A file or a directory cannot be accessed.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// `read`, `write` or `create`.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: Arc<io::Error>,
    },
    /// A file has no usable certificate, key or revocation list.
    #[error("{}: {reason}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// What is wrong with its content.
        reason: String,
    },
    /// The key belongs to another certificate, as while the two files are being replaced.
    #[error("{} and {}: the key does not belong to the certificate", certificate.display(), key.display())]
    KeyMismatch {
        /// The certificate file.
        certificate: PathBuf,
        /// The key file.
        key: PathBuf,
    },
    /// A certificate or a revocation list cannot be generated.
    #[error("{0}")]
    Generate(String),
    /// No cipher suite is usable.
    #[error("{0}")]
    CipherSuites(String),
}

impl SetupError {
    pub(crate) fn io(action: &'static str, path: &Path, source: io::Error) -> SetupError {
        SetupError::Io { action, path: path.to_owned(), source: Arc::new(source) }
    }

    pub(crate) fn invalid(path: &Path, reason: impl ToString) -> SetupError {
        SetupError::Invalid { path: path.to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn generate(error: rcgen::Error) -> SetupError {
        SetupError::Generate(format!("cannot generate a certificate: {error}"))
    }
}
