//! Errors of tokens and passwords. They never contain a secret.

/// Why a password was not processed, or a token not issued.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// `--auth-token` is empty. etcd answers as it does for a wrong password.
    #[error("this member issues no tokens")]
    NoTokens,
    /// The message for the client, in etcd's words where they exist.
    #[error("{0}")]
    Failed(String),
}
