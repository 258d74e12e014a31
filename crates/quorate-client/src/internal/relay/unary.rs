//! A unary call whose response is read in pieces. tonic's decoder would buffer all of it before its length is known.

use std::convert::Infallible;
use std::future::poll_fn;

use bytes::{Buf, Bytes};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{self, HeaderMap, HeaderValue, Uri};
use tonic::codegen::tokio_stream::once;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::attempt::{Failed, attempt};
use crate::transport::Transport;

/// The flag for compression and the length, which precede a message.
const PREFIX_BYTES: usize = 5;

/// A response whose length has been read.
#[derive(Debug)]
pub(super) struct Incoming {
    body: Body,
    /// The bytes that have arrived with the prefix.
    pub start: Bytes,
    /// The bytes that [`Incoming::next`] has not returned yet.
    pub missing: usize,
}

/// Sends the request, and waits for the length of the response.
pub(super) async fn send(
    channel: Channel,
    path: &'static str,
    mut headers: HeaderMap,
    message: &[u8],
    deadline: Option<Instant>,
) -> Result<Incoming, Failed> {
    headers.insert(http::header::TE, HeaderValue::from_static("trailers"));
    headers.insert(http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    let framed = Bytes::from([&[0][..], &(message.len() as u32).to_be_bytes(), message].concat());
    let body = attempt(once(Ok::<_, Infallible>(Frame::data(framed))), deadline, |frames| async move {
        let mut request = http::Request::new(Body::new(StreamBody::new(frames)));
        (*request.method_mut(), *request.uri_mut()) = (http::Method::POST, Uri::from_static(path));
        (*request.version_mut(), *request.headers_mut()) = (http::Version::HTTP_2, headers);
        let mut transport = Transport { channel, frames: None };
        poll_fn(|context| transport.poll_ready(context)).await?;
        Ok(transport.call(request).await?.into_body())
    });
    Incoming::begin(body.await?).await.map_err(Failed::processed)
}

/// The next DATA frame, or `None` after the status OK.
async fn data(body: &mut Body) -> Result<Option<Bytes>, Status> {
    let status = match body.frame().await.transpose()?.map(Frame::into_data) {
        Some(Ok(data)) => return Ok(Some(data)),
        Some(Err(frame)) => frame.trailers_ref().and_then(Status::from_header_map),
        None => None,
    };
    let status = status.unwrap_or_else(|| Status::unavailable("the response has ended without a status"));
    if status.code() == Code::Ok { Ok(None) } else { Err(status) }
}

impl Incoming {
    async fn begin(mut body: Body) -> Result<Incoming, Status> {
        let mut start = Bytes::new();
        while start.len() < PREFIX_BYTES {
            let more = data(&mut body).await?.ok_or_else(|| Status::internal("Missing response message."))?;
            start = if start.is_empty() { more } else { [start, more].concat().into() };
        }
        if start.get_u8() != 0 {
            return Err(Status::internal("the response is compressed"));
        }
        Ok(Incoming { body, missing: start.get_u32() as usize, start })
    }

    /// The next piece, which is not empty, or `None` after the status OK.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let mut piece = Some(std::mem::take(&mut self.start));
        while piece.as_ref().is_some_and(Bytes::is_empty) {
            piece = data(&mut self.body).await?;
        }
        match &piece {
            Some(piece) if piece.len() <= self.missing => self.missing -= piece.len(),
            None if self.missing == 0 => {}
            _ => return Err(Status::internal("the response does not have its declared length")),
        }
        Ok(piece)
    }

    pub async fn rest(&mut self) -> Result<Bytes, Status> {
        let mut rest = Vec::with_capacity(self.missing);
        while let Some(piece) = self.next().await? {
            rest.extend_from_slice(&piece);
        }
        Ok(rest.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(pieces: &[&'static [u8]], code: Option<u16>) -> Result<Bytes, Code> {
        let trailers = code.map(|code| Frame::trailers(HeaderMap::from_iter([(Status::GRPC_STATUS, code.into())])));
        let frames = pieces.iter().map(|piece| Frame::data(Bytes::from_static(piece))).chain(trailers);
        let frames: Vec<_> = frames.map(Ok::<_, Infallible>).collect();
        let body = Body::new(StreamBody::new(tonic::codegen::tokio_stream::iter(frames)));
        async { Incoming::begin(body).await?.rest().await }.await.map_err(|status| status.code())
    }

    #[tokio::test]
    async fn a_response_needs_its_declared_length_and_a_status() {
        assert_eq!(read(&[b"\0\0", b"\0\0\x02a", b"", b"b"], Some(0)).await, Ok("ab".into()));
        assert_eq!(read(&[b"\0\0\0\0\0"], Some(0)).await, Ok("".into()));
        assert_eq!(read(&[b"\0\0\0\0\x01a"], Some(5)).await, Err(Code::NotFound));
        assert_eq!(read(&[b"\0\0\0\0\x01a"], None).await, Err(Code::Unavailable));
        for invalid in [&b"\0\0\0\0\x02a"[..], b"\0\0\0\0\x01ab", b"\x01\0\0\0\0", b"\0"] {
            assert_eq!(read(&[invalid], Some(0)).await, Err(Code::Internal));
        }
    }
}
