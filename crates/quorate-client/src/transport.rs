//! The HTTP exchange of a call. tonic alone would decode the error page of an intermediary as a message.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use http_body_util::BodyExt;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response, StatusCode};
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::Channel;
use tonic::{Code, Status};

/// The beginning of the message for an HTTP error.
pub(crate) const HTTP_ERROR: &str = "unexpected HTTP status code received from server";

/// A channel that turns HTTP errors into a status.
pub(crate) struct Transport {
    pub(crate) channel: Channel,
    /// Counts the frames of the response as they are read.
    pub(crate) frames: Option<Arc<AtomicUsize>>,
}

impl Service<Request<Body>> for Transport {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<Response<Body>, Status>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.channel.poll_ready(context).map_err(|error| Status::from_error(error.into()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (response, frames) = (self.channel.call(request), self.frames.clone());
        Box::pin(async move {
            let response = response.await.map_err(|error| Status::from_error(error.into()))?;
            match Status::from_header_map(response.headers()) {
                Some(status) if status.code() != Code::Ok => return Err(status),
                _ if response.status() != StatusCode::OK => return Err(http_error(response.status())),
                _ => {}
            }
            let Some(frames) = frames else { return Ok(response) };
            let count = move |frame| {
                frames.fetch_add(1, Ordering::Relaxed);
                frame
            };
            Ok(response.map(|body| Body::new(body.map_frame(count))))
        })
    }
}

/// The error of an intermediary, by gRPC's "HTTP to gRPC Status Code Mapping". 408 and 500 are added, so that
/// streams resume after them.
fn http_error(status: StatusCode) -> Status {
    let code = match status.as_u16() {
        400 | 500 => Code::Internal,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        408 | 429 | 502..=504 => Code::Unavailable,
        _ => Code::Unknown,
    };
    Status::new(code, format!("{HTTP_ERROR}: {status}"))
}
