//! `v3lockpb.Lock`: named locks, implemented by [`queue`].

use super::actor::Actor;
use super::answer::{encoded, wire_header, without_code};
use super::gate::Permit;
use super::queue::{self, Candidate, Purpose, Queue};
use bytes::Bytes;
use grpc::Status;
use node::Response;
use proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest};
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use store::Reply;
use store::keys::KeyRange;

pub(super) async fn lock(mut permit: Permit<'_>, request: LockRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let queue = Queue::new(&request.name);
    // etcd reads the queue with a range only if the lock is held.
    if handle.view().count(KeyRange::from_wire(&queue.from, &queue.end)) > 0 {
        permit.range_view(queue.read()).await.map_err(|error| without_code(&error))?;
    }
    let candidate = Candidate { name: request.name, lease: request.lease, purpose: Purpose::Lock };
    let acquired = queue::acquire(Actor::new(&permit), candidate).await?;
    Ok(encoded(&LockResponse { header: Some(wire_header(&handle.header(acquired.revision))), key: acquired.key }))
}

/// Like etcd, deletes the key without checking that it is a lock key, or who holds it.
pub(super) async fn unlock(permit: Permit<'_>, request: UnlockRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let delete = DeleteRangeRequest { key: request.key, ..Default::default() };
    let command = InternalRaftRequest { delete_range: Some(delete), ..Default::default() };
    let Reply::DeleteRange(deleted) =
        handle.propose_as(permit.origin(), command, Response::Short).await.map_err(|error| without_code(&error))?
    else {
        unreachable!("a deletion has a DeleteRange reply");
    };
    Ok(encoded(&UnlockResponse { header: Some(wire_header(&handle.header(deleted.revision))) }))
}
