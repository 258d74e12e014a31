//! HTTP requests that are not gRPC.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::SystemTime;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, DATE, EXPECT};
use http::request::Parts;
use http::uri::{Authority, Scheme};
use http::{HeaderName, HeaderValue, Method, Request, Uri, Version};
use http_body_util::BodyExt;
use http2::{EndStream, Fields, Head, Reason};
use hyper::body::{Body, Frame};

use super::Service;
use super::shared::Stream;

/// The fields that describe an HTTP/1 connection. HTTP/2 has no use for them (RFC 9113, section 8.2.2).
const CONNECTION_FIELDS: [&str; 6] =
    ["connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"];

/// Converts the headers of a request. Returns `None` if its target is not a URL.
///
/// etcd accepts any scheme and authority, so invalid ones are omitted.
pub(super) fn parse_head(fields: &Fields) -> Option<Parts> {
    let (mut head, ()) = Request::new(()).into_parts();
    let mut uri = http::uri::Parts::default();
    for (name, value) in fields.iter() {
        match name {
            b":method" => head.method = Method::from_bytes(value).ok()?,
            b":scheme" => uri.scheme = Scheme::try_from(value).ok(),
            b":authority" => uri.authority = Authority::try_from(value).ok(),
            b":path" => uri.path_and_query = Some(value.try_into().ok()?),
            _ => {
                let name = HeaderName::from_lowercase(name).ok()?;
                if !CONNECTION_FIELDS.contains(&name.as_str()) {
                    head.headers.try_append(name, HeaderValue::from_bytes(value).ok()?).ok()?;
                }
            }
        }
    }
    if uri.path_and_query.is_some() {
        uri.scheme = uri.authority.is_some().then(|| uri.scheme.unwrap_or(Scheme::HTTPS));
    }
    (head.uri, head.version) = (Uri::from_parts(uri).ok()?, Version::HTTP_2);
    Some(head)
}

/// Serves one request, and sends the response body as flow control allows.
pub(super) async fn exchange<S: Service>(service: &S, mut head: Parts, stream: &Stream) {
    let has_body = head.method != Method::HEAD;
    if head.headers.get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue")) {
        stream.with(|shared, id| shared.http2.send_headers(id, Head::default().with(":status", b"100"), EndStream::No));
    }
    let announced = head.headers.remove(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
    let body = RequestBody { stream: stream.clone(), is_end: false, missing_bytes: announced.unwrap_or(0) };
    let (mut head, mut content) = service.plain(Request::from_parts(head, body.boxed_unsync())).await.into_parts();
    if head.extensions.get::<net::drain::Lasting>().is_some() {
        stream.with(|shared, id| shared.http2.set_lasting(id));
    }
    if let Some(length) = content.size_hint().exact() {
        head.headers.insert(CONTENT_LENGTH, length.into());
    }
    let mut block = Head::default().with(":status", head.status.as_str().as_bytes());
    for (name, value) in head.headers.iter().filter(|(name, _)| !CONNECTION_FIELDS.contains(&name.as_str())) {
        block = block.with(name.as_str(), value.as_bytes());
    }
    if !head.headers.contains_key(DATE) {
        block = block.with(DATE.as_str(), httpdate::fmt_http_date(SystemTime::now()).as_bytes());
    }
    let mut is_end = !has_body || content.is_end_stream();
    stream.with(|shared, id| shared.http2.send_headers(id, block, EndStream::from(is_end)));
    while !is_end {
        let data = match content.frame().await {
            Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
            Some(Err(_)) => return stream.with(|shared, id| shared.reset(id, Reason::INTERNAL_ERROR)),
            None => {
                stream.with(|shared, id| shared.http2.send_data(id, &[], Bytes::new(), EndStream::Yes));
                return;
            }
        };
        is_end = content.is_end_stream();
        if poll_fn(|context| stream.with(|shared, id| shared.poll_writable(id, context))).await.is_err() {
            return;
        }
        stream.with(|shared, id| shared.http2.send_data(id, &[], data, EndStream::from(is_end)));
    }
}

/// A request's body as the service reads it.
struct RequestBody {
    stream: Stream,
    is_end: bool,
    /// What has not arrived of `content-length`.
    missing_bytes: usize,
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if self.is_end {
            return Poll::Ready(None);
        }
        let input = ready!(self.stream.with(|shared, id| shared.poll_input(id, context)));
        let input = input.map_err(|_| io::Error::new(io::ErrorKind::ConnectionReset, "the stream is closed"))?;
        self.missing_bytes = self.missing_bytes.saturating_sub(input.piece.len());
        if input.is_end && self.missing_bytes > 0 {
            return Poll::Ready(Some(Err(io::Error::other("the body is shorter than its content-length"))));
        }
        self.is_end = input.is_end;
        Poll::Ready((!input.piece.is_empty()).then(|| Ok(Frame::data(input.piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_end
    }
}
