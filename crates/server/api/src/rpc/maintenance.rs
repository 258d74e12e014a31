//! `etcdserverpb.Maintenance`: administration of one member.

use super::answer::{blocking, encoded, exit_on_fault, propose, read_error, status_of, wire_header};
use super::gate::Permit;
use crate::metrics;
use bytes::Bytes;
use grpc::{Code, Status};
use node::FULL;
use proto::etcdserverpb::downgrade_request::DowngradeAction;
use proto::etcdserverpb::{
    AlarmRequest, DefragmentRequest, DefragmentResponse, DowngradeInfo, DowngradeRequest, DowngradeResponse,
    HashKvRequest, HashKvResponse, HashRequest, HashResponse, InternalRaftRequest, MoveLeaderRequest,
    MoveLeaderResponse, StatusRequest, StatusResponse,
};
use std::time::Instant;
use store::Alarm;
use syntax::version::{self, Version};

pub(super) async fn alarm(permit: Permit<'_>, request: AlarmRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    propose(handle, permit.caller(), InternalRaftRequest { alarm: Some(request), ..Default::default() }).await
}

pub(super) async fn status(permit: Permit<'_>, _: StatusRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let view = handle.view();
    let core_status = handle.status();
    let roster = view.roster();
    let no_leader = (core_status.leader == 0).then(|| "etcdserver: no leader".to_owned());
    let full = handle.is_full().then(|| FULL.to_owned());
    let downgrade = roster.downgrade().cloned().unwrap_or_default();
    Ok(encoded(&StatusResponse {
        header: Some(wire_header(&handle.header(view.revision()))),
        version: version::SERVER.to_owned(),
        db_size: bytes_on_wire(view.size_bytes()),
        leader: core_status.leader,
        raft_index: core_status.commit,
        raft_term: core_status.term,
        raft_applied_index: core_status.applied,
        errors: no_leader.into_iter().chain(full).chain(view.alarms().iter().map(alarm_text)).collect(),
        db_size_in_use: bytes_on_wire(view.size_in_use_bytes()),
        is_learner: core_status.is_learner,
        // The storage format has no separate version, so the cluster version is reported.
        storage_version: roster.cluster_version().unwrap_or_default().to_owned(),
        db_size_quota: handle.settings().quota_bytes.map_or(-1, bytes_on_wire),
        downgrade_info: Some(DowngradeInfo { enabled: downgrade.enabled, target_version: downgrade.target_version }),
    }))
}

pub(super) async fn hash(permit: Permit<'_>, _: HashRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let view = handle.view();
    let header = handle.header(view.revision());
    let started = Instant::now();
    let hash = blocking(move || view.hash().unwrap_or_else(|fault| exit_on_fault(fault))).await;
    metrics::hashed(started, false);
    Ok(encoded(&HashResponse { header: Some(wire_header(&header)), hash }))
}

pub(super) async fn hash_kv(permit: Permit<'_>, request: HashKvRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let view = handle.view();
    let header = handle.header(view.revision());
    let revision = request.revision;
    let started = Instant::now();
    let hashed = blocking(move || view.hash_kv(revision)).await.map_err(read_error)?;
    metrics::hashed(started, true);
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
    handle.move_leader(request.target_id).await.map_err(|error| status_of(&error))?;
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

/// Formats an alarm as etcd does in the errors of a status response.
fn alarm_text(alarm: Alarm) -> String {
    format!("memberID:{} alarm:{}", alarm.member, alarm.kind)
}

fn bytes_on_wire(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
