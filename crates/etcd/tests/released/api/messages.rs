//! Every protobuf message, field and enum value of the release.
//!
//! A field or a value that is added to one of them in a `.proto` file breaks the literals and matches of programs. The
//! crate then needs its own copy of the released type, as in `src/quoratepb.rs`.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::panic::{RefUnwindSafe, UnwindSafe};

use client::Bytes;

use super::checks::*;

trait Plain: Clone + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe {}

impl<T: Clone + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe> Plain for T {}

/// prost derives the traits in the brackets only if all fields have them.
macro_rules! messages {
    ([$($bounds:tt)+] $($($path:ident)::+ { $($fields:tt)* })+) => {
        structs! { $($($path)::+ { $($fields)* })+ }
        traits! { [Plain + Default + prost::Message + $($bounds)+] $($($path)::+),+; }
    };
}

macro_rules! enumerations {
    ($($($path:ident)::+ { $($values:tt)+ })+) => {$(
        numbered! { $($path)::+ { $($values)+ } }
        const _: () = {
            type Enum = $($path)::+;
            traits! {
                [Plain + Copy + Default + Hash + Ord + Into<i32> + TryFrom<i32, Error = prost::UnknownEnumValue>] Enum;
            }
            functions! {
                Enum::as_str_name(&Enum) -> &'static str;
                Enum::from_str_name(&str) -> Option<Enum>;
                Enum::is_valid(i32) -> bool;
            }
        };
    )+};
}

mod etcdserverpb {
    use super::*;
    use client::etcdserverpb::*;
    use client::{authpb, mvccpb};
    use proto::membershippb;

    messages! { [Clone]
        RangeResponse { header: Option<ResponseHeader>, kvs: Vec<mvccpb::KeyValue>, more: bool, count: i64 }
        RangeStreamResponse { range_response: Option<RangeResponse> }
        DeleteRangeResponse { header: Option<ResponseHeader>, deleted: i64, prev_kvs: Vec<mvccpb::KeyValue> }
        RequestOp { request: Option<request_op::Request> }
        ResponseOp { response: Option<response_op::Response> }
        TxnRequest { compare: Vec<Compare>, success: Vec<RequestOp>, failure: Vec<RequestOp> }
        TxnResponse { header: Option<ResponseHeader>, succeeded: bool, responses: Vec<ResponseOp> }
        WatchResponse { header: Option<ResponseHeader>, watch_id: i64, created: bool, canceled: bool,
            compact_revision: i64, cancel_reason: String, fragment: bool, events: Vec<mvccpb::Event> }
        LeaseCheckpointRequest { checkpoints: Vec<LeaseCheckpoint> }
        LeaseLeasesResponse { header: Option<ResponseHeader>, leases: Vec<LeaseStatus> }
        MemberAddResponse { header: Option<ResponseHeader>, member: Option<Member>, members: Vec<Member> }
        MemberRemoveResponse { header: Option<ResponseHeader>, members: Vec<Member> }
        MemberUpdateResponse { header: Option<ResponseHeader>, members: Vec<Member> }
        MemberListResponse { header: Option<ResponseHeader>, members: Vec<Member> }
        MemberPromoteResponse { header: Option<ResponseHeader>, members: Vec<Member> }
        AlarmResponse { header: Option<ResponseHeader>, alarms: Vec<AlarmMember> }
        AuthRoleGetResponse { header: Option<ResponseHeader>, perm: Vec<authpb::Permission> }
        InternalRaftRequest { header: Option<RequestHeader>, id: u64, range: Option<RangeRequest>,
            put: Option<PutRequest>, delete_range: Option<DeleteRangeRequest>, txn: Option<TxnRequest>,
            compaction: Option<CompactionRequest>, lease_grant: Option<LeaseGrantRequest>,
            lease_revoke: Option<LeaseRevokeRequest>, alarm: Option<AlarmRequest>,
            lease_checkpoint: Option<LeaseCheckpointRequest>, auth_enable: Option<AuthEnableRequest>,
            auth_disable: Option<AuthDisableRequest>, authenticate: Option<InternalAuthenticateRequest>,
            auth_status: Option<AuthStatusRequest>, auth_user_add: Option<AuthUserAddRequest>,
            auth_user_delete: Option<AuthUserDeleteRequest>, auth_user_get: Option<AuthUserGetRequest>,
            auth_user_change_password: Option<AuthUserChangePasswordRequest>,
            auth_user_grant_role: Option<AuthUserGrantRoleRequest>,
            auth_user_revoke_role: Option<AuthUserRevokeRoleRequest>, auth_user_list: Option<AuthUserListRequest>,
            auth_role_list: Option<AuthRoleListRequest>, auth_role_add: Option<AuthRoleAddRequest>,
            auth_role_delete: Option<AuthRoleDeleteRequest>, auth_role_get: Option<AuthRoleGetRequest>,
            auth_role_grant_permission: Option<AuthRoleGrantPermissionRequest>,
            auth_role_revoke_permission: Option<AuthRoleRevokePermissionRequest>,
            cluster_version_set: Option<membershippb::ClusterVersionSetRequest>,
            cluster_member_attr_set: Option<membershippb::ClusterMemberAttrSetRequest>,
            downgrade_info_set: Option<membershippb::DowngradeInfoSetRequest>,
            downgrade_version_test: Option<DowngradeVersionTestRequest> }
    }

    messages! { [Copy + Eq + Hash]
        ResponseHeader { cluster_id: u64, member_id: u64, revision: i64, raft_term: u64 }
        CompactionRequest { revision: i64, physical: bool }
        CompactionResponse { header: Option<ResponseHeader> }
        WatchCancelRequest { watch_id: i64 }
        WatchProgressRequest {}
        LeaseGrantRequest { ttl: i64, id: i64 }
        LeaseRevokeRequest { id: i64 }
        LeaseRevokeResponse { header: Option<ResponseHeader> }
        LeaseCheckpoint { id: i64, remaining_ttl: i64 }
        LeaseCheckpointResponse { header: Option<ResponseHeader> }
        LeaseKeepAliveRequest { id: i64 }
        LeaseKeepAliveResponse { header: Option<ResponseHeader>, id: i64, ttl: i64 }
        LeaseTimeToLiveRequest { id: i64, keys: bool }
        LeaseLeasesRequest {}
        LeaseStatus { id: i64 }
        MemberRemoveRequest { id: u64 }
        MemberListRequest { linearizable: bool }
        MemberPromoteRequest { id: u64 }
        AlarmRequest { action: i32, member_id: u64, alarm: i32 }
        AlarmMember { member_id: u64, alarm: i32 }
        StatusRequest {}
        DefragmentRequest {}
        DefragmentResponse { header: Option<ResponseHeader> }
        HashRequest {}
        HashResponse { header: Option<ResponseHeader>, hash: u32 }
        HashKvRequest { revision: i64 }
        HashKvResponse { header: Option<ResponseHeader>, hash: u32, compact_revision: i64, hash_revision: i64 }
        SnapshotRequest {}
        MoveLeaderRequest { target_id: u64 }
        MoveLeaderResponse { header: Option<ResponseHeader> }
        AuthEnableRequest {}
        AuthDisableRequest {}
        AuthStatusRequest {}
        AuthUserListRequest {}
        AuthRoleListRequest {}
        AuthEnableResponse { header: Option<ResponseHeader> }
        AuthDisableResponse { header: Option<ResponseHeader> }
        AuthStatusResponse { header: Option<ResponseHeader>, enabled: bool, auth_revision: u64 }
        AuthUserAddResponse { header: Option<ResponseHeader> }
        AuthUserDeleteResponse { header: Option<ResponseHeader> }
        AuthUserChangePasswordResponse { header: Option<ResponseHeader> }
        AuthUserGrantRoleResponse { header: Option<ResponseHeader> }
        AuthUserRevokeRoleResponse { header: Option<ResponseHeader> }
        AuthRoleAddResponse { header: Option<ResponseHeader> }
        AuthRoleDeleteResponse { header: Option<ResponseHeader> }
        AuthRoleGrantPermissionResponse { header: Option<ResponseHeader> }
        AuthRoleRevokePermissionResponse { header: Option<ResponseHeader> }
        EmptyResponse {}
        Metadata { node_id: u64, cluster_id: u64 }
    }

    messages! { [Eq + Hash]
        RangeRequest { key: Bytes, range_end: Bytes, limit: i64, revision: i64, sort_order: i32, sort_target: i32,
            serializable: bool, keys_only: bool, count_only: bool, min_mod_revision: i64, max_mod_revision: i64,
            min_create_revision: i64, max_create_revision: i64 }
        PutRequest { key: Bytes, value: Bytes, lease: i64, prev_kv: bool, ignore_value: bool, ignore_lease: bool }
        PutResponse { header: Option<ResponseHeader>, prev_kv: Option<mvccpb::KeyValue> }
        DeleteRangeRequest { key: Bytes, range_end: Bytes, prev_kv: bool }
        Compare { result: i32, target: i32, key: Bytes, range_end: Bytes, target_union: Option<compare::TargetUnion> }
        WatchRequest { request_union: Option<watch_request::RequestUnion> }
        WatchCreateRequest { key: Bytes, range_end: Bytes, start_revision: i64, progress_notify: bool,
            filters: Vec<i32>, prev_kv: bool, watch_id: i64, fragment: bool }
        LeaseGrantResponse { header: Option<ResponseHeader>, id: i64, ttl: i64, error: String }
        LeaseTimeToLiveResponse { header: Option<ResponseHeader>, id: i64, ttl: i64, granted_ttl: i64, keys: Vec<Bytes>
            }
        Member { id: u64, name: String, peer_urls: Vec<String>, client_urls: Vec<String>, is_learner: bool }
        MemberAddRequest { peer_urls: Vec<String>, is_learner: bool }
        MemberUpdateRequest { id: u64, peer_urls: Vec<String> }
        StatusResponse { header: Option<ResponseHeader>, version: String, db_size: i64, leader: u64, raft_index: u64,
            raft_term: u64, raft_applied_index: u64, errors: Vec<String>, db_size_in_use: i64, is_learner: bool,
            storage_version: String, db_size_quota: i64, downgrade_info: Option<DowngradeInfo> }
        DowngradeInfo { enabled: bool, target_version: String }
        SnapshotResponse { header: Option<ResponseHeader>, remaining_bytes: u64, blob: Bytes, version: String }
        DowngradeRequest { action: i32, version: String }
        DowngradeResponse { header: Option<ResponseHeader>, version: String }
        DowngradeVersionTestRequest { ver: String }
        AuthenticateRequest { name: String, password: String }
        AuthUserAddRequest { name: String, password: String, options: Option<authpb::UserAddOptions>,
            hashed_password: String }
        AuthUserGetRequest { name: String }
        AuthUserDeleteRequest { name: String }
        AuthUserChangePasswordRequest { name: String, password: String, hashed_password: String }
        AuthUserGrantRoleRequest { user: String, role: String }
        AuthUserRevokeRoleRequest { name: String, role: String }
        AuthRoleAddRequest { name: String }
        AuthRoleGetRequest { role: String }
        AuthRoleDeleteRequest { role: String }
        AuthRoleGrantPermissionRequest { name: String, perm: Option<authpb::Permission> }
        AuthRoleRevokePermissionRequest { role: String, key: Bytes, range_end: Bytes }
        AuthenticateResponse { header: Option<ResponseHeader>, token: String }
        AuthUserGetResponse { header: Option<ResponseHeader>, roles: Vec<String> }
        AuthRoleListResponse { header: Option<ResponseHeader>, roles: Vec<String> }
        AuthUserListResponse { header: Option<ResponseHeader>, users: Vec<String> }
        RequestHeader { id: u64, username: String, auth_revision: u64 }
        InternalAuthenticateRequest { name: String, password: String, simple_token: String }
        Request { id: u64, method: String, path: String, val: String, dir: bool, prev_value: String, prev_index: u64,
            prev_exist: bool, expiration: i64, wait: bool, since: u64, recursive: bool, sorted: bool, quorum: bool,
            time: i64, stream: bool, refresh: bool }
    }

    enums! {
        request_op::Request { RequestRange(RangeRequest), RequestPut(PutRequest),
            RequestDeleteRange(DeleteRangeRequest), RequestTxn(TxnRequest) }
        response_op::Response { ResponseRange(RangeResponse), ResponsePut(PutResponse),
            ResponseDeleteRange(DeleteRangeResponse), ResponseTxn(TxnResponse) }
        compare::TargetUnion { Version(i64), CreateRevision(i64), ModRevision(i64), Value(Bytes), Lease(i64) }
        watch_request::RequestUnion { CreateRequest(WatchCreateRequest), CancelRequest(WatchCancelRequest),
            ProgressRequest(WatchProgressRequest) }
    }

    traits! {
        [Plain] request_op::Request, response_op::Response;
        [Plain + Eq + Hash] compare::TargetUnion, watch_request::RequestUnion;
    }

    enumerations! {
        range_request::SortOrder { None = 0, Ascend = 1, Descend = 2 }
        range_request::SortTarget { Key = 0, Version = 1, Create = 2, Mod = 3, Value = 4 }
        compare::CompareResult { Equal = 0, Greater = 1, Less = 2, NotEqual = 3 }
        compare::CompareTarget { Version = 0, Create = 1, Mod = 2, Value = 3, Lease = 4 }
        watch_create_request::FilterType { Noput = 0, Nodelete = 1 }
        alarm_request::AlarmAction { Get = 0, Activate = 1, Deactivate = 2 }
        downgrade_request::DowngradeAction { Validate = 0, Enable = 1, Cancel = 2 }
        AlarmType { None = 0, Nospace = 1, Corrupt = 2 }
    }

    functions! {
        RangeRequest::sort_order(&RangeRequest) -> range_request::SortOrder;
        RangeRequest::set_sort_order(&mut RangeRequest, range_request::SortOrder) -> ();
        RangeRequest::sort_target(&RangeRequest) -> range_request::SortTarget;
        RangeRequest::set_sort_target(&mut RangeRequest, range_request::SortTarget) -> ();
        Compare::result(&Compare) -> compare::CompareResult;
        Compare::set_result(&mut Compare, compare::CompareResult) -> ();
        Compare::target(&Compare) -> compare::CompareTarget;
        Compare::set_target(&mut Compare, compare::CompareTarget) -> ();
        WatchCreateRequest::push_filters(&mut WatchCreateRequest, watch_create_request::FilterType) -> ();
        AlarmRequest::action(&AlarmRequest) -> alarm_request::AlarmAction;
        AlarmRequest::set_action(&mut AlarmRequest, alarm_request::AlarmAction) -> ();
        AlarmRequest::alarm(&AlarmRequest) -> AlarmType;
        AlarmRequest::set_alarm(&mut AlarmRequest, AlarmType) -> ();
        AlarmMember::alarm(&AlarmMember) -> AlarmType;
        AlarmMember::set_alarm(&mut AlarmMember, AlarmType) -> ();
        DowngradeRequest::action(&DowngradeRequest) -> downgrade_request::DowngradeAction;
        DowngradeRequest::set_action(&mut DowngradeRequest, downgrade_request::DowngradeAction) -> ();
    }
}

mod mvccpb {
    use super::*;
    use client::mvccpb::*;

    messages! { [Eq + Hash]
        KeyValue { key: Bytes, create_revision: i64, mod_revision: i64, version: i64, value: Bytes, lease: i64 }
        Event { r#type: i32, kv: Option<KeyValue>, prev_kv: Option<KeyValue> }
    }

    enumerations! {
        event::EventType { Put = 0, Delete = 1 }
    }

    functions! {
        Event::r#type(&Event) -> event::EventType;
        Event::set_type(&mut Event, event::EventType) -> ();
    }
}

mod authpb {
    use super::*;
    use client::authpb::*;

    messages! { [Clone]
        Role { name: Bytes, key_permission: Vec<Permission> }
    }

    messages! { [Copy + Eq + Hash]
        UserAddOptions { no_password: bool }
    }

    messages! { [Eq + Hash]
        User { name: Bytes, password: Bytes, roles: Vec<String>, options: Option<UserAddOptions> }
        Permission { perm_type: i32, key: Bytes, range_end: Bytes }
    }

    enumerations! {
        permission::Type { Read = 0, Write = 1, Readwrite = 2 }
    }

    functions! {
        Permission::perm_type(&Permission) -> permission::Type;
        Permission::set_perm_type(&mut Permission, permission::Type) -> ();
    }
}

mod quoratepb {
    use super::*;
    use client::etcdserverpb;
    use client::quoratepb::*;

    messages! { [Clone]
        UsageResponse { header: Option<etcdserverpb::ResponseHeader>, rows: Vec<UsageRow>, total: Option<UsageRow>,
            omitted: u64, next: Bytes, is_history: bool, is_partial: bool }
        SurveyResponse { header: Option<etcdserverpb::ResponseHeader>, members: Vec<MemberSurvey>,
            diagnosis: Option<Diagnosis>, cursor: Bytes, user: String }
        MemberSurvey { id: u64, name: String, client_urls: Vec<String>, peer_urls: Vec<String>, is_learner: bool,
            observation: Option<Observation>, error: String, state: i32, lag: u64, rates: Option<Rates> }
        Observation { id: u64, program: String, version: String, has_leader: bool, is_leader: bool, term: u64,
            committed: u64, applied: u64, revision: i64, compacted: i64, keys: u64, watchers: u64, size_bytes: u64,
            size_in_use_bytes: u64, quota_bytes: u64, alarms: Vec<etcdserverpb::AlarmMember>, is_disk_full: bool,
            links: BTreeMap<u64, bool>, certificates: Vec<Certificate>, clock_offset: f64, clock_error: f64,
            compacted_at: f64, has_auto_compaction: bool, counters: Option<Counters>, earlier: Option<Counters>,
            metrics_error: String, leader: u64, pending: u64, stall: String, tls_errors: BTreeMap<u64, String>,
            comparisons: BTreeMap<u64, KeyComparison>, rejections: BTreeMap<u64, String>, repairs: Vec<Repair>,
            recorded_repairs: u64, setup: Option<Setup>, backups: Option<Backups>, is_rotating: bool }
        Setup { ports: Vec<setup::Port>, shared: BTreeMap<String, String>, unsafe_flags: Vec<String>,
            peers_trust_clients: bool, is_auth_enabled: bool }
        Repair { kind: String, time: f64, files: String }
        Counters { time: f64, started: f64, reads: f64, writes: f64, events: f64, leader_changes: f64,
            requests: Option<Histogram>, syncs: Option<Histogram>, round_trips: BTreeMap<u64, Histogram>,
            received: BTreeMap<u64, f64>, transfers: BTreeMap<String, f64> }
        Histogram { bounds: Vec<f64>, counts: Vec<f64>, count: f64, sum: f64 }
        Diagnosis { summary: String, leader: String, voters: u32, quorum: u32, available: u32, spare: u32,
            findings: Vec<Finding>, transfers: Vec<String> }
        ActivityResponse { header: Option<etcdserverpb::ResponseHeader>, prefixes: Vec<Load>, clients: Vec<Load>,
            slow: Vec<SlowRequest>, is_filtered: bool, missing: Vec<String>, delayed: Vec<Delay> }
        Delay { client: String, member: String, resource: String, requests: u32, waited: f64 }
        Load { name: Bytes, reads: f64, writes: f64, bytes: f64, mean: f64 }
        SlowRequest { time: f64, took: f64, member: String, method: String, key: Bytes, client: String, outcome: String
            }
    }

    messages! { [Copy]
        Backups { snapshot_time: f64, report_time: f64, archive_time: f64 }
        Rates { reads: f64, writes: f64, events: f64, request_mean: f64, request_p99: f64, sync_mean: f64, sync_p99: f64
            }
    }

    messages! { [Copy + Eq + Hash]
        ReportBackupRequest { is_restorable: bool, age_seconds: u64 }
        ReportBackupResponse { header: Option<etcdserverpb::ResponseHeader> }
        key_comparison::Hash { revision: i64, compacted: i64, value: u32 }
        ActivityRequest { depth: u32 }
    }

    messages! { [Eq + Hash]
        UsageRequest { prefix: Bytes, depth: u32, limit: u32, largest_first: bool, start: Bytes, contains: Bytes,
            serializable: bool, history: bool }
        UsageRow { name: Bytes, is_prefix: bool, keys: u64, bytes: u64, versions: u64 }
        SurveyRequest { local: bool, cursor: Bytes, name: String, password: String }
        setup::Port { kind: i32, url: String, needs_certificate: bool }
        KeyComparison { outcome: i32, revision: i64, hash: Option<key_comparison::Hash>, reason: String }
        Certificate { source: String, subject: String, not_after: i64, renewal_due: i64 }
        Finding { code: String, severity: i32, summary: String, evidence: String, advice: String, command: String }
        PeerRequest { activity: Option<ActivityRequest>, user: String }
    }

    enumerations! {
        member_survey::State { Unreachable = 0, Leader = 1, Follower = 2, Learner = 3, NoLeader = 4, Connected = 5 }
        setup::Kind { Client = 0, Peer = 1, Metrics = 2 }
        key_comparison::Outcome { Pending = 0, Equal = 1, Different = 2, Undecided = 3 }
        finding::Severity { Note = 0, Warning = 1, Critical = 2 }
    }

    functions! {
        MemberSurvey::state(&MemberSurvey) -> member_survey::State;
        MemberSurvey::set_state(&mut MemberSurvey, member_survey::State) -> ();
        setup::Port::kind(&setup::Port) -> setup::Kind;
        setup::Port::set_kind(&mut setup::Port, setup::Kind) -> ();
        KeyComparison::outcome(&KeyComparison) -> key_comparison::Outcome;
        KeyComparison::set_outcome(&mut KeyComparison, key_comparison::Outcome) -> ();
        Finding::severity(&Finding) -> finding::Severity;
        Finding::set_severity(&mut Finding, finding::Severity) -> ();
    }
}
