//! The snapshot that a member requests before its start, to replace its damaged store. Only Quorate has these paths.
//!
//! A snapshot has the body of raft's snapshot request, followed by the CRC-32C of that body in four little-endian
//! bytes. Applied entries are committed, so the sender needs no quorum. It has all keys and users: it must go only to a
//! listed member that does not run. A requester with a verified peer certificate gets it as the response. For any other,
//! it is pushed to the URL in the sender's member list.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Either, Limited};
use hyper::body::Incoming;
use member::ids::Index;
use net::Dialer;
use net::http_client::{self, Connection, RequestError};
use raft::{Message, MessageKind, Snapshot};
use syntax::hex;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::callback::{Callback, DELIVERY_PATH, Delivery};
use super::frame::{self, Decoder, Received};
use super::headers::{header, set, set_identity};
use super::local::{SnapshotBody, SnapshotWriter};
use super::remote::Remote;
use super::reply::{Reply, empty, text};
use super::settings::Identity;
use super::snapshot::PiecesBody;
use super::tokens::TOKEN_HEADER;
use super::transport::Transport;
use super::{admission, proof, snapshot};

/// GET: responds with a snapshot.
pub(super) const PATH: &str = "/quorate/image";
/// POST: sends a snapshot to [`DELIVERY_PATH`] of the requester.
pub(super) const PUSH_PATH: &str = "/quorate/image/push";
/// GET: says whether there is a snapshot for the requester, and sends nothing.
pub(super) const CHECK_PATH: &str = "/quorate/image/check";
/// In the request: the lowest index of a usable snapshot.
const INDEX_HEADER: &str = "x-quorate-min-index";
/// With a snapshot: the length of the database.
const SIZE_HEADER: &str = "x-quorate-size";
/// The size limit of the text of a refusal.
const REFUSAL_BYTES_MAX: usize = 1024;
/// The status of [`PATH`] that makes a requester use [`PUSH_PATH`].
const NEEDS_CERTIFICATE: StatusCode = StatusCode::UNAUTHORIZED;
const NO_CERTIFICATE: &str = "this peer responds with a snapshot only to a verified peer certificate";
/// The status of [`PUSH_PATH`] if the requester was not found at its URLs.
const NOT_REACHED: StatusCode = StatusCode::FAILED_DEPENDENCY;

/// The status and the text of a response.
type Refusal = (StatusCode, String);

/// Allows one transfer to a member. The thread that reads the store holds it, because it outlives a cancelled request.
struct SendPermit(Arc<Remote>);

impl Drop for SendPermit {
    fn drop(&mut self) {
        self.0.is_sending_snapshot.store(false, Ordering::Relaxed);
    }
}

/// Serves all three paths.
pub(super) async fn handle(transport: &Transport, request: Request<Incoming>) -> Reply {
    if let Some(refusal) = admission::check_member(transport, &request) {
        return refusal;
    }
    let (has_certificate, (head, _)) = (proof::has_certificate(&request), request.into_parts());
    let result = match head.uri.path() {
        CHECK_PATH => admit(transport, &head.headers).map(|_| empty(StatusCode::OK)),
        PUSH_PATH => push(transport, &head.headers).await,
        _ if has_certificate => respond(transport, &head.headers).await,
        _ => Err((NEEDS_CERTIFICATE, NO_CERTIFICATE.to_owned())),
    };
    result.unwrap_or_else(|(status, reason)| text(status, &reason))
}

fn admit(transport: &Transport, headers: &HeaderMap) -> Result<SendPermit, Refusal> {
    let refusal = |status, reason: &str| (status, reason.to_owned());
    let index_min = header(headers, INDEX_HEADER).and_then(|index| index.parse().ok()).map(Index);
    let index_min = index_min.ok_or_else(|| refusal(StatusCode::BAD_REQUEST, "the request names no index"))?;
    let remote = admission::sender(headers).and_then(|id| transport.member(id));
    let remote =
        remote.ok_or_else(|| refusal(StatusCode::FORBIDDEN, "the requester is not in the peer's member list"))?;
    if remote.active_since().is_some() {
        return Err(refusal(StatusCode::CONFLICT, "a member with the requester's id is connected to the peer"));
    }
    let reason = match transport.local.trusted_index() {
        None => "a CORRUPT alarm concerns the peer",
        Some(index) if index < index_min => "the peer has not applied enough entries",
        Some(_) if remote.is_sending_snapshot.swap(true, Ordering::Relaxed) => "a snapshot is already being sent",
        Some(_) => return Ok(SendPermit(remote)),
    };
    Err(refusal(StatusCode::SERVICE_UNAVAILABLE, reason))
}

/// Sends the snapshot as the response.
async fn respond(transport: &Transport, headers: &HeaderMap) -> Result<Reply, Refusal> {
    let (headers, body, _) = create(transport, admit(transport, headers)?).await?;
    let mut response = Response::new(Either::Right(Either::Right(body)));
    *response.headers_mut() = headers;
    Ok(response)
}

/// Begins to send the snapshot to the listed URL at which the requester answers.
async fn push(transport: &Transport, headers: &HeaderMap) -> Result<Reply, Refusal> {
    // The proof comes first, so that a stranger cannot hold the permit.
    let url = proof::locate_sender(transport, headers).await.map_err(|reason| (NOT_REACHED, reason))?;
    let (permit, timeouts) = (admit(transport, headers)?, transport.timeouts);
    let connection = Connection::open(&transport.dialer, &url, timeouts.dial, timeouts.snapshot).await;
    let mut connection = connection.map_err(|error| (NOT_REACHED, error.to_string()))?;
    let (image_headers, body, done) = create(transport, permit).await?;
    let mut request = http_client::request(Method::POST, &url, DELIVERY_PATH, body.boxed());
    request.headers_mut().extend(image_headers);
    set(request.headers_mut(), TOKEN_HEADER, header(headers, TOKEN_HEADER).unwrap_or_default());
    transport.runtimes.links.spawn(os::threads::guarded(async move {
        // The receiver closes the connection when it has read the end, which may still be in a buffer.
        let abandoned = async {
            let _ended = done.await;
            tokio::time::sleep(timeouts.snapshot).await;
        };
        tokio::select! {
            _ = connection.request(request) => {}
            () = abandoned => {}
        }
    }));
    Ok(empty(StatusCode::ACCEPTED))
}

/// The headers and the body of a snapshot. The receiver resolves when the body has ended.
async fn create(
    transport: &Transport,
    permit: SendPermit,
) -> Result<(HeaderMap, PiecesBody, oneshot::Receiver<()>), Refusal> {
    let local = transport.local.clone();
    let created = tokio::task::spawn_blocking(move || local.snapshot().map(|snapshot| (snapshot, permit))).await;
    let (SnapshotBody { meta, data, size_bytes, write }, permit) = (created.unwrap_or_else(|error| Err(error.into())))
        .map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, format!("cannot create a snapshot: {error}")))?;
    let to = permit.0.id;
    tracing::warn!("remote-peer-id" = %to.hex(), "snapshot-index" = meta.index.0, bytes = size_bytes, "sending database snapshot to a member that repairs its data");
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
    let (body, done) = snapshot::stream(head, write);
    let mut headers = HeaderMap::new();
    set(&mut headers, "content-type", "application/octet-stream");
    set(&mut headers, SIZE_HEADER, &size_bytes.to_string());
    Ok((headers, body, done))
}

/// Why a peer has not provided a snapshot. The message does not include the URL.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The peer does not have the path.
    #[error("the peer runs etcd, which sends no snapshot for a repair")]
    Unsupported,
    /// The requester is no longer a member.
    #[error("the peer reports that this member was removed")]
    Removed,
    /// The connection has no verified certificate, so only [`ImageRequest::open_pushed`] can succeed.
    #[error("the peer has not verified a certificate of this member")]
    NeedsPush,
    /// The peer has not found this member at its listed URLs, and has read no data. A name may resolve later.
    #[error("{0}")]
    NotReached(String),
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
    pub index_min: Index,
}

impl ImageRequest<'_> {
    /// Asks whether the peer at `url` would send a snapshot. The peer reads no data for this.
    ///
    /// # Errors
    /// If it would not.
    pub async fn check(&self, url: &str) -> Result<(), ImageError> {
        self.send(url, CHECK_PATH, None).await.map(drop)
    }

    /// Begins the transfer. Returns the position and the data of the snapshot message, and the database.
    ///
    /// # Errors
    /// If the peer refuses, or its response is invalid.
    pub async fn open(&self, url: &str) -> Result<(Snapshot, ImageBody), ImageError> {
        let (head, body) = self.send(url, PATH, None).await?.into_parts();
        self.begin(&head.headers, body, JoinSet::new()).await
    }

    /// Like [`ImageRequest::open`], but the peer sends the snapshot to `callback`. Its ports close when that begins.
    ///
    /// # Errors
    /// If the peer refuses, or its snapshot is invalid.
    pub async fn open_pushed(&self, url: &str, callback: Callback) -> Result<(Snapshot, ImageBody), ImageError> {
        let Delivery { request, connections } = tokio::select! {
            Err(error) = self.send(url, PUSH_PATH, Some(&callback.token)) => return Err(error),
            delivery = callback.delivery() => delivery,
        };
        drop(callback);
        let (head, body) = request.into_parts();
        self.begin(&head.headers, body, connections).await
    }

    async fn begin(
        &self,
        headers: &HeaderMap,
        mut body: Incoming,
        connections: JoinSet<()>,
    ) -> Result<(Snapshot, ImageBody), ImageError> {
        let size_bytes = header(headers, SIZE_HEADER).and_then(|size| size.parse().ok());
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
        Ok((snapshot, ImageBody { body, unread, left_bytes, checksum, _connections: connections }))
    }

    async fn send(&self, url: &str, path: &str, token: Option<&str>) -> Result<Response<Incoming>, ImageError> {
        let method = if path == PUSH_PATH { Method::POST } else { Method::GET };
        let mut request = http_client::request(method, url, path, http_client::no_body());
        if let Some(token) = token {
            set(request.headers_mut(), TOKEN_HEADER, token);
        }
        set_identity(request.headers_mut(), &self.identity);
        set(request.headers_mut(), INDEX_HEADER, &self.index_min.to_string());
        let stream = self.dialer.dial(url).await.map_err(failed)?;
        let response = Connection::over(url, stream).await?.request(request).await?;
        let cluster = header(response.headers(), "x-etcd-cluster-id");
        match (response.status(), cluster.map(|id| id == hex(self.identity.cluster_id))) {
            (StatusCode::OK | StatusCode::ACCEPTED, Some(true)) => Ok(response),
            (NEEDS_CERTIFICATE, Some(true)) => Err(ImageError::NeedsPush),
            (StatusCode::GONE, Some(true)) => Err(ImageError::Removed),
            (StatusCode::NOT_FOUND, None) => Err(ImageError::Unsupported),
            (status, _) => {
                let body = Limited::new(response.into_body(), REFUSAL_BYTES_MAX).collect().await;
                let body = body.map(|body| body.to_bytes()).unwrap_or_default();
                let reason = String::from_utf8_lossy(&body).trim().replace(char::is_control, " ");
                Err(match status {
                    NOT_REACHED => ImageError::NotReached(reason),
                    _ => failed(format!("status {}: {reason}", status.as_u16())),
                })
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
    /// The tasks that receive a pushed snapshot.
    _connections: JoinSet<()>,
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
