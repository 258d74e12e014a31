//! Calls on behalf of another client, for a proxy. Messages and metadata pass unchanged.
//!
//! The client's own credentials and timeout do not apply.

use quorate_client::Bytes;
use quorate_client::internal::relay as new;
pub use quorate_client::internal::relay::{Call, Destination, HEDGE_DELAY, Kind, Requests, Route};

use crate::call::Client;
use crate::error::Result;
use crate::forward::forward;

forward! { Client, &Self;
    async fn relay(call: &Call, message: Bytes) -> Result<Bytes>;
    async fn relay_on(route: Route, call: &Call, message: Bytes) -> Result<Bytes>;
    async fn relay_hedged(route: Route, call: &Call, message: Bytes) -> Result<Bytes>;
    async fn relay_bounded(route: Route, call: &Call, message: Bytes, fits: impl FnMut(usize) -> bool) -> Result<Reply>;
}

impl Client {
    /// Opens a stream with its first request, and waits for the response headers. Without `has_more`, the requests
    /// end after the first.
    pub async fn relay_stream(
        &self,
        call: &Call,
        first: Bytes,
        has_more: bool,
    ) -> Result<(Option<Requests>, Responses)> {
        let (requests, responses) = self.0.relay_stream(call, first, has_more).await.map_err(Into::into)?;
        Ok((requests, responses.into()))
    }

    /// Like [`Client::relay_stream`], on a connection of this route.
    pub async fn relay_stream_on(
        &self,
        route: Route,
        call: &Call,
        first: Bytes,
        has_more: bool,
    ) -> Result<(Option<Requests>, Responses)> {
        let (requests, responses) = self.0.relay_stream_on(route, call, first, has_more).await.map_err(Into::into)?;
        Ok((requests, responses.into()))
    }

    /// Opens streams as [`Client::relay_hedged`] makes calls. Returns the first that has a response, and that response.
    pub async fn relay_stream_hedged(
        &self,
        route: Route,
        call: &Call,
        first: Bytes,
        overdue: Option<Destination>,
    ) -> Result<(Requests, Responses, Bytes)> {
        let (requests, responses, response) =
            self.0.relay_stream_hedged(route, call, first, overdue).await.map_err(Into::into)?;
        Ok((requests, responses.into(), response))
    }
}

forward! {
    /// The receiving side of a stream. Unread responses use the flow-control window of the whole connection.
    pub struct Responses(new::Responses);
}

forward! { Responses, &mut Self; async fn next() -> Result<Option<Bytes>>; }
forward! { Responses, &mut Self; fn has_advanced() -> bool; }
forward! { Responses, &Self; fn destination() -> Destination; }

/// The response of a unary call.
#[derive(Debug)]
pub enum Reply {
    /// The complete message.
    Whole(Bytes),
    /// A message that the caller has declined to buffer.
    Unread(Box<Unread>),
}

impl From<new::Reply> for Reply {
    fn from(reply: new::Reply) -> Self {
        match reply {
            new::Reply::Whole(message) => Reply::Whole(message),
            new::Reply::Unread(unread) => Reply::Unread(Box::new(Unread(*unread))),
        }
    }
}

forward! {
    /// A response that is held back by flow control. Dropping it cancels the call.
    pub struct Unread(new::Unread);
}

forward! { Unread, &Self;
    fn size_bytes() -> usize;
    fn peek() -> &Bytes;
    fn isolate();
}

forward! { Unread, &mut Self; async fn next() -> Result<Option<Bytes>>; }
forward! { Unread, Self; async fn rest() -> Result<Bytes>; }
