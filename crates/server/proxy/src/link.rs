//! A stream to a member. If it is silent, it stays open until another stream has a response.

use crate::upstream::{Upstream, status};
use bytes::Bytes;
use futures_util::future::{BoxFuture, OptionFuture};
use grpc::{Code, Status};
use quorate_client::internal::relay::{Call, Requests, Responses, Route};
use std::sync::Arc;
use std::time::Duration;

/// A new stream with its first response.
type Opened = (Requests, Responses, Bytes);

#[derive(Default)]
pub(crate) struct Link {
    stream: Option<Box<(Requests, Responses)>>,
    opening: Option<BoxFuture<'static, quorate_client::Result<Opened>>>,
}

pub(crate) enum Event {
    Writable,
    Response(Bytes),
    /// The first response of a stream that has replaced a silent one. It has had only its first request.
    Replaced(Bytes),
    /// No stream has replaced the silent one, which stays open.
    NotReplaced(Status),
    /// The link is closed.
    Failed(Status),
}

impl Link {
    pub fn is_closed(&self) -> bool {
        self.stream.is_none() && self.opening.is_none()
    }

    pub fn is_opening(&self) -> bool {
        self.opening.is_some()
    }

    pub fn close(&mut self) {
        *self = Link::default();
    }

    /// Begins to open a stream after a pause. Input on the present stream cancels that.
    pub fn open(&mut self, upstream: &Arc<Upstream>, route: Route, call: Call, first: Bytes, pause: Duration) {
        let (upstream, overdue) = (upstream.clone(), self.stream.as_ref().map(|stream| stream.1.destination()));
        self.opening = Some(Box::pin(async move {
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            loop {
                let (changed, client) = (upstream.changed.notified(), upstream.client());
                tokio::select! {
                    opened = client.relay_stream_hedged(route, &call, first.clone(), overdue.clone()) => return opened,
                    () = changed => {}
                }
            }
        }));
    }

    /// Sends a request after [`Event::Writable`].
    pub fn send(&mut self, request: Bytes) {
        self.stream.as_mut().expect("the link is writable").0.send(request);
    }

    /// Whether there was input since the last call, even a part of a response.
    pub fn has_advanced(&mut self) -> bool {
        let has_advanced = self.stream.as_mut().is_some_and(|stream| stream.1.has_advanced());
        self.opening.take_if(|_| has_advanced);
        has_advanced
    }

    /// Waits forever if the link is closed. Cancel safe.
    pub async fn next(&mut self, has_requests: bool) -> Event {
        let (requests, responses) = self.stream.as_mut().map(|stream| (&stream.0, &mut stream.1)).unzip();
        let event = tokio::select! {
            biased;
            Some(()) = OptionFuture::from(requests.map(Requests::ready)), if has_requests => return Event::Writable,
            Some(response) = OptionFuture::from(responses.map(Responses::next)) => match response {
                Ok(Some(response)) => Event::Response(response),
                Ok(None) => Event::Failed(Status::new(Code::Unavailable, "the member has ended the stream")),
                Err(error) => Event::Failed(status(error)),
            },
            Some(opened) = OptionFuture::from(self.opening.as_mut()) => match opened {
                Ok((requests, responses, response)) => match self.stream.replace(Box::new((requests, responses))) {
                    Some(_) => Event::Replaced(response),
                    None => Event::Response(response),
                },
                Err(error) if self.stream.is_some() => Event::NotReplaced(status(error)),
                Err(error) => Event::Failed(status(error)),
            },
            else => std::future::pending().await,
        };
        self.opening = None;
        self.stream.take_if(|_| matches!(event, Event::Failed(_)));
        event
    }
}
