//! A gRPC client that sends arbitrary bytes as messages. Every wait has a timeout.

use bytes::{Buf, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use http::{HeaderMap, Request};
use prost::Message;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Anything slower counts as a hang.
const TIMEOUT: Duration = Duration::from_secs(15);

/// h2 counts unread small frames against the connection window, and open calls accumulate many.
const WINDOW_BYTES: u32 = 16 << 20;

pub struct Client(SendRequest<Bytes>);

/// An open call. Dropping it cancels it.
pub struct Call {
    path: &'static str,
    send: SendStream<Bytes>,
    response: ResponseFuture,
    body: Option<RecvStream>,
    head: HeaderMap,
    bytes: BytesMut,
}

impl Client {
    pub async fn connect(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(address).await.expect("the member listens");
        let mut builder = h2::client::Builder::new();
        builder.initial_connection_window_size(WINDOW_BYTES);
        let (client, connection) = builder.handshake(stream).await.expect("the HTTP/2 handshake succeeds");
        // The connection task exits when the member stops or the client is dropped.
        tokio::spawn(connection);
        Client(client)
    }

    pub fn begin(&mut self, path: &'static str) -> Call {
        let request = Request::post(format!("http://localhost{path}"))
            .header("te", "trailers")
            .header("content-type", "application/grpc")
            .body(())
            .expect("a request");
        let (response, send) = self.0.send_request(request, false).expect("the connection is open");
        Call { path, send, response, body: None, head: HeaderMap::new(), bytes: BytesMut::new() }
    }

    /// A call that must succeed.
    pub async fn unary<R: Message + Default>(&mut self, path: &'static str, request: &impl Message) -> R {
        let mut call = self.begin(path);
        call.send(&request.encode_to_vec(), true);
        let answer = call.next().await;
        let (code, reason) = call.end().await;
        assert_eq!(code, "0", "{path}: {reason}");
        answer
    }
}

impl Call {
    /// Sends a message. The member may have ended the call already.
    pub fn send(&mut self, message: &[u8], is_last: bool) {
        let prefix = [&[0], &(message.len() as u32).to_be_bytes()[..]].concat();
        let _ended = self.send.send_data(Bytes::from([&prefix, message].concat()), is_last);
    }

    /// The next message. Panics if there is none.
    pub async fn next<R: Message + Default>(&mut self) -> R {
        self.try_next().await.unwrap_or_else(|status| panic!("{} ended without a message: {status:?}", self.path))
    }

    /// The next message, or else the status code and message.
    pub async fn try_next<R: Message + Default>(&mut self) -> Result<R, (String, String)> {
        loop {
            if let Some(message) = self.split() {
                return Ok(R::decode(message).expect("a response"));
            }
            if !self.read().await {
                return Err(self.end().await);
            }
        }
    }

    /// Reads to the end. Returns the status code and message.
    pub async fn end(&mut self) -> (String, String) {
        while self.read().await {}
        while let Some(message) = self.split() {
            <()>::decode(message).expect("the response is valid protobuf");
        }
        assert!(self.bytes.is_empty(), "{}: a message is truncated", self.path);
        let body = self.body.as_mut().expect("the response headers have arrived");
        let ended = timeout(TIMEOUT, body.trailers()).await.expect("a call ends").expect("the connection is open");
        let fields = ended.as_ref().unwrap_or(&self.head);
        let field = |name| fields.get(name).map_or("", |value| value.to_str().unwrap_or("?")).to_owned();
        (field("grpc-status"), field("grpc-message"))
    }

    /// The messages received so far, without waiting.
    pub fn received(&mut self) -> Vec<Bytes> {
        let mut context = Context::from_waker(Waker::noop());
        if self.body.is_none()
            && let Poll::Ready(Ok(response)) = Pin::new(&mut self.response).poll(&mut context)
        {
            self.body = Some(response.into_body());
        }
        if let Some(body) = &mut self.body {
            while let Poll::Ready(Some(Ok(piece))) = body.poll_data(&mut context) {
                let _gone = body.flow_control().release_capacity(piece.len());
                self.bytes.extend_from_slice(&piece);
            }
        }
        std::iter::from_fn(|| self.split()).collect()
    }

    /// Waits for more of the body. False at its end.
    async fn read(&mut self) -> bool {
        if self.body.is_none() {
            let response = timeout(TIMEOUT, &mut self.response).await;
            let response = response.unwrap_or_else(|_| panic!("{} got no response", self.path));
            let (head, body) = response.expect("the connection is open").into_parts();
            (self.head, self.body) = (head.headers, Some(body));
        }
        let body = self.body.as_mut().expect("the body was set above");
        let piece = timeout(TIMEOUT, body.data()).await.unwrap_or_else(|_| panic!("{} stalled", self.path));
        let Some(piece) = piece else { return false };
        let piece = piece.expect("the connection is open");
        body.flow_control().release_capacity(piece.len()).expect("only received bytes are released");
        self.bytes.extend_from_slice(&piece);
        true
    }

    /// Takes the first message, if it is complete.
    fn split(&mut self) -> Option<Bytes> {
        let [flag, length @ ..] = *self.bytes.first_chunk::<5>()?;
        assert_eq!(flag, 0, "nothing is compressed");
        let length = u32::from_be_bytes(length) as usize;
        if self.bytes.len() < 5 + length {
            return None;
        }
        self.bytes.advance(5);
        Some(self.bytes.split_to(length).freeze())
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.send.send_reset(Reason::CANCEL);
    }
}
