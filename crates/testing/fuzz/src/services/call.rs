//! Calls on testkit's gRPC client that the member may end at any time. Every wait has a short timeout.

use bytes::{Bytes, BytesMut};
use h2::client::ResponseFuture;
use h2::{Reason, RecvStream, SendStream};
use http::HeaderMap;
use prost::Message;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use testkit::http2::{self, frame, split, status};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Anything slower counts as a hang.
const TIMEOUT: Duration = Duration::from_secs(15);

/// h2 counts unread small frames against the connection window, and open calls accumulate many.
const WINDOW_BYTES: u32 = 16 << 20;

pub struct Client(http2::Client);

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
        Client(http2::Client::with(stream, &builder).await)
    }

    pub fn begin(&mut self, path: &'static str) -> Call {
        let http2::Call { response, send } = self.0.begin(path, &[]);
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
        let _ended = self.send.send_data(frame(message).into(), is_last);
    }

    /// The next message. Panics if there is none.
    pub async fn next<R: Message + Default>(&mut self) -> R {
        self.try_next().await.unwrap_or_else(|status| panic!("{} ended without a message: {status:?}", self.path))
    }

    /// The next message, or else the status code and message.
    pub async fn try_next<R: Message + Default>(&mut self) -> Result<R, (String, String)> {
        loop {
            if let Some(message) = split(&mut self.bytes) {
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
        while let Some(message) = split(&mut self.bytes) {
            <()>::decode(message).expect("the response is valid protobuf");
        }
        assert!(self.bytes.is_empty(), "{}: a message is truncated", self.path);
        let body = self.body.as_mut().expect("the response headers have arrived");
        let ended = timeout(TIMEOUT, body.trailers()).await.expect("a call ends").expect("the connection is open");
        status(ended.as_ref().unwrap_or(&self.head))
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
        std::iter::from_fn(|| split(&mut self.bytes)).collect()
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
}

impl Drop for Call {
    fn drop(&mut self) {
        self.send.send_reset(Reason::CANCEL);
    }
}
