//! The line of each kind of call.

use super::fixture::{Audited, DENIED, only, put_call};
use crate::permissions::model::Span;
use crate::permissions::requests::*;
use crate::permissions::server::Credential;
use base64::prelude::{BASE64_STANDARD, Engine};
use proto::authpb::permission::Type;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::downgrade_request::DowngradeAction;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::*;
use proto::methods::path;
use proto::quoratepb::SurveyRequest;
use proto::v3electionpb::{CampaignRequest, LeaderKey, ProclaimRequest, ResignRequest};
use proto::v3lockpb::{LockRequest, UnlockRequest};
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::UNIX_EPOCH;
use testkit::{command, grpc, in_time};

/// The lease 7.
const LEASE: &str = "0000000000000007";

#[tokio::test]
async fn a_private_file_gets_exactly_the_documented_line_and_is_continued_after_a_restart() {
    let mut audited = Audited::start(&[]).await;
    let before = UNIX_EPOCH.elapsed().expect("a later time").as_micros();
    let line = audited.allowed(put_call("a"), json!({})).await;
    let time = line["time"].as_str().expect("a time");
    let fields = r#""user":"","address":"127.0.0.1","via":"grpc","call":"KV.Put","keys":[{"op":"put","key":"a"}]"#;
    assert_eq!(audited.log.text(), format!("{{\"time\":\"{time}\",{fields},\"result\":\"ok\",\"revision\":2}}\n"));
    let parsed = command::succeed(Command::new("date").args(["--utc", "--date", time, "+%s%6N %FT%T.%6NZ"]), b"");
    let (micros, canonical) = parsed.trim().split_once(' ').expect("two formats");
    assert_eq!(time, canonical);
    assert!((before..=UNIX_EPOCH.elapsed().expect("a later time").as_micros()).contains(&micros.parse().unwrap()));
    assert_eq!(audited.log.path().metadata().expect("a file").permissions().mode() & 0o777, 0o600);

    // Replaying the raft log adds no line.
    audited.member().crash();
    audited.member().start();
    audited.server.cluster.leader().await;
    audited.member().client().kv().put("b", "value").await.expect("a put");
    audited.log.expect(json!({"keys": only("put", "b"), "revision": 3})).await;
    audited.finish().await;
}

#[tokio::test]
async fn changes_of_keys_and_leases_are_recorded_and_allowed_reads_are_not() {
    let mut audited = Audited::start(&[]).await;
    let (a_to_c, leased) = (Span::new("a", "c"), Call::new(path::PUT, put("x", 7, true)));
    audited.allowed(put_call("a"), json!({"revision": 2})).await;
    audited.allowed(lease_grant(7), json!({"call": "Lease.LeaseGrant", "lease": LEASE})).await;
    audited.allowed(leased, json!({"keys": only("put", "x"), "lease": LEASE, "revision": 3})).await;
    let reading = TxnRequest { success: branch([Request::RequestRange(range(&a_to_c))]), ..Default::default() };
    for call in [
        Call::new(path::RANGE, range(&a_to_c)),
        Call::new(path::TXN, reading),
        watch(&a_to_c, 0),
        Call::new(path::LEASE_KEEP_ALIVE, LeaseKeepAliveRequest { id: 7 }),
        Call::new(path::LEASE_TIME_TO_LIVE, LeaseTimeToLiveRequest { id: 7, keys: true }),
    ]
    .into_iter()
    .chain([path::ALARM, path::MEMBER_LIST, path::HASH_KV, path::USER_LIST, path::SURVEY].map(|it| Call::new(it, ())))
    {
        audited.send(&call).await.expect("a read");
    }

    let keys = json!([{"op": "delete", "key": "a", "range_end": "c"}]);
    let deletion = Call::new(path::DELETE_RANGE, delete(&a_to_c, true));
    audited.allowed(deletion, json!({"call": "KV.DeleteRange", "keys": keys, "revision": 4})).await;
    let revoked = json!({"call": "Lease.LeaseRevoke", "lease": LEASE, "keys": only("delete", "x"), "revision": 5});
    audited.allowed(lease_revoke(7), revoked).await;
    audited.refused(lease_revoke(7), json!({"error": "etcdserver: requested lease not found"})).await;
    let compaction = Call::new(path::COMPACT, CompactionRequest { revision: 4, physical: true });
    audited.allowed(compaction, json!({"call": "KV.Compact", "compact_revision": 4})).await;
    audited.finish().await;
}

#[tokio::test]
async fn a_txn_lists_the_keys_of_both_branches_and_says_which_ran() {
    let mut audited = Audited::start(&[]).await;
    let nested = TxnRequest { failure: branch([Request::RequestPut(put("c", 0, false))]), ..Default::default() };
    let compared = Some(compare::TargetUnion::Value(bytes("value")));
    let txn = TxnRequest {
        compare: vec![Compare { target: 3, target_union: compared, ..is_absent(&Span::key("a")) }],
        success: branch([Request::RequestDeleteRange(delete(&Span::key("a"), false)), Request::RequestTxn(nested)]),
        failure: branch([Request::RequestPut(put("a", 0, false))]),
    };
    let keys = json!([
        {"op": "delete", "key": "a", "branch": "success"},
        {"op": "put", "key": "c", "branch": "success", "nested": true},
        {"op": "put", "key": "a", "branch": "failure"},
    ]);
    for (succeeded, revision) in [(false, 2), (true, 3)] {
        let fields = json!({"call": "KV.Txn", "keys": keys, "succeeded": succeeded, "revision": revision});
        audited.allowed(Call::new(path::TXN, txn.clone()), fields).await;
    }
    audited.finish().await;
}

#[tokio::test]
async fn changes_of_users_and_roles_name_their_target() {
    let mut audited = Audited::with_users(&[]).await;
    audited.log_in("root").await;
    let (span, hash) = (Span::new("from-key", "to-key"), bcrypt::hash(PASSWORD, 4).expect("a hash"));
    audited.log.secrets.add_secret(&hash[7..]);
    for (call, name, user, role) in [
        (user_add("bob"), "UserAdd", Some("bob"), None),
        (user_change_password("bob", PASSWORD, ""), "UserChangePassword", Some("bob"), None),
        (user_change_password("bob", "", &BASE64_STANDARD.encode(&hash)), "UserChangePassword", Some("bob"), None),
        (role_add("web"), "RoleAdd", None, Some("web")),
        (role_grant_permission("web", Type::Write.into(), &span), "RoleGrantPermission", None, Some("web")),
        (user_grant_role("bob", "web"), "UserGrantRole", Some("bob"), Some("web")),
        (user_revoke_role("bob", "web"), "UserRevokeRole", Some("bob"), Some("web")),
        (role_revoke_permission("web", &span), "RoleRevokePermission", None, Some("web")),
        (role_delete("web"), "RoleDelete", None, Some("web")),
        (user_delete("bob"), "UserDelete", Some("bob"), None),
        (Call::new(path::AUTH_DISABLE, ()), "AuthDisable", None, None),
    ] {
        let fields = json!({"user": "root", "call": format!("Auth.{name}"), "target_user": user, "role": role});
        let line = audited.allowed(call, fields).await.to_string();
        assert_eq!(line.contains("from-key") && line.contains("to-key"), name.ends_with("Permission"), "{line}");
        assert_eq!(line.to_lowercase().contains("write"), name == "RoleGrantPermission", "{line}");
    }
    audited.finish().await;
}

#[tokio::test]
async fn changes_of_members_maintenance_and_snapshots_are_recorded() {
    let mut audited = Audited::with_users(&["--strict-reconfig-check=false"]).await;
    audited.log_in("root").await;
    let [first, second] = [6, 7].map(|it| vec![format!("http://127.0.0.1:{}", audited.server.cluster.ports.port(it))]);
    let add = Call::new(path::MEMBER_ADD, MemberAddRequest { peer_urls: first.clone(), is_learner: true });
    let added: MemberAddResponse = audited.server.expect(&add, &audited.credential).await;
    let (id, member_id) = (added.member.expect("the new member").id, added.header.expect("a header").member_id);
    let (new, own) = (format!("{id:x}"), format!("{member_id:x}"));
    let fields = json!({"call": "Cluster.MemberAdd", "member": new, "learner": true, "peer_urls": first[0]});
    audited.log.expect(fields).await;
    let peer_urls = vec![first[0].replace("//", &format!("//root:{PASSWORD}@")) + "/path"];
    audited
        .refused(Call::new(path::MEMBER_UPDATE, MemberUpdateRequest { id, peer_urls }), json!({"peer_urls": ""}))
        .await;
    let update = Call::new(path::MEMBER_UPDATE, MemberUpdateRequest { id, peer_urls: second.clone() });
    audited.allowed(update, json!({"call": "Cluster.MemberUpdate", "member": new, "peer_urls": second[0]})).await;
    let promote = Call::new(path::MEMBER_PROMOTE, MemberPromoteRequest { id });
    audited.refused(promote, json!({"call": "Cluster.MemberPromote", "member": new})).await;
    let remove = Call::new(path::MEMBER_REMOVE, MemberRemoveRequest { id });
    audited.allowed(remove, json!({"call": "Cluster.MemberRemove", "member": new})).await;
    let transfer = Call::new(path::MOVE_LEADER, MoveLeaderRequest { target_id: member_id });
    audited.allowed(transfer, json!({"call": "Maintenance.MoveLeader", "member": own})).await;

    for (action, name) in [(AlarmAction::Activate, "ACTIVATE"), (AlarmAction::Deactivate, "DEACTIVATE")] {
        let alarm = AlarmRequest { action: action.into(), member_id, alarm: AlarmType::Corrupt.into() };
        let fields = json!({"call": "Maintenance.Alarm", "member": own, "action": format!("{name} CORRUPT")});
        audited.allowed(Call::new(path::ALARM, alarm), fields).await;
    }
    let downgrade = DowngradeRequest { action: DowngradeAction::Enable.into(), version: "3.6".into() };
    audited.allowed(Call::new(path::DOWNGRADE, downgrade), json!({"call": "Maintenance.Downgrade"})).await;
    for (rpc, name) in [(path::DEFRAGMENT, "Maintenance.Defragment"), (path::SNAPSHOT, "Maintenance.Snapshot")] {
        audited.allowed(Call::new(rpc, ()), json!({"call": name, "user": "root"})).await;
    }
    audited.finish().await;
}

#[tokio::test]
async fn locks_and_elections_are_recorded_under_their_own_names() {
    let mut audited = Audited::with_users(&[]).await;
    audited.log_in("alice").await;
    audited.allowed(lease_grant(7), json!({})).await;
    let (name, key, value) = (bytes("a"), bytes("a/7"), bytes("value"));
    let leader = Some(LeaderKey { name: name.clone(), key: key.clone(), rev: 4, lease: 7 });
    let proclaim = ProclaimRequest { leader: leader.clone(), value: value.clone() };
    let calls = [
        (Call::new(path::LOCK, LockRequest { name: name.clone(), lease: 7 }), "Lock.Lock", "put"),
        (Call::new(path::UNLOCK, UnlockRequest { key }), "Lock.Unlock", "delete"),
        (Call::new(path::ELECTION_CAMPAIGN, CampaignRequest { name, lease: 7, value }), "Election.Campaign", "put"),
        (Call::new(path::ELECTION_PROCLAIM, proclaim), "Election.Proclaim", "put"),
        (Call::new(path::ELECTION_RESIGN, ResignRequest { leader }), "Election.Resign", "delete"),
    ];
    for (revision, (call, name, op)) in (2..).zip(calls) {
        let line = audited.allowed(call, json!({"user": "alice", "call": name, "revision": revision})).await;
        let keys = line["keys"].as_array().expect("a list");
        assert!(keys.iter().any(|key| key["op"] == op && key["key"] == "a/7"), "{line}");
    }
    audited.finish().await;
}

#[tokio::test]
async fn a_failed_login_names_only_an_existing_user_and_an_invalid_token_none() {
    let mut audited = Audited::with_users(&[]).await;
    audited.log.secrets.add_secret("mistyped");
    let error = "etcdserver: authentication failed, invalid user ID or password";
    for (name, password, user) in [("alice", "mistyped", "alice"), (PASSWORD, "alice", "")] {
        let fields = json!({"call": "Auth.Authenticate", "user": user, "error": error});
        audited.refused(authenticate(name, password), fields).await;
    }
    audited.refused(put_call("a"), json!({"user": "", "error": "etcdserver: user name is empty"})).await;
    audited.credential = Credential::Token("mistyped.1".to_owned());
    let fields = json!({"user": "", "keys": only("put", "a"), "error": "etcdserver: invalid auth token"});
    audited.refused(put_call("a"), fields).await;
    audited.log_in("root").await;
    audited.refused(authenticate("mistyped", PASSWORD), json!({"user": "", "error": error})).await;
    audited.finish().await;
}

#[tokio::test]
async fn the_password_of_a_survey_is_a_login_until_it_is_remembered() {
    let mut audited = Audited::with_users(&[]).await;
    let survey = |name: &str, password: &str| {
        Call::new(path::SURVEY, SurveyRequest { name: name.into(), password: password.into(), ..Default::default() })
    };
    let fields = json!({"call": "Inspect.Survey", "user": "alice", "action": "login"});
    audited.allowed(survey("alice", PASSWORD), fields).await;
    audited.send(&survey("alice", PASSWORD)).await.expect("the password is right");
    audited.refused(survey(PASSWORD, "alice"), json!({"call": "Inspect.Survey", "user": ""})).await;
    audited.finish().await;
}

#[tokio::test]
async fn a_refusal_names_the_user_and_the_keys() {
    let mut audited = Audited::with_users(&[]).await;
    audited.log_in("root").await;
    audited.allowed(lease_grant(7), json!({})).await;
    audited.allowed(Call::new(path::PUT, put("x", 7, false)), json!({})).await;
    audited.log_in("alice").await;
    for (call, name, op) in [
        (put_call("x"), "KV.Put", "put"),
        (Call::new(path::DELETE_RANGE, delete(&Span::key("x"), false)), "KV.DeleteRange", "delete"),
        (Call::new(path::RANGE, range(&Span::key("x"))), "KV.Range", "read"),
        (watch(&Span::key("x"), 0), "Watch.Watch", "read"),
    ] {
        let fields = json!({"user": "alice", "call": name, "keys": only(op, "x"), "error": DENIED, "revision": null});
        audited.refused(call, fields).await;
    }
    let renewal = Call::new(path::LEASE_KEEP_ALIVE, LeaseKeepAliveRequest { id: 7 });
    audited.refused(renewal, json!({"user": "alice", "call": "Lease.LeaseKeepAlive", "lease": LEASE})).await;
    audited.refused(lease_revoke(7), json!({"lease": LEASE, "keys": [], "error": DENIED})).await;
    audited.refused(Call::new(path::SNAPSHOT, ()), json!({"user": "alice", "call": "Maintenance.Snapshot"})).await;
    audited.finish().await;
}

#[tokio::test]
async fn a_watch_that_loses_its_permission_is_a_refusal() {
    let mut audited = Audited::with_users(&[]).await;
    let mut request = tonic::Request::new(watch(&Span::key("a"), 0).request);
    request.metadata_mut().insert("token", audited.log_in("alice").await.parse().expect("ASCII"));
    let mut responses = grpc::encoded(&grpc::channel(audited.member()), path::WATCH, request).await.expect("a stream");
    in_time("the watch is created", responses.message()).await.expect("a response");
    audited.log_in("root").await;
    for call in [user_revoke_role("alice", "app"), put_call("a")] {
        audited.send(&call).await.expect("root may do this");
    }
    let lines = [audited.log.next().await, audited.log.next().await, audited.log.next().await];
    let line = lines.iter().find(|line| line["call"] == "Watch.Watch").expect("a line for the watch");
    assert!(line["user"] == "alice" && line["result"] == "refused", "{line}");
    audited.finish().await;
}

#[tokio::test]
async fn keys_and_names_stay_data() {
    let mut audited = Audited::start(&[]).await;
    let ascii: String = (0..=127).map(char::from).collect();
    for text in [&ascii, "a\"}]}\n{\"user\":\"root\"}\r\n", "\\u0041\\", "\u{1b}[2J\u{85}\u{9b}\u{2028}\u{202e}é🦀"]
    {
        audited.allowed(put_call(text), json!({"keys": only("put", text)})).await;
        audited.allowed(user_add(text), json!({"target_user": text})).await;
        audited.allowed(role_add(text), json!({"role": text})).await;
    }
    assert_eq!(audited.log.text().chars().find(|it| it.is_control() && *it != '\n'), None);

    for key in [&b"\xff"[..], b"a\xc3", b"\xed\xa0\x80\n\""] {
        let end = [key, b"\xfe"].concat();
        let [key_base64, end_base64] = [key, &end].map(|it| BASE64_STANDARD.encode(it));
        let keys = json!([{"op": "delete", "key_base64": key_base64, "range_end_base64": end_base64}]);
        let request = DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: false };
        audited.allowed(Call::new(path::DELETE_RANGE, request), json!({"keys": keys})).await;
    }
    audited.finish().await;
}

#[tokio::test]
async fn long_keys_and_lists_are_cut_and_say_so() {
    let mut audited = Audited::with_users(&[]).await;
    audited.log_in("root").await;
    let (longest, end) = ("k".repeat(4096), "z".repeat(5000));
    audited.allowed(put_call(&longest), json!({"keys": only("put", &longest)})).await;
    let deletion = Call::new(path::DELETE_RANGE, delete(&Span::new(&format!("{longest}k"), &end), false));
    let cut =
        json!({"op": "delete", "key": longest, "key_bytes": 4097, "range_end": end[..4096], "range_end_bytes": 5000});
    audited.allowed(deletion, json!({"keys": [cut]})).await;

    audited.allowed(lease_grant(7), json!({})).await;
    let txn = |group: usize| {
        let puts = (0..128).map(|number| Request::RequestPut(put(&format!("x/{group}/{number}"), 7, false)));
        Call::new(path::TXN, TxnRequest { success: branch(puts), ..Default::default() })
    };
    let listed = |line: serde_json::Value| line["keys"].as_array().expect("a list").len();
    for group in 0..9 {
        assert_eq!(listed(audited.allowed(txn(group), json!({"omitted_keys": null})).await), 128);
    }
    assert_eq!(listed(audited.allowed(lease_revoke(7), json!({"omitted_keys": 128})).await), 1024);
    let fields = json!({"error": "etcdserver: requested lease not found", "omitted_keys": null});
    assert_eq!(listed(audited.refused(txn(0), fields).await), 128);

    // A caller without the permission gets a short line.
    audited.log_in("alice").await;
    assert_eq!(listed(audited.refused(txn(0), json!({"omitted_keys": 112})).await), 16);
    let puts = (0..16).map(|number| Request::RequestPut(put(&format!("{number:04096}"), 0, false)));
    let long = Call::new(path::TXN, TxnRequest { success: branch(puts), ..Default::default() });
    assert_eq!(listed(audited.refused(long, json!({"omitted_keys": 15})).await), 1);
    audited.finish().await;
}
