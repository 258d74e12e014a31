//! The state of this member, as the RPC `Status` reports it.

use member::ids::MemberId;
use node::{Error, Handle, Unavailable};
use proto::etcdserverpb::{DowngradeInfo, ResponseHeader, StatusResponse};
use store::{Alarm, Header};
use syntax::version;

/// As in etcd, `raftTerm` is the term of the header.
pub(crate) fn status(handle: &Handle) -> StatusResponse {
    let status = with_current_term(handle);
    StatusResponse { raft_term: status.header.unwrap_or_default().raft_term, ..status }
}

/// The status with the term to which its `leader` belongs.
pub(crate) fn with_current_term(handle: &Handle) -> StatusResponse {
    let view = handle.view();
    let core_status = handle.status();
    let roster = view.roster();
    let no_leader = (core_status.leader == MemberId::NONE).then(|| "etcdserver: no leader".to_owned());
    let full = handle.is_full().then(|| proto::status::DISK_FULL.to_owned());
    let outage = handle.outage().filter(|outage| *outage != Unavailable::DiskFull);
    let outage = outage.map(|outage| Error::from(outage).to_string());
    let downgrade = roster.downgrade().cloned().unwrap_or_default();
    StatusResponse {
        header: Some(wire_header(&handle.header(view.revision()))),
        version: version::SERVER.to_owned(),
        db_size: bytes_on_wire(view.size_bytes()),
        leader: core_status.leader.0,
        raft_index: core_status.commit.0,
        raft_term: core_status.term.0,
        raft_applied_index: core_status.applied.0,
        errors: no_leader.into_iter().chain(full).chain(outage).chain(view.alarms().iter().map(alarm_text)).collect(),
        db_size_in_use: bytes_on_wire(view.size_in_use_bytes()),
        is_learner: core_status.is_learner,
        // The storage format has no separate version, so the cluster version is reported.
        storage_version: roster.cluster_version().unwrap_or_default().to_owned(),
        db_size_quota: handle.settings().quota_bytes.map_or(-1, bytes_on_wire),
        downgrade_info: Some(DowngradeInfo { enabled: downgrade.enabled, target_version: downgrade.target_version }),
    }
}

/// Converts a header to its protobuf message.
pub(crate) fn wire_header(header: &Header) -> ResponseHeader {
    ResponseHeader {
        cluster_id: header.cluster_id,
        member_id: header.member_id.0,
        revision: header.revision,
        raft_term: header.raft_term.0,
    }
}

/// Formats an alarm as etcd does in the errors of a status response.
fn alarm_text(alarm: Alarm) -> String {
    format!("memberID:{} alarm:{}", alarm.member, alarm.kind)
}

fn bytes_on_wire(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
