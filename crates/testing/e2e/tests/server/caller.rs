//! Connections over TCP, unix sockets and TLS, and simple requests on them.

use http::Request;
use proto::etcdserverpb::{PutRequest, PutResponse, RangeRequest, RangeResponse};
use proto::methods::path;
use socket::Socket;
use std::path::Path;
use tempfile::TempDir;
use testkit::{TIMEOUT, http1, http2, in_time};
use tls::{Client, ClientSettings, HandshakeError, Pair, Stream};
use tokio::net::UnixStream;

pub async fn tcp(port: u16) -> Socket {
    Socket::Tcp(http1::connect(port).await.expect("the member is listening"))
}

/// A directory for unix sockets. Their paths have at most 107 bytes, which the target directory can exceed.
pub fn socket_directory() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

pub async fn unix(path: &Path) -> Socket {
    Socket::Unix(in_time("a connection", UnixStream::connect(path)).await.expect("the member is listening"))
}

/// A TLS handshake with these ALPN protocols and this certificate. The server's certificate is not verified.
pub async fn handshake(socket: Socket, alpn: &[&'static str], pair: Option<&Pair>) -> Result<Stream, HandshakeError> {
    let settings = ClientSettings { pair: pair.cloned(), alpn_protocols: alpn.to_vec(), ..ClientSettings::default() };
    Client::new(settings).expect("the files are good").connect(socket, "localhost", TIMEOUT).await
}

/// A GET request over HTTP/1 that must succeed. Returns the body.
pub async fn get(stream: Stream, path: &str) -> String {
    let answer = http1::send(stream, http1::request("GET", path, &[], "")).await.expect("a response");
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.text()
}

/// Sends a request on a connection that the member must close without sending a byte.
pub async fn expect_no_response(stream: Stream) {
    let request = "GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    assert_eq!(http1::exchange(stream, request).await, "");
}

/// Sends a plain HTTP/2 request, not gRPC.
pub async fn http2(client: &mut http2::Client, method: &str, path: &str) -> http2::Answer {
    let request = Request::builder().method(method).uri(format!("https://localhost{path}")).body(()).unwrap();
    client.send(request, true).answer().await
}

pub async fn put(client: &mut http2::Client, key: &str) {
    let _: PutResponse =
        client.unary(path::PUT, PutRequest { key: key.to_owned().into(), ..PutRequest::default() }).await;
}

pub async fn has(client: &mut http2::Client, key: &str) -> bool {
    let range = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
    client.unary::<RangeResponse>(path::RANGE, range).await.count == 1
}
