//! The requests of the matrix, for every RPC in the descriptors, and what each needs of its caller.

use prost::Message;
use prost_types::FileDescriptorSet;
use proto::authpb::permission::Type::{Read, Readwrite, Write};
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::downgrade_request::DowngradeAction;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::*;
use proto::methods::{METHODS, path};
use proto::quoratepb::UsageRequest;
use proto::reflection::ServerReflectionRequest;
use proto::reflection::server_reflection_request::MessageRequest;
use proto::v3electionpb::{CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest};
use proto::v3lockpb::{LockRequest, UnlockRequest};

use super::fixture::*;
use super::model::{Need, OLD_REVISION, Span};
use super::requests::*;

/// Keys and ranges at, inside and just outside the bounds of the permissions.
const KEYS: [&str; 6] = ["c", "d", "d/1", "e", "f", "x"];
const RANGES: [(&str, &str); 9] = [
    ("d", "f"),
    ("d", "e"),
    ("d", "d\0"),
    ("d", "f\0"),
    ("c", "f"),
    ("d/", "d0"),
    ("d", "\0"),
    ("c", "\0"),
    ("\0", "\0"),
];

/// Elections whose leader has the key `NAME/1`.
const ELECTIONS: [&str; 3] = ["d", "e", "x"];

const UNKNOWN_MEMBER: u64 = 1;
const MEMBER_NOT_FOUND: &str = "etcdserver: member not found";

pub struct Case {
    pub call: Call,
    pub needs: Vec<Need>,
    /// An error that a permitted call may end with. It arises only after the check of permissions.
    pub later_error: Option<&'static str>,
    /// What root sends after each permitted call, to restore the fixture. Keys are restored without it.
    pub undo: Option<Call>,
}

impl Case {
    fn new(call: Call, needs: impl Into<Vec<Need>>) -> Case {
        Case { call, needs: needs.into(), later_error: None, undo: None }
    }

    fn admin(call: Call) -> Case {
        Case::new(call, [Need::Admin])
    }

    fn or_error(self, message: &'static str) -> Case {
        Case { later_error: Some(message), ..self }
    }

    fn undone_by(self, undo: Call) -> Case {
        Case { undo: Some(undo), ..self }
    }

    pub fn may_write_keys(&self) -> bool {
        self.needs.iter().any(|need| matches!(need, Need::Keys(Write, _) | Need::LeaseKeys(Write, _)))
    }
}

/// The cases of each RPC, for the member with this id and peer URL. Panics if an RPC has none.
pub fn by_rpc(member: u64, peer_url: &str) -> Vec<Vec<Case>> {
    let mut all = Vec::new();
    for file in FileDescriptorSet::decode(proto::FILE_DESCRIPTOR_SET).expect("descriptors").file {
        for service in &file.service {
            for method in &service.method {
                let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                let rpc = METHODS.iter().find(|method| method.path == path).expect("every RPC is listed").path;
                let cases = match service.name() {
                    "KV" | "Watch" => keys(rpc),
                    "Lease" => leases(rpc),
                    "Cluster" | "Replicas" => members(rpc, member, peer_url),
                    "Maintenance" => maintenance(rpc, member),
                    "Auth" => auth(rpc),
                    "Lock" | "Election" => locks(rpc),
                    "Inspect" => inspection(rpc),
                    _ => open(rpc),
                };
                assert!(!cases.is_empty(), "{rpc} has no case in the permission matrix");
                assert!(cases.iter().all(|case| case.call.path == rpc), "a case of {rpc} calls another RPC");
                all.push(cases);
            }
        }
    }
    all
}

fn spans() -> impl Iterator<Item = Span> {
    KEYS.map(Span::key).into_iter().chain(RANGES.map(|(key, end)| Span::new(key, end)))
}

fn reading(span: &Span) -> Vec<Need> {
    vec![Need::Keys(Read, span.clone())]
}

fn writing(span: &Span, lease: i64, also_reads: bool) -> Vec<Need> {
    let mut needs = vec![Need::Keys(Write, span.clone()), Need::LeaseKeys(Write, attached(&[lease]))];
    needs.extend(also_reads.then(|| Need::Keys(Read, span.clone())));
    needs
}

fn puts() -> impl Iterator<Item = (PutRequest, Vec<Need>)> {
    let forms = [(NO_LEASE, false), (NO_LEASE, true), (INNER_LEASE, false), (MIXED_LEASE, false)];
    KEYS.into_iter().flat_map(move |key| {
        forms.map(|(lease, prev_kv)| (put(key, lease, prev_kv), writing(&Span::key(key), lease, prev_kv)))
    })
}

fn deletes() -> impl Iterator<Item = (DeleteRangeRequest, Vec<Need>)> {
    spans().flat_map(|span| [false, true].map(|prev_kv| (delete(&span, prev_kv), writing(&span, NO_LEASE, prev_kv))))
}

fn keys(rpc: &'static str) -> Vec<Case> {
    match rpc {
        path::RANGE | path::RANGE_STREAM => {
            let forms = |span: Span| {
                let local = RangeRequest { serializable: true, count_only: true, ..range(&span) };
                let past = RangeRequest { revision: FIRST_REVISION, keys_only: true, limit: 1, ..range(&span) };
                [range(&span), local, past].map(|request| Case::new(Call::new(rpc, request), reading(&span)))
            };
            spans().flat_map(forms).collect()
        }
        path::PUT => {
            // Keeping the value and the lease of a key needs no access to either.
            let touches = ["d/1", "e/1"].map(|key| {
                let touch =
                    PutRequest { key: bytes(key), ignore_value: true, ignore_lease: true, ..Default::default() };
                (touch, writing(&Span::key(key), NO_LEASE, false))
            });
            puts().chain(touches).map(|(request, needs)| Case::new(Call::new(rpc, request), needs)).collect()
        }
        path::DELETE_RANGE => deletes().map(|(request, needs)| Case::new(Call::new(rpc, request), needs)).collect(),
        path::TXN => txns(),
        path::COMPACT => {
            let call = Call::new(rpc, CompactionRequest { revision: FIRST_REVISION, physical: false });
            vec![Case::admin(call).or_error("etcdserver: mvcc: required revision has been compacted")]
        }
        path::WATCH => {
            let forms = |span: Span| [0, FIRST_REVISION].map(|start| Case::new(watch(&span, start), reading(&span)));
            // An empty key stands for the least key.
            let empty_key = Case::new(watch(&Span::new("", "\0"), 0), reading(&Span::new("\0", "\0")));
            spans().flat_map(forms).chain([empty_key]).collect()
        }
        _ => Vec::new(),
    }
}

/// Each operation and compare at the top and three deep, in branches that run and in branches that do not.
fn txns() -> Vec<Case> {
    let then = |request| TxnRequest { success: branch([request]), ..Default::default() };
    let otherwise = |request| TxnRequest { failure: branch([request]), ..Default::default() };
    let nested = Request::RequestTxn;
    // For a txn without keys, only etcd also refuses the stale tokens of other users.
    let empty = Case::new(Call::new(path::TXN, TxnRequest::default()), [Need::NoStaleAdmin]);
    let mut cases = vec![empty.or_error(OLD_REVISION.1)];
    let mut add = |txn: TxnRequest, needs: &[Need]| cases.push(Case::new(Call::new(path::TXN, txn), needs));

    let operations = spans()
        .map(|span| (Request::RequestRange(range(&span)), reading(&span)))
        .chain(puts().map(|(put, needs)| (Request::RequestPut(put), needs)))
        .chain(deletes().map(|(delete, needs)| (Request::RequestDeleteRange(delete), needs)));
    for (operation, needs) in operations {
        add(then(operation.clone()), &needs);
        add(otherwise(operation.clone()), &needs);
        add(then(nested(then(nested(then(operation.clone()))))), &needs);
        add(otherwise(nested(then(nested(otherwise(operation))))), &needs);
    }
    for span in spans() {
        let compare = TxnRequest { compare: vec![is_absent(&span)], ..Default::default() };
        add(compare.clone(), &reading(&span));
        add(then(nested(otherwise(nested(compare)))), &reading(&span));
        // A permitted put must have no effect if a later operation is refused.
        let success = branch([Request::RequestPut(put("d", NO_LEASE, false)), Request::RequestRange(range(&span))]);
        add(TxnRequest { success, ..Default::default() }, &[Need::Keys(Write, Span::key("d")), Need::Keys(Read, span)]);
    }
    cases
}

fn leases(rpc: &'static str) -> Vec<Case> {
    let needs = |access, ids: &[i64]| [Need::Login, Need::NoStaleAdmin, Need::LeaseKeys(access, attached(ids))];
    let ids = LEASES.into_iter().chain([UNKNOWN_LEASE]);
    match rpc {
        path::LEASE_GRANT => {
            vec![Case::new(lease_grant(UNKNOWN_LEASE), [Need::Login]).undone_by(lease_revoke(UNKNOWN_LEASE))]
        }
        path::LEASE_REVOKE => {
            let revoke = |id| Case::new(lease_revoke(id), needs(Write, &[id]));
            let unknown = revoke(UNKNOWN_LEASE).or_error("etcdserver: requested lease not found");
            LEASES.into_iter().map(|id| revoke(id).undone_by(lease_grant(id))).chain([unknown]).collect()
        }
        path::LEASE_KEEP_ALIVE => {
            let needs = |id| [Need::Login, Need::LeaseKeys(Write, attached(&[id]))];
            ids.map(|id| Case::new(Call::new(rpc, LeaseKeepAliveRequest { id }), needs(id))).collect()
        }
        path::LEASE_TIME_TO_LIVE => {
            let call = |id, keys| Call::new(rpc, LeaseTimeToLiveRequest { id, keys });
            let forms = |id| [Case::new(call(id, false), [Need::Login]), Case::new(call(id, true), needs(Read, &[id]))];
            ids.flat_map(forms).collect()
        }
        path::LEASE_LEASES => vec![Case::new(Call::new(rpc, ()), needs(Read, &LEASES))],
        _ => Vec::new(),
    }
}

/// No case changes the membership, because the member must keep its quorum.
fn members(rpc: &'static str, id: u64, peer_url: &str) -> Vec<Case> {
    let peer_urls = vec![peer_url.to_owned()];
    match rpc {
        path::MEMBER_ADD => {
            let call = Call::new(rpc, MemberAddRequest { peer_urls, is_learner: true });
            vec![Case::admin(call).or_error("etcdserver: Peer URLs already exists")]
        }
        path::REPLICA_ADD => {
            let call = Call::new(rpc, proto::quoratepb::AddReplicaRequest { peer_urls });
            vec![Case::admin(call).or_error("etcdserver: Peer URLs already exists")]
        }
        path::MEMBER_UPDATE => vec![Case::admin(Call::new(rpc, MemberUpdateRequest { id, peer_urls }))],
        path::MEMBER_REMOVE => {
            vec![Case::admin(Call::new(rpc, MemberRemoveRequest { id: UNKNOWN_MEMBER })).or_error(MEMBER_NOT_FOUND)]
        }
        path::MEMBER_PROMOTE => {
            vec![Case::admin(Call::new(rpc, MemberPromoteRequest { id: UNKNOWN_MEMBER })).or_error(MEMBER_NOT_FOUND)]
        }
        path::MEMBER_LIST => {
            let list = |linearizable| Case::new(Call::new(rpc, MemberListRequest { linearizable }), [Need::Login]);
            vec![list(false), list(true)]
        }
        _ => Vec::new(),
    }
}

fn maintenance(rpc: &'static str, member_id: u64) -> Vec<Case> {
    match rpc {
        path::ALARM => {
            let alarm = AlarmType::Nospace.into();
            let call = |action: AlarmAction| Call::new(rpc, AlarmRequest { action: action.into(), member_id, alarm });
            vec![
                Case::new(call(AlarmAction::Get), [Need::Login]),
                Case::admin(call(AlarmAction::Deactivate)),
                Case::admin(call(AlarmAction::Activate)).undone_by(call(AlarmAction::Deactivate)),
            ]
        }
        path::STATUS => vec![Case::new(Call::new(rpc, ()), [Need::Login])],
        path::DEFRAGMENT | path::HASH | path::HASH_KV | path::SNAPSHOT => vec![Case::admin(Call::new(rpc, ()))],
        path::MOVE_LEADER => vec![Case::admin(Call::new(rpc, MoveLeaderRequest { target_id: member_id }))],
        path::DOWNGRADE => {
            let case = |action: DowngradeAction| {
                let call = Call::new(rpc, DowngradeRequest { action: action.into(), version: "none".into() });
                Case::admin(call).or_error("etcdserver: wrong downgrade target version format")
            };
            vec![case(DowngradeAction::Validate), case(DowngradeAction::Enable)]
        }
        _ => Vec::new(),
    }
}

/// The user `split` is also a caller. It may read its own user and roles, and may not change them.
fn auth(rpc: &'static str) -> Vec<Case> {
    let change = |call, undo| vec![Case::admin(call).undone_by(undo)];
    let (granted, everything) = (Span::new("d", "f"), Span::new("\0", "\0"));
    match rpc {
        path::AUTH_ENABLE | path::USER_LIST | path::ROLE_LIST => vec![Case::admin(Call::new(rpc, ()))],
        path::AUTH_DISABLE => change(Call::new(rpc, ()), auth_enable()),
        path::AUTH_STATUS => vec![Case::new(Call::new(rpc, ()), [Need::NoInvalidToken])],
        path::AUTHENTICATE => vec![Case::new(authenticate("split", PASSWORD), [])],
        path::USER_GET => {
            let get = |name| Case::new(user_get(name), [Need::AdminOrUser(name)]);
            vec![get("split"), get("root"), get("no-role"), get("unknown").or_error("etcdserver: user name not found")]
        }
        path::ROLE_GET => {
            let get = |name| Case::new(role_get(name), [Need::AdminOrRole(name)]);
            vec![get("split-1"), get("root"), get("empty"), get("unknown").or_error("etcdserver: role name not found")]
        }
        path::USER_ADD => change(user_add("new"), user_delete("new")),
        path::USER_DELETE => change(user_delete(SPARE), user_add(SPARE)),
        path::USER_CHANGE_PASSWORD => {
            change(user_change_password("split", "new", ""), user_change_password("split", PASSWORD, ""))
        }
        path::USER_GRANT_ROLE => change(user_grant_role("split", "root"), user_revoke_role("split", "root")),
        path::USER_REVOKE_ROLE => change(user_revoke_role("split", "split-0"), user_grant_role("split", "split-0")),
        path::ROLE_ADD => change(role_add("new"), role_delete("new")),
        path::ROLE_DELETE => change(role_delete(SPARE), role_add(SPARE)),
        path::ROLE_GRANT_PERMISSION => change(
            role_grant_permission("split-0", Readwrite.into(), &everything),
            role_revoke_permission("split-0", &everything),
        ),
        path::ROLE_REVOKE_PERMISSION => {
            change(role_revoke_permission("split-0", &granted), role_grant_permission("split-0", Read.into(), &granted))
        }
        _ => Vec::new(),
    }
}

/// Locks and elections need what the requests for their keys need.
fn locks(rpc: &'static str) -> Vec<Case> {
    let below = |name: &str| Span::new(&format!("{name}/"), &format!("{name}0"));
    let mut cases = Vec::new();
    for name in ELECTIONS {
        let held = Span::key(&format!("{name}/1"));
        let leader = |lease| Some(LeaderKey { name: bytes(name), key: bytes(&held.key), rev: FIRST_REVISION, lease });
        let free = format!("{name}/free");
        let acquiring =
            |lease| [writing(&Span::key(&format!("{free}/{lease:x}")), lease, true), reading(&below(&free))].concat();
        let leases = [EMPTY_LEASE, MIXED_LEASE];
        match rpc {
            path::LOCK => {
                cases.extend(leases.map(|lease| {
                    Case::new(Call::new(rpc, LockRequest { name: bytes(&free), lease }), acquiring(lease))
                }))
            }
            path::ELECTION_CAMPAIGN => cases.extend(leases.map(|lease| {
                let request = CampaignRequest { name: bytes(&free), lease, value: bytes("new") };
                Case::new(Call::new(rpc, request), acquiring(lease))
            })),
            path::ELECTION_PROCLAIM => cases.extend(leases.map(|lease| {
                let request = ProclaimRequest { leader: leader(lease), value: bytes("new") };
                Case::new(Call::new(rpc, request), writing(&held, lease, true)).or_error("election: not leader")
            })),
            path::UNLOCK => {
                let request = UnlockRequest { key: bytes(&held.key) };
                cases.push(Case::new(Call::new(rpc, request), writing(&held, NO_LEASE, false)));
            }
            path::ELECTION_RESIGN => {
                let request = ResignRequest { leader: leader(MIXED_LEASE) };
                cases.push(Case::new(Call::new(rpc, request), writing(&held, NO_LEASE, true)));
            }
            path::ELECTION_LEADER | path::ELECTION_OBSERVE => {
                cases.push(Case::new(Call::new(rpc, LeaderRequest { name: bytes(name) }), reading(&below(name))));
            }
            _ => {}
        }
    }
    cases
}

fn inspection(rpc: &'static str) -> Vec<Case> {
    if rpc == path::REPORT_BACKUP {
        return vec![Case::admin(Call::new(rpc, ()))];
    }
    if rpc != path::USAGE {
        return vec![Case::new(Call::new(rpc, ()), [Need::Login])];
    }
    let forms = |(prefix, key, end)| {
        let request = |serializable| UsageRequest { prefix: bytes(prefix), serializable, ..Default::default() };
        [false, true].map(|local| Case::new(Call::new(rpc, request(local)), reading(&Span::new(key, end))))
    };
    [("", "\0", "\0"), ("c", "c", "d"), ("d", "d", "e"), ("d/", "d/", "d0"), ("f", "f", "g")]
        .map(forms)
        .into_iter()
        .flatten()
        .collect()
}

/// These RPCs ignore the token.
fn open(rpc: &'static str) -> Vec<Case> {
    match rpc {
        path::HEALTH_CHECK | path::HEALTH_LIST | path::HEALTH_WATCH => vec![Case::new(Call::new(rpc, ()), [])],
        path::REFLECTION | path::REFLECTION_V1ALPHA => {
            let message_request = Some(MessageRequest::ListServices(String::new()));
            vec![Case::new(Call::new(rpc, ServerReflectionRequest { host: String::new(), message_request }), [])]
        }
        _ => Vec::new(),
    }
}
