//! Relays a stream of lease renewals. If its member fails or hangs, the unanswered renewals go to another one.

use crate::link::{Event, Link};
use crate::streams::Messages;
use crate::upstream::{NO_LEADER, Upstream, call, decode, encode, is_transient};
use grpc::{Metadata, Status};
use proto::etcdserverpb::LeaseKeepAliveRequest;
use proto::methods::path;
use quorate_client::internal::relay::{HEDGE_DELAY, Kind, Route};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Reading requests pauses while this many are unanswered.
const UNANSWERED_MAX: usize = 256;
/// The client's stream ends after this many consecutive failures.
const FAILURES_MAX: u32 = 30;
/// The pause after a failure grows by this much.
const PAUSE_STEP: Duration = Duration::from_millis(25);

pub(crate) async fn relay(
    upstream: &Arc<Upstream>,
    route: Route,
    metadata: &Metadata,
    Messages { mut requests, responses }: Messages<'_>,
) -> Result<(), Status> {
    // The Lock calls of a busy client may hold all streams of its lasting route.
    let route = if route.owner.is_some() { Route { kind: Kind::Renewal, ..route } } else { route };
    // A member answers in the order of the requests. The stream of the link has had the first `sent` of them.
    let (mut unanswered, mut sent) = (VecDeque::<LeaseKeepAliveRequest>::new(), 0);
    let (mut link, mut has_more, mut failures, mut waiting_since) = (Link::default(), true, 0_u32, Instant::now());
    let open = |link: &mut Link, first, pause| {
        link.open(upstream, route, call(path::LEASE_KEEP_ALIVE, metadata), first, pause)
    };
    loop {
        match unanswered.front() {
            None if !has_more => return Ok(()),
            // The connections of one client are limited, so its idle streams are closed.
            None if route.owner.is_some() => link.close(),
            Some(first) if link.is_closed() => {
                open(&mut link, encode(first), PAUSE_STEP * failures.saturating_sub(1));
                sent = 1;
            }
            _ => {}
        }
        let next_request = async {
            responses.ready().await?;
            requests.next().await
        };
        let may_hedge = sent > 0 && !link.is_opening();
        let response = tokio::select! {
            biased;
            event = link.next(sent < unanswered.len()) => match event {
                Event::Writable => {
                    link.send(encode(&unanswered[sent]));
                    if sent == 0 {
                        waiting_since = Instant::now();
                    }
                    sent += 1;
                    continue;
                }
                Event::Response(_) if sent == 0 => {
                    link.close();
                    continue;
                }
                Event::Response(response) => response,
                Event::Replaced(response) => {
                    sent = 1;
                    response
                }
                Event::Failed(failure) | Event::NotReplaced(failure) => {
                    if !is_transient(&failure) || failure.message() == NO_LEADER || failures == FAILURES_MAX {
                        return Err(failure);
                    }
                    link.close();
                    failures += 1;
                    continue;
                }
            },
            request = next_request, if has_more && unanswered.len() < UNANSWERED_MAX => {
                match request? {
                    Some(request) => unanswered.push_back(decode(request)?),
                    None => has_more = false,
                }
                continue;
            }
            () = sleep_until(waiting_since + HEDGE_DELAY), if may_hedge => {
                open(&mut link, encode(&unanswered[0]), Duration::ZERO);
                continue;
            }
        };
        unanswered.pop_front();
        (sent, failures, waiting_since) = (sent - 1, 0, Instant::now());
        responses.send(response)?;
    }
}
