//! `etcdserverpb.Maintenance`: administration of one member.

use super::answer::{encoded, failed, propose, read_error, status_of, wire_header};
use super::gate::Permit;
use crate::metrics;
use bytes::Bytes;
use grpc::{Code, Status};
use member::ids::MemberId;
use node::shares::Length;
use proto::etcdserverpb::downgrade_request::DowngradeAction;
use proto::etcdserverpb::{
    AlarmRequest, DefragmentRequest, DefragmentResponse, DowngradeRequest, DowngradeResponse, HashKvRequest,
    HashKvResponse, HashRequest, HashResponse, InternalRaftRequest, MoveLeaderRequest, MoveLeaderResponse,
    StatusRequest,
};
use std::time::Instant;
use syntax::version::{self, Version};

pub(super) async fn alarm(permit: Permit<'_>, request: AlarmRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    propose(handle, permit.origin(), InternalRaftRequest { alarm: Some(request), ..Default::default() }).await
}

pub(super) async fn status(permit: Permit<'_>, _: StatusRequest) -> Result<Bytes, Status> {
    Ok(encoded(&crate::status::status(permit.handle())))
}

pub(super) async fn hash(permit: Permit<'_>, _: HashRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let view = handle.view();
    let header = handle.header(view.revision());
    let started = Instant::now();
    let hash = permit.read(Length::Long, move || view.hash()).await.map_err(|fault| failed(handle, fault))?;
    metrics::hashed(started);
    Ok(encoded(&HashResponse { header: Some(wire_header(&header)), hash }))
}

pub(super) async fn hash_kv(permit: Permit<'_>, request: HashKvRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let view = handle.view();
    let header = handle.header(view.revision());
    let revision = request.revision;
    let started = Instant::now();
    let hashed =
        permit.read(Length::Long, move || view.hash_kv(revision)).await.map_err(|error| read_error(handle, error))?;
    metrics::hashed_to_revision(started);
    Ok(encoded(&HashKvResponse {
        header: Some(wire_header(&header)),
        hash: hashed.hash,
        compact_revision: hashed.compact_revision,
        hash_revision: hashed.hash_revision,
    }))
}

/// As in etcd, the response has no header.
pub(super) async fn move_leader(permit: Permit<'_>, request: MoveLeaderRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    handle.move_leader(MemberId(request.target_id)).await.map_err(|error| status_of(&error))?;
    Ok(encoded(&MoveLeaderResponse::default()))
}

/// As in etcd, the response has no header.
pub(super) async fn defragment(permit: Permit<'_>, _: DefragmentRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    handle.defragment().await.map_err(|error| status_of(&error))?;
    Ok(encoded(&DefragmentResponse::default()))
}

pub(super) async fn downgrade(permit: Permit<'_>, request: DowngradeRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let version = match DowngradeAction::try_from(request.action) {
        Ok(DowngradeAction::Validate) => handle.check_downgrade(&request.version).await.map(|(current, _)| current),
        Ok(DowngradeAction::Enable) if request.version == version::FINISH_MIGRATION => handle.finish_migration().await,
        Ok(DowngradeAction::Enable) => handle.begin_downgrade(&request.version).await,
        Ok(DowngradeAction::Cancel) => handle.cancel_downgrade().await,
        Err(_) => return Err(Status::new(Code::Unknown, "etcdserver: unknown method")),
    };
    let Version { major, minor, .. } = version.map_err(|error| status_of(&error))?;
    let header = Some(wire_header(&handle.header(handle.view().revision())));
    Ok(encoded(&DowngradeResponse { header, version: format!("{major}.{minor}") }))
}
