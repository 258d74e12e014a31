//! `v3lockpb.Lock`: named locks, implemented by [`queue`].

use super::answer::{encoded, propose_raw, wire_header, without_code};
use super::queue::{self, Candidate, Purpose};
use crate::grpc::Status;
use crate::handle::Handle;
use bytes::Bytes;
use proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest};
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use store::{Reply, check};

pub(super) async fn lock(handle: &Handle, request: LockRequest) -> Result<Bytes, Status> {
    let candidate = Candidate { name: request.name, lease: request.lease, purpose: Purpose::Lock };
    let acquired = queue::acquire(handle, candidate).await?;
    Ok(encoded(&LockResponse { header: Some(wire_header(&handle.header(acquired.revision))), key: acquired.key }))
}

/// Like etcd, deletes the key without checking the caller or that it is a lock key.
pub(super) async fn unlock(handle: &Handle, request: UnlockRequest) -> Result<Bytes, Status> {
    let delete = DeleteRangeRequest { key: request.key, ..Default::default() };
    check::delete_range(&delete).map_err(|refusal| without_code(&refusal.into()))?;
    let command = InternalRaftRequest { delete_range: Some(delete), ..Default::default() };
    let Reply::DeleteRange(deleted) = propose_raw(handle, command).await.map_err(|error| without_code(&error))? else {
        unreachable!("a deletion has a DeleteRange reply");
    };
    Ok(encoded(&UnlockResponse { header: Some(wire_header(&handle.header(deleted.revision))) }))
}
