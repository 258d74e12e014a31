//! `etcdserverpb.Cluster` and `quoratepb.Replicas`: listing and changing members.

use super::answer::{linearizable, refused, status_of};
use super::audited;
use super::gate::Permit;
use bytes::Bytes;
use grpc::Status;
use member::ids::MemberId;
use node::{Error, Handle, NewRole};
use proto::etcdserverpb::{
    Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
};
use proto::quoratepb::AddReplicaRequest;
use store::auth::Operation;
use store::{MembersReply, Refusal};
use syntax::url::{self, Url};

pub(super) async fn member_list(mut permit: Permit<'_>, request: MemberListRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    if request.linearizable {
        linearizable(handle).await?;
    }
    let view = permit.view(Operation::Authenticated).await.map_err(|error| status_of(&error))?;
    members(handle, Ok(view.roster().to_wire()))
}

pub(super) async fn member_add(permit: Permit<'_>, request: MemberAddRequest) -> Result<Bytes, Status> {
    let role = if request.is_learner { NewRole::Learner } else { NewRole::Voter };
    add(permit.handle(), &request.peer_urls, role).await
}

pub(super) async fn replica_add(permit: Permit<'_>, request: AddReplicaRequest) -> Result<Bytes, Status> {
    add(permit.handle(), &request.peer_urls, NewRole::Replica).await
}

async fn add(handle: &Handle, urls: &[String], role: NewRole) -> Result<Bytes, Status> {
    let added = handle.add_member(peer_urls(urls)?, role).await.map_err(|error| status_of(&error))?;
    audited::describe(handle, |details| details.text("member", &syntax::hex(added.member.id)));
    Ok(added.encode(&handle.header(0)).into())
}

pub(super) async fn member_remove(permit: Permit<'_>, request: MemberRemoveRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    members(handle, handle.remove_member(MemberId(request.id)).await)
}

pub(super) async fn member_update(permit: Permit<'_>, request: MemberUpdateRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    // etcd does not validate these URLs, so "member not found" takes precedence over invalid URLs.
    let is_known = handle.view().roster().get(MemberId(request.id)).is_some();
    let not_found = |status| if is_known { status } else { refused(Refusal::MemberNotFound) };
    let urls = peer_urls(&request.peer_urls).map_err(not_found)?;
    members(handle, handle.update_member(MemberId(request.id), urls).await)
}

pub(super) async fn member_promote(permit: Permit<'_>, request: MemberPromoteRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    members(handle, handle.promote(MemberId(request.id), permit.token()).await)
}

fn members(handle: &Handle, members: Result<Vec<Member>, Error>) -> Result<Bytes, Status> {
    let members = members.map_err(|error| status_of(&error))?;
    Ok(MembersReply { members }.encode(&handle.header(0)).into())
}

/// Validates and sorts peer URLs.
pub(super) fn peer_urls(texts: &[String]) -> Result<Vec<String>, Status> {
    let urls: Result<Vec<Url>, _> = texts.iter().map(|text| Url::parse(text)).collect();
    let mut urls = urls.ok().filter(|urls| !urls.is_empty()).ok_or_else(|| refused(Refusal::MemberBadUrls))?;
    urls.sort();
    Ok(url::to_strings(&urls))
}
