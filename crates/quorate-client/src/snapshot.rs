//! Downloading a member's data as an etcd database file.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::Stream;
use futures_util::future::BoxFuture;
use proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use proto::methods::path;
use tonic::Streaming;

use crate::Client;
use crate::backoff::back_off;
use crate::call::{ATTEMPTS_MAX, is_temporary};
use crate::endpoints::ConnectionHandle;
use crate::error::{Error, Result};
use crate::reader::{Reader, Source, Step};

/// A snapshot download.
///
/// As a [stream](crate#streams), it ends after the last chunk or after an error. The chunks form the database file,
/// followed by its SHA-256 (32 bytes). `remaining_bytes` excludes the checksum. `version` is empty for servers before
/// 3.6. An interrupted download cannot be resumed, because a new snapshot may differ.
///
/// The server sends only as much as flow control allows, so a slow reader does not have to buffer the rest.
#[derive(Debug)]
pub struct Snapshot {
    reader: Reader<Chunks>,
}

impl Snapshot {
    /// The next chunk, or `None` after the last one. After an error, each call returns it again. Cancel safe.
    pub async fn recv(&mut self) -> Result<Option<SnapshotResponse>> {
        self.reader.recv().await
    }
}

impl Stream for Snapshot {
    type Item = Result<SnapshotResponse>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.reader.poll_next(context)
    }
}

#[derive(Debug)]
struct Chunks {
    first: Option<SnapshotResponse>,
    rest: Streaming<SnapshotResponse>,
    from: ConnectionHandle,
    /// After an error, tonic reports the end, which must not pass for that of a complete snapshot.
    failure: Option<Error>,
}

impl Source for Chunks {
    type Item = SnapshotResponse;

    fn step(&mut self) -> BoxFuture<'_, Step<SnapshotResponse>> {
        Box::pin(async {
            if let Some(failure) = &self.failure {
                return Err(failure.clone());
            }
            if let Some(first) = self.first.take() {
                return Ok(Some(first));
            }
            self.rest.message().await.map_err(|status| self.failure.insert(self.from.failed(&status)).clone())
        })
    }
}

impl Client {
    /// Downloads a member's snapshot. Use [`Client::at`] to choose the member. The client's timeout does not apply.
    ///
    /// Until the first chunk arrives, the request is retried like a read.
    pub async fn snapshot(&self) -> Result<Snapshot> {
        let mut tries = 0;
        let mut refreshes = self.refreshes();
        loop {
            let mut pending = None;
            let opened: Result<(Streaming<SnapshotResponse>, _)> =
                self.server_stream(path::SNAPSHOT, SnapshotRequest {}, &mut pending).await;
            let error = match opened {
                // Dialling has already been retried.
                Err(error) if !self.is_connected() => return Err(error),
                Err(error) => error,
                Ok((mut rest, token)) => {
                    let from = pending.expect("an open stream has a server").to_handle();
                    match rest.message().await {
                        Ok(first) => {
                            return Ok(Snapshot { reader: Reader::new(Chunks { first, rest, from, failure: None }) });
                        }
                        Err(status) => token.failed(from.failed(&status)),
                    }
                }
            };
            if refreshes.should_retry(&error).await {
                continue;
            }
            tries += 1;
            if !is_temporary(&error) || tries >= ATTEMPTS_MAX {
                return Err(error);
            }
            back_off(tries).await;
        }
    }
}
