//! An HTTP/1 client. Each request has a connection of its own.

use crate::wait::in_time;
use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// A byte stream to a server, over any transport.
pub trait Connection: AsyncRead + AsyncWrite + Unpin + Send + 'static {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Connection for S {}

/// A complete response.
#[derive(Debug)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

impl Answer {
    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body, which must be JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {:?}", self.body))
    }

    /// The value of a header; empty if it is absent.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("a header in ASCII"))
    }
}

/// Connects to a loopback port.
///
/// # Errors
/// If nothing listens there.
pub async fn connect(port: u16) -> io::Result<TcpStream> {
    in_time("a connection", TcpStream::connect(("127.0.0.1", port))).await
}

/// A request with the header `Host: localhost`.
pub fn request(method: &str, path: &str, headers: &[(&str, &str)], body: impl AsRef<[u8]>) -> Request<Bytes> {
    let mut request = Request::builder().method(method).uri(path).header("host", "localhost");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(Bytes::copy_from_slice(body.as_ref())).expect("a well-formed request")
}

/// Sends a request and returns when the headers of the response have arrived. The connection can be upgraded.
///
/// # Errors
/// If the connection ends without a response.
pub async fn begin<B>(stream: impl Connection, request: Request<B>) -> io::Result<Response<Incoming>>
where
    B: Body<Data = Bytes, Error = Infallible> + Send + 'static,
{
    let stream: Box<dyn Connection> = Box::new(stream);
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
    tokio::spawn(connection.with_upgrades());
    in_time("the headers of a response", sender.send_request(request)).await.map_err(io::Error::other)
}

/// Sends a request over this stream and reads the response.
///
/// # Errors
/// If the connection ends without a complete response.
pub async fn send(stream: impl Connection, request: Request<Bytes>) -> io::Result<Answer> {
    let (head, body) = begin(stream, request.map(Full::new)).await?.into_parts();
    let body = in_time("the end of a response", body.collect()).await.map_err(io::Error::other)?.to_bytes();
    Ok(Answer { status: head.status, headers: head.headers, body })
}

/// Sends a request to a loopback port.
///
/// # Errors
/// If nothing listens there, or the connection ends without a complete response.
pub async fn try_ask(port: u16, request: Request<Bytes>) -> io::Result<Answer> {
    send(connect(port).await?, request).await
}

/// Like [`try_ask`], but panics on an error.
pub async fn ask(port: u16, request: Request<Bytes>) -> Answer {
    let title = format!("{} {}", request.method(), request.uri());
    try_ask(port, request).await.unwrap_or_else(|error| panic!("{title} at port {port}: {error}"))
}

/// A GET request that may fail.
///
/// # Errors
/// As [`try_ask`].
pub async fn try_get(port: u16, path: &str) -> io::Result<Answer> {
    try_ask(port, request("GET", path, &[], "")).await
}

/// A GET request.
pub async fn get(port: u16, path: &str) -> Answer {
    ask(port, request("GET", path, &[], "")).await
}

/// A POST request.
pub async fn post(port: u16, path: &str, body: impl AsRef<[u8]>) -> Answer {
    ask(port, request("POST", path, &[], body)).await
}

/// Sends these bytes, which need not be valid HTTP, and returns all that arrives until the connection ends.
pub async fn exchange(mut stream: impl Connection, bytes: impl AsRef<[u8]>) -> String {
    let mut answer = Vec::new();
    let asked = async {
        stream.write_all(bytes.as_ref()).await?;
        stream.read_to_end(&mut answer).await
    };
    // A rejected connection may be reset.
    let _ended = in_time("the end of a connection", asked).await;
    String::from_utf8_lossy(&answer).into_owned()
}
