//! The keys, leases, users and roles that every case of the matrix starts from.

use std::collections::BTreeMap;

use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::*;
use proto::methods::path;

use super::model::{Identity, Span, Token};
use super::requests::*;
use super::server::{Credential, Server};

pub const NO_LEASE: i64 = 0;
pub const EMPTY_LEASE: i64 = 1;
/// Its key is in the range from `d` to `f`.
pub const INNER_LEASE: i64 = 2;
/// One of its keys is in that range, and one is not.
pub const MIXED_LEASE: i64 = 3;
pub const OUTER_LEASE: i64 = 4;
pub const LEASES: [i64; 4] = [EMPTY_LEASE, INNER_LEASE, MIXED_LEASE, OUTER_LEASE];
pub const UNKNOWN_LEASE: i64 = 9;

/// The revision at which the keys are first written.
pub const FIRST_REVISION: i64 = 2;

/// The name of a user and of a role that no identity depends on.
pub const SPARE: &str = "spare";

const KEYS: [(&str, i64); 9] = [
    ("c", NO_LEASE),
    ("d", NO_LEASE),
    ("d/1", INNER_LEASE),
    ("e", NO_LEASE),
    ("e/1", MIXED_LEASE),
    ("f", NO_LEASE),
    ("g", MIXED_LEASE),
    ("x", NO_LEASE),
    ("x/1", OUTER_LEASE),
];

/// The keys that are attached to these leases.
pub fn attached(leases: &[i64]) -> Vec<&'static str> {
    KEYS.iter().filter(|(_, lease)| *lease != NO_LEASE && leases.contains(lease)).map(|(key, _)| *key).collect()
}

/// The calls that replace all keys by those of the fixture.
pub fn reset_keys() -> [Call; 2] {
    let success = branch(KEYS.map(|(key, lease)| Request::RequestPut(put(key, lease, false))));
    [
        Call::new(path::DELETE_RANGE, delete(&Span::new("\0", "\0"), false)),
        Call::new(path::TXN, TxnRequest { success, ..Default::default() }),
    ]
}

/// Fills a new member and turns authentication on.
pub async fn create(server: &Server, identities: &[Identity]) {
    let mut calls = vec![user_add(SPARE), role_add(SPARE)];
    calls.extend(LEASES.map(lease_grant));
    calls.extend(reset_keys());
    let roles: BTreeMap<_, _> =
        identities.iter().flat_map(|identity| &identity.roles).map(|role| (&role.name, &role.permissions)).collect();
    for (role, permissions) in roles {
        calls.push(role_add(role));
        calls.extend(permissions.iter().map(|(kind, span)| role_grant_permission(role, *kind as i32, span)));
    }
    for identity in identities.iter().filter(|identity| identity.token == Token::Valid) {
        calls.push(user_add(&identity.user));
        calls.extend(identity.roles.iter().map(|role| user_grant_role(&identity.user, &role.name)));
    }
    calls.push(auth_enable());
    for call in calls {
        server.expect::<()>(&call, &Credential::None).await;
    }
}

/// Describes the replicated state, with its revisions.
pub async fn state(server: &Server, root: &Credential) -> Vec<String> {
    let keys: RangeResponse = server.expect(&Call::new(path::RANGE, range(&Span::new("\0", "\0"))), root).await;
    let history: HashKvResponse = server.expect(&Call::new(path::HASH_KV, ()), root).await;
    let mut leases: LeaseLeasesResponse = server.expect(&Call::new(path::LEASE_LEASES, ()), root).await;
    leases.leases.sort_by_key(|lease| lease.id);
    let alarms: AlarmResponse = server.expect(&Call::new(path::ALARM, ()), root).await;
    let mut users: AuthUserListResponse = server.expect(&Call::new(path::USER_LIST, ()), root).await;
    let mut roles: AuthRoleListResponse = server.expect(&Call::new(path::ROLE_LIST, ()), root).await;
    users.users.sort();
    roles.roles.sort();
    let mut state = vec![
        format!("{:?} at {}", keys.kvs, keys.header.expect("a header").revision),
        format!("hash {}, compacted at {}", history.hash, history.compact_revision),
        format!("{:?} {:?}", leases.leases, alarms.alarms),
        format!("auth {:?}", server.auth_status().await),
    ];
    for name in users.users {
        let user: AuthUserGetResponse = server.expect(&user_get(&name), root).await;
        state.push(format!("user {name}: {:?}", user.roles));
    }
    for name in roles.roles {
        let role: AuthRoleGetResponse = server.expect(&role_get(&name), root).await;
        state.push(format!("role {name}: {:?}", role.perm));
    }
    state
}
