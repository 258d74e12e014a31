//! The error of this crate.

/// Why tracing cannot be enabled.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The thread that exports spans cannot be started.
    #[error("cannot start the thread for distributed tracing: {0}")]
    Thread(#[source] std::io::Error),
    /// The exporter rejects this address, or its settings in the environment.
    #[error("cannot export spans to {0}: {1}")]
    Exporter(syntax::Url, #[source] Box<dyn std::error::Error + Send + Sync>),
}
