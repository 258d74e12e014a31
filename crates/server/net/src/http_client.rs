//! The HTTP/1 client for requests to members. A connection carries one request at a time.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Full, combinators::BoxBody};
use hyper::body::Incoming;
use socket::http1::{self, SendRequest};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::dial::Dialer;
use crate::write_timeout::WriteTimeout;

/// The default size limit of a response body that is read into memory.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The body of a request.
pub type RequestBody = BoxBody<Bytes, std::io::Error>;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The connection could not be established.
    #[error("cannot reach {url}: {reason}")]
    Unreachable {
        /// The target URL.
        url: String,
        /// The cause.
        reason: String,
        /// See [`tls::is_mismatch`].
        is_tls_mismatch: bool,
        /// See [`tls::notices`].
        notices: Vec<tls::Notice>,
    },
    /// The connection was lost, or the response is invalid.
    #[error("request to {url} failed: {reason}")]
    Failed {
        /// The target URL.
        url: String,
        /// The cause.
        reason: String,
        /// See [`tls::is_mismatch`].
        is_tls_mismatch: bool,
    },
}

impl RequestError {
    /// No connection was established.
    pub fn unreachable(url: &str, reason: impl ToString) -> Self {
        RequestError::Unreachable {
            url: url.to_owned(),
            reason: reason.to_string(),
            is_tls_mismatch: false,
            notices: Vec::new(),
        }
    }

    /// The request may have been sent.
    pub fn failed(url: &str, reason: impl ToString) -> Self {
        RequestError::Failed { url: url.to_owned(), reason: reason.to_string(), is_tls_mismatch: false }
    }

    /// See [`tls::is_mismatch`]. With TLS 1.3, a client learns only at its first request that it was rejected.
    pub fn is_tls_mismatch(&self) -> bool {
        let (RequestError::Unreachable { is_tls_mismatch, .. } | RequestError::Failed { is_tls_mismatch, .. }) = self;
        *is_tls_mismatch
    }

    fn of_dial(url: &str, error: &std::io::Error) -> Self {
        let is_tls_mismatch = tls::is_mismatch(error);
        let notices = tls::notices(error);
        RequestError::Unreachable { url: url.to_owned(), reason: error.to_string(), is_tls_mismatch, notices }
    }

    /// The error's text without the URL.
    fn reason(&self) -> &str {
        let (RequestError::Unreachable { reason, .. } | RequestError::Failed { reason, .. }) = self;
        reason
    }

    /// Includes the error's sources, such as a rejected certificate.
    fn with_sources(url: &str, error: &hyper::Error) -> Self {
        let mut reason = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            let text = cause.to_string();
            if !reason.contains(&text) {
                reason = format!("{reason}: {text}");
            }
            source = cause.source();
        }
        if url.starts_with("https:") && error.is_incomplete_message() {
            reason.push_str("; if the peer rejected this member's certificate, the peer's log has the reason");
        }
        RequestError::Failed { url: url.to_owned(), reason, is_tls_mismatch: tls::is_mismatch(error) }
    }
}

/// An open connection.
pub struct Connection {
    url: String,
    sender: SendRequest<RequestBody>,
}

impl Connection {
    /// Connects to a peer URL.
    pub fn open<'a>(
        dialer: &'a Dialer,
        url: &'a str,
        dial_timeout: Duration,
        write_timeout: Duration,
    ) -> BoxFuture<'a, Result<Connection, RequestError>> {
        Box::pin(async move {
            let stream = match tokio::time::timeout(dial_timeout, dialer.dial(url)).await {
                Ok(Ok(stream)) => WriteTimeout::over(stream, write_timeout),
                Ok(Err(error)) => return Err(RequestError::of_dial(url, &error)),
                Err(_) => return Err(RequestError::unreachable(url, "dial timed out")),
            };
            Connection::over(url, stream).await
        })
    }

    /// Starts HTTP/1 on an established stream. The caller is responsible for timeouts.
    pub async fn over(
        url: &str,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> Result<Connection, RequestError> {
        let connected = http1::connect(stream, |error| tracing::debug!(error = %error, "connection to peer ended"));
        let (sender, driver) = connected.await.map_err(|error| RequestError::unreachable(url, error))?;
        driver.detach();
        Ok(Connection { url: url.to_owned(), sender })
    }

    /// The URL that was dialled.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Whether the connection can be reused.
    pub fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Sends the request and waits for the response headers.
    pub async fn request(&mut self, request: Request<RequestBody>) -> Result<Response<Incoming>, RequestError> {
        self.sender.ready().await.map_err(|error| RequestError::with_sources(&self.url, &error))?;
        self.sender.send_request(request).await.map_err(|error| RequestError::with_sources(&self.url, &error))
    }
}

/// Builds a request with only a `Host` header.
pub fn request(method: Method, url: &str, path: &str, body: RequestBody) -> Request<RequestBody> {
    let mut request = Request::new(body);
    *request.method_mut() = method;
    // Callers build paths from constants and numbers, so parsing does not fail.
    *request.uri_mut() = path.parse().unwrap_or_default();
    let authority = syntax::endpoint::split(url).address;
    if let Ok(host) = HeaderValue::from_str(authority) {
        request.headers_mut().insert(http::header::HOST, host);
    }
    request
}

/// An empty body.
pub fn no_body() -> RequestBody {
    Empty::new().map_err(|never| match never {}).boxed()
}

/// A body with these bytes.
pub fn full_body(bytes: Bytes) -> RequestBody {
    Full::new(bytes).map_err(|never| match never {}).boxed()
}

/// Reads a whole response, with the default size limit.
pub async fn read_response(
    url: &str,
    response: Response<Incoming>,
) -> Result<(StatusCode, http::HeaderMap, Bytes), RequestError> {
    let (head, body) = read_limited(url, response, RESPONSE_BYTES_MAX).await?.into_parts();
    Ok((head.status, head.headers, body))
}

/// Reads a whole response. Fails if the body is longer than `bytes_max`.
async fn read_limited(
    url: &str,
    response: Response<Incoming>,
    bytes_max: usize,
) -> Result<Response<Bytes>, RequestError> {
    let (head, body) = response.into_parts();
    let body = http1::read(body, bytes_max, None).await.map_err(|error| RequestError::failed(url, error))?;
    Ok(Response::from_parts(head, body))
}

/// Why [`get`] failed. The message does not include the URL.
#[derive(Debug, thiserror::Error)]
pub enum GetError {
    /// The connection or the request failed.
    #[error("{}", .0.reason())]
    Request(RequestError),
    /// The timeout has passed.
    #[error("no answer within {} ms", .0.as_millis())]
    TimedOut(Duration),
}

/// Sends one GET request for `path` to `url`, on a connection of its own. The response may have up to 1 MiB.
///
/// # Errors
/// If no complete response arrives within `timeout`.
pub fn get<'a>(
    dialer: &'a Dialer,
    url: &'a str,
    path: &'a str,
    timeout: Duration,
) -> BoxFuture<'a, Result<Response<Bytes>, GetError>> {
    Box::pin(async move {
        let exchange = async {
            let stream = dialer.dial(url).await.map_err(|error| RequestError::of_dial(url, &error))?;
            let mut connection = Connection::over(url, stream).await?;
            read_limited(url, connection.request(request(Method::GET, url, path, no_body())).await?, 1 << 20).await
        };
        match tokio::time::timeout(timeout, exchange).await {
            Ok(response) => response.map_err(GetError::Request),
            Err(_) => Err(GetError::TimedOut(timeout)),
        }
    })
}
