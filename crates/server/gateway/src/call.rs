//! A gRPC call over HTTP/2: messages in both directions and the status at the end.
//!
//! Each direction buffers at most one message plus the HTTP/2 window. A client that does not read applies backpressure
//! to the server.

use crate::failure::{Failure, INTERNAL, UNAVAILABLE, UNKNOWN};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::header::{CONTENT_TYPE, HeaderValue, TE};
use http::{HeaderMap, Method, Request};
use std::future::poll_fn;

/// The size of a message's prefix: the compression flag and the length.
const PREFIX_BYTES: usize = 5;

/// Begins a call of the RPC at `path`.
pub(crate) fn begin(
    connection: &mut SendRequest<Bytes>,
    path: &str,
    metadata: HeaderMap,
) -> Result<(Sender, Receiver), Failure> {
    let mut request = Request::new(());
    *request.method_mut() = Method::POST;
    *request.uri_mut() = format!("http://gateway{path}").parse().expect("paths of RPCs are URIs");
    *request.headers_mut() = metadata;
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    request.headers_mut().insert(TE, HeaderValue::from_static("trailers"));
    let (response, body) = connection.send_request(request, false).map_err(broken)?;
    Ok((
        Sender(body),
        Receiver { response: Some(response), body: None, received: BytesMut::new(), remaining: None, status: None },
    ))
}

fn broken(error: h2::Error) -> Failure {
    Failure::new(UNAVAILABLE, format!("the call was interrupted: {error}"))
}

/// The requests of a call.
pub(crate) struct Sender(SendStream<Bytes>);

impl Sender {
    /// Waits until the stream has send capacity, or the server has ended the call.
    pub async fn ready(&mut self) {
        self.0.reserve_capacity(1);
        while self.0.capacity() == 0 {
            if !matches!(poll_fn(|context| self.0.poll_capacity(context)).await, Some(Ok(_))) {
                return;
            }
        }
    }

    /// Sends one request. If the call has ended, the [`Receiver`] reports why.
    pub fn send(&mut self, message: &[u8]) {
        let mut framed = BytesMut::with_capacity(PREFIX_BYTES + message.len());
        framed.put_u8(0);
        framed.put_u32(u32::try_from(message.len()).expect("the length of requests is bounded"));
        framed.put_slice(message);
        let _ended = self.0.send_data(framed.freeze(), false);
    }

    /// Closes the request stream.
    pub fn end(&mut self) {
        let _ended = self.0.send_data(Bytes::new(), true);
    }
}

/// The responses of a call.
pub(crate) struct Receiver {
    /// Set until the response headers arrive.
    response: Option<ResponseFuture>,
    body: Option<RecvStream>,
    received: BytesMut,
    /// The unread bytes of the current message.
    remaining: Option<usize>,
    /// The status of a trailers-only response.
    status: Option<HeaderMap>,
}

impl Receiver {
    /// The length of the next response, or of its unread part. Returns `None` if the call ended successfully.
    /// Cancel-safe.
    pub async fn size(&mut self) -> Result<Option<usize>, Failure> {
        while self.remaining.is_none() {
            if let Some(&[compressed, a, b, c, d]) = self.received.first_chunk::<PREFIX_BYTES>() {
                if compressed != 0 {
                    return Err(Failure::new(INTERNAL, "a response is unexpectedly compressed"));
                }
                self.received.advance(PREFIX_BYTES);
                self.remaining = Some(u32::from_be_bytes([a, b, c, d]) as usize);
            } else if !self.receive().await? {
                return self.end().await.map(|()| None);
            }
        }
        Ok(self.remaining)
    }

    /// The next complete response, or `None` if the call ended successfully. Cancel-safe.
    pub async fn message(&mut self) -> Result<Option<Bytes>, Failure> {
        let Some(size) = self.size().await? else { return Ok(None) };
        while self.received.len() < size {
            self.received.reserve(size - self.received.len());
            self.receive_more().await?;
        }
        self.remaining = None;
        Ok(Some(self.received.split_to(size).freeze()))
    }

    /// The next chunk of the current response.
    pub async fn chunk(&mut self) -> Result<Bytes, Failure> {
        let remaining = self.remaining.ok_or_else(|| Failure::new(INTERNAL, "there is no response to read"))?;
        if self.received.is_empty() && remaining > 0 {
            self.receive_more().await?;
        }
        let chunk = self.received.split_to(remaining.min(self.received.len())).freeze();
        self.remaining = Some(remaining - chunk.len()).filter(|remaining| *remaining > 0);
        Ok(chunk)
    }

    async fn receive_more(&mut self) -> Result<(), Failure> {
        match self.receive().await? {
            true => Ok(()),
            false => Err(Failure::new(UNAVAILABLE, "the call ended in the middle of a response")),
        }
    }

    /// Buffers the next data frame. Returns false at the end of the stream.
    async fn receive(&mut self) -> Result<bool, Failure> {
        if let Some(response) = &mut self.response {
            let (head, body) = response.await.map_err(broken)?.into_parts();
            self.response = None;
            self.status = head.headers.contains_key("grpc-status").then_some(head.headers);
            self.body = Some(body);
        }
        let Some(body) = &mut self.body else { return Ok(false) };
        let Some(chunk) = body.data().await else { return Ok(false) };
        let chunk = chunk.map_err(broken)?;
        body.flow_control().release_capacity(chunk.len()).map_err(broken)?;
        self.received.extend_from_slice(&chunk);
        Ok(true)
    }

    /// Reads the status, once.
    async fn end(&mut self) -> Result<(), Failure> {
        let Some(body) = &mut self.body else { return Ok(()) };
        let trailers = match self.status.take() {
            Some(head) => Some(head),
            None => body.trailers().await.map_err(broken)?,
        };
        self.body = None;
        outcome(&trailers.unwrap_or_default())
    }
}

/// The status of a call, from its trailers.
fn outcome(trailers: &HeaderMap) -> Result<(), Failure> {
    let text = |name| trailers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let code = text("grpc-status").and_then(|code| code.parse().ok());
    match code {
        Some(0) => Ok(()),
        Some(code) => Err(Failure::new(code, percent_decode(&text("grpc-message").unwrap_or_default()))),
        None => Err(Failure::new(UNKNOWN, "the call ended without a status")),
    }
}

/// Decodes percent escapes in paths and gRPC status messages. Malformed escapes are kept.
pub(crate) fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_messages_are_decoded() {
        assert_eq!(percent_decode("100%25 of %E2%80%9Ea%E2%80%9C%0A"), "100% of „a“\n");
        assert_eq!(percent_decode("%4"), "%4");
        assert_eq!(percent_decode("%zz%"), "%zz%");
    }
}
