//! The data of one member, as a database file of etcd.

use proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use proto::methods::path;
use tonic::{Code, Streaming};

use crate::Client;
use crate::backoff::rest;
use crate::call::TRIES_MAX;
use crate::endpoints::Held;
use crate::error::Result;

/// A snapshot on its way, piece by piece.
///
/// The server sends only as much as the connection's window allows, so a slow reader needs no memory for the rest.
#[derive(Debug)]
pub struct Snapshot {
    first: Option<SnapshotResponse>,
    rest: Streaming<SnapshotResponse>,
    from: Held,
}

impl Snapshot {
    /// The next piece; None behind the last one.
    ///
    /// The pieces joined are the database file and, in its last 32 bytes, the SHA-256 of all before them.
    /// `remaining_bytes` does not count the checksum. `version` is empty if the server is older than 3.6. A snapshot that
    /// breaks off cannot be continued: another one may differ.
    pub async fn next(&mut self) -> Result<Option<SnapshotResponse>> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        self.rest.message().await.map_err(|status| self.from.failed(&status))
    }
}

impl Client {
    /// Asks the member that answers for all its data: use [`Client::at`] to choose it. The time limit of the client does
    /// not count here.
    ///
    /// Until the first piece has come, the request is repeated while the member answers `Unavailable`.
    pub async fn snapshot(&self) -> Result<Snapshot> {
        let mut tries = 0;
        let mut is_renewed = false;
        loop {
            let token = self.token(&mut None).await?;
            let mut asked = None;
            let opened: Result<Streaming<SnapshotResponse>> =
                self.server_stream(path::SNAPSHOT, SnapshotRequest {}, &mut asked).await;
            let error = match opened {
                // It has been dialled for long enough.
                Err(error) if !self.is_connected() => return Err(error),
                Err(error) => error,
                Ok(mut rest) => {
                    let from = asked.expect("an open stream has a server").held();
                    match rest.message().await {
                        Ok(first) => return Ok(Snapshot { first, rest, from }),
                        Err(status) => from.failed(&status),
                    }
                }
            };
            tries += 1;
            if !is_renewed && self.token_is_stale(&error) {
                is_renewed = true;
                self.forget_token(token).await;
            } else if error.code() != Some(Code::Unavailable) || tries >= TRIES_MAX {
                return Err(error);
            } else {
                rest(tries).await;
            }
        }
    }
}
