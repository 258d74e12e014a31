//! The member under test, and snapshots of its state.

use std::path::PathBuf;

use proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, AuthRoleDeleteRequest, AuthRoleListRequest, AuthRoleListResponse,
    AuthUserDeleteRequest, AuthUserListRequest, AuthUserListResponse, LeaseGrantRequest, LeaseGrantResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, MemberListRequest, MemberListResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse,
};
use proto::methods::path;

use crate::single::Single;
use testkit::http2::Client;

/// The prefix of keys that [`state`] ignores, such as the background client's.
pub const IGNORED_PREFIX: &str = "\u{f8ff}";

/// The attacked key's lease.
pub const LEASE: i64 = 7;
/// The lease that the background client renews.
pub const BACKGROUND_LEASE: i64 = 4711;

/// The state that a refused request must not change.
#[derive(Debug, PartialEq)]
pub struct State {
    kvs: Vec<proto::mvccpb::KeyValue>,
    leases: Vec<i64>,
    alarms: Vec<(u64, i32)>,
    members: Vec<u64>,
}

/// Starts a member with a lease and two versions of one key.
pub async fn start(program: PathBuf) -> Single {
    let server = Single::start_as(program, &["--bcrypt-cost=4"]).await;
    let mut client = server.grpc().await;
    let _: LeaseGrantResponse = client.unary(path::LEASE_GRANT, LeaseGrantRequest { id: LEASE, ttl: 3600 }).await;
    for lease in [0, LEASE] {
        let put = PutRequest { key: "k".into(), value: "v".into(), lease, ..Default::default() };
        let _: PutResponse = client.unary(path::PUT, put).await;
    }
    server
}

/// Reads the member's state. Alarms and members are included only if `whole`, because that goes through the log.
pub async fn state(client: &mut Client, whole: bool) -> State {
    let range = RangeRequest { key: "\0".into(), range_end: IGNORED_PREFIX.into(), ..Default::default() };
    let range: RangeResponse = client.unary(path::RANGE, range).await;
    let leases: LeaseLeasesResponse = client.unary(path::LEASE_LEASES, LeaseLeasesRequest {}).await;
    let mut leases: Vec<i64> = leases.leases.iter().map(|lease| lease.id).collect();
    leases.sort_unstable();
    let mut state = State { kvs: range.kvs, leases, alarms: Vec::new(), members: Vec::new() };
    if whole {
        let members: MemberListResponse = client.unary(path::MEMBER_LIST, MemberListRequest::default()).await;
        state.members = members.members.iter().map(|member| member.id).collect();
        state.alarms = alarms(client).await;
    }
    state
}

async fn alarms(client: &mut Client) -> Vec<(u64, i32)> {
    let alarms: AlarmResponse = client.unary(path::ALARM, AlarmRequest::default()).await;
    alarms.alarms.iter().map(|alarm| (alarm.member_id, alarm.alarm)).collect()
}

/// Disarms all alarms, so that they do not affect the next request.
pub async fn disarm(client: &mut Client) {
    for (member_id, alarm) in alarms(client).await {
        let request = AlarmRequest { action: 2, member_id, alarm };
        let _: AlarmResponse = client.unary(path::ALARM, request).await;
    }
}

/// Revokes all leases except the two fixed ones. Others could expire during a later case.
pub async fn revoke(client: &mut Client) {
    let leases: LeaseLeasesResponse = client.unary(path::LEASE_LEASES, LeaseLeasesRequest {}).await;
    for lease in leases.leases.iter().filter(|lease| ![LEASE, BACKGROUND_LEASE].contains(&lease.id)) {
        // It may have expired meanwhile.
        let (code, message) = client.ask(path::LEASE_REVOKE, LeaseRevokeRequest { id: lease.id }).await.grpc();
        assert!(code == "0" || message == "etcdserver: requested lease not found", "{code} {message}");
    }
}

/// Deletes all users and roles, so that no case depends on an earlier one.
pub async fn delete_users_and_roles(client: &mut Client) {
    let users: AuthUserListResponse = client.unary(path::USER_LIST, AuthUserListRequest {}).await;
    for name in users.users {
        client.unary::<()>(path::USER_DELETE, AuthUserDeleteRequest { name }).await;
    }
    let roles: AuthRoleListResponse = client.unary(path::ROLE_LIST, AuthRoleListRequest {}).await;
    for role in roles.roles {
        client.unary::<()>(path::ROLE_DELETE, AuthRoleDeleteRequest { role }).await;
    }
}
