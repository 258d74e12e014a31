//! Clients that read responses only when the test decides.

use http_body_util::Full;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use testkit::http2::Client;
use testkit::{Member, http1};

/// Connects with this flow-control window for each stream.
pub async fn connect(member: &Member, window_bytes: u32) -> Client {
    let stream = http1::connect(member.client_port).await.expect("the member listens");
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(window_bytes).initial_connection_window_size(1 << 30);
    Client::with(stream, &builder).await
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
