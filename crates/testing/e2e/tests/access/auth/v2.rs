//! Requests of API version 2 are checked as those of the users of version 3.

use super::fixture::{Fixture, ours};
use super::secrets::password;
use super::session::{Refusal, Session};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::Request;
use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etcdserverpb::{AuthRoleGrantPermissionRequest, PutRequest, RequestOp, TxnRequest, request_op};
use proto::methods::path;
use proto::v3electionpb::{LeaderKey, ProclaimRequest};
use testkit::v2::{self, ENABLE, Wait};
use testkit::{http1, put_request, until};

/// Permits alice a key, or a directory if the path ends with a slash.
pub async fn grant(root: &Session, kind: Type, path: &str) {
    let key = format!("/quorate/v2/keys{path}");
    let range_end = if path.ends_with('/') { quorate_client::range::prefix_end(key.as_bytes()) } else { Bytes::new() };
    let perm = Some(Permission { perm_type: kind.into(), key: key.into(), range_end });
    root.change(path::ROLE_GRANT_PERMISSION, AuthRoleGrantPermissionRequest { name: "alice".into(), perm }).await;
}

fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")))
}

fn request(user: &str, line: &str) -> Request<Bytes> {
    v2::request(line, &[("authorization", &basic(user, &password(user)))])
}

async fn status(fixture: &Fixture, number: usize, request: Request<Bytes>) -> u16 {
    http1::ask(fixture.cluster.members[number].client_port, request).await.status.as_u16()
}

#[tokio::test]
async fn every_path_needs_a_user() {
    let fixture = Fixture::start("v2-users", ours(1), &[ENABLE]).await;
    let port = fixture.cluster.members[0].client_port;
    let refusal = r#"{"errorCode":110,"message":"The request requires user authentication","cause":"Insufficient credentials","index":0}"#;
    assert_eq!(status(&fixture, 0, request("root", "PUT /a")).await, 201);
    let wrong = [basic("root", "wrong"), basic("nobody", ""), basic("", ""), "Basic ?".to_owned()];
    for headers in wrong.iter().map(|value| vec![("authorization", value.as_str())]).chain([Vec::new()]) {
        for line in ["GET /a", "DELETE /a"] {
            let answer = http1::ask(port, v2::request(line, &headers)).await;
            assert_eq!((answer.status.as_u16(), answer.text().trim_end()), (401, refusal), "{headers:?}");
        }
    }
    let [alice, root] = ["alice", "root"].map(|user| basic(user, &password(user)));
    for path in ["/v2/members", "/v2/machines", "/v2/stats/self", "/v2/stats/leader", "/v2/stats/store"] {
        assert_eq!(http1::get(port, path).await.status, 401, "{path}");
        assert_eq!(status(&fixture, 0, http1::request("GET", path, &[("authorization", &alice)], "")).await, 200);
    }
    for (user, expected) in [(alice, 401), (root, 404)] {
        let removal = http1::request("DELETE", "/v2/members/12", &[("authorization", &user)], "");
        assert_eq!(status(&fixture, 0, removal).await, expected);
    }
    fixture.finish().await;
}

#[tokio::test]
async fn a_key_needs_its_own_permission_and_a_directory_that_of_its_content() {
    let fixture = Fixture::start("v2-permissions", ours(1), &[ENABLE]).await;
    let root = fixture.log_in(0, "root").await;
    grant(&root, Type::Readwrite, "/apps/own/").await;
    grant(&root, Type::Readwrite, "/one").await;
    grant(&root, Type::Read, "/read/").await;
    grant(&root, Type::Write, "/write/").await;
    for line in ["PUT /read/a", "PUT /write/a", "PUT /one/secret"] {
        assert_eq!(status(&fixture, 0, request("root", line)).await, 201);
    }
    for (line, expected) in [
        ("PUT /apps/own/a/b", 201),
        ("POST /apps/own", 201),
        ("GET /apps/own?recursive=true", 200),
        ("GET /apps/own/missing", 404),
        ("DELETE /apps/own?recursive=true", 200),
        ("PUT /apps/own value=1", 401),
        ("PUT /apps/owner", 401),
        ("GET /apps/missing", 401),
        ("GET /apps", 401),
        ("GET /", 401),
        ("GET /?wait=true&recursive=true&waitIndex=1", 401),
        ("DELETE /apps?recursive=true", 401),
        ("PUT /apps?prevExist=true&ttl=1", 401),
        ("GET /read", 200),
        ("PUT /read/a", 401),
        ("DELETE /read/a?prevValue=guess", 401),
        ("GET /write/a", 401),
        ("PUT /write/a", 401),
        ("GET /one", 401),
        ("GET /one?wait=true&recursive=true&waitIndex=1", 401),
        ("DELETE /one?recursive=true", 401),
        ("PUT /one?prevExist=true&ttl=1", 401),
        ("POST /one", 401),
    ] {
        assert_eq!(status(&fixture, 0, request("alice", line)).await, expected, "{line}");
    }
    assert_eq!(status(&fixture, 0, request("root", "DELETE /one?recursive=true")).await, 200);
    assert_eq!(status(&fixture, 0, request("alice", "PUT /one?ttl=0")).await, 201);
    until("the key expires", async || (status(&fixture, 0, request("alice", "GET /one")).await == 404).then_some(()))
        .await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_directory_with_a_ttl_needs_the_permission_for_its_content_in_version_3_too() {
    let fixture = Fixture::start("v2-records", ours(1), &[ENABLE]).await;
    let root = fixture.log_in(0, "root").await;
    grant(&root, Type::Readwrite, "/app").await;
    assert_eq!(status(&fixture, 0, request("root", "PUT /app/secret")).await, 201);
    let alice = fixture.log_in(0, "alice").await;
    let (key, value) = (Bytes::from("/quorate/v2/keys/app"), Bytes::from("dir 0 0 set 1\n"));
    let expired = PutRequest { key: key.clone(), value: value.clone(), ..PutRequest::default() };
    assert_eq!(alice.call::<()>(path::PUT, expired.clone()).await, Err(Refusal::Denied));
    let txn = |request| TxnRequest { success: vec![RequestOp { request: Some(request) }], ..TxnRequest::default() };
    let nested = txn(request_op::Request::RequestTxn(txn(request_op::Request::RequestPut(expired.clone()))));
    assert_eq!(alice.call::<()>(path::TXN, nested).await, Err(Refusal::Denied));
    let proclamation = ProclaimRequest { leader: Some(LeaderKey { key, rev: 2, ..LeaderKey::default() }), value };
    let refusal = alice.send::<()>(path::ELECTION_PROCLAIM, proclamation).await.expect_err("a refusal");
    assert_eq!(refusal.message(), "etcdserver: permission denied");
    let permanent = PutRequest { value: "dir 0 0 set 0\n".into(), ..expired.clone() };
    assert_eq!(alice.call(path::PUT, permanent).await, Ok(()));
    let secret = async || status(&fixture, 0, request("root", "GET /app/secret")).await;
    assert_eq!(secret().await, 200);

    grant(&root, Type::Write, "/app/").await;
    assert_eq!(fixture.log_in(0, "alice").await.call(path::PUT, expired).await, Ok(()));
    until("the directory expires", async || (secret().await == 404).then_some(())).await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_jwt_that_is_ahead_of_the_member_cannot_store_a_directory_with_a_ttl() {
    let mut fixture = Fixture::plan("v2-behind", ours(1), &[]);
    fixture.use_jwt("10m");
    fixture.start_all().await;
    fixture.set_up().await;
    grant(&fixture.log_in(0, "root").await, Type::Write, "/").await;

    // An older copy of the member stands for one that lags.
    let (data, older) = (fixture.cluster.members[0].data.clone(), fixture.cluster.directory.join("older"));
    fixture.kill(0).await;
    testkit::damage::copy(&data, &older);
    fixture.start_all().await;
    fixture.log_in(0, "root").await.revoke_role("alice", "alice").await;
    let token = fixture.log_in(0, "alice").await.token().to_owned();
    fixture.kill(0).await;
    testkit::damage::copy(&older, &data);
    fixture.start_all().await;

    let alice = fixture.with_token(0, &token);
    let put = |value: &'static str| put_request("/quorate/v2/keys/app", value);
    let refusal = alice.send::<()>(path::PUT, put("dir 0 0 set 1\n")).await.expect_err("a refusal");
    assert_eq!(refusal.message(), "etcdserver: revision of auth store is old");
    assert_eq!(alice.call(path::PUT, put("dir 0 0 set 0\n")).await, Ok(()));
    assert_eq!(fixture.log_in(0, "alice").await.call(path::PUT, put("dir 0 0 set 1\n")).await, Ok(()));
    fixture.finish().await;
}

#[tokio::test]
async fn changes_of_users_take_effect_on_every_member() {
    let fixture = Fixture::start("v2-changes", ours(3), &[ENABLE]).await;
    let root = fixture.log_in(0, "root").await;
    grant(&root, Type::Readwrite, "/own/").await;
    assert_eq!(status(&fixture, 1, request("alice", "PUT /own/a")).await, 201);
    let port = fixture.cluster.members[1].client_port;
    let mut events = Wait::begin(port, request("alice", "GET /own/a?wait=true&stream=true")).await;

    root.set_password("alice", &password("alice-new")).await;
    assert_eq!(status(&fixture, 1, request("alice", "PUT /own/a")).await, 401);
    let renewed = || v2::request("PUT /own/a", &[("authorization", &basic("alice", &password("alice-new")))]);
    assert_eq!(status(&fixture, 2, renewed()).await, 200);
    assert_eq!(events.next().await.as_deref(), Some("set /own/a"));

    root.revoke_role("alice", "alice").await;
    assert_eq!(status(&fixture, 2, renewed()).await, 401);
    assert_eq!(status(&fixture, 0, request("root", "PUT /own/a")).await, 200);
    assert_eq!(events.next().await, None);
    fixture.finish().await;
}
