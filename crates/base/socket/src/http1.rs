//! The client side of an HTTP/1 connection. The caller dials, sets the limits, and decides whether to retry.

use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::Builder;
pub use hyper::client::conn::http1::SendRequest;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The most memory that is allocated for a body before it arrives, because a server can announce any length.
const RESERVED_BYTES_MAX: usize = 64 << 10;

/// The task that reads and writes a connection. Dropping it closes the connection at once.
#[must_use]
pub struct Driver(JoinSet<()>);

impl Driver {
    /// Lets the task run until the sender and the last response are dropped, or the server closes the connection.
    pub fn detach(mut self) {
        self.0.detach_all();
    }
}

/// Starts HTTP/1 on a stream. `on_error` gets an error of the connection that no request has reported.
///
/// # Errors
/// If hyper cannot use the stream.
pub async fn connect<B>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    on_error: fn(hyper::Error),
) -> Result<(SendRequest<B>, Driver), hyper::Error>
where
    B: Body + Send + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let (sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let mut task = JoinSet::new();
    task.spawn(async move { connection.await.unwrap_or_else(on_error) });
    Ok((sender, Driver(task)))
}

/// Sends a `CONNECT` request to a proxy. After a success, the stream is a tunnel, in which the client must speak first.
///
/// # Errors
/// If there is no valid response.
pub async fn tunnel(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: Request<String>,
) -> Result<StatusCode, hyper::Error> {
    let (mut sender, connection) = Builder::new().title_case_headers(true).handshake(TokioIo::new(stream)).await?;
    let mut response = pin!(sender.send_request(request));
    let response = tokio::select! {
        response = &mut response => response,
        _ = connection.without_shutdown() => response.await,
    };
    Ok(response?.status())
}

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// The connection was lost, or the encoding is invalid.
    #[error(transparent)]
    Broken(#[from] hyper::Error),
    /// The body exceeds the limit.
    #[error("length limit exceeded")]
    TooLarge,
    /// The server has sent nothing for too long.
    #[error("the server did not respond in time")]
    Silent,
}

/// Reads a whole body. Trailers are ignored.
///
/// # Errors
/// If it is incomplete, is longer than `bytes_max`, or pauses for longer than `silence_max`.
pub async fn read(mut body: Incoming, bytes_max: usize, silence_max: Option<Duration>) -> Result<Bytes, BodyError> {
    let mut content =
        BytesMut::with_capacity((body.size_hint().lower() as usize).min(bytes_max).min(RESERVED_BYTES_MAX));
    loop {
        let frame = match silence_max {
            Some(limit) => timeout(limit, body.frame()).await.map_err(|_| BodyError::Silent)?,
            None => body.frame().await,
        };
        let Some(frame) = frame else { return Ok(content.freeze()) };
        let data = frame?.into_data().unwrap_or_default();
        if data.len() > bytes_max - content.len() {
            return Err(BodyError::TooLarge);
        }
        content.extend_from_slice(&data);
    }
}
