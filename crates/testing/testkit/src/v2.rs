//! A client of API version 2. A request is one line: the method, the path below `/v2/keys`, and an optional form.

use crate::http1::{self, Answer};
use crate::wait::in_time;
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use serde_json::Value;

/// The flag that enables the API.
pub const ENABLE: &str = "--enable-v2";

/// The request of a line such as `PUT /a?ttl=5 value=1`.
pub fn request(line: &str, headers: &[(&str, &str)]) -> Request<Bytes> {
    let mut words = line.splitn(3, ' ');
    let [method, path, form] = [(); 3].map(|()| words.next().unwrap_or_default());
    let headers = [headers, &[("content-type", "application/x-www-form-urlencoded")]].concat();
    http1::request(method, &format!("/v2/keys{path}"), &headers, form)
}

/// Sends a request to a loopback port.
pub async fn ask(port: u16, line: &str) -> Answer {
    http1::ask(port, request(line, &[])).await
}

/// Sends a request that must succeed, and returns the body of the response.
pub async fn succeed(port: u16, line: &str) -> Value {
    let answer = ask(port, line).await;
    assert!(answer.status.is_success(), "{line}: {answer:?}");
    answer.json()
}

/// The header `X-Etcd-Index` of a response.
pub fn index(answer: &Answer) -> u64 {
    answer.header("x-etcd-index").parse().unwrap_or_else(|_| panic!("no index: {answer:?}"))
}

/// A request with `wait=true` that the member has accepted.
pub struct Wait {
    body: Incoming,
    received: Vec<u8>,
}

impl Wait {
    /// Returns when the headers of the response have arrived.
    pub async fn begin(port: u16, request: Request<Bytes>) -> Wait {
        let stream = http1::connect(port).await.expect("the member listens");
        let response = http1::begin(stream, request.map(Full::new)).await.expect("a response");
        assert_eq!(response.status(), StatusCode::OK);
        Wait { body: response.into_body(), received: Vec::new() }
    }

    /// The next line, or `None` if the response has ended or was aborted.
    pub async fn next_line(&mut self) -> Option<String> {
        loop {
            if let Some(end) = self.received.iter().position(|byte| *byte == b'\n') {
                return Some(String::from_utf8(self.received.drain(..=end).collect()).expect("JSON is text"));
            }
            let frame = in_time("an event", self.body.frame()).await?.ok()?;
            self.received.extend(frame.into_data().unwrap_or_default());
        }
    }

    /// The action and the key of the next event, such as `set /a`.
    pub async fn next(&mut self) -> Option<String> {
        let event: Value = serde_json::from_str(&self.next_line().await?).expect("an event is JSON");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        Some(format!("{} {}", text(&event["action"]), text(&event["node"]["key"])))
    }
}

/// Begins a wait. `target` is a path with a query that includes `wait=true`.
pub async fn wait(port: u16, target: &str) -> Wait {
    Wait::begin(port, request(&format!("GET {target}"), &[])).await
}
