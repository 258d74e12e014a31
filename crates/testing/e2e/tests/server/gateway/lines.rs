//! Reads streaming responses of the gateway.

use crate::single::Single;
use bytes::{Bytes, BytesMut};
use http_body_util::channel::{Channel, Sender};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::{Response, StatusCode};
use serde_json::Value;
use testkit::http1::{begin, request};
use testkit::in_time;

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
pub async fn stream(member: &Single, path: &str, body: &str) -> Lines {
    lines(begin(member.connect().await, request("POST", path, &[], body).map(Full::new)).await.expect("a response"))
}

/// Opens a stream whose request body stays open. The response starts only after the first object is sent.
pub async fn duplex(member: &Single, path: &str, first: &str) -> (Sender<Bytes>, Lines) {
    let (mut sender, body) = Channel::new(8);
    sender.send_data(Bytes::copy_from_slice(first.as_bytes())).await.expect("there is space");
    let response =
        begin(member.connect().await, request("POST", path, &[], "").map(|_| body)).await.expect("a response");
    (sender, lines(response))
}

fn lines(response: Response<Incoming>) -> Lines {
    let (head, body) = response.into_parts();
    Lines { status: head.status, body, read: BytesMut::new() }
}
