//! Who may do what, and what auth requests return.

use crate::support::auth::*;
use crate::support::*;
use prost::Message;
use proto::authpb::permission::Type::{Read, Readwrite, Write};
use proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use store::Refusal::*;
use store::auth::{AuthChange, Caller, NAME_BYTES_MAX, Operation, PROPOSED_BYTES_MAX};
use store::{LoginReply, Reply, Store};

fn leased(key: &str, lease: i64) -> Request {
    Request { put: Some(pb::PutRequest { prev_kv: false, ..put_request(key, "", lease) }), ..request() }
}

#[test]
fn the_roles_of_a_user_cover_a_range_together() {
    let (store, ann) = protected(vec![
        permit("two", Read, "b", "c"),
        permit("one", Readwrite, "c", "e"),
        permit("one", Read, "cc", "d"),
        permit("two", Read, "e", ""),
        permit("one", Write, "e", "x"),
        permit("one", Read, "x", "\0"),
    ]);
    let may = |key: &str, end: &str| {
        store.view().may(&ann, Operation::Read { key: key.as_bytes(), range_end: end.as_bytes() })
    };
    for (key, end) in [("b", ""), ("b", "e"), ("b", "e\0"), ("e", ""), ("x", "\0"), ("y", "z"), ("c", "c")] {
        assert_eq!(may(key, end), Ok(()), "{key:?} {end:?}");
    }
    for (key, end) in [("a", "c"), ("b", "e\0\0"), ("e\0", ""), ("e", "\0"), ("w", "\0"), ("", ""), ("f", "b")] {
        assert_eq!(may(key, end), Err(PermissionDenied), "{key:?} {end:?}");
    }
}

#[test]
fn only_an_enabled_user_with_a_password_has_a_hash() {
    let mut without = add_user("bob");
    without.auth_user_add.as_mut().unwrap().options = Some(proto::authpb::UserAddOptions { no_password: true });
    let (mut store, _) = protected(vec![without]);

    let hashes = ["ann", "eve", "bob"].map(|name| store.view().auth().password_hash(name));
    assert_eq!(hashes, [Ok(Some("secret".into())), Ok(None), Err(NoPasswordUser)]);

    apply(&mut store, disable()).unwrap();
    assert_eq!(store.view().auth().password_hash("ann"), Err(AuthNotEnabled));
}

#[test]
fn two_states_show_the_users_and_roles_that_differ() {
    let (mut store, _) = protected(vec![add_user("bob")]);
    let before = store.view();
    let requests =
        vec![change_password("ann", "bmV3"), delete_user("bob"), add_role("new"), permit("two", Read, "k", "")];
    assert!(apply_all(&mut store, requests).refused.is_empty());
    let after = store.view();

    let users = before.auth().user_changes(after.auth()).map(|both| both.map(|user| Some(&user?.password[..])));
    assert_eq!(Vec::from_iter(users), [[Some(&b"secret"[..]), Some(b"new")], [Some(b"secret"), None]]);
    let roles = before.auth().role_changes(after.auth()).map(|both| both.map(|role| Some(role?.key_permission.len())));
    assert_eq!(Vec::from_iter(roles), [[None, Some(0)], [Some(0), Some(1)]]);
}

#[test]
fn a_reversed_range_is_decided_by_the_shape_of_the_tree() {
    let (store, ann) = protected(["b", "c", "d"].map(|key| permit("one", Read, key, "")).into());
    assert_eq!(store.view().may(&ann, Operation::Read { key: b"c", range_end: b"a" }), Ok(()), "c is the root");
    assert_eq!(store.view().may(&ann, Operation::Read { key: b"d", range_end: b"a" }), Err(PermissionDenied));
}

#[test]
fn keys_need_a_current_caller_and_management_needs_root() {
    let (mut store, ann) = protected(vec![permit("one", Write, "k", "")]);
    let old_root = Caller { user: "root".into(), revision: 1 };
    let stranger = Caller { user: "eve".into(), ..ann.clone() };
    for (caller, writing, managing) in [
        (Caller::default(), Some(UserEmpty), Some(UserEmpty)),
        (stranger, Some(PermissionDenied), Some(UserNotFound)),
        (ann, None, Some(PermissionDenied)),
        (old_root, Some(AuthOldRevision), None),
    ] {
        assert_eq!(apply(&mut store, by(&caller, leased("k", 0))).err(), writing, "{caller:?}");
        assert_eq!(apply(&mut store, by(&caller, add_role("new"))).err(), managing, "{caller:?}");
    }
    assert_eq!(store.view().revision(), 2);
}

#[test]
fn prev_kv_is_checked_in_a_nested_branch_that_is_not_taken() {
    use pb::request_op::Request::{RequestPut, RequestTxn};
    let (mut store, ann) = protected(vec![permit("one", Write, "k", "")]);
    let otherwise =
        |request| pb::TxnRequest { failure: vec![pb::RequestOp { request: Some(request) }], ..Default::default() };
    for (prev_kv, refusal) in [(false, None), (true, Some(PermissionDenied))] {
        let txn = otherwise(RequestTxn(otherwise(RequestPut(pb::PutRequest { prev_kv, ..put_request("k", "", 0) }))));
        assert_eq!(apply(&mut store, by(&ann, Request { txn: Some(txn), ..request() })).err(), refusal);
    }
}

#[test]
fn a_lease_needs_permission_for_its_keys() {
    let (mut store, ann) = protected(vec![permit("one", Readwrite, "own", ""), grant(1, 60), grant(2, 60)]);
    apply(&mut store, by(&ann, leased("own", 1))).unwrap();
    assert_eq!(store.view().may(&ann, Operation::ListLeases), Ok(()));
    apply(&mut store, as_root(leased("other", 1))).unwrap();
    assert_eq!(store.view().may(&ann, Operation::ListLeases), Err(PermissionDenied));
    assert_eq!(store.view().may(&ann, Operation::ReadLease(1)), Err(PermissionDenied));
    assert_eq!(apply(&mut store, by(&ann, leased("own", 1))), Err(PermissionDenied));
    assert_eq!(apply(&mut store, by(&ann, revoke(1))), Err(PermissionDenied));
    assert!(apply(&mut store, revoke(2)).is_ok(), "it has no keys");
    assert!(apply(&mut store, as_root(revoke(1))).is_ok());
}

#[test]
fn the_keys_of_a_lease_may_be_spread_over_permissions() {
    let permissions =
        vec![permit("one", Read, "b", "d"), permit("two", Read, "c", "e"), permit("one", Read, "g", ""), grant(1, 60)];
    for (extra, allowed) in [("d", true), ("g", true), ("a", false), ("e", false), ("g\0", false), ("z", true)] {
        let (mut store, ann) = protected([permissions.clone(), vec![permit("two", Read, "x", "\0")]].concat());
        apply_all(&mut store, ["b", "c", "dd", "x", "y", extra].map(|key| as_root(leased(key, 1))).into());
        assert_eq!(store.view().may(&ann, Operation::ReadLease(1)).is_ok(), allowed, "{extra:?}");
    }
}

#[test]
fn checking_the_keys_of_a_large_lease_is_not_cheap() {
    let (mut store, _) = protected(vec![grant(1, 60), grant(2, 60)]);
    apply_all(&mut store, (0..40).map(|key| as_root(leased(&key.to_string(), 1))).collect());
    store.flush().unwrap();
    assert!(store.is_cheap(&[entry(1, leased("k", 2))]));
    assert!(!store.is_cheap(&[entry(1, leased("k", 1))]));
    apply(&mut store, disable()).unwrap();
    assert!(store.is_cheap(&[entry(1, leased("k", 1))]));
}

#[test]
fn alarms_precede_permissions_and_permissions_precede_the_quota() {
    let mut store = Store::create(&disk(), "store", store::Settings { quota_bytes: Some(1), ..settings() }).unwrap();
    apply_all(&mut store, setup());
    assert_eq!(apply(&mut store, put("k", "v")), Err(UserEmpty));
    for (kind, refusal) in [(pb::AlarmType::Nospace, NoSpace), (pb::AlarmType::Corrupt, Corrupt)] {
        let action = pb::alarm_request::AlarmAction::Activate.into();
        let alarm = Some(pb::AlarmRequest { action, member_id: 1, alarm: kind.into() });
        apply(&mut store, Request { alarm, ..request() }).unwrap();
        assert_eq!(apply(&mut store, put("k", "v")), Err(refusal));
    }
    assert!(apply(&mut store, add_user("bob")).is_ok());
}

#[test]
fn logins_and_revocations_are_reported_in_order_and_without_secrets() {
    let (mut store, ann) = protected(Vec::new());
    let login =
        pb::InternalAuthenticateRequest { name: "ann".into(), simple_token: "secret".into(), ..Default::default() };
    let login = || Request { authenticate: Some(login.clone()), ..request() };
    let index = store.applied().0 + 1;
    let requests =
        vec![login(), change_password("ann", "YQ=="), delete_user("ann"), login(), disable(), disable(), login()];
    let applied = apply_all(&mut store, requests);
    let logged_in = AuthChange::LoggedIn { user: "ann".into(), token_prefix: "secret".into(), index };
    let revoked = || AuthChange::TokensRevoked { user: "ann".into() };
    use AuthChange::{Changed, Disabled};
    assert_eq!(applied.auth, [logged_in, revoked(), Changed, revoked(), Changed, Disabled, Changed]);
    assert_eq!(applied.outcomes[0].1, Ok(Reply::Login(LoginReply { revision: 1, index, auth_revision: ann.revision })));
    assert_eq!(applied.outcomes[3].1, Err(AuthFailed));
    assert_eq!(applied.outcomes[6].1, Err(AuthNotEnabled));
    assert!(!format!("{applied:?} {:?}", store.view().auth()).contains("secret"));
}

#[test]
fn replies_are_encoded_as_responses() {
    let (mut store, ann) = protected(vec![permit("one", Write, "a", "b")]);
    let perm = store.view().auth().role("one").unwrap().key_permission.clone();
    let mut encoded = |request| {
        let reply = apply(&mut store, by(&ann, request)).unwrap();
        let bytes = reply.encode(&Default::default());
        assert_eq!(bytes.len(), reply.encoded_len(&Default::default()));
        bytes
    };
    let header = Some(pb::ResponseHeader { revision: 1, ..Default::default() });
    assert_eq!(
        encoded(Request { auth_status: Some(Default::default()), ..request() }),
        pb::AuthStatusResponse { header, enabled: true, auth_revision: 9 }.encode_to_vec()
    );
    assert_eq!(
        encoded(Request { auth_user_get: Some(pb::AuthUserGetRequest { name: "ann".into() }), ..request() }),
        pb::AuthUserGetResponse { header, roles: vec!["one".into(), "two".into()] }.encode_to_vec()
    );
    assert_eq!(
        encoded(Request { auth_role_get: Some(pb::AuthRoleGetRequest { role: "one".into() }), ..request() }),
        pb::AuthRoleGetResponse { header, perm }.encode_to_vec()
    );
}

#[test]
fn root_cannot_be_removed_while_authentication_is_enabled() {
    let take = |name: &str, role: &str| {
        let revoke = pb::AuthUserRevokeRoleRequest { name: name.into(), role: role.into() };
        as_root(Request { auth_user_revoke_role: Some(revoke), ..request() })
    };
    for removal in [delete_user("root"), delete_role("root"), take("root", "root")] {
        let (mut store, _) = protected(vec![add_role("root"), grant_role("ann", "root"), take("ann", "root")]);
        assert_eq!(apply(&mut store, removal.clone()), Err(InvalidAuthMgmt));

        apply(&mut store, disable()).unwrap();
        assert!(apply(&mut store, removal).is_ok());
    }
}

#[test]
fn names_are_limited() {
    let (mut store, _) = protected(vec![add_user(&"n".repeat(NAME_BYTES_MAX))]);
    assert_eq!(apply(&mut store, add_user(&"n".repeat(NAME_BYTES_MAX + 1))), Err(RequestTooLarge));
    store::snapshot::check(&image_of(&store.view()), &[]).unwrap();
}

/// etcd before 3.7 logs this request for any client.
#[test]
fn a_name_that_is_not_utf_8_stops_the_member_only_if_the_caller_may_add_it() {
    const ADD_ROLE: &[u8] = b"\x82\x4b\x03\x0a\x01\xff";
    let (mut store, ann) = protected(Vec::new());
    let mut add_as = |caller: Caller| {
        let mut entry = entry(store.applied().0.0 + 1, by(&caller, request()));
        entry.data = [&entry.data, ADD_ROLE].concat().into();
        assert!(store::check_decodable(&entry).is_err(), "a leader keeps it out of the log");
        store.apply(&[entry], &|_| true).map(|mut applied| applied.outcomes.remove(0).1)
    };
    assert_eq!(add_as(Caller::default()).unwrap(), Err(UserEmpty));
    assert_eq!(add_as(ann).unwrap(), Err(PermissionDenied));
    assert!(add_as(Caller::root()).is_err());
}

#[test]
fn every_key_of_every_lease_in_a_txn_is_checked() {
    let (mut store, ann) = protected(vec![permit("one", Write, "b", "e"), permit("two", Write, "f", "h")]);
    let put = |lease| pb::RequestOp { request: leased("b", lease).put.map(pb::request_op::Request::RequestPut) };
    apply_all(&mut store, vec![grant(1, 60), as_root(leased("bb", 1))]);
    let cases = [("b c d", true), ("b c g", true), ("a b c", false), ("b e g", false), ("b c e", false), ("e", false)];
    for (lease, (keys, is_permitted)) in (2..).zip(cases) {
        apply(&mut store, grant(lease, 60)).unwrap();
        apply_all(&mut store, keys.split(' ').map(|key| as_root(leased(key, lease))).collect());
        let txn = pb::TxnRequest { success: vec![put(1)], failure: vec![put(1), put(lease)], ..Default::default() };
        assert_eq!(store.view().may(&ann, Operation::Txn(&txn)).is_ok(), is_permitted, "{keys}");
    }
}

#[test]
fn an_entry_from_etcd_is_applied_beyond_the_size_that_a_member_proposes() {
    let (mut store, _) = protected(Vec::new());
    let large = permit("one", Read, &"k".repeat(PROPOSED_BYTES_MAX), "l");
    assert!(store.view().auth().has_space_for(&add_user("bob")));
    assert!(!store.view().auth().has_space_for(&large));
    apply(&mut store, large).unwrap();
    let requests = [add_user("bob"), delete_role("one"), change_password("ann", "YQ==")];
    assert_eq!(requests.map(|request| store.view().auth().has_space_for(&request)), [false, true, true]);
    apply(&mut store, as_root(put("k", "v"))).unwrap();
    assert!(store.view().size_bytes() < 2 * PROPOSED_BYTES_MAX as u64, "a put writes no checkpoint");
}
