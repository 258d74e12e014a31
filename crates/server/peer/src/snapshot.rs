//! Sends snapshots to members that are too far behind, and receives them from the leader.
//!
//! The sender writes the framed message and then streams the body through a short queue. Memory is therefore bounded
//! for any size of the state and any speed of the peer. The receiver writes the body to a sink, and delivers the
//! message to raft only when the whole body is durable.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame};
use member::ids::{Index, MemberId};
use raft::{Message, Snapshot, SnapshotOutcome};
use tokio::sync::{mpsc, oneshot};

use super::frame;
use super::headers::set;
use super::local::{SnapshotSink, SnapshotWriter};
use super::pipeline::{self, PostError};
use super::remote::{LinkError, Remote, count};
use super::transport::{Rejected, Sender, Transport};
use net::http_client::{self, Connection};

/// The capacity of the queue between the network and the thread that produces or stores a body.
const PIECES_MAX: usize = 8;
/// The largest piece that the sender puts into that queue.
const PIECE_BYTES: usize = 256 * 1024;
/// The receiver syncs and verifies the whole body before it responds. It is assumed to be at least this fast.
const VERIFIED_BYTES_PER_SECOND_MIN: u64 = 8 << 20;

/// Sends a snapshot of the current state in the background, unless one is already being sent to this peer.
pub(super) fn start(transport: &Arc<Transport>, remote: Arc<Remote>, message: Message) {
    if remote.is_sending_snapshot.swap(true, Ordering::Relaxed) {
        transport.local.snapshot_sent(remote.id, SnapshotOutcome::Failed);
        return;
    }
    let task_transport = transport.clone();
    // The task is not aborted with the peer's other tasks, because raft must always get the result.
    transport.runtimes.links.spawn(async move {
        let _panics = os::threads::PanicGuard;
        let transfer = crate::metrics::Transfer::to(remote.id);
        let sent = send(&task_transport, &remote, message).await;
        remote.is_sending_snapshot.store(false, Ordering::Relaxed);
        let id = remote.id.hex();
        match &sent {
            Ok((index, bytes)) => {
                tracing::info!("remote-peer-id" = %id, "snapshot-index" = index.0, bytes, "sent database snapshot");
                remote.activate();
                transfer.end();
            }
            Err(error) => {
                tracing::warn!("remote-peer-id" = %id, error = %error, "failed to send database snapshot");
                remote.deactivate("post", error);
                count(&remote.counters.sent_failures, 1);
                if matches!(error, SendError::Post(PostError::Removed)) {
                    task_transport.local.removed(remote.id);
                }
                task_transport.local.unreachable(remote.id);
            }
        }
        let outcome = if sent.is_ok() { SnapshotOutcome::Delivered } else { SnapshotOutcome::Failed };
        task_transport.local.snapshot_sent(remote.id, outcome);
    });
}

#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error("cannot create a snapshot: {0}")]
    Create(io::Error),
    #[error(transparent)]
    Post(#[from] PostError),
}

impl LinkError for SendError {
    fn is_tls_mismatch(&self) -> bool {
        matches!(self, SendError::Post(error) if error.is_tls_mismatch())
    }
}

async fn send(transport: &Arc<Transport>, remote: &Remote, mut message: Message) -> Result<(Index, u64), SendError> {
    let local = transport.local.clone();
    let created = tokio::task::spawn_blocking(move || local.snapshot()).await;
    let snapshot = created.map_err(io::Error::other).and_then(|created| created).map_err(SendError::Create)?;
    let (index, size_bytes) = (snapshot.meta.index, snapshot.size_bytes);
    message.snapshot = Some(Snapshot { meta: snapshot.meta, data: snapshot.data });

    let (id, url) = (remote.id.hex(), remote.url().ok_or(PostError::NoUrl)?);
    tracing::info!("remote-peer-id" = %id, "snapshot-index" = index.0, bytes = size_bytes, "sending database snapshot");
    let (body, mut done) = stream(frame::framed(&message), snapshot.write);
    // Each piece is counted at once, so that the metric shows the progress of the transfer.
    let sent_bytes = remote.counters.sent_bytes.clone();
    let body = body.map_frame(move |frame| {
        count(&sent_bytes, frame.data_ref().map_or(0, Bytes::len));
        frame
    });

    let posted = async {
        let mut connection =
            Connection::open(&transport.dialer, &url, transport.timeouts.dial, transport.timeouts.snapshot)
                .await
                .inspect_err(|_| remote.mark_url_failed(&url))?;
        let mut request = http_client::request(Method::POST, &url, "/raft/snapshot", body.boxed());
        set(request.headers_mut(), "content-type", "application/octet-stream");
        transport.add_identity_and_summary(request.headers_mut(), Some(remote.id));
        let mut response = std::pin::pin!(async {
            let response = connection.request(request).await?;
            http_client::read_response(&url, response).await
        });
        // The connection's write timeout applies while the body is sent. The response timeout starts afterwards.
        let timeout = response_timeout(transport.timeouts.snapshot, size_bytes);
        let (status, _, text) = tokio::select! {
            response = &mut response => response?,
            _ = &mut done => match tokio::time::timeout(timeout, response).await {
                Ok(response) => response?,
                Err(_) => return Err(PostError::Timeout),
            },
        };
        pipeline::check(status, &text)
    };
    posted.await?;
    Ok((index, size_bytes))
}

/// How long the receiver of a body of `size_bytes` may take to respond.
pub(super) fn response_timeout(base: Duration, size_bytes: u64) -> Duration {
    base + Duration::from_secs(size_bytes / VERIFIED_BYTES_PER_SECOND_MIN)
}

/// Starts to produce a body that begins with `head`. The receiver resolves when the body has ended.
pub(super) fn stream(head: Bytes, write: SnapshotWriter) -> (PiecesBody, oneshot::Receiver<()>) {
    let (pieces, receiver) = mpsc::channel(PIECES_MAX);
    let (body_sent, done) = oneshot::channel();
    tokio::task::spawn_blocking(move || produce(write, &pieces));
    (PiecesBody { head: Some(head), receiver, body_sent: Some(body_sent) }, done)
}

/// Produces the body on a thread that may block. An error is sent through the queue and aborts the request.
fn produce(write: SnapshotWriter, pieces: &mpsc::Sender<io::Result<Option<Bytes>>>) {
    let closed = || io::Error::new(io::ErrorKind::BrokenPipe, "the request has ended");
    let mut push = |bytes: &[u8]| -> io::Result<()> {
        for piece in bytes.chunks(PIECE_BYTES) {
            pieces.blocking_send(Ok(Some(Bytes::copy_from_slice(piece)))).map_err(|_| closed())?;
        }
        Ok(())
    };
    let started = Instant::now();
    let end = write(&mut push).map(|()| None);
    crate::metrics::sent(started);
    // The receiver is dropped if the request has already failed.
    let _ = pieces.blocking_send(end);
}

/// The body: the message, then the pieces. It fails unless the queue ends with an explicit `Ok(None)`.
pub(super) struct PiecesBody {
    head: Option<Bytes>,
    receiver: mpsc::Receiver<io::Result<Option<Bytes>>>,
    body_sent: Option<oneshot::Sender<()>>,
}

impl Body for PiecesBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        let this = self.get_mut();
        if let Some(head) = this.head.take() {
            return Poll::Ready(Some(Ok(Frame::data(head))));
        }
        if this.body_sent.is_none() {
            return Poll::Ready(None);
        }
        match std::task::ready!(this.receiver.poll_recv(cx)) {
            Some(Ok(Some(piece))) => Poll::Ready(Some(Ok(Frame::data(piece)))),
            Some(Ok(None)) => {
                this.body_sent.take().map(|body_sent| body_sent.send(()));
                Poll::Ready(None)
            }
            Some(Err(error)) => Poll::Ready(Some(Err(error))),
            None => Poll::Ready(Some(Err(io::Error::other("the snapshot's writer has stopped")))),
        }
    }
}

/// A permit to receive one snapshot from a sender. The storing thread holds it until it has finished with the file,
/// even if the request is cancelled.
pub(super) struct ReceivePermit {
    transport: Arc<Transport>,
    sender: Sender,
}

impl ReceivePermit {
    /// Returns `None` while another snapshot from this sender is being received. Without this limit, any client that
    /// knows the cluster id could fill the disk.
    pub fn begin(transport: &Arc<Transport>, from: MemberId) -> Option<ReceivePermit> {
        let sender = transport.member(from).map_or(Sender::Unlisted, |remote| Sender::Member(remote.id));
        let is_first = transport.receiving.lock().insert(sender);
        is_first.then(|| ReceivePermit { transport: transport.clone(), sender })
    }
}

impl Drop for ReceivePermit {
    fn drop(&mut self) {
        self.transport.receiving.lock().remove(&self.sender);
    }
}

/// A complete and durable snapshot. If it is dropped before delivery, its files are deleted, since they have no other
/// owner.
pub(super) struct Stored {
    transport: Arc<Transport>,
    index: Index,
    /// Length of the body.
    pub bytes: u64,
    is_delivered: bool,
}

impl Stored {
    /// Delivers the message to raft, which becomes responsible for the files.
    pub fn deliver(mut self, message: Message) -> Result<(), Rejected> {
        let delivered = self.transport.deliver_snapshot(message);
        self.is_delivered = delivered.is_ok();
        delivered
    }
}

impl Drop for Stored {
    fn drop(&mut self) {
        if !self.is_delivered {
            self.transport.discard_snapshot(self.index);
        }
    }
}

/// The input of the storing thread.
enum Part {
    Bytes(Bytes),
    End,
}

/// A handle to the thread that stores an incoming snapshot. Dropping it early discards the snapshot.
pub(super) struct Storing {
    parts: mpsc::Sender<Part>,
    result: oneshot::Receiver<io::Result<Stored>>,
}

impl Storing {
    /// Opens the sink on a thread that may block.
    pub fn start(receiving: ReceivePermit, index: Index, message_data: Bytes) -> Storing {
        let (parts, receiver) = mpsc::channel(PIECES_MAX);
        let (sender, result) = oneshot::channel();
        let transport = receiving.transport.clone();
        transport.runtimes.links.clone().spawn_blocking(move || {
            let stored = transport.local.receive_snapshot(index, message_data).and_then(|sink| store(sink, receiver));
            drop(receiving);
            // If the request was cancelled, the result is dropped, here or with the receiver, which deletes the files.
            let _ = sender.send(stored.map(|bytes| Stored { transport, index, bytes, is_delivered: false }));
        });
        Storing { parts, result }
    }

    /// Queues the next bytes. Returns false if the sink has failed; [`Storing::finish`] then returns the error.
    pub async fn push(&self, bytes: Bytes) -> bool {
        self.parts.send(Part::Bytes(bytes)).await.is_ok()
    }

    /// Ends the body and waits until it is durable.
    pub async fn finish(self) -> io::Result<Stored> {
        // If the sink has already failed, the result holds the error.
        let _ = self.parts.send(Part::End).await;
        drop(self.parts);
        self.result.await.unwrap_or_else(|_| Err(io::Error::other("the thread that stored the snapshot has stopped")))
    }
}

/// Writes until `Part::End`. If the queue closes earlier, the body is truncated and the sink is dropped unfinished.
fn store(mut sink: Box<dyn SnapshotSink>, mut parts: mpsc::Receiver<Part>) -> io::Result<u64> {
    let (mut total, started) = (0, Instant::now());
    while let Some(part) = parts.blocking_recv() {
        match part {
            Part::Bytes(bytes) => {
                sink.write(&bytes)?;
                total += bytes.len() as u64;
            }
            Part::End => {
                let written = Instant::now();
                sink.finish()?;
                crate::metrics::received(started, written);
                return Ok(total);
            }
        }
    }
    Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the snapshot's body is truncated"))
}
