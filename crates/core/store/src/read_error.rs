//! The error of a read: a refusal or a fault.

use crate::fault::Fault;
use crate::refusal::Refusal;

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The request is refused, and the client gets this error.
    #[error(transparent)]
    Refusal(#[from] Refusal),
    /// The disk failed or its data is corrupt. The member halts.
    #[error(transparent)]
    Fault(#[from] Fault),
}
