//! Sends the calls of one connection to other members during an [outage](Handle::outage).
//!
//! A call is refused here before it has any effect, in the form after which its client repeats it at the next endpoint
//! (`docs/decisions/020-members-that-cannot-serve.md`). No other code may use these forms.

use super::answer::{decode, decode_txn, status_of};
use crate::client::Client;
use bytes::Bytes;
use grpc::{Code, Metadata, Status};
use node::access::{Access, Freshness};
use node::{Handle, Unavailable};
use proto::etcdserverpb::{MemberListRequest, RangeRequest};
use proto::methods::path;
use proto::quoratepb::{SurveyRequest, UsageRequest};
use proto::status::NO_CONNECTION;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use store::check;
use tokio::time::{Instant, timeout};

/// How long a repeated call waits for the end of the outage. The 100 attempts of etcd's client then last 12 seconds.
const PAUSE: Duration = Duration::from_millis(100);
/// etcd's client waits 25 ms ± 10% between two attempts at its only endpoint.
const GAP_MIN: Duration = Duration::from_millis(20);
const GAP_MAX: Duration = Duration::from_millis(100);
/// A client that repeats one call for this long has no other endpoint that serves it.
const REPEATED_AFTER: Duration = Duration::from_millis(200);
/// The deadlines of the attempts of one call differ by the jitter of the network.
const DEADLINE_JITTER: Duration = Duration::from_millis(15);

/// The latest refusals of a connection.
#[derive(Default)]
pub(super) struct Failover {
    unary: Mutex<Option<Attempts>>,
    stream: Mutex<Option<Instant>>,
}

/// Consecutive attempts with the same request and deadline.
#[derive(Clone, Copy)]
struct Attempts {
    hash: u64,
    deadline: Option<Instant>,
    first: Instant,
    last: Instant,
}

impl Attempts {
    fn continues_with(&self, next: &Attempts) -> bool {
        let has_same_deadline = match (self.deadline, next.deadline) {
            (Some(one), Some(other)) => one.max(other) - one.min(other) < DEADLINE_JITTER,
            (one, other) => one == other,
        };
        self.hash == next.hash && has_same_deadline && next.first - self.last < GAP_MAX
    }
}

impl Failover {
    /// Refuses a call unless this member can serve it. `message` is `None` for a stream.
    pub(super) async fn check(
        &self,
        access: Access<'_>,
        client: &Client,
        path: &str,
        metadata: &Metadata,
        message: Option<&Bytes>,
    ) -> Result<(), Status> {
        let handle = access.handle;
        let Some(outage) = handle.outage().filter(|&outage| !is_served(access, outage, path, message)) else {
            return Ok(());
        };
        let status = status_of(&outage.into());
        if client.is_console {
            // It reads the history of a key with a watch.
            return if matches!(path, path::AUTHENTICATE | path::WATCH) { Ok(()) } else { Err(status) };
        }
        if client.uses_gateway {
            return handle.outage_after_start().await.map_or(Ok(()), |_| Err(status));
        }
        let Some(message) = message else {
            // The client of etcd 3.5 reopens a watch without a pause.
            if lock(&self.stream).is_some_and(|last| last.elapsed() < GAP_MAX) {
                pause(handle).await;
            }
            *lock(&self.stream) = Some(Instant::now());
            return Err(status.unprocessed());
        };
        let (now, hash) = (Instant::now(), BuildHasherDefault::<DefaultHasher>::new().hash_one((path, message)));
        let new = Attempts { hash, deadline: metadata.deadline, first: now, last: now };
        let attempts = lock(&self.unary).filter(|earlier| earlier.continues_with(&new)).unwrap_or(new);
        if now - attempts.first >= REPEATED_AFTER {
            // The token will be valid only here, so a client with other endpoints must not get it.
            if path == path::AUTHENTICATE {
                return Ok(());
            }
            if metadata.deadline.is_some() && now - attempts.last >= GAP_MIN {
                pause(handle).await;
            }
        }
        *lock(&self.unary) = Some(Attempts { last: Instant::now(), ..attempts });
        // Only etcd's Go client and the crate `client` send their version.
        Err(match metadata.client_api_version {
            None => status.unprocessed(),
            Some(_) if path == path::RANGE => status,
            Some(_) => Status::new(Code::Unavailable, NO_CONNECTION),
        })
    }
}

/// Whether the stream at `path` is silent while this member applies no entries.
pub(super) fn awaits_events(path: &str) -> bool {
    matches!(path, path::WATCH | path::ELECTION_OBSERVE)
}

fn is_served(access: Access<'_>, outage: Unavailable, path: &str, message: Option<&Bytes>) -> bool {
    let message = || message.cloned().unwrap_or_default();
    match path {
        // The other calls have their own errors for a full disk.
        _ if outage == Unavailable::DiskFull => !awaits_events(path),
        path::HEALTH_CHECK | path::HEALTH_LIST | path::HEALTH_WATCH => true,
        path::REFLECTION | path::REFLECTION_V1ALPHA => true,
        path::SURVEY if decode(message()).is_ok_and(|survey: SurveyRequest| !survey.name.is_empty()) => true,
        _ if access.is_login_unapplied() => false,
        path::STATUS | path::SURVEY | path::ACTIVITY | path::HASH | path::HASH_KV | path::SNAPSHOT => true,
        path::DEFRAGMENT | path::MOVE_LEADER | path::LEASE_LEASES => true,
        // These are forwarded to the leader, but their permission check needs current users.
        path::LEASE_KEEP_ALIVE | path::LEASE_TIME_TO_LIVE => {
            outage == Unavailable::Stalled && access.is_unrestricted(Freshness::Confirmed)
        }
        path::RANGE => decode(message()).is_ok_and(|range: RangeRequest| range.serializable),
        path::USAGE => decode(message()).is_ok_and(|usage: UsageRequest| usage.serializable),
        path::MEMBER_LIST => decode(message()).is_ok_and(|list: MemberListRequest| !list.linearizable),
        // The gRPC proxy asks for the current revision with a txn that executes nothing.
        path::TXN => decode_txn(message())
            .is_ok_and(|txn| !txn.success.is_empty() && check::is_read_only(&txn) && check::is_serializable(&txn)),
        _ => false,
    }
}

async fn pause(handle: &Handle) {
    let _ = timeout(PAUSE, handle.until_outage(false)).await;
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_request_with_the_same_deadline_is_a_repetition() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let call = |hash, ms, deadline| Attempts { hash, deadline: Some(at(deadline)), first: at(ms), last: at(ms) };
        let first = call(1, 0, 5000);
        assert!(first.continues_with(&call(1, 25, 4999)));
        assert!(!first.continues_with(&call(2, 25, 5000)));
        assert!(!first.continues_with(&call(1, 25, 5025)));
        assert!(!first.continues_with(&call(1, 500, 5000)));
    }
}
