//! `etcdserverpb.Maintenance.Snapshot`: the member's state as etcd's database file, then its SHA-256.
//!
//! ```text
//!   View ── blocking thread: image, SHA-256 ──▶ bounded queue ──▶ client
//! ```
//!
//! The image is generated from one immutable View while it is sent. Writes continue meanwhile and take precedence.
//! Memory holds a few pieces, however large the state is.

mod throttle;

use super::answer::{blocking, encoded, exit_on_fault, status_of};
use super::gate::Permit;
use super::streams::Responses;
use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use grpc::{Code, Limits, Status};
use member::ids::Index;
use node::Unavailable;
use proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use std::io;
use std::time::Instant;
use store::ImagePlan;
use store::auth::Operation;
use store::roster::storage_version;
use store::snapshot::WriteError;
use throttle::Throttle;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

/// Bytes of the image in one response, as in etcd. Sending it delays other clients of the edge thread.
const PIECE_BYTES: usize = 32 * 1024;
/// The capacity of the queue to the client.
const PIECES_MAX: usize = 32;
/// The limit on concurrent snapshots. Each occupies a thread until it is sent.
const SNAPSHOTS_MAX: usize = 8;

static SLOTS: Semaphore = Semaphore::const_new(SNAPSHOTS_MAX);

pub(super) async fn snapshot(
    mut permit: Permit<'_>,
    _: SnapshotRequest,
    outbound: Responses<'_>,
) -> Result<(), Status> {
    let handle = permit.handle();
    let slot = SLOTS.try_acquire().map_err(|_| status_of(&Unavailable::TooManyRequests.into()))?;
    let started = Instant::now();
    let view = permit.view(Operation::Admin).await.map_err(|error| status_of(&error))?;
    let version = storage_version(view.roster().cluster_version()).unwrap_or_default().to_owned();
    let _reading = node::metrics::InFlight::reading();
    let handle = handle.clone();
    let mut throttle = Throttle::new(move || handle.view().applied());
    // The blocking threads hold the slot, because they outlive a cancelled call.
    let (plan, throttle, slot) = blocking(move || (view.image_paced(&mut || throttle.pace()), throttle, slot)).await;
    let plan = plan.unwrap_or_else(|fault| exit_on_fault(&fault));
    let total = plan.size_bytes();
    tracing::info!("total-bytes" = total, "storage-version" = version, "sending database snapshot to client");

    let (pieces, mut queue) = mpsc::channel(PIECES_MAX);
    let writer = tokio::task::spawn_blocking(move || {
        let _slot = slot;
        write(&plan, &pieces, throttle)
    });
    let mut remaining_bytes = total;
    while let Some(blob) = queue.recv().await {
        // The hash follows the last byte of the image.
        remaining_bytes = remaining_bytes.saturating_sub(blob.len() as u64);
        // A client that has stopped reading must not pin the View indefinitely.
        let ready = timeout(Limits::default().stall_timeout, outbound.ready()).await;
        ready.map_err(|_| Status::canceled())??;
        outbound.send(encoded(&SnapshotResponse { header: None, remaining_bytes, blob, version: version.clone() }))?;
    }
    let written = writer.await.map_err(|error| Status::new(Code::Internal, error.to_string()))?;
    written.map_err(|error| Status::new(Code::Unknown, error.to_string()))?;
    tracing::info!("total-bytes" = total, took = ?started.elapsed(), "successfully sent database snapshot to client");
    Ok(())
}

/// Queues the image in pieces, then its hash. Returns early if the client disconnects.
fn write(
    plan: &ImagePlan<disk::OsDisk>,
    pieces: &mpsc::Sender<Bytes>,
    mut throttle: Throttle<impl Fn() -> Index>,
) -> io::Result<()> {
    let disconnected = |_| io::Error::new(io::ErrorKind::BrokenPipe, "the client has ended the call");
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
                throttle.exclude(|| pieces.blocking_send(full.into())).map_err(disconnected)?;
                throttle.pace();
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
        pieces.blocking_send(piece.into()).map_err(disconnected)?;
    }
    pieces.blocking_send(hash.finish().as_ref().to_vec().into()).map_err(disconnected)
}
