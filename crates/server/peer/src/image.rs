//! The snapshot that a member requests before its start, to replace its damaged store. Only Quorate has these paths.
//!
//! The response has the body of raft's snapshot request, followed by the CRC-32C of that body in four little-endian
//! bytes. Applied entries are committed, so the sender needs no quorum. A snapshot has all keys and users: it must go
//! only to a listed member that does not run.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Either, Limited};
use hyper::body::Incoming;
use net::Dialer;
use net::http_client::{self, Connection, RequestError};
use raft::{Message, MessageKind, Snapshot};
use syntax::hex;

use super::frame::{self, Decoder, Received};
use super::headers::{header, set, set_identity};
use super::local::{SnapshotBody, SnapshotWriter};
use super::remote::Remote;
use super::reply::{Reply, empty, text};
use super::settings::Identity;
use super::transport::Transport;
use super::{admission, snapshot};

pub(super) const PATH: &str = "/quorate/image";
/// Makes the checks of [`PATH`], and sends nothing.
pub(super) const CHECK_PATH: &str = "/quorate/image/check";
/// In the request: the lowest index of a usable snapshot.
const INDEX_HEADER: &str = "x-quorate-min-index";
/// In the response: the length of the database.
const SIZE_HEADER: &str = "x-quorate-size";
/// The size limit of the text of a refusal.
const REFUSAL_BYTES_MAX: usize = 1024;

/// Allows one transfer to a member. The thread that reads the store holds it, because it outlives a cancelled request.
struct SendPermit(Arc<Remote>);

impl Drop for SendPermit {
    fn drop(&mut self) {
        self.0.is_sending_snapshot.store(false, Ordering::Relaxed);
    }
}

/// Serves both paths.
pub(super) async fn handle(transport: &Transport, request: Request<Incoming>) -> Reply {
    if let Some(refusal) = admission::check_member(transport, &request) {
        return refusal;
    }
    let permit = match admit(transport, &request) {
        Ok(_) if request.uri().path() == CHECK_PATH => return empty(StatusCode::OK),
        Ok(permit) => permit,
        Err((status, reason)) => return text(status, reason),
    };
    let local = transport.local.clone();
    let created = tokio::task::spawn_blocking(move || local.snapshot().map(|snapshot| (snapshot, permit))).await;
    match created.unwrap_or_else(|error| Err(error.into())) {
        Ok((snapshot, permit)) => respond(snapshot, permit),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("cannot create a snapshot: {error}")),
    }
}

fn admit(transport: &Transport, request: &Request<Incoming>) -> Result<SendPermit, (StatusCode, &'static str)> {
    let index_min = header(request.headers(), INDEX_HEADER).and_then(|index| index.parse::<u64>().ok());
    let index_min = index_min.ok_or((StatusCode::BAD_REQUEST, "the request names no index"))?;
    let remote = admission::sender(request.headers()).and_then(|id| transport.member(id));
    let remote = remote.ok_or((StatusCode::FORBIDDEN, "the requester is not in the peer's member list"))?;
    if remote.active_since().is_some() {
        return Err((StatusCode::CONFLICT, "a member with the requester's id is connected to the peer"));
    }
    let reason = match transport.local.trusted_index() {
        None => "a CORRUPT alarm concerns the peer",
        Some(index) if index < index_min => "the peer has not applied enough entries",
        Some(_) if remote.is_sending_snapshot.swap(true, Ordering::Relaxed) => "a snapshot is already being sent",
        Some(_) => return Ok(SendPermit(remote)),
    };
    Err((StatusCode::SERVICE_UNAVAILABLE, reason))
}

fn respond(SnapshotBody { meta, data, size_bytes, write }: SnapshotBody, permit: SendPermit) -> Reply {
    let to = permit.0.id;
    tracing::warn!("remote-peer-id" = %hex(to), "snapshot-index" = meta.index, bytes = size_bytes, "sending database snapshot to a member that repairs its data");
    let mut message = Message::new(MessageKind::Snap, to);
    message.snapshot = Some(Snapshot { meta, data });
    let head = frame::framed(&message);
    let mut checksum = crc32c::crc32c(&head);
    let write: SnapshotWriter = Box::new(move |sink| {
        let (_permit, transfer) = (permit, crate::metrics::Transfer::to(to));
        write(&mut |bytes| {
            checksum = crc32c::crc32c_append(checksum, bytes);
            sink(bytes)
        })?;
        sink(&checksum.to_le_bytes()).map(|()| transfer.end())
    });
    let (body, _) = snapshot::stream(head, write);
    let mut response = Response::new(Either::Right(Either::Right(body)));
    set(response.headers_mut(), "content-type", "application/octet-stream");
    set(response.headers_mut(), SIZE_HEADER, &size_bytes.to_string());
    response
}

/// Why a peer has not provided a snapshot. The message does not include the URL.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The peer does not have the path.
    #[error("the peer runs etcd or an older Quorate, which sends no snapshot for a repair")]
    Unsupported,
    /// The requester is no longer a member.
    #[error("the peer reports that this member was removed")]
    Removed,
    /// Any other refusal or failure. Another attempt may succeed.
    #[error("{0}")]
    Failed(String),
}

impl From<RequestError> for ImageError {
    fn from(error: RequestError) -> ImageError {
        let (RequestError::Unreachable { reason, .. } | RequestError::Failed { reason, .. }) = error;
        ImageError::Failed(reason)
    }
}

fn failed(reason: impl ToString) -> ImageError {
    ImageError::Failed(reason.to_string())
}

/// A request for a snapshot. The caller sets all timeouts.
pub struct ImageRequest<'a> {
    /// Connects to peers.
    pub dialer: &'a Dialer,
    /// The requester.
    pub identity: Identity,
    /// The lowest index of a usable snapshot.
    pub index_min: u64,
}

impl ImageRequest<'_> {
    /// Asks whether the peer at `url` would send a snapshot. The peer reads no data for this.
    ///
    /// # Errors
    /// If it would not.
    pub async fn check(&self, url: &str) -> Result<(), ImageError> {
        self.send(url, CHECK_PATH).await.map(drop)
    }

    /// Begins the transfer. Returns the position and the data of the snapshot message, and the database.
    ///
    /// # Errors
    /// If the peer refuses, or its response is invalid.
    pub async fn open(&self, url: &str) -> Result<(Snapshot, ImageBody), ImageError> {
        let (head, mut body) = self.send(url, PATH).await?.into_parts();
        let size_bytes = header(&head.headers, SIZE_HEADER).and_then(|size| size.parse().ok());
        let left_bytes = size_bytes.ok_or_else(|| failed("the response has no size"))?;
        let (mut decoder, mut received) = (Decoder::before_snapshot(), Vec::new());
        let snapshot = loop {
            let chunk = next_chunk(&mut body).await?;
            received.extend_from_slice(&chunk);
            decoder.push(chunk);
            match decoder.next().map_err(failed)? {
                Some(Received::Message(message)) => break message.snapshot,
                Some(Received::Heartbeat) => break None,
                None => {}
            }
        };
        let snapshot = snapshot.filter(|snapshot| snapshot.meta.index >= self.index_min);
        let snapshot = snapshot.ok_or_else(|| failed("the response has no usable snapshot"))?;
        let unread = Bytes::from(decoder.rest().concat());
        let checksum = crc32c::crc32c(&received[..received.len() - unread.len()]);
        Ok((snapshot, ImageBody { body, unread, left_bytes, checksum }))
    }

    async fn send(&self, url: &str, path: &str) -> Result<Response<Incoming>, ImageError> {
        let mut request = http_client::request(Method::GET, url, path, http_client::no_body());
        set_identity(request.headers_mut(), &self.identity);
        set(request.headers_mut(), INDEX_HEADER, &self.index_min.to_string());
        let stream = self.dialer.dial(url).await.map_err(failed)?;
        let response = Connection::over(url, stream).await?.request(request).await?;
        let cluster = header(response.headers(), "x-etcd-cluster-id");
        match (response.status(), cluster.map(|id| id == hex(self.identity.cluster_id))) {
            (StatusCode::OK, Some(true)) => Ok(response),
            (StatusCode::GONE, Some(true)) => Err(ImageError::Removed),
            (StatusCode::NOT_FOUND, None) => Err(ImageError::Unsupported),
            (status, _) => {
                let body = Limited::new(response.into_body(), REFUSAL_BYTES_MAX).collect().await;
                let body = body.map(|body| body.to_bytes()).unwrap_or_default();
                let reason = String::from_utf8_lossy(&body).trim().replace(char::is_control, " ");
                Err(failed(format!("status {}: {reason}", status.as_u16())))
            }
        }
    }
}

/// The database of a snapshot that is being received.
pub struct ImageBody {
    body: Incoming,
    unread: Bytes,
    left_bytes: u64,
    checksum: u32,
}

impl ImageBody {
    /// The length of the part that [`ImageBody::read`] has not returned yet.
    pub fn left_bytes(&self) -> u64 {
        self.left_bytes
    }

    /// The next piece. `None` means that the message and the database have arrived as they were sent.
    ///
    /// # Errors
    /// If the response ends early or does not match its checksum.
    pub async fn read(&mut self) -> Result<Option<Bytes>, ImageError> {
        if self.left_bytes == 0 {
            let expected = self.checksum.to_le_bytes();
            while self.unread.len() < expected.len() {
                self.unread = [self.unread.clone(), next_chunk(&mut self.body).await?].concat().into();
            }
            return (self.unread[..] == expected)
                .then_some(None)
                .ok_or(failed("the snapshot was corrupted in transit"));
        }
        if self.unread.is_empty() {
            self.unread = next_chunk(&mut self.body).await?;
        }
        let piece = self.unread.split_to(self.left_bytes.min(self.unread.len() as u64) as usize);
        self.left_bytes -= piece.len() as u64;
        self.checksum = crc32c::crc32c_append(self.checksum, &piece);
        Ok(Some(piece))
    }
}

async fn next_chunk(body: &mut Incoming) -> Result<Bytes, ImageError> {
    let chunk = body.frame().await.and_then(|frame| frame.ok()?.into_data().ok());
    chunk.ok_or_else(|| failed("the transfer was interrupted"))
}
