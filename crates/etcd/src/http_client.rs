//! Requests to other members: one connection, one request at a time.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Full, Limited, combinators::BoxBody};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::dial::Dialer;
use crate::write_timeout::Timed;

/// A short answer's body may have this many bytes.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// What a request carries.
pub(crate) type RequestBody = BoxBody<Bytes, std::io::Error>;

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// Nothing to dial, or nobody there.
    #[error("cannot reach {url}: {reason}")]
    Unreachable {
        /// Where.
        url: String,
        /// Why.
        reason: String,
    },
    /// The connection broke off, or the answer is not HTTP.
    #[error("request to {url} failed: {reason}")]
    Failed {
        /// Where.
        url: String,
        /// Why.
        reason: String,
    },
}

impl RequestError {
    pub(crate) fn unreachable(url: &str, reason: impl ToString) -> Self {
        RequestError::Unreachable { url: url.to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn failed(url: &str, reason: impl ToString) -> Self {
        RequestError::Failed { url: url.to_owned(), reason: reason.to_string() }
    }

    /// The error's text without the URL.
    pub(crate) fn into_reason(self) -> String {
        let (RequestError::Unreachable { reason, .. } | RequestError::Failed { reason, .. }) = self;
        reason
    }

    /// With what is behind the error: a refused certificate, for one.
    fn broke_off(url: &str, error: &hyper::Error) -> Self {
        let mut reason = error.to_string();
        let mut source = error.source();
        while let Some(inner) = source {
            let text = inner.to_string();
            if !reason.contains(&text) {
                reason = format!("{reason}: {text}");
            }
            source = inner.source();
        }
        if url.starts_with("https:") && error.is_incomplete_message() {
            reason.push_str("; if the other member refuses the certificate of this one, its log says why");
        }
        RequestError::failed(url, reason)
    }
}

/// An open connection.
pub(crate) struct Lane {
    url: String,
    sender: SendRequest<RequestBody>,
}

impl Lane {
    /// Connects to a peer URL.
    pub async fn open(
        dialer: &Dialer,
        url: &str,
        dial_timeout: Duration,
        write_timeout: Duration,
    ) -> Result<Lane, RequestError> {
        let stream = match tokio::time::timeout(dial_timeout, dialer.dial(url)).await {
            Ok(Ok(stream)) => Timed::over(stream, write_timeout),
            Ok(Err(error)) => return Err(RequestError::unreachable(url, error)),
            Err(_) => return Err(RequestError::unreachable(url, "dial timed out")),
        };
        Lane::over(url, stream).await
    }

    /// Starts HTTP/1 on an established stream. The caller is responsible for timeouts.
    pub async fn over(
        url: &str,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> Result<Lane, RequestError> {
        let (sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(|error| RequestError::unreachable(url, error))?;
        // Ends when the sender and the answer's body are dropped, or the peer closes.
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(error = %error, "connection to peer ended");
            }
        });
        Ok(Lane { url: url.to_owned(), sender })
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Whether it can take another request.
    pub fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Sends the request and awaits the head of the answer.
    pub async fn request(&mut self, request: Request<RequestBody>) -> Result<Response<Incoming>, RequestError> {
        self.sender.ready().await.map_err(|error| RequestError::broke_off(&self.url, &error))?;
        self.sender.send_request(request).await.map_err(|error| RequestError::broke_off(&self.url, &error))
    }
}

/// A request without headers but the host's.
pub(crate) fn request(method: Method, url: &str, path: &str, body: RequestBody) -> Request<RequestBody> {
    let mut request = Request::new(body);
    *request.method_mut() = method;
    // Paths here are made of constants and hexadecimal numbers.
    *request.uri_mut() = path.parse().unwrap_or_default();
    let authority = url.split_once("://").map_or(url, |(_, authority)| authority);
    if let Ok(host) = HeaderValue::from_str(authority) {
        request.headers_mut().insert(http::header::HOST, host);
    }
    request
}

pub(crate) fn no_body() -> RequestBody {
    Empty::new().map_err(|never| match never {}).boxed()
}

pub(crate) fn full_body(bytes: Bytes) -> RequestBody {
    Full::new(bytes).map_err(|never| match never {}).boxed()
}

/// The status and the whole, bounded body.
pub(crate) async fn read_answer(
    url: &str,
    answer: Response<Incoming>,
) -> Result<(StatusCode, http::HeaderMap, Bytes), RequestError> {
    read_limited(url, answer, ANSWER_BYTES_MAX).await
}

/// Reads a whole response. Fails if the body is longer than `bytes_max`.
pub(crate) async fn read_limited(
    url: &str,
    answer: Response<Incoming>,
    bytes_max: usize,
) -> Result<(StatusCode, http::HeaderMap, Bytes), RequestError> {
    let (head, body) = answer.into_parts();
    let body = Limited::new(body, bytes_max);
    let body = body.collect().await.map_err(|error| RequestError::failed(url, error))?;
    Ok((head.status, head.headers, body.to_bytes()))
}
