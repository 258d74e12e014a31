//! Clients that read responses only when the test decides.

use bytes::Bytes;
use http_body_util::Full;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use prost::Message;
use testkit::http2::{Call, Client, frame};
use testkit::{Member, http1};

/// Connects with this flow-control window for each stream.
pub async fn connect(member: &Member, window_bytes: u32) -> Client {
    let stream = http1::connect(member.client_port).await.expect("the member listens");
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(window_bytes).initial_connection_window_size(1 << 30);
    Client::with(stream, &builder).await
}

/// Sends a request without reading the response.
pub fn ask(client: &mut Client, path: &str, request: &impl Message) -> Call {
    let mut call = client.begin(path, &[]);
    call.send.send_data(Bytes::from(frame(&request.encode_to_vec())), true).expect("the connection is open");
    call
}

/// The connection of a WebSocket at this path of the gateway.
pub async fn upgrade(member: &Member, path: &str) -> TokioIo<Upgraded> {
    let headers = [
        ("connection", "Upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
        ("sec-websocket-version", "13"),
    ];
    let stream = http1::connect(member.client_port).await.expect("the member listens");
    let response = http1::begin(stream, http1::request("GET", path, &headers, "").map(Full::new)).await;
    TokioIo::new(hyper::upgrade::on(response.expect("a response")).await.expect("a WebSocket"))
}
