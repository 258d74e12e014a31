//! `etcdserverpb.Maintenance.Snapshot`: the member's state as etcd's database file, then its SHA-256.
//!
//! ```text
//!   View ── thread: image ──▶ queue ── thread: SHA-256, encoding ──▶ queue ──▶ client
//! ```
//!
//! The image is generated from one immutable View while it is sent, as fast as the client reads. Writes continue
//! meanwhile. Memory holds a few pieces, however large the state is.

use super::answer::{encoded, failed, status_of};
use super::audited;
use super::gate::Permit;
use super::streams::Responses;
use crate::backups;
use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use grpc::{Code, Status};
use proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use std::time::{Duration, Instant};
use std::{io, thread};
use store::ImagePlan;
use store::auth::Operation;
use store::roster::storage_version;
use store::snapshot::WriteError;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// The most bytes of the image in one response. Sending it delays other clients of the edge thread.
const PIECE_BYTES: usize = 256 << 10;
/// The same for the gateway, as in etcd. A response is one line of JSON there, and some readers limit lines to 64 KiB.
const GATEWAY_PIECE_BYTES: usize = 32 << 10;
/// The capacity of each queue.
const PIECES_MAX: usize = 4;
/// A snapshot is cancelled if its client reads nothing for this long, because its View keeps deleted files on the disk.
/// Clients that upload the snapshot while they read it can pause for minutes.
const STALL_TIMEOUT: Duration = Duration::from_secs(10 * 60);

pub(super) async fn snapshot(
    mut permit: Permit<'_>,
    _: SnapshotRequest,
    outbound: Responses<'_>,
) -> Result<(), Status> {
    let slot = permit.handle().shares().snapshots.acquire(permit.flow(), 1).await;
    let started = Instant::now();
    let view = permit.view(Operation::Admin).await.map_err(|error| status_of(&error))?;
    let version = storage_version(view.roster().cluster_version()).unwrap_or_default().to_owned();
    audited::describe(permit.handle(), |details| details.number("revision", view.revision()));
    let _reading = node::metrics::InFlight::reading();
    // The blocking threads hold the slot, because they outlive a cancelled call.
    let (plan, slot) = net::blocking(move || (view.image(), slot)).await;
    let handle = permit.handle().clone();
    let plan = plan.map_err(|fault| failed(&handle, fault))?;
    let total = plan.size_bytes();
    tracing::info!("total-bytes" = total, "storage-version" = version, "sending database snapshot to client");

    let piece_bytes = if permit.uses_gateway() { GATEWAY_PIECE_BYTES } else { PIECE_BYTES };
    let (responses, mut queue) = mpsc::channel(PIECES_MAX);
    let writer = tokio::task::spawn_blocking(move || {
        let _slot = slot;
        // The second thread is not from the pool, which paused snapshots could otherwise exhaust.
        thread::scope(|scope| {
            let (pieces, unhashed) = mpsc::channel(PIECES_MAX);
            let encoder = thread::Builder::new().name("snapshot".to_owned());
            encoder.spawn_scoped(scope, || encode(unhashed, total, &version, &responses))?;
            io::Result::Ok(write(&plan, piece_bytes, &pieces).map_err(|fault| failed(&handle, fault)))
        })
    });
    while let Some(response) = queue.recv().await {
        unless_stalled(outbound.ready()).await?;
        outbound.send(response)?;
    }
    let written = writer.await.map_err(|error| Status::new(Code::Internal, error.to_string()))?;
    written.map_err(|error| Status::new(Code::Unknown, error.to_string()))??;
    backups::record_snapshot(permit.handle());
    tracing::info!("total-bytes" = total, took = ?started.elapsed(), "successfully sent database snapshot to client");
    Ok(())
}

/// Waits until the client is `ready` for another response, for at most [`STALL_TIMEOUT`].
async fn unless_stalled(ready: impl Future<Output = Result<(), Status>>) -> Result<(), Status> {
    timeout(STALL_TIMEOUT, ready).await.unwrap_or_else(|_| {
        tracing::warn!(timeout = ?STALL_TIMEOUT, "cancelled a database snapshot because its client has stopped reading");
        Err(Status::canceled())
    })
}

/// Queues the image in pieces. Returns early if the call has ended.
fn write(plan: &ImagePlan, piece_bytes: usize, pieces: &mpsc::Sender<Bytes>) -> Result<(), store::Fault> {
    let send = |piece| pieces.blocking_send(piece).map_err(|_| io::ErrorKind::BrokenPipe.into());
    match plan.write(&mut |bytes| bytes.chunks(piece_bytes).map(Bytes::copy_from_slice).try_for_each(send)) {
        Ok(()) | Err(WriteError::Sink(_)) => Ok(()),
        Err(WriteError::Fault(fault)) => Err(fault),
    }
}

/// Queues a response for each piece of an image of `total` bytes, then one with its hash. Returns early if the call has
/// ended. An incomplete image gets no hash.
fn encode(mut pieces: mpsc::Receiver<Bytes>, total: u64, version: &str, responses: &mpsc::Sender<Bytes>) {
    let send = |remaining_bytes, blob| {
        let response = SnapshotResponse { header: None, remaining_bytes, blob, version: version.to_owned() };
        responses.blocking_send(encoded(&response)).is_ok()
    };
    let (mut hash, mut remaining_bytes) = (Context::new(&SHA256), total);
    while let Some(piece) = pieces.blocking_recv() {
        hash.update(&piece);
        remaining_bytes = remaining_bytes.saturating_sub(piece.len() as u64);
        if !send(remaining_bytes, piece) {
            return;
        }
    }
    if remaining_bytes == 0 {
        send(0, Bytes::copy_from_slice(hash.finish().as_ref()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_may_pause_for_minutes_but_not_for_ever() {
        let pause = async |minutes: u64| {
            tokio::time::sleep(Duration::from_secs(minutes * 60)).await;
            Ok(())
        };
        assert!(unless_stalled(pause(9)).await.is_ok());
        assert_eq!(unless_stalled(pause(11)).await.unwrap_err().code(), Status::canceled().code());
    }
}
