//! Requests that are refused change nothing, and no request leaves the prefix.

use super::{start, stored};
use crate::single::Single;
use testkit::{http1, in_time, v2};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test]
async fn the_api_is_off_by_default() {
    let member = Single::start().await;
    assert_eq!(v2::ask(member.client_port, "PUT /a").await.status, 404);
    assert_eq!(member.get("/v2/members").await.text(), "404 page not found\n");
}

#[tokio::test]
async fn paths_that_are_not_clean_are_redirected() {
    let member = start(&[]).await;
    for (path, target) in [
        ("//a?x=1", "/v2/keys/a?x=1"),
        ("/a/../../../b", "/b"),
        ("/%2e%2e/removal", "/v2/removal"),
        ("/a%2f..%2f..%2foffset", "/v2/offset"),
        ("/a/./b%0d%0a/", "/v2/keys/a/b%0D%0A/"),
    ] {
        let answer = v2::ask(member.client_port, &format!("PUT {path} value=1")).await;
        assert_eq!((answer.status.as_u16(), answer.header("location")), (301, target), "{path}");
    }
    assert_eq!(stored(&member).await.count, 0);
}

#[tokio::test]
async fn malformed_and_oversized_requests_change_nothing() {
    let member = start(&["--max-request-bytes=100000"]).await;
    for (line, code, cause) in [
        (format!("PUT /a value={}", "x".repeat(100_000)), 209, "etcdserver: request is too large"),
        (format!("PUT /a value={}", "x".repeat(600_000)), 210, "http: POST too large"),
        (format!("PUT {}", "/a".repeat(257)), 209, "a path may have at most 256 names"),
        (format!("PUT {}", "/long-name".repeat(256)), 209, "etcdserver: request is too large"),
        (format!("POST {}", "/a".repeat(256)), 209, "a path may have at most 256 names"),
        (format!("PUT /{}?dir=true", "a".repeat(20_000)), 209, "etcdserver: request is too large"),
        ("POST /a value=%".to_owned(), 210, "invalid URL escape \"%\""),
    ] {
        let answer = v2::ask(member.client_port, &line).await;
        assert_eq!(answer.status, 400, "{answer:?}");
        assert_eq!((&answer.json()["errorCode"], &answer.json()["cause"]), (&code.into(), &cause.into()));
    }
    assert_eq!(v2::ask(member.client_port, "PUT /a%zz").await.status, 400);
    assert_eq!(v2::ask(member.client_port, "PATCH /a").await.header("allow"), "HEAD,GET,PUT,POST,DELETE");
    assert_eq!(stored(&member).await.header.expect("a header").revision, 1);

    v2::succeed(member.client_port, &format!("PUT {}", "/a".repeat(256))).await;
    assert_eq!(stored(&member).await.count, 256);
    let longest = "b".repeat(11_000);
    for line in
        [format!("POST /{longest}"), format!("DELETE /{longest}?recursive=true"), "DELETE /a?recursive=true".into()]
    {
        v2::succeed(member.client_port, &line).await;
    }
    assert_eq!(stored(&member).await.count, 0);
}

#[tokio::test]
async fn a_write_is_answered_after_a_half_close() {
    let member = start(&[]).await;
    let mut stream = member.connect().await;
    let head = "PUT /v2/keys/a HTTP/1.1\r\nhost: a\r\ncontent-type: application/x-www-form-urlencoded\r\n";
    stream.write_all(format!("{head}content-length: 7\r\n\r\nvalue=1").as_bytes()).await.expect("a write");
    stream.shutdown().await.expect("a half-close");
    let mut answer = String::new();
    in_time("the response", stream.read_to_string(&mut answer)).await.expect("a response");
    assert!(answer.starts_with("HTTP/1.1 201 "), "{answer}");
}

#[tokio::test]
async fn a_request_with_an_incomplete_body_changes_nothing() {
    let member = start(&["--enable-console"]).await;
    let [form, json] = ["x-www-form-urlencoded", "json"].map(|kind| format!("content-type: application/{kind}\r\n"));
    for (target, fields, part) in [
        ("PUT /v2/keys/a", "", "value=1"),
        ("PUT /v2/keys/a", &form, "value=1"),
        ("POST /v2/keys/a", &json, "{}"),
        ("DELETE /v2/keys/a", "", "x"),
        ("DELETE /v2/members/1", "", "x"),
        ("POST /v2/members", &json, r#"{"peerURLs":["http://127.0.0.1:1"]}"#),
        ("POST /v3/kv/put", "", r#"{"key":"YQ==""#),
        ("POST /console/api/v3/kv/put", "x-quorate-console: 1\r\n", r#"{"key":"YQ==""#),
    ] {
        let head = format!("{target} HTTP/1.1\r\nhost: 127.0.0.1\r\n{fields}");
        let (mut stream, mut status) = (member.connect().await, [0; 12]);
        let announcement = format!("{head}content-length: 99\r\nexpect: 100-continue\r\n\r\n");
        stream.write_all(announcement.as_bytes()).await.expect("a write");
        in_time("a status", stream.read_exact(&mut status)).await.expect("a status");
        assert_eq!(&status, b"HTTP/1.1 100", "{head}");
        drop(stream);

        let chunks = format!("{head}transfer-encoding: chunked\r\n\r\n{:x}\r\n{part}\r\nbroken\r\n", part.len());
        let answer = http1::exchange(member.connect().await, chunks).await;
        assert!(answer.starts_with("HTTP/1.1 400 "), "{head}{answer}");
    }
    assert_eq!(stored(&member).await.count, 0);
}

#[tokio::test]
async fn the_users_of_version_2_are_not_supported() {
    let answer = start(&[]).await.get("/v2/auth/users").await;
    assert_eq!(answer.status, 410);
    assert!(answer.json()["message"].as_str().expect("a message").contains("`etcdctl user`"));
}
