//! `etcdserverpb.Watch`: one stream, many watchers.
//!
//! Hub decides the responses and their order. This module encodes them one at a time, when flow control allows it. Hub
//! gets no credit for unread responses, so the watchers of a slow client fall behind there. While too many responses
//! are queued, the client's next request is not read.

use super::answer::{refused, status_of};
use super::audited;
use super::failover::until_sent_away;
use super::gate::{Guarded, Unchecked};
use super::streams::Responses;
use super::traced;
use super::watch_login::{Login, until_caught_up};
use super::watch_long;
use super::watch_wire::encode;
use crate::reads::{Reads, Subscription};
use futures_util::FutureExt;
use grpc::{Agent, Status};
use member::hub::Response;
use node::access::{Access, Credentials};
use node::{Error, Handle, Unavailable, WatchStream, metrics};
use proto::etcdserverpb::WatchRequest;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::methods::path;
use std::pin::pin;
use std::time::Instant;
use store::Refusal;
use store::auth::Operation;
use tokio::time::timeout;

/// Reading requests pauses while this many responses are queued.
const QUEUED_RESPONSES_MAX: usize = 64;
/// At most this many requests of a stream wait for Hub.
const QUEUED_REQUESTS_MAX: usize = 64;

enum Step<'a> {
    Request(Option<Unchecked<'a, WatchRequest>>),
    Writable,
    SentAway(Status),
    CaughtUp,
    Read,
    Response(Option<Response>),
}

/// What a stream needs to become [eager](member::hub::Hub::eager_progress).
struct Eager<'a> {
    /// The reads of its connection. `None` if it is never eager.
    reads: Option<&'a Reads>,
    subscription: Subscription,
}

pub(super) async fn watch(mut inbound: Guarded<'_, WatchRequest>, outbound: Responses<'_>) -> Result<(), Status> {
    let access = inbound.access();
    let handle = access.handle;
    // A token suggests that this member lags. A watch without a user would be cancelled when it catches up.
    if matches!(access.credentials, Credentials::Token(_)) && !handle.is_auth_enabled() {
        Box::pin(access.catch_up()).await;
    }
    let mut watching =
        if inbound.allows_batches() { handle.batched_watch(access.flow) } else { handle.watch(access.flow) };
    // A client that has closed its sending side still receives events.
    let mut is_inbound_open = true;
    let mut is_writable = false;
    let mut requests = 0;
    let mut login: Option<Login> = None;
    let (may_move, mut sent_away) = (inbound.retries(), pin!(until_sent_away(handle, path::WATCH)));
    let mut caught_up = pin!(async { Box::pin(until_caught_up(handle)).await });
    // Our own client asks whenever it needs to. The gRPC proxy uses it, and counts the answers.
    let may_be_eager = handle.settings().watch_eager_progress && inbound.agent() != Agent::Quorate;
    let mut eager = Eager { reads: may_be_eager.then(|| inbound.reads()), subscription: Subscription::default() };
    loop {
        // Its client has found no other endpoint, so such a stream is not sent away either.
        let unconfirmed = login.as_ref().filter(|login| !login.is_confirmed);
        let step = tokio::select! {
            // Backpressure for a client that does not read its responses.
            request = inbound.next(), if is_inbound_open && watching.waiting() < QUEUED_RESPONSES_MAX => Step::Request(request?),
            ready = outbound.ready(), if !is_writable => { ready?; Step::Writable }
            response = watching.next(), if is_writable => Step::Response(response),
            status = &mut sent_away, if may_move && unconfirmed.is_none() => Step::SentAway(status),
            () = &mut caught_up, if unconfirmed.is_some() => Step::CaughtUp,
            () = eager.subscription.next(), if eager.subscription.is_active() => Step::Read,
        };
        match step {
            Step::Request(None) => is_inbound_open = false,
            Step::Request(Some(request)) => {
                submit(&watching, access, request, &mut login, &mut eager).await?;
                requests = (requests + 1) % QUEUED_REQUESTS_MAX;
                if requests == 0 {
                    watching.flush().await;
                }
            }
            Step::SentAway(status) => {
                // A client logs in again to resume. That waits if the majority is lost, and a compaction could then pass
                // the closed watch. One that requires a leader ends with etcd too.
                let may_wait = handle.outage().is_none() && !inbound.requires_leader();
                let can_log_in = login.is_none() || !may_wait;
                let is_resumable = watching.is_resumable(inbound.agent() != Agent::Quorate);
                // Without an answer, Hub waits for the disk, and the stream gets nothing more here.
                if can_log_in && timeout(handle.settings().election_timeout, is_resumable).await != Ok(false) {
                    return Err(status);
                }
                sent_away.set(until_sent_away(handle, path::WATCH));
            }
            Step::CaughtUp => match &mut login {
                Some(login) if login.is_current(&handle.view()) => login.is_confirmed = true,
                _ => return Err(refused(Refusal::InvalidAuthToken)),
            },
            Step::Read => watching.notify_if_eager(),
            Step::Writable => is_writable = true,
            Step::Response(Some(first)) => {
                is_writable = false;
                send_batch(access, login.as_ref(), &mut watching, &outbound, first).await?;
            }
            Step::Response(None) => return Err(status_of(&Unavailable::Stopped.into())),
        }
    }
}

/// Sends `first`, and the responses that have arrived with it while flow control allows.
async fn send_batch(
    Access { handle, flow, .. }: Access<'_>,
    login: Option<&Login>,
    watching: &mut WatchStream,
    outbound: &Responses<'_>,
    first: Response,
) -> Result<(), Status> {
    let (mut started, mut next) = (Instant::now(), Some(first));
    while let Some(mut response) = next {
        if let Some(login) = login.filter(|login| !login.is_confirmed || !response.canceled)
            && !login.is_current(&handle.view_of_event(response.revision))
        {
            return Err(login.ending());
        }
        if let Some(events) = response.long.take() {
            return Box::pin(watch_long::send(handle, flow, &watching.views, outbound, response, *events)).await;
        }
        // Hub gives a reason for cancelling a running watch only if that has lost its permission.
        if response.canceled && !response.created && !response.cancel_reason.is_empty() {
            audit_revocation(handle);
        }
        outbound.send(encode(&handle.header(response.revision), &response))?;
        let ended = Instant::now();
        metrics::watch_response_sent(ended - started, &response);
        started = ended;
        next = outbound.ready().now_or_never().transpose()?.and_then(|()| watching.next_received());
    }
    Ok(())
}

/// Records a watch that has lost its permission.
fn audit_revocation(handle: &Handle) {
    if let Some(entry) = audited::current(handle) {
        audited::refused(&entry, Operation::Authenticated, Refusal::PermissionDenied.message());
    }
}

/// Passes a request to Hub. A refused watch does not end the stream.
async fn submit(
    watching: &WatchStream,
    access: Access<'_>,
    request: Unchecked<'_, WatchRequest>,
    login: &mut Option<Login>,
    eager: &mut Eager<'_>,
) -> Result<(), Status> {
    let substitute = login.as_ref().and_then(|login| login.substitute(access.handle));
    let (caller, request) = match request.check_as(substitute.unwrap_or(access.credentials)).await {
        Ok((permit, request)) => (permit.lasting_caller(), request),
        Err(error) => return refuse(watching, error),
    };
    match request.request_union {
        Some(RequestUnion::CreateRequest(create)) => {
            // The check may have caught up with a new password, and with permissions that the old one never had.
            if substitute.is_some() && login.as_ref().is_some_and(|login| !login.is_current(&access.handle.view())) {
                return refuse(watching, Refusal::InvalidAuthToken.into());
            }
            if login.is_none() && !caller.user.is_empty() {
                match Box::pin(Login::of(access)).await {
                    Ok(first) => *login = first,
                    Err(error) => return refuse(watching, error),
                }
            }
            traced::watch(access.handle, &create);
            watching.create(caller, create);
        }
        Some(RequestUnion::CancelRequest(cancel)) => watching.cancel(cancel.watch_id),
        Some(RequestUnion::ProgressRequest(_)) => match eager.reads {
            Some(reads) => {
                eager.subscription = reads.subscribe();
                watching.eager_progress();
            }
            None => watching.progress(),
        },
        // etcd ignores unknown requests.
        None => {}
    }
    Ok(())
}

fn refuse(watching: &WatchStream, error: Error) -> Result<(), Status> {
    let Error::Refused(refusal) = error else { return Err(status_of(&error)) };
    watching.refuse(refusal);
    Ok(())
}
