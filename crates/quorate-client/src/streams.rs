//! Opening streams.
//!
//! A stream uses the first endpoint that accepts it. Its owner handles later failures, because only the owner knows
//! where to resume.

use prost::Message;
use tokio::sync::mpsc;
use tonic::Streaming;
use tonic::codegen::tokio_stream::once;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;

use crate::Client;
use crate::attempt::{Failed, open};
use crate::backoff::back_off_after_loss;
use crate::call::{ATTEMPTS_MAX, Pending};
use crate::endpoints::{ConnectionHandle, ConnectionRef};
use crate::error::{Error, Result};
use crate::token::Token;

/// The capacity of a stream's request queue.
const QUEUED_REQUESTS_MAX: usize = 16;

/// Both directions of a stream.
#[derive(Debug)]
pub(crate) struct Bidi<M, R> {
    connection: ConnectionHandle,
    /// The token that the stream was opened with. It cannot be replaced.
    pub(crate) token: Token,
    pub(crate) requests: mpsc::Sender<M>,
    responses: Streaming<R>,
}

impl<M, R> Bidi<M, R> {
    /// Sends one request. The next receive reports a broken stream.
    pub(crate) async fn send(&self, message: M) {
        drop(self.requests.send(message).await);
    }

    /// Records a response timeout. No further stream is opened on this connection.
    pub(crate) fn timed_out(&self) {
        self.connection.timed_out();
    }

    /// The next response; None when the server has ended the stream.
    pub(crate) async fn receive(&mut self) -> Result<Option<R>> {
        let received = self.responses.message().await;
        received.map_err(|status| self.token.failed(Error::from_transport(&status, None)))
    }
}

impl Client {
    /// Opens a stream with its first request already queued, because servers send their headers only with the first
    /// response. `pending` holds the connection until the headers arrive.
    pub(crate) async fn bidi<'a, M, R>(
        &'a self,
        path: &'static str,
        first: M,
        pending: &mut Pending<'a>,
    ) -> Result<Bidi<M, R>>
    where
        M: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        let mut lost = 0;
        loop {
            let token = self.token(pending).await?;
            let (connection, channel) = self.shared_endpoints().pick(ATTEMPTS_MAX, &[]).await?;
            let (requests, receiver) = mpsc::channel(QUEUED_REQUESTS_MAX);
            let queued = requests.try_send(first.clone());
            assert!(queued.is_ok(), "a new queue is not full");
            let request = self.request(ReceiverStream::new(receiver), token.value());
            *pending = Some(connection);
            let opened = open(self.grpc(channel), path, request, None).await;
            *pending = None;
            match opened {
                Err(failed) => self.prepare_retry(connection, &token, &failed, &mut lost).await?,
                Ok(response) => {
                    connection.answered();
                    return Ok(Bidi {
                        connection: connection.to_handle(),
                        token,
                        requests,
                        responses: response.into_inner(),
                    });
                }
            }
        }
    }

    /// Opens a server stream, and returns it with the token that was sent. `pending` keeps the connection afterwards,
    /// while the responses arrive.
    pub(crate) async fn server_stream<'a, M, R>(
        &'a self,
        path: &'static str,
        message: M,
        pending: &mut Pending<'a>,
    ) -> Result<(Streaming<R>, Token)>
    where
        M: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        let mut lost = 0;
        loop {
            let token = self.token(pending).await?;
            let (connection, channel) = self.shared_endpoints().pick(self.dials_max(&[]), &[]).await?;
            let request = self.request(once(message.clone()), token.value());
            *pending = Some(connection);
            match open(self.grpc(channel), path, request, None).await {
                Err(failed) => {
                    *pending = None;
                    self.prepare_retry(connection, &token, &failed, &mut lost).await?;
                }
                Ok(response) => {
                    connection.answered();
                    return Ok((response.into_inner(), token));
                }
            }
        }
    }

    /// Backs off for a retry if no server has processed the stream. Returns the error otherwise.
    async fn prepare_retry(
        &self,
        connection: ConnectionRef<'_>,
        token: &Token,
        failed: &Failed,
        lost: &mut usize,
    ) -> Result<()> {
        let error = token.failed(connection.failed(&failed.status, None));
        if !failed.is_unprocessed || *lost >= ATTEMPTS_MAX {
            return Err(error);
        }
        *lost += 1;
        back_off_after_loss(*lost, self.shared_endpoints().len()).await;
        Ok(())
    }
}
