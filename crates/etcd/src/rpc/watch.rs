//! `etcdserverpb.Watch`: one stream, many watchers.
//!
//! Hub decides the responses and their order. This module encodes them one at a time, when flow control allows it. Hub
//! gets no credit for unread responses, so the watchers of a slow client fall behind there. While too many responses
//! are queued, the client's next request is not read.

use super::answer::status_of;
use super::streams::Messages;
use super::watch_wire::encode;
use crate::grpc::Status;
use crate::handle::{Handle, Unavailable};
use crate::metrics;
use member::hub::Response;
use proto::etcdserverpb::WatchRequest;
use proto::etcdserverpb::watch_request::RequestUnion;
use std::time::Instant;

/// Reading requests pauses while this many responses are queued.
const QUEUED_RESPONSES_MAX: usize = 64;

enum Step {
    Request(Option<WatchRequest>),
    Writable,
    Response(Option<Response>),
}

pub(super) async fn watch(handle: &Handle, messages: &mut Messages<'_>) -> Result<(), Status> {
    let mut watching = handle.watch();
    let Messages { inbound, outbound } = messages;
    // A client that has closed its sending side still receives events.
    let mut is_inbound_open = true;
    let mut is_writable = false;
    loop {
        let step = tokio::select! {
            // Backpressure for a client that does not read its responses.
            request = inbound.next(), if is_inbound_open && watching.waiting() < QUEUED_RESPONSES_MAX => Step::Request(request?),
            ready = outbound.ready(), if !is_writable => { ready?; Step::Writable }
            response = watching.next(), if is_writable => Step::Response(response),
        };
        match step {
            Step::Request(None) => is_inbound_open = false,
            Step::Request(Some(request)) => match request.request_union {
                Some(RequestUnion::CreateRequest(create)) => watching.create(create),
                Some(RequestUnion::CancelRequest(cancel)) => watching.cancel(cancel.watch_id),
                Some(RequestUnion::ProgressRequest(_)) => watching.progress(),
                // etcd ignores unknown requests.
                None => {}
            },
            Step::Writable => is_writable = true,
            Step::Response(Some(response)) => {
                is_writable = false;
                let started = Instant::now();
                outbound.send(encode(&handle.header(response.revision), &response))?;
                metrics::watch_response_sent(started, &response);
            }
            Step::Response(None) => return Err(status_of(&Unavailable::Stopped.into())),
        }
    }
}
