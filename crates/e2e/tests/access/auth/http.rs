//! Single HTTP/1 requests to the client port.

use testkit::{Member, TIMEOUT};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

pub async fn connect(member: &Member) -> TcpStream {
    TcpStream::connect(("127.0.0.1", member.client_port)).await.expect("the member listens")
}

/// Returns the status and the body.
pub async fn get(member: &Member, path: &str) -> (u16, String) {
    send(connect(member).await, "GET", path, None, "").await
}

/// Returns the status and the body.
pub async fn send(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    method: &str,
    path: &str,
    authorization: Option<&str>,
    body: &str,
) -> (u16, String) {
    let mut request = Request::builder().method(method).uri(path).header("host", "localhost");
    if let Some(value) = authorization {
        request = request.header("authorization", value);
    }
    let request = request.body(Full::new(Bytes::from(body.to_owned()))).expect("a request");
    let exchange = async {
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("a connection");
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request).await.expect("a response").into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        (head.status.as_u16(), String::from_utf8_lossy(&body).into_owned())
    };
    tokio::time::timeout(TIMEOUT, exchange).await.expect("a response in time")
}
