//! The results of commands, before formatting.

use proto::etcdserverpb::{
    AlarmResponse, AuthRoleGetResponse, AuthRoleListResponse, AuthStatusResponse, AuthUserGetResponse,
    AuthUserListResponse, DeleteRangeResponse, DowngradeResponse, HashKvResponse, LeaseGrantResponse,
    LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeResponse, LeaseTimeToLiveResponse, MemberAddResponse,
    MemberListResponse, MemberPromoteResponse, MemberRemoveResponse, MemberUpdateResponse, MoveLeaderResponse,
    PutResponse, RangeResponse, ResponseHeader, StatusResponse, TxnResponse, WatchResponse,
};

use super::auth::AuthChange;
use super::joining;

/// The result of a command.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // Only one value exists at a time.
pub enum Answer {
    /// `get`
    Get(RangeResponse),
    /// `put`
    Put(PutResponse),
    /// `del`
    Delete(DeleteRangeResponse),
    /// `txn`
    Txn(TxnResponse),
    /// `watch`, one response at a time
    Watch(WatchResponse),
    /// `lease grant`
    Grant(LeaseGrantResponse),
    /// `lease revoke` of this id
    Revoke(i64, LeaseRevokeResponse),
    /// `lease keep-alive`, one renewal at a time
    KeepAlive(LeaseKeepAliveResponse),
    /// `lease timetolive`, and whether keys were asked for
    TimeToLive { response: LeaseTimeToLiveResponse, shows_keys: bool },
    /// `lease list`
    Leases(LeaseLeasesResponse),
    /// `member list`
    Members(MemberListResponse),
    /// `member add`, with the settings for the new member
    MemberAdd(MemberAddResponse, joining::JoinSettings),
    /// `member remove` of this id
    MemberRemove(u64, MemberRemoveResponse),
    /// `member update` of this id
    MemberUpdate(u64, MemberUpdateResponse),
    /// `member promote` of this id
    MemberPromote(u64, MemberPromoteResponse),
    /// `endpoint health`
    Health(Vec<Health>),
    /// `endpoint status`, by endpoint
    Status(Vec<(String, StatusResponse)>),
    /// `endpoint hashkv`, by endpoint
    HashKv(Vec<(String, HashKvResponse)>),
    /// `move-leader` from one member to another
    MoveLeader(u64, u64, MoveLeaderResponse),
    /// `downgrade`, with the name of the subcommand
    Downgrade(&'static str, DowngradeResponse),
    /// `alarm list`
    Alarms(AlarmResponse),
    /// `auth status`
    Auth(AuthStatusResponse),
    /// A change of a user or a role, whose response has only a header
    AuthChange(AuthChange, Option<ResponseHeader>),
    /// `user get` of this name
    User(String, AuthUserGetResponse),
    /// `user list`
    Users(AuthUserListResponse),
    /// `role get` of this name
    Role(String, AuthRoleGetResponse),
    /// `role list`
    Roles(AuthRoleListResponse),
}

/// The health of one endpoint.
#[derive(Clone, Debug)]
pub struct Health {
    /// The endpoint as given.
    pub endpoint: String,
    /// Why it is unhealthy; empty when it is healthy.
    pub error: String,
    /// The duration of the check in Go's format. Empty if no check was attempted.
    pub took: String,
}
