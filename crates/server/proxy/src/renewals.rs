//! Relays a stream of lease renewals. If its member fails or hangs, the unanswered renewals go to another one.

use crate::streams::Messages;
use crate::upstream::{ATTEMPT_TIMEOUTS, NO_LEADER, Upstream, call, decode, encode, is_transient, status};
use bytes::Bytes;
use client::relay::{Kind, Route};
use grpc::{Code, Metadata, Status};
use proto::etcdserverpb::LeaseKeepAliveRequest;
use proto::methods::path;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Reading requests pauses while this many are unanswered.
const UNANSWERED_MAX: usize = 256;
/// The client's stream ends after this many consecutive failures.
const FAILURES_MAX: u32 = 30;
/// The pause after a failure grows by this much.
const PAUSE_STEP: Duration = Duration::from_millis(25);

struct Renewals<'a> {
    route: Route,
    messages: Messages<'a>,
    /// A member answers in the order of the requests.
    unanswered: VecDeque<LeaseKeepAliveRequest>,
    has_more: bool,
    failures: u32,
    /// The timeouts among these consecutive failures.
    timeouts: usize,
}

pub(crate) async fn relay(
    upstream: &Upstream,
    route: Route,
    metadata: &Metadata,
    messages: Messages<'_>,
) -> Result<(), Status> {
    // The Lock calls of a busy client may hold all streams of its lasting route.
    let route = if route.owner.is_some() { Route { kind: Kind::Renewal, ..route } } else { route };
    let mut renewals =
        Renewals { route, messages, unanswered: VecDeque::new(), has_more: true, failures: 0, timeouts: 0 };
    loop {
        if renewals.unanswered.is_empty() && renewals.has_more {
            renewals.read_request().await?;
        }
        let Some(first) = renewals.unanswered.front().map(encode) else { return Ok(()) };
        let Some(failure) = renewals.run(upstream, metadata, first).await? else { continue };
        if !is_transient(&failure) || failure.message() == NO_LEADER || renewals.failures == FAILURES_MAX {
            return Err(failure);
        }
        sleep(PAUSE_STEP * renewals.failures).await;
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

    fn timed_out(&mut self) -> Status {
        self.timeouts += 1;
        Status::new(Code::Unavailable, "etcdserver: request timed out")
    }

    /// Uses one stream to a member, and returns its failure. An error is that of the client's stream.
    async fn run(&mut self, upstream: &Upstream, metadata: &Metadata, first: Bytes) -> Result<Option<Status>, Status> {
        // The stream keeps its timeout, so a slow member does not lose it again.
        let wait_max = ATTEMPT_TIMEOUTS[self.timeouts.min(ATTEMPT_TIMEOUTS.len() - 1)];
        let call = call(path::LEASE_KEEP_ALIVE, metadata);
        let opened = timeout(wait_max, upstream.client().relay_stream_on(self.route, &call, first, true)).await;
        let (mut sender, mut receiver) = match opened {
            Ok(Ok((sender, receiver))) => (sender.expect("the stream has more requests"), receiver),
            Ok(Err(error)) => return Ok(Some(status(error))),
            Err(_) => return Ok(Some(self.timed_out())),
        };
        let (mut sent, mut waiting_since) = (1, Instant::now());
        // The connections of one client are limited, so its idle streams are closed.
        while (self.has_more && self.route.owner.is_none()) || !self.unanswered.is_empty() {
            let count = self.unanswered.len();
            tokio::select! {
                biased;
                () = sender.ready(), if sent < count => {
                    sender.send(encode(&self.unanswered[sent]));
                    if sent == 0 {
                        waiting_since = Instant::now();
                    }
                    sent += 1;
                }
                response = receiver.next() => match response {
                    Ok(Some(response)) if sent > 0 => {
                        self.unanswered.pop_front();
                        (sent, waiting_since) = (sent - 1, Instant::now());
                        (self.failures, self.timeouts) = (0, 0);
                        self.messages.responses.send(response)?;
                    }
                    Ok(_) => return Ok(Some(Status::new(Code::Unavailable, "the member has ended the stream"))),
                    Err(error) => return Ok(Some(status(error))),
                },
                read = self.read_request(), if self.has_more && count < UNANSWERED_MAX => read?,
                () = sleep_until(waiting_since + wait_max), if sent > 0 => {
                    receiver.abandon();
                    return Ok(Some(self.timed_out()));
                }
            }
        }
        Ok(None)
    }
}
