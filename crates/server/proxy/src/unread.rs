//! Bounds the memory of long unary responses that clients have not read yet.
//!
//! The response of a member is always read at once, because it would otherwise block a connection that all clients
//! share. Above the limit, each client connection may therefore hold one long response. Its other reads are dropped, and
//! requested again one at a time. A write cannot be repeated, so it waits before it is sent.

use bytes::Bytes;
use grpc::{Answer, LongMessage, Piece, Status};
use net::{Allowance, Share};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A shorter response is not counted here.
const SHORT_BYTES_MAX: usize = 64 << 10;

static UNREAD: Allowance = Allowance::new(128 << 20);

/// The right of one connection to exceed the limit.
pub(crate) struct Overflow(Arc<Semaphore>);

impl Default for Overflow {
    fn default() -> Overflow {
        Overflow(Arc::new(Semaphore::new(1)))
    }
}

impl Overflow {
    /// Answers with the result of `read`, which may be called twice.
    pub async fn read<F>(&self, read: impl Fn() -> F) -> Result<Answer, Status>
    where
        F: Future<Output = Result<Bytes, Status>>,
    {
        let response = read().await?;
        if response.len() <= SHORT_BYTES_MAX || UNREAD.share().set(response.len()) {
            return Ok(hold(response, None));
        }
        if let Ok(permit) = self.0.clone().try_acquire_owned() {
            return Ok(hold(response, Some(permit)));
        }
        drop(response);
        let permit = self.0.clone().acquire_owned().await.expect("the semaphore is never closed");
        Ok(hold(read().await?, Some(permit)))
    }

    /// Answers with the result of `write`, which begins when the connection is within its limit.
    pub async fn write(&self, write: impl Future<Output = Result<Bytes, Status>>) -> Result<Answer, Status> {
        drop(self.0.acquire().await);
        let response = write.await?;
        let fits = response.len() <= SHORT_BYTES_MAX || UNREAD.share().set(response.len());
        Ok(hold(response, if fits { None } else { self.0.clone().try_acquire_owned().ok() }))
    }
}

/// Counts a response until the client has read it. The edge cancels the call if the client stalls.
pub(crate) fn hold(response: Bytes, permit: Option<OwnedSemaphorePermit>) -> Answer {
    if response.len() <= SHORT_BYTES_MAX {
        return Answer::Whole(response);
    }
    let mut share = UNREAD.share();
    share.set(response.len());
    Answer::Long(Box::new(Held { rest: response, share, _permit: permit }))
}

struct Held {
    rest: Bytes,
    share: Share,
    _permit: Option<OwnedSemaphorePermit>,
}

impl LongMessage for Held {
    fn size_bytes(&self) -> usize {
        self.share.bytes()
    }

    /// Pieces let the edge tell a slow client from one that has stalled.
    fn next(&mut self) -> Piece<'_> {
        let piece = self.rest.split_to(self.rest.len().min(SHORT_BYTES_MAX));
        Box::pin(std::future::ready(Ok(Some(piece).filter(|piece| !piece.is_empty()))))
    }
}
