//! One HTTP request of any method, and its response.

use testkit::TIMEOUT;
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// A response.
pub struct Page {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Page {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("a header in ASCII"))
    }
}

/// Sends a request to this loopback port.
pub async fn ask(port: u16, method: &str, path: &str) -> Page {
    try_ask(port, method, path).await.expect("a response")
}

/// Like [`ask`], but returns `None` if the connection closes without a response.
pub async fn try_ask(port: u16, method: &str, path: &str) -> Option<Page> {
    let answered = async {
        let stream = TcpStream::connect(("127.0.0.1", port)).await.expect("the member is listening");
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.expect("HTTP");
        let connection = tokio::spawn(connection);
        let request = Request::builder().method(method).uri(path).header("host", format!("127.0.0.1:{port}"));
        let request = request.body(Empty::<Bytes>::new()).expect("a request");
        let (head, body) = sender.send_request(request).await.ok()?.into_parts();
        let body = body.collect().await.expect("a body").to_bytes().to_vec();
        connection.abort();
        Some(Page { status: head.status, headers: head.headers, body })
    };
    let answer = tokio::time::timeout(2 * TIMEOUT, answered).await;
    answer.unwrap_or_else(|_| panic!("{method} {path} is not answered"))
}
