//! A generic HTTP/1 client.

use testkit::http2::in_time;
use super::member::Member;
use bytes::{Bytes, BytesMut};
use http_body_util::channel::{Channel, Sender};
use http_body_util::{BodyExt, Empty, Full};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::{HeaderMap, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::convert::Infallible;

/// A complete response.
#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Answer {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {:?}", self.body))
    }
}

/// Sends one request on a connection of its own.
async fn send<B>(member: &Member, request: Request<B>) -> Response<Incoming>
where
    B: Body<Data = Bytes, Error = Infallible> + Send + 'static,
{
    let stream = member.connect().await.expect("the member listens");
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP/1 needs no handshake");
    tokio::spawn(connection);
    in_time("the response headers", sender.send_request(request)).await.expect("a response")
}

pub async fn ask(member: &Member, request: Request<Bytes>) -> Answer {
    let (head, body) = send(member, request.map(Full::new)).await.into_parts();
    let body = in_time("a complete response", body.collect()).await.expect("a complete response").to_bytes();
    Answer { status: head.status, headers: head.headers, body }
}

/// A request with the `Host` header that HTTP/1 requires.
pub fn request(method: &str, path: &str, body: &str) -> Request<Bytes> {
    let request = Request::builder().method(method).uri(path).header("host", "localhost");
    request.body(Bytes::copy_from_slice(body.as_bytes())).expect("a request")
}

pub async fn post(member: &Member, path: &str, body: &str) -> Answer {
    ask(member, request("POST", path, body)).await
}

pub async fn get(member: &Member, path: &str) -> Answer {
    let request = Request::get(path).header("host", "localhost").body(Empty::new()).expect("a request");
    let (head, body) = send(member, request).await.into_parts();
    let body = in_time("a complete response", body.collect()).await.expect("a complete response").to_bytes();
    Answer { status: head.status, headers: head.headers, body }
}

/// A response that is read line by line.
pub struct Lines {
    pub status: StatusCode,
    body: Incoming,
    read: BytesMut,
}

impl Lines {
    /// The next line as JSON; none at the end of the response.
    pub async fn next(&mut self) -> Option<Value> {
        loop {
            if let Some(end) = self.read.iter().position(|byte| *byte == b'\n') {
                let line = self.read.split_to(end + 1);
                return Some(serde_json::from_slice(&line).expect("a line is JSON"));
            }
            let Some(frame) = in_time("the next line", self.body.frame()).await else {
                assert!(self.read.is_empty(), "the last line is unterminated: {:?}", self.read);
                return None;
            };
            self.read.extend_from_slice(frame.expect("the response continues").data_ref().expect("no trailers"));
        }
    }
}

/// Opens a stream with a complete request body.
pub async fn stream(member: &Member, path: &str, body: &str) -> Lines {
    lines(send(member, request("POST", path, body).map(Full::new)).await)
}

/// Opens a stream whose request body stays open. The response starts only after the first object is sent.
pub async fn duplex(member: &Member, path: &str, first: &str) -> (Sender<Bytes>, Lines) {
    let (mut sender, body) = Channel::new(8);
    sender.send_data(Bytes::copy_from_slice(first.as_bytes())).await.expect("there is space");
    let response = send(member, request("POST", path, "").map(|_| body)).await;
    (sender, lines(response))
}

fn lines(response: Response<Incoming>) -> Lines {
    let (head, body) = response.into_parts();
    Lines { status: head.status, body, read: BytesMut::new() }
}
