//! A raw HTTP/2 server that a test drives frame by frame. HTTP/2 libraries do not let the caller choose the last stream
//! id of a GOAWAY.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_client::Code;
use testkit::http2_frames::{
    ACK, DATA, END_HEADERS, END_STREAM, Frame, GOAWAY, HEADERS, PING, PREFACE, RST_STREAM, SETTINGS, frame, literal,
    read, window,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// The highest stream id. A GOAWAY with it excludes no stream.
pub const ALL: u32 = u32::MAX >> 1;

/// HTTP/2 error codes.
pub const NO_ERROR: u32 = 0;
pub const INTERNAL_ERROR: u32 = 2;
pub const REFUSED_STREAM: u32 = 7;
pub const CANCEL: u32 = 8;
pub const ENHANCE_YOUR_CALM: u32 = 11;

/// How long to wait for a connection or a request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The listening socket.
pub struct RawServer {
    listener: TcpListener,
    pub endpoint: String,
}

impl RawServer {
    pub async fn new() -> RawServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = listener.local_addr().unwrap().to_string();
        RawServer { listener, endpoint }
    }

    /// Accepts a connection and exchanges the prefaces.
    pub async fn connection(&self) -> Connection {
        let accepted = timeout(TIMEOUT, self.listener.accept()).await;
        let (mut stream, _) = accepted.expect("no client connects").unwrap();
        stream.set_nodelay(true).unwrap();
        stream.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
        let mut preface = [0; PREFACE.len()];
        stream.read_exact(&mut preface).await.unwrap();
        assert_eq!(preface, PREFACE);
        Connection { stream }
    }
}

/// A received request.
#[derive(Debug, PartialEq, Eq)]
pub struct Request {
    pub stream: u32,
    /// The message, with its gRPC length prefix.
    pub message: Bytes,
}

impl Request {
    pub fn message<M: Message + Default>(&self) -> M {
        M::decode(&self.message[5..]).unwrap()
    }
}

/// Dropping it closes the socket without a GOAWAY.
pub struct Connection {
    stream: TcpStream,
}

impl Connection {
    /// The next call.
    pub async fn request(&mut self) -> Request {
        timeout(TIMEOUT, self.read_request()).await.expect("no request arrived")
    }

    async fn read_request(&mut self) -> Request {
        loop {
            let Frame { kind, flags, stream, payload } = read(&mut self.stream).await.unwrap();
            match (kind, flags) {
                (DATA, _) if !payload.is_empty() => return Request { stream, message: payload.into() },
                (SETTINGS, 0) => self.write(&frame(SETTINGS, ACK, 0, &[])).await,
                (PING, 0) => self.write(&frame(PING, ACK, 0, &payload)).await,
                _ => {}
            }
        }
    }

    /// Sends the response headers and the first message.
    pub async fn begin(&mut self, stream: u32, message: &impl Message) {
        let head = [&[0x88][..], &literal("content-type", "application/grpc")].concat();
        self.write(&frame(HEADERS, END_HEADERS, stream, &head)).await;
        self.send_message(stream, message).await;
    }

    /// Sends a further response message.
    pub async fn send_message(&mut self, stream: u32, message: &impl Message) {
        self.write(&frame(DATA, 0, stream, &super::frame(message))).await;
    }

    pub async fn answer(&mut self, stream: u32, message: &impl Message) {
        self.begin(stream, message).await;
        let end = literal("grpc-status", &i32::from(Code::Ok).to_string());
        self.write(&frame(HEADERS, END_HEADERS | END_STREAM, stream, &end)).await;
    }

    /// Ends a stream without trailers.
    pub async fn end_with(&mut self, stream: u32, bytes: &[u8]) {
        self.write(&frame(DATA, END_STREAM, stream, bytes)).await;
    }

    pub async fn error_page(&mut self, stream: u32, status: u16) {
        self.write(&frame(HEADERS, END_HEADERS, stream, &literal(":status", &status.to_string()))).await;
        self.end_with(stream, b"<html></html>").await;
    }

    pub async fn widen_window(&mut self) {
        self.write(&window(0, 1)).await;
    }

    /// Sends GOAWAY: streams above `last` were not processed.
    pub async fn go_away(&mut self, last: u32, reason: u32) {
        self.write(&frame(GOAWAY, 0, 0, &[last.to_be_bytes(), reason.to_be_bytes()].concat())).await;
    }

    pub async fn reset(&mut self, stream: u32, reason: u32) {
        self.write(&frame(RST_STREAM, 0, stream, &reason.to_be_bytes())).await;
    }

    async fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }
}
