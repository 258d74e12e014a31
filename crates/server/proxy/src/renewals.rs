//! Relays a stream of lease renewals. If its member fails, the unanswered renewals are sent to another one.

use crate::streams::Messages;
use crate::upstream::{NO_LEADER, Upstream, call, decode, encode, is_transient, status};
use bytes::Bytes;
use client::relay::{Kind, Route};
use grpc::{Code, Metadata, Status};
use proto::etcdserverpb::LeaseKeepAliveRequest;
use proto::methods::path;
use std::collections::VecDeque;
use std::time::Duration;

/// Reading requests pauses while this many are unanswered.
const UNANSWERED_MAX: usize = 256;
/// The client's stream ends after this many consecutive failures.
const FAILURES_MAX: u32 = 10;
/// The pause after a failure grows by this much.
const PAUSE_STEP: Duration = Duration::from_millis(25);

struct Renewals<'a> {
    route: Route,
    messages: Messages<'a>,
    /// A member answers in the order of the requests.
    unanswered: VecDeque<LeaseKeepAliveRequest>,
    has_more: bool,
    failures: u32,
}

pub(crate) async fn relay(
    upstream: &Upstream,
    route: Route,
    metadata: &Metadata,
    messages: Messages<'_>,
) -> Result<(), Status> {
    // The Lock calls of a busy client may hold all streams of its lasting route.
    let route = if route.owner.is_some() { Route { kind: Kind::Renewal, ..route } } else { route };
    let mut renewals = Renewals { route, messages, unanswered: VecDeque::new(), has_more: true, failures: 0 };
    loop {
        if renewals.unanswered.is_empty() && renewals.has_more {
            renewals.read_request().await?;
        }
        let Some(first) = renewals.unanswered.front().map(encode) else { return Ok(()) };
        let Some(failure) = renewals.run(upstream, metadata, first).await? else { continue };
        if !is_transient(&failure) || failure.message() == NO_LEADER || renewals.failures == FAILURES_MAX {
            return Err(failure);
        }
        tokio::time::sleep(PAUSE_STEP * renewals.failures).await;
        renewals.failures += 1;
    }
}

impl Renewals<'_> {
    /// Reads a request once the client has read the earlier responses. Cancel safe.
    async fn read_request(&mut self) -> Result<(), Status> {
        self.messages.responses.ready().await?;
        match self.messages.requests.next().await? {
            Some(request) => self.unanswered.push_back(decode(request)?),
            None => self.has_more = false,
        }
        Ok(())
    }

    /// Uses one stream to a member, and returns its failure. An error is that of the client's stream.
    async fn run(&mut self, upstream: &Upstream, metadata: &Metadata, first: Bytes) -> Result<Option<Status>, Status> {
        let opened =
            upstream.client().relay_stream_on(self.route, &call(path::LEASE_KEEP_ALIVE, metadata), first, true).await;
        let (mut sender, mut receiver) = match opened {
            Ok((sender, receiver)) => (sender.expect("the stream has more requests"), receiver),
            Err(error) => return Ok(Some(status(error))),
        };
        let mut sent = 1;
        // The connections of one client are limited, so its idle streams are closed.
        while (self.has_more && self.route.owner.is_none()) || !self.unanswered.is_empty() {
            let count = self.unanswered.len();
            tokio::select! {
                biased;
                () = sender.ready(), if sent < count => {
                    sender.send(encode(&self.unanswered[sent]));
                    sent += 1;
                }
                response = receiver.next() => match response {
                    Ok(Some(response)) if sent > 0 => {
                        self.unanswered.pop_front();
                        (sent, self.failures) = (sent - 1, 0);
                        self.messages.responses.send(response)?;
                    }
                    Ok(_) => return Ok(Some(Status::new(Code::Unavailable, "the member has ended the stream"))),
                    Err(error) => return Ok(Some(status(error))),
                },
                read = self.read_request(), if self.has_more && count < UNANSWERED_MAX => read?,
            }
        }
        Ok(None)
    }
}
