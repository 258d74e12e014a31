//! The gateway through a WebSocket: one message for each object and for each line.

use crate::single::Single;
use futures_util::{SinkExt, StreamExt};
use http_body_util::Full;
use hyper::upgrade::Upgraded;
use hyper::{Response, body::Incoming};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::path::PathBuf;
use testkit::{http1, in_time};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Message, Role};

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Requests a WebSocket upgrade with the example key of RFC 6455.
async fn ask(member: &Single, path: &str, fields: &[(&str, &str)]) -> Response<Incoming> {
    let upgrade =
        [("connection", "Upgrade"), ("upgrade", "websocket"), ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==")];
    let request = http1::request("GET", path, &[&upgrade, fields].concat(), "");
    http1::begin(member.connect().await, request.map(Full::new)).await.expect("a response")
}

pub(super) async fn open(member: &Single, path: &str) -> Socket {
    let response = ask(member, path, &[("sec-websocket-version", "13")]).await;
    assert_eq!(response.status(), 101);
    assert_eq!(response.headers()["sec-websocket-accept"], "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    let upgraded = hyper::upgrade::on(response).await.expect("the connection is handed over");
    WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Client, None).await
}

pub(super) async fn send(socket: &mut Socket, text: &'static str) {
    socket.send(Message::text(text)).await.expect("the message is sent");
}

/// The next message; none when the member has closed the WebSocket.
pub(super) async fn receive(socket: &mut Socket) -> Option<Value> {
    loop {
        match in_time("a message", socket.next()).await? {
            Ok(Message::Text(text)) => return Some(serde_json::from_str(&text).expect("JSON")),
            Ok(Message::Close(_)) | Err(_) => return None,
            Ok(_) => {}
        }
    }
}

async fn create_and_cancel_a_watch(program: PathBuf) {
    let member = Single::start_as(program, &[]).await;
    let mut socket = open(&member, "/v3/watch").await;
    send(&mut socket, r#"{"create_request":{"key":"YQ=="}}"#).await;
    let created = receive(&mut socket).await.expect("a response");
    assert_eq!(created["result"]["created"], true, "{created}");
    member.post("/v3/kv/put", r#"{"key":"YQ==","value":"MQ=="}"#).await;
    let event = receive(&mut socket).await.expect("an event");
    assert_eq!(event["result"]["events"][0]["kv"]["value"], "MQ==", "{event}");
    send(&mut socket, r#"{"cancel_request":{}}"#).await;
    let canceled = receive(&mut socket).await.expect("a response");
    assert_eq!(canceled["result"]["canceled"], true, "{canceled}");
}

#[tokio::test]
async fn a_watch_through_a_websocket() {
    create_and_cancel_a_watch(testkit::our_program()).await;
}

#[tokio::test]
async fn single_calls_end_their_websocket() {
    let member = Single::start().await;
    let mut socket = open(&member, "/v3/kv/range").await;
    send(&mut socket, r#"{"key":"YQ=="}"#).await;
    assert!(receive(&mut socket).await.expect("a response")["header"].is_object());
    assert_eq!(receive(&mut socket).await, None);

    let mut socket = open(&member, "/v3/kv/range").await;
    send(&mut socket, "{}").await;
    let refused = json!({ "code": 3, "message": "etcdserver: key is not provided" });
    assert_eq!(receive(&mut socket).await, Some(refused));
    assert_eq!(receive(&mut socket).await, None);
}

#[tokio::test]
async fn a_very_long_response_is_one_message() {
    let member = Single::start().await;
    let value = "a".repeat((1 << 20) / 3 * 4);
    for number in 0..13 {
        let put = json!({ "key": format!("YWE{number:x}"), "value": value }).to_string();
        assert_eq!(member.post("/v3/kv/put", &put).await.status, 200);
    }
    let mut socket = open(&member, "/v3/kv/range").await;
    send(&mut socket, r#"{"key":"AA==","range_end":"AA=="}"#).await;
    assert_eq!(receive(&mut socket).await.expect("a response")["kvs"].as_array().map(Vec::len), Some(13));
    assert_eq!(receive(&mut socket).await, None);
}

#[tokio::test]
async fn a_websocket_needs_its_version() {
    let member = Single::start().await;
    assert_eq!(ask(&member, "/v3/watch", &[]).await.status(), 400);
    assert_eq!(ask(&member, "/v3/watch", &[("sec-websocket-version", "8")]).await.status(), 400);
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn a_watch_through_a_websocket_of_etcd() {
        create_and_cancel_a_watch(testkit::etcd_3_7("etcd")).await;
    }
}
