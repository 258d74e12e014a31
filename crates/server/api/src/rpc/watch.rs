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
use super::watch_long;
use super::watch_wire::encode;
use bytes::Bytes;
use futures_util::FutureExt;
use grpc::{Agent, Status};
use member::hub::Response;
use node::access::{Access, Credentials};
use node::{Error, Handle, Unavailable, View, WatchStream, metrics};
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
    Response(Option<Response>),
}

/// The user of a stream with a token, and the password that this member knew when the stream began.
struct Login {
    user: String,
    password_hash: Option<Bytes>,
    /// Whether the token is local, so that the cluster may have had another password by then.
    is_local: bool,
}

impl Login {
    /// Call this before the first request is checked. A change of the password in between then refuses a local token.
    async fn of(access: Access<'_>) -> Option<Login> {
        let Credentials::Token(_) = access.credentials else { return None };
        let user = Box::pin(access.user()).await;
        let password_hash = access.handle.with_auth(|auth| auth.password_hash(&user)).ok().flatten();
        Some(Login { user, password_hash, is_local: access.has_local_token() })
    }

    fn is_current(&self, view: &View) -> bool {
        view.auth().password_hash(&self.user).ok().flatten() == self.password_hash
    }
}

pub(super) async fn watch(mut inbound: Guarded<'_, WatchRequest>, outbound: Responses<'_>) -> Result<(), Status> {
    let access = inbound.access();
    let handle = access.handle;
    // A token suggests that this member lags. A watch without a user would be cancelled when it catches up.
    if matches!(access.credentials, Credentials::Token(_)) && !handle.is_auth_enabled() {
        Box::pin(access.catch_up()).await;
    }
    let login = Login::of(access).await;
    let local_login = login.as_ref().filter(|login| login.is_local);
    let mut watching = if inbound.allows_batches() { handle.batched_watch() } else { handle.watch() };
    // A client that has closed its sending side still receives events.
    let mut is_inbound_open = true;
    let mut is_writable = false;
    let mut requests = 0;
    // Only a client without another endpoint gets a local token.
    let may_move = inbound.retries() && local_login.is_none();
    let mut sent_away = pin!(until_sent_away(handle, path::WATCH));
    loop {
        let step = tokio::select! {
            // Backpressure for a client that does not read its responses.
            request = inbound.next(), if is_inbound_open && watching.waiting() < QUEUED_RESPONSES_MAX => Step::Request(request?),
            ready = outbound.ready(), if !is_writable => { ready?; Step::Writable }
            response = watching.next(), if is_writable => Step::Response(response),
            status = &mut sent_away, if may_move => Step::SentAway(status),
        };
        match step {
            Step::Request(None) => is_inbound_open = false,
            Step::Request(Some(request)) => {
                submit(&watching, request).await?;
                requests = (requests + 1) % QUEUED_REQUESTS_MAX;
                if requests == 0 {
                    watching.flush().await;
                }
            }
            Step::SentAway(status) => {
                // A client logs in again to resume. That fails with an old password, and waits if the majority is lost.
                // A compaction could then pass the closed watch. One that requires a leader ends with etcd too.
                let may_wait = handle.outage().is_none() && !inbound.requires_leader();
                let can_log_in = login.as_ref().is_none_or(|login| !may_wait && login.is_current(&handle.view()));
                let is_resumable = watching.is_resumable(inbound.agent() != Agent::Quorate);
                // Without an answer, Hub waits for the disk, and the stream gets nothing more here.
                if can_log_in && timeout(handle.settings().election_timeout, is_resumable).await != Ok(false) {
                    return Err(status);
                }
                sent_away.set(until_sent_away(handle, path::WATCH));
            }
            Step::Writable => is_writable = true,
            Step::Response(Some(first)) => {
                is_writable = false;
                send_batch(access, local_login, &mut watching, &outbound, first).await?;
            }
            Step::Response(None) => return Err(status_of(&Unavailable::Stopped.into())),
        }
    }
}

/// Sends `first`, and the responses that have arrived with it while flow control allows.
async fn send_batch(
    Access { handle, flow, .. }: Access<'_>,
    local_login: Option<&Login>,
    watching: &mut WatchStream,
    outbound: &Responses<'_>,
    first: Response,
) -> Result<(), Status> {
    let (mut started, mut next) = (Instant::now(), Some(first));
    while let Some(mut response) = next {
        // The password may have been changed before the login. Nothing that followed the change may reach this client.
        if local_login.is_some_and(|login| !login.is_current(&handle.view_of_event(response.revision))) {
            return Err(refused(Refusal::InvalidAuthToken));
        }
        if let Some(events) = response.long.take() {
            return Box::pin(watch_long::send(handle, flow, &watching.views, outbound, response, *events)).await;
        }
        if response.canceled && !response.created {
            audit_revocation(handle, &response);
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
fn audit_revocation(handle: &Handle, cancellation: &Response) {
    let denied = Refusal::PermissionDenied.message();
    if let Some(entry) = audited::current(handle).filter(|_| cancellation.cancel_reason.ends_with(denied)) {
        audited::refused(&entry, Operation::Authenticated, denied);
    }
}

/// Passes a request to Hub. A refused watch does not end the stream.
async fn submit(watching: &WatchStream, request: Unchecked<'_, WatchRequest>) -> Result<(), Status> {
    match request.check().await {
        Ok((permit, request)) => match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                traced::watch(permit.handle(), &create);
                watching.create(permit.lasting_caller(), create);
            }
            Some(RequestUnion::CancelRequest(cancel)) => watching.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => watching.progress(),
            // etcd ignores unknown requests.
            None => {}
        },
        Err(Error::Refused(refusal)) => watching.refuse(refusal),
        Err(error) => return Err(status_of(&error)),
    }
    Ok(())
}
