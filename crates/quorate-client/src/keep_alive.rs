//! Keeping a lease alive.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::Stream;
use futures_util::future::BoxFuture;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use proto::methods::path;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::Code;

use crate::Client;
use crate::backoff::back_off;
use crate::call::{Pending, refused_by_learner};
use crate::error::{Error, Result, Status};
use crate::error_kind::LEASE_NOT_FOUND;
use crate::reader::{Reader, Source, Step};
use crate::streams::Bidi;
use crate::transport::HTTP_ERROR;
use crate::watch::is_transient;

/// The first response may take the connect timeout plus this.
const FIRST_RESPONSE_GRACE: Duration = Duration::from_secs(1);
/// An attempt times out after the remaining TTL divided by `ATTEMPTS_PER_TTL`, but not before `ATTEMPT_TIMEOUT_MIN`.
/// This leaves time to try another member.
const ATTEMPTS_PER_TTL: u32 = 3;
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_millis(500);

impl Client {
    /// Renews a lease once. An unknown lease is an error. This call is a stream, so the client's timeout does not apply.
    pub async fn lease_keep_alive_once(&self, id: i64) -> Result<LeaseKeepAliveResponse> {
        let mut failures = 0;
        let mut refreshes = self.refreshes();
        loop {
            match self.renew(id).await {
                Ok(response) if response.ttl <= 0 => return Err(lease_not_found()),
                Err(error) if is_transient(&error) && failures < crate::call::ATTEMPTS_MAX => {
                    failures += 1;
                    back_off(failures - 1).await;
                }
                Err(error) if refreshes.should_retry(&error).await => {}
                result => return result,
            }
        }
    }

    /// Keeps a lease alive for as long as the result is read. A [session](Client::session) does that in the background.
    pub fn lease_keep_alive(&self, id: i64) -> KeepAlive {
        KeepAlive { reader: Reader::new(Renewer::new(self, id, None)) }
    }

    async fn renew(&self, id: i64) -> Result<LeaseKeepAliveResponse> {
        let first = LeaseKeepAliveRequest { id };
        let mut stream = self.bidi(path::LEASE_KEEP_ALIVE, first, &mut None).await?;
        stream.receive().await?.ok_or_else(ended_early)
    }
}

type Renewals = Bidi<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;

/// Renews one lease at intervals of a third of its TTL.
///
/// As a [stream](crate#streams), it yields the response to each renewal. It always ends with an error, which is
/// [`LeaseNotFound`](crate::ErrorKind::LeaseNotFound) if the lease has expired or was revoked, and
/// [`Timeout`](crate::ErrorKind::Timeout) if it could not be renewed within its TTL. A poll that is abandoned still
/// leads to one renewal, unless the stream is dropped.
#[derive(Debug)]
pub struct KeepAlive {
    reader: Reader<Renewer>,
}

impl KeepAlive {
    /// Waits until the next renewal is due, and renews. Returns `None` if the lease has expired, was revoked, or could
    /// not be renewed within its TTL.
    ///
    /// Fails on errors that cannot be retried, and with the last HTTP error if no renewal has ever succeeded.
    pub async fn recv(&mut self) -> Result<Option<LeaseKeepAliveResponse>> {
        self.reader.recv().await
    }
}

impl Stream for KeepAlive {
    type Item = Result<LeaseKeepAliveResponse>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.reader.poll_next(context)
    }
}

#[derive(Debug)]
pub(crate) struct Renewer {
    client: Client,
    id: i64,
    stream: Option<Renewals>,
    /// When the next renewal is due.
    send_at: Instant,
    /// When the last successful renewal was sent.
    sent_at: Instant,
    /// When the lease counts as lost unless a response arrives. `None` before the first renewal.
    expires_at: Option<Instant>,
    /// Consecutive stream failures.
    failures: usize,
    /// Whether any renewal has succeeded.
    is_renewed: bool,
    /// Whether a member has reported that the lease does not exist.
    is_unknown: bool,
}

impl Source for Renewer {
    type Item = LeaseKeepAliveResponse;

    fn step(&mut self) -> BoxFuture<'_, Step<LeaseKeepAliveResponse>> {
        Box::pin(self.renew_when_due())
    }

    fn end_error(&self) -> Option<Error> {
        Some(if self.is_unknown { lease_not_found() } else { Error::timed_out(self.client.troubles()) })
    }
}

impl Renewer {
    /// The first renewal may take the `ttl` of the lease, if that is known.
    pub(crate) fn new(client: &Client, id: i64, ttl: Option<Duration>) -> Renewer {
        Renewer {
            client: client.clone(),
            id,
            stream: None,
            send_at: Instant::now(),
            sent_at: Instant::now(),
            expires_at: ttl.map(|ttl| Instant::now() + ttl),
            failures: 0,
            is_renewed: false,
            is_unknown: false,
        }
    }

    async fn renew_when_due(&mut self) -> Step<LeaseKeepAliveResponse> {
        sleep_until(self.send_at).await;
        let first_timeout = self.client.config().connect_timeout + FIRST_RESPONSE_GRACE;
        let expires_at = *self.expires_at.get_or_insert_with(|| Instant::now() + first_timeout);
        let mut refreshes = self.client.refreshes();
        let mut http_error = None;
        loop {
            let now = Instant::now();
            let left = expires_at.saturating_duration_since(now);
            if left.is_zero() {
                return http_error.filter(|_| !self.is_renewed).map_or(Ok(None), Err);
            }
            let deadline = expires_at.min(now + (left / ATTEMPTS_PER_TTL).max(ATTEMPT_TIMEOUT_MIN));
            let mut pending = None;
            let result = match timeout_at(deadline, renew(&self.client, &mut self.stream, self.id, &mut pending)).await
            {
                Err(_) => {
                    match (self.stream.take(), pending) {
                        (Some(stream), _) => stream.timed_out(),
                        (None, Some(connection)) => connection.timed_out(),
                        (None, None) => {}
                    }
                    continue;
                }
                Ok(result) => result,
            };
            match result {
                Ok(response) if response.ttl <= 0 => {
                    self.is_unknown = true;
                    return Ok(None);
                }
                Ok(response) => {
                    (self.failures, self.is_renewed, self.sent_at) = (0, true, now);
                    let left = Duration::from_secs(response.ttl.unsigned_abs());
                    self.send_at = Instant::now() + left / 3;
                    self.expires_at = Some(Instant::now() + left);
                    return Ok(Some(response));
                }
                Err(error) if refreshes.should_retry(&error).await => self.stream = None,
                Err(error) if self.may_recover(&error) => {
                    http_error = Some(error).filter(is_http_error).or(http_error);
                    self.stream = None;
                    self.failures += 1;
                    back_off(self.failures - 1).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    pub(crate) fn sent_at(&self) -> Instant {
        self.sent_at
    }

    /// etcd's client repeats a renewal after any error. Here, a member's lasting refusal is reported.
    fn may_recover(&self, error: &Error) -> bool {
        let Error::Status(status) = error else { return false };
        match status.code {
            _ if is_http_error(error) => true,
            Code::Cancelled | Code::DeadlineExceeded | Code::ResourceExhausted => true,
            Code::Unknown => !status.is_known(),
            _ => is_transient(error) || (refused_by_learner(error) && self.client.endpoints().len() > 1),
        }
    }
}

fn is_http_error(error: &Error) -> bool {
    matches!(error, Error::Status(status) if status.message.starts_with(HTTP_ERROR))
}

/// Sends one renewal, opening a stream if there is none.
async fn renew<'a>(
    client: &'a Client,
    open: &mut Option<Renewals>,
    id: i64,
    pending: &mut Pending<'a>,
) -> Result<LeaseKeepAliveResponse> {
    let request = LeaseKeepAliveRequest { id };
    let stream = match open {
        Some(stream) => {
            stream.send(request).await;
            stream
        }
        none => none.insert(client.bidi(path::LEASE_KEEP_ALIVE, request, pending).await?),
    };
    stream.receive().await?.ok_or_else(ended_early)
}

fn lease_not_found() -> Error {
    Error::Status(Status::new(Code::NotFound, LEASE_NOT_FOUND))
}

/// The error for a stream that the server closed without a response.
fn ended_early() -> Error {
    Error::Status(Status::new(Code::Unavailable, "the lease stream ended early"))
}
