//! The rules of the RPCs: what each request needs from its caller, as in etcd 3.7.
//!
//! A rule looks only at the request. Store decides whether the caller has what it needs.

use super::answer::{refused, without_code};
use super::cluster::peer_urls;
use super::election::no_leader_key;
use super::inspect::range_of;
use super::need::{ErrorStyle, Need, Permission};
use super::queue::Queue;
use super::range_stream::check_stream;
use grpc::Status;
use node::Settings;
use node::access::Freshness::{self, Confirmed, Local, Prompt, Rechecked};
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::{etcdserverpb as pb, quoratepb, v3electionpb, v3lockpb};
use store::auth::Operation;
use store::{Refusal, check};

/// Anyone, with any token.
pub(super) fn public<'r, M>(_: &'r M, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::nothing())
}

/// Anyone with a valid token or without one.
pub(super) fn no_invalid_token<'r, M>(_: &'r M, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::Open, Confirmed))
}

/// Any user.
pub(super) fn user<'r, M>(_: &'r M, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::Authenticated, Confirmed))
}

/// Any user, also without a quorum.
pub(super) fn local_user<'r, M>(_: &'r M, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::Authenticated, Local))
}

/// A user with the role root. Applying an entry would not notice that its token has been revoked.
pub(super) fn admin<'r, M>(_: &'r M, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::Admin, Confirmed))
}

/// A user with the role root, also without a quorum.
pub(super) fn local_admin<'r, M>(_: &'r M, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::Admin, Local))
}

pub(super) fn range<'r>(request: &'r pb::RangeRequest, _: &Settings) -> Result<Need<'r>, Status> {
    check::range(request).map_err(refused)?;
    Ok(read(request))
}

pub(super) fn range_stream<'r>(request: &'r pb::RangeRequest, _: &Settings) -> Result<Need<'r>, Status> {
    check_stream(request)?;
    Ok(read(request))
}

fn read(request: &pb::RangeRequest) -> Need<'_> {
    let operation = Operation::Read { key: &request.key, range_end: &request.range_end };
    Need::new(operation, if request.serializable { Local } else { Rechecked })
}

pub(super) fn put<'r>(request: &'r pb::PutRequest, _: &Settings) -> Result<Need<'r>, Status> {
    check::put(request).map_err(refused)?;
    Ok(Need::new(Operation::Put(request), Rechecked))
}

pub(super) fn delete_range<'r>(request: &'r pb::DeleteRangeRequest, _: &Settings) -> Result<Need<'r>, Status> {
    check::delete_range(request).map_err(refused)?;
    Ok(Need::new(Operation::DeleteRange(request), Rechecked))
}

pub(super) fn txn<'r>(request: &'r pb::TxnRequest, settings: &Settings) -> Result<Need<'r>, Status> {
    check::txn(request, settings.max_txn_ops).map_err(refused)?;
    let is_local = check::is_read_only(request) && check::is_serializable(request);
    Ok(Need::new(Operation::Txn(request), if is_local { Local } else { Rechecked }))
}

/// Hub checks a new watch again, and whenever permissions change. It refuses a negative revision for any caller.
pub(super) fn watch(request: &pb::WatchRequest) -> Need<'_> {
    match &request.request_union {
        Some(RequestUnion::CreateRequest(create)) if create.start_revision >= 0 => {
            // An empty key means the smallest key.
            let key: &[u8] = if create.key.is_empty() { &[0] } else { &create.key };
            Need::new(Operation::Read { key, range_end: &create.range_end }, Local)
        }
        _ => Need::nothing(),
    }
}

/// The leader does not check a forwarded renewal, so this member must know all keys of the lease.
pub(super) fn keep_alive(request: &pb::LeaseKeepAliveRequest) -> Need<'_> {
    Need::new(Operation::RenewLease(request.id), Prompt)
}

pub(super) fn revoke<'r>(request: &'r pb::LeaseRevokeRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::WriteLease(request.id), Confirmed))
}

pub(super) fn time_to_live<'r>(request: &'r pb::LeaseTimeToLiveRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(if request.keys { Operation::ReadLease(request.id) } else { Operation::Authenticated }, Confirmed))
}

pub(super) fn leases<'r>(_: &'r pb::LeaseLeasesRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::ListLeases, Local))
}

pub(super) fn member_list<'r>(request: &'r pb::MemberListRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::Authenticated, if request.linearizable { Confirmed } else { Local }))
}

pub(super) fn member_add<'r>(request: &'r pb::MemberAddRequest, settings: &Settings) -> Result<Need<'r>, Status> {
    peer_urls(&request.peer_urls)?;
    admin(request, settings)
}

pub(super) fn replica_add<'r>(
    request: &'r quoratepb::AddReplicaRequest,
    settings: &Settings,
) -> Result<Need<'r>, Status> {
    peer_urls(&request.peer_urls)?;
    admin(request, settings)
}

pub(super) fn alarm<'r>(request: &'r pb::AlarmRequest, settings: &Settings) -> Result<Need<'r>, Status> {
    if request.action == i32::from(AlarmAction::Get) { user(request, settings) } else { admin(request, settings) }
}

pub(super) fn user_get<'r>(request: &'r pb::AuthUserGetRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::GetUser(&request.name), Confirmed))
}

pub(super) fn role_get<'r>(request: &'r pb::AuthRoleGetRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need::new(Operation::GetRole(&request.role), Confirmed))
}

pub(super) fn lock<'r>(request: &'r v3lockpb::LockRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(queue(&request.name, Confirmed))
}

pub(super) fn unlock<'r>(request: &'r v3lockpb::UnlockRequest, _: &Settings) -> Result<Need<'r>, Status> {
    let delete = pb::DeleteRangeRequest { key: request.key.clone(), ..Default::default() };
    check::delete_range(&delete).map_err(|refusal| without_code(&refusal.into()))?;
    Ok(Need { permission: Permission::Delete(delete), freshness: Rechecked, style: ErrorStyle::Uncoded })
}

pub(super) fn campaign<'r>(request: &'r v3electionpb::CampaignRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(queue(&request.name, Confirmed))
}

pub(super) fn proclaim<'r>(request: &'r v3electionpb::ProclaimRequest, _: &Settings) -> Result<Need<'r>, Status> {
    leader_key(request.leader.as_ref())
}

pub(super) fn resign<'r>(request: &'r v3electionpb::ResignRequest, _: &Settings) -> Result<Need<'r>, Status> {
    leader_key(request.leader.as_ref())
}

pub(super) fn leader<'r>(request: &'r v3electionpb::LeaderRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(queue(&request.name, Rechecked))
}

pub(super) fn observe<'r>(request: &'r v3electionpb::LeaderRequest, _: &Settings) -> Result<Need<'r>, Status> {
    Ok(Need { style: ErrorStyle::Silent, ..queue(&request.name, Rechecked) })
}

/// Reading the queue of a lock or election. Each write to it is checked when its key is known.
fn queue(name: &[u8], freshness: Freshness) -> Need<'static> {
    let Queue { from, end } = Queue::new(name);
    Need { permission: Permission::Read { key: from, range_end: end }, freshness, style: ErrorStyle::Uncoded }
}

/// Reading a leader's key. The txn that changes it is checked when it is complete.
fn leader_key(leader: Option<&v3electionpb::LeaderKey>) -> Result<Need<'_>, Status> {
    let key = &leader.ok_or_else(no_leader_key)?.key;
    if key.is_empty() {
        return Err(without_code(&Refusal::EmptyKey.into()));
    }
    Ok(Need { style: ErrorStyle::Uncoded, ..Need::new(Operation::Read { key, range_end: &[] }, Confirmed) })
}

pub(super) fn usage<'r>(request: &'r quoratepb::UsageRequest, _: &Settings) -> Result<Need<'r>, Status> {
    let (key, range_end) = range_of(&request.prefix);
    let freshness = if request.serializable { Local } else { Rechecked };
    Ok(Need { permission: Permission::Read { key, range_end }, freshness, style: ErrorStyle::Coded })
}

/// Any user. If the request names one, the handler checks its password, as that of a login does.
pub(super) fn survey<'r>(request: &'r quoratepb::SurveyRequest, settings: &Settings) -> Result<Need<'r>, Status> {
    if request.name.is_empty() { local_user(request, settings) } else { public(request, settings) }
}

/// The descriptors are public.
pub(super) fn reflection<M>(_: &M) -> Need<'_> {
    Need::nothing()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_from_a_key_on_needs_the_whole_range() {
        let create = pb::WatchCreateRequest { range_end: "\0".into(), ..Default::default() };
        let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        assert!(matches!(watch(&request).operation(), Some(Operation::Read { key: [0], range_end: [0] })));
    }

    #[test]
    fn a_lock_needs_its_whole_queue() {
        assert!(matches!(queue(b"a", Confirmed).operation(), Some(Operation::Read { key: b"a/", range_end: b"a0" })));
    }
}
