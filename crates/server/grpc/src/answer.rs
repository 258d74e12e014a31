//! The response of a unary call: a complete message, or one that is produced while the client reads it.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;

use super::status::Status;

/// A future for the next bytes of a message.
pub type Piece<'a> = Pin<Box<dyn Future<Output = Result<Option<Bytes>, Status>> + Send + 'a>>;

/// A message that is too long to buffer. The next piece is requested when all earlier pieces fit into the client's
/// flow-control window, so at most two pieces are in memory. The message is dropped when the last piece fits, or when
/// the call is cancelled.
pub trait LongMessage: Send {
    /// Length of the whole message.
    fn size_bytes(&self) -> usize;
    /// The next piece; `None` after the last.
    fn next(&mut self) -> Piece<'_>;
    /// Whether other clients wait for resources that this message holds. See
    /// [`Outbound::ready_unless_stalled`](crate::Outbound::ready_unless_stalled).
    fn delays_others(&self) -> bool {
        false
    }
    /// Whether the call has changed nothing. If it is then cancelled because it delays others, its client is told to
    /// repeat it.
    fn is_repeatable(&self) -> bool {
        false
    }
}

/// The response message of a unary call.
pub enum Answer {
    /// A complete message.
    Whole(Bytes),
    /// A message that is produced piece by piece.
    Long(Box<dyn LongMessage>),
}

impl Answer {
    /// Length of the message.
    pub fn size_bytes(&self) -> usize {
        match self {
            Answer::Whole(message) => message.len(),
            Answer::Long(message) => message.size_bytes(),
        }
    }
}

impl From<Bytes> for Answer {
    fn from(message: Bytes) -> Answer {
        Answer::Whole(message)
    }
}
