//! `etcdserverpb.Maintenance.Snapshot`: the member's state as etcd's database file, then its SHA-256.
//!
//! ```text
//!   View ── a thread of its own: image, SHA-256 ──▶ bounded queue ──▶ client
//! ```
//!
//! The image is made while it is sent, from one moment that stays as it is. Writes go on meanwhile, and memory holds a few
//! pieces however large the state is.

use super::answer::{blocking, encoded, exit_on_fault, status_of};
use super::streams::Messages;
use crate::grpc::{Code, Limits, Status};
use crate::handle::{Handle, Unavailable};
use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use std::io;
use std::time::Instant;
use store::ImagePlan;
use store::snapshot::{WriteError, storage_version};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

/// Bytes of the image in one response.
const PIECE_BYTES: usize = 128 * 1024;
/// Pieces that wait for the client.
const PIECES_MAX: usize = 8;
/// Snapshots on their way at once. Each needs a thread until its client has all of it.
const SNAPSHOTS_MAX: usize = 8;

static ROOM: Semaphore = Semaphore::const_new(SNAPSHOTS_MAX);

pub(super) async fn snapshot(handle: &Handle, messages: &mut Messages<'_>) -> Result<(), Status> {
    let Some(SnapshotRequest {}) = messages.inbound.next().await? else {
        return Err(Status::new(Code::Unknown, "EOF"));
    };
    let room = ROOM.try_acquire().map_err(|_| status_of(&Unavailable::TooManyRequests.into()))?;
    let started = Instant::now();
    let view = handle.view();
    let version = storage_version(view.roster().cluster_version()).unwrap_or_default().to_owned();
    let _reading = crate::metrics::InFlight::reading();
    // Held by the threads: a call that is given up ends before they do.
    let plan = blocking(move || (view.image(), room)).await;
    let (plan, room) = (plan.0.unwrap_or_else(|fault| exit_on_fault(&fault)), plan.1);
    let total = plan.size_bytes();
    tracing::info!("total-bytes" = total, "storage-version" = version, "sending database snapshot to client");

    let (pieces, mut made) = mpsc::channel(PIECES_MAX);
    let writer = tokio::task::spawn_blocking(move || {
        let _room = room;
        write(&plan, &pieces)
    });
    let mut remaining_bytes = total;
    while let Some(blob) = made.recv().await {
        // The hash follows the last byte of the image.
        remaining_bytes = remaining_bytes.saturating_sub(blob.len() as u64);
        // A client that has stopped reading must not keep a moment of the store for ever.
        let ready = timeout(Limits::default().stall_timeout, messages.outbound.ready()).await;
        ready.map_err(|_| Status::canceled())??;
        messages.outbound.send(encoded(&SnapshotResponse {
            header: None,
            remaining_bytes,
            blob,
            version: version.clone(),
        }))?;
    }
    let written = writer.await.map_err(|error| Status::new(Code::Internal, error.to_string()))?;
    written.map_err(|error| Status::new(Code::Unknown, error.to_string()))?;
    tracing::info!("total-bytes" = total, took = ?started.elapsed(), "successfully sent database snapshot to client");
    Ok(())
}

/// Gives the image in pieces, then its hash. Ends early when the client is gone.
fn write(plan: &ImagePlan<disk::OsDisk>, pieces: &mpsc::Sender<Bytes>) -> io::Result<()> {
    let gone = |_| io::Error::new(io::ErrorKind::BrokenPipe, "the client has ended the call");
    let mut hash = Context::new(&SHA256);
    let mut piece = Vec::with_capacity(PIECE_BYTES);
    let written = plan.write(&mut |mut bytes| {
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(PIECE_BYTES - piece.len()));
            piece.extend_from_slice(now);
            bytes = later;
            if piece.len() == PIECE_BYTES {
                hash.update(&piece);
                let full = std::mem::replace(&mut piece, Vec::with_capacity(PIECE_BYTES));
                pieces.blocking_send(full.into()).map_err(gone)?;
            }
        }
        Ok(())
    });
    match written {
        Ok(()) => {}
        Err(WriteError::Sink(error)) => return Err(error),
        Err(WriteError::Fault(fault)) => exit_on_fault(&fault),
    }
    if !piece.is_empty() {
        hash.update(&piece);
        pieces.blocking_send(piece.into()).map_err(gone)?;
    }
    pieces.blocking_send(hash.finish().as_ref().to_vec().into()).map_err(gone)
}
