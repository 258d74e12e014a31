//! The error of a read: a refusal or a fault.

use crate::fault::Fault;
use crate::refusal::Refusal;

/// Why a read gives no answer.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The request cannot be answered; the client is told.
    #[error(transparent)]
    Refusal(#[from] Refusal),
    /// The disk cannot be trusted; the process ends.
    #[error(transparent)]
    Fault(#[from] Fault),
}
