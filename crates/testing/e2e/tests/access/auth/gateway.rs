//! Logging in and managing users with JSON over HTTP.

use super::fixture::{Fixture, ours};
use super::secrets::{VALUE, key, password};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::path::PathBuf;
use testkit::http1;

/// Returns the response without its header, or the HTTP status and the error message.
async fn post(fixture: &Fixture, token: Option<&str>, path: &str, body: &Value) -> Result<Value, String> {
    let authorization = token.map(|token| ("authorization", token));
    let request = http1::request("POST", &format!("/v3/{path}"), authorization.as_slice(), body.to_string());
    let answer = http1::ask(fixture.cluster.members[0].client_port, request).await;
    let (status, mut response) = (answer.status.as_u16(), answer.json());
    if status != 200 {
        fixture.audit.add_text(path, &answer.text());
        return Err(format!("{status} {}", response["message"].as_str().expect("a message")));
    }
    response.as_object_mut().expect("an object").remove("header").expect("a header");
    if path == "auth/user/list" && fixture.cluster.members[0].program != testkit::our_program() {
        // The order in etcd depends on which changes it has committed to its database.
        response["users"].as_array_mut().expect("a list").sort_by_key(Value::to_string);
    }
    Ok(response)
}

async fn log_in(fixture: &Fixture, user: &str) -> String {
    let response = post(fixture, None, "auth/authenticate", &json!({"name": user, "password": password(user)})).await;
    let token = response.expect("a login")["token"].as_str().expect("a token").to_owned();
    fixture.audit.add_token(&token);
    token
}

async fn manage_users(title: &str, programs: Vec<PathBuf>) {
    let fixture = Fixture::start(title, programs, &[]).await;
    let root = log_in(&fixture, "root").await;
    let admin =
        async |path: &str, body: Value| post(&fixture, Some(&root), &format!("auth/{path}"), &body).await.expect(path);
    let (key, value) = (BASE64_STANDARD.encode(key("page")), BASE64_STANDARD.encode(VALUE));
    let permission = json!({"permType": "READWRITE", "key": key});
    admin("user/add", json!({"name": "bob", "password": password("bob")})).await;
    admin("role/add", json!({"name": "web"})).await;
    admin("role/grant", json!({"name": "web", "perm": permission})).await;
    admin("user/grant", json!({"user": "bob", "role": "web"})).await;
    assert_eq!(admin("user/list", json!({})).await, json!({"users": ["alice", "bob", "root"]}));
    assert_eq!(admin("role/list", json!({})).await, json!({"roles": ["alice", "web"]}));
    assert_eq!(admin("user/get", json!({"name": "bob"})).await, json!({"roles": ["web"]}));
    assert_eq!(admin("role/get", json!({"role": "web"})).await, json!({"perm": [permission]}));

    let bob = log_in(&fixture, "bob").await;
    let put = async |token: Option<&str>| post(&fixture, token, "kv/put", &json!({"key": key, "value": value})).await;
    let denied = Err("403 etcdserver: permission denied".to_owned());
    assert_eq!(put(Some(&bob)).await, Ok(json!({})));
    assert_eq!(put(Some(&format!("Bearer {bob}"))).await, Ok(json!({})));
    assert_eq!(put(None).await, Err("400 etcdserver: user name is empty".to_owned()));
    assert_eq!(post(&fixture, Some(&bob), "auth/user/list", &json!({})).await, denied);
    assert_eq!(fixture.with_token(0, &bob).has("page").await, Ok(true), "the token is also valid for gRPC");

    admin("role/revoke", json!({"role": "web", "key": key})).await;
    assert_eq!(put(Some(&bob)).await, denied);
    admin("user/changepw", json!({"name": "bob", "password": password("new")})).await;
    assert_eq!(put(Some(&bob)).await, Err("401 etcdserver: invalid auth token".to_owned()));
    admin("user/revoke", json!({"name": "bob", "role": "web"})).await;
    admin("role/delete", json!({"role": "web"})).await;
    admin("user/delete", json!({"name": "bob"})).await;
    admin("disable", json!({})).await;
    assert_eq!(post(&fixture, None, "auth/user/list", &json!({})).await, Ok(json!({"users": ["alice", "root"]})));
    assert_eq!(post(&fixture, None, "auth/enable", &json!({})).await, Ok(json!({})));
    assert_eq!(post(&fixture, None, "auth/status", &json!({})).await.expect("a status")["enabled"], true);
    fixture.finish().await;
}

#[tokio::test]
async fn users_are_managed_with_json() {
    manage_users("gateway", ours(1)).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_responds_the_same() {
        let real = testkit::etcd_3_7("etcd");
        manage_users("gateway-real", vec![real]).await;
    }
}
