//! Why the logs cannot be opened.

use crate::Fault;
use crate::dirs::LOG;

/// A failure of [`try_open`](super::try_open). Released programs match [`Fault`] exhaustively, so it cannot have the
/// first variant.
#[derive(Debug)]
pub enum OpenError {
    /// A record outside the logs shows that both have lost the same writes. The text has the loss and the choices. The
    /// advice for damaged files does not apply.
    LogsLost(String),
    /// Any other failure.
    Fault(Fault),
}

impl OpenError {
    /// For logs that end too early.
    pub(super) fn lost_end(loss: &str) -> OpenError {
        OpenError::LogsLost(format!(
            "{loss}: acknowledged writes are lost. Put the current files back, restore a backup, or accept the loss and \
             start once with --force-new-cluster"
        ))
    }
}

impl From<Fault> for OpenError {
    fn from(fault: Fault) -> OpenError {
        OpenError::Fault(fault)
    }
}

impl From<store::Fault> for OpenError {
    fn from(fault: store::Fault) -> OpenError {
        OpenError::Fault(fault.into())
    }
}

impl From<OpenError> for Fault {
    fn from(error: OpenError) -> Fault {
        match error {
            OpenError::LogsLost(what) => Fault::incomplete(LOG, what),
            OpenError::Fault(fault) => fault,
        }
    }
}
