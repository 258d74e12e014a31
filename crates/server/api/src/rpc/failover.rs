//! Sends the calls of one connection to other members during an [outage](Handle::outage).
//!
//! A call is refused here before it has any effect, in the form after which its client repeats it at the next endpoint
//! (`docs/decisions/020-members-that-cannot-serve.md`). No other code may use these forms.

use super::answer::{decode, decode_txn, status_of};
use super::gate::Pending;
use crate::client::Client;
use bytes::Bytes;
use grpc::{Code, Metadata, Status};
use node::access::{Access, Freshness};
use node::{Handle, Unavailable};
use proto::etcdserverpb::{MemberListRequest, RangeRequest};
use proto::methods::path;
use proto::quoratepb::{SurveyRequest, UsageRequest};
use proto::status::NO_CONNECTION;
use std::collections::VecDeque;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use store::check;
use tokio::time::{Instant, timeout};

/// How long a repeated call waits for the end of the outage. The pause grows, so that the 100 attempts of etcd's client
/// last a minute.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// etcd's client waits 25 ms ± 10% between two attempts at its only endpoint.
const GAP_MIN: Duration = Duration::from_millis(20);
const GAP_MAX: Duration = Duration::from_millis(100);
/// A deadline also identifies a call, so its attempts may be further apart, as on a slow network.
const GAP_WITH_DEADLINE_MAX: Duration = Duration::from_millis(500);
/// A client that repeats one call for this long has no other endpoint that serves it.
const REPEATED_AFTER: Duration = Duration::from_millis(200);
/// The deadlines of the attempts of one call differ by the jitter of the network.
const DEADLINE_JITTER: Duration = Duration::from_millis(15);
/// The calls of a connection whose attempts are tracked.
const CALLS_MAX: usize = 32;
/// After refusals for this long, a client is told to reconnect, so that a load balancer can choose another member. A
/// starting member does not know whether another one serves. It waits as long as gRPC does for a silent port.
const STALLED_RECONNECT: Duration = Duration::from_secs(2);
const STARTING_RECONNECT: Duration = Duration::from_secs(20);

/// The latest refusals of a connection.
#[derive(Default)]
pub(super) struct Failover {
    unary: Mutex<VecDeque<Attempts>>,
    stream: Mutex<Option<Instant>>,
    first: OnceLock<Instant>,
}

/// What a member does with a call during an outage.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Treatment {
    Serve,
    /// Another member would give a better answer. The call is served once it has been repeated for this long.
    AsLastResort(Duration),
    Refuse,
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
        let (has_same_deadline, gap_max) = match (self.deadline, next.deadline) {
            (Some(one), Some(other)) => (one.max(other) - one.min(other) < DEADLINE_JITTER, GAP_WITH_DEADLINE_MAX),
            (one, other) => (one == other, GAP_MAX),
        };
        self.hash == next.hash && has_same_deadline && next.first - self.last < gap_max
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
        let Some(outage) = handle.outage() else { return Ok(()) };
        // Only etcd's Go client and the crate `client` send their version. Others repeat a call at most once.
        let repeats = metadata.client_api_version.is_some() && message.is_some() && !client.uses_gateway;
        let treatment = match is_served(access, outage, path, message) {
            // The token will be valid only here.
            false if path == path::AUTHENTICATE => Treatment::AsLastResort(REPEATED_AFTER),
            false => Treatment::Refuse,
            true if !repeats || outage == Unavailable::DiskFull => Treatment::Serve,
            true if access.has_unknown_local_token().await => Treatment::AsLastResort(REPEATED_AFTER),
            // Keys and permissions may be very old.
            true if matches!(path, path::RANGE | path::TXN) => Treatment::AsLastResort(GAP_MIN),
            true => Treatment::Serve,
        };
        if treatment == Treatment::Serve {
            return Ok(());
        }
        let status = status_of(&outage.into());
        if client.is_console {
            // It reads the history of a key with a watch.
            return if matches!(path, path::AUTHENTICATE | path::WATCH) { Ok(()) } else { Err(status) };
        }
        if client.uses_gateway {
            return handle.outage_after_start().await.map_or(Ok(()), |_| Err(status));
        }
        let patience = if outage == Unavailable::Starting { STARTING_RECONNECT } else { STALLED_RECONNECT };
        let reconnects = treatment == Treatment::Refuse && self.first.get_or_init(Instant::now).elapsed() >= patience;
        let Some(message) = message else {
            // The client of etcd 3.5 reopens a watch without a pause.
            if lock(&self.stream).is_some_and(|last| last.elapsed() < GAP_MAX) && recovers(handle, PAUSE_MIN).await {
                return Ok(());
            }
            *lock(&self.stream) = Some(Instant::now());
            return Err(status.unprocessed().draining_if(reconnects));
        };
        let (now, hash) = (Instant::now(), BuildHasherDefault::<DefaultHasher>::new().hash_one((path, message)));
        let attempts = self.take(Attempts { hash, deadline: metadata.deadline, first: now, last: now });
        let (age, gap) = (now - attempts.first, now - attempts.last);
        // A client with other endpoints may poll one range without a deadline. It must not be delayed.
        let is_repeated = age >= REPEATED_AFTER
            && (GAP_MIN..GAP_MAX).contains(&gap)
            && (metadata.deadline.is_some() || path != path::RANGE);
        if matches!(treatment, Treatment::AsLastResort(after) if age >= after)
            || (is_repeated && recovers(handle, (age / 4).clamp(PAUSE_MIN, PAUSE_MAX)).await)
        {
            return Ok(());
        }
        let mut calls = lock(&self.unary);
        calls.push_front(Attempts { last: Instant::now(), ..attempts });
        calls.truncate(CALLS_MAX);
        let status = match repeats {
            false => status.unprocessed(),
            true if path == path::RANGE => status,
            true => Status::new(Code::Unavailable, NO_CONNECTION),
        };
        Err(status.draining_if(reconnects))
    }

    /// Removes and returns the earlier attempts of a call, or returns `new` if there are none.
    fn take(&self, new: Attempts) -> Attempts {
        let mut calls = lock(&self.unary);
        calls.iter().position(|earlier| earlier.continues_with(&new)).and_then(|at| calls.remove(at)).unwrap_or(new)
    }
}

/// Whether the stream at `path` is silent while this member applies no entries.
pub(super) fn awaits_events(path: &str) -> bool {
    matches!(path, path::WATCH | path::ELECTION_OBSERVE)
}

/// Runs a stream that would outlast its local token. The password may have been changed before the login, so the stream
/// either begins when this member has caught up, or ends before it applies anything new.
pub(super) async fn with_local_token(handle: &Handle, served: Pending<'_, ()>) -> Result<(), Status> {
    let Some(outage) = handle.outage() else {
        handle.linearizable().await.map_err(|error| status_of(&error))?;
        return served.await;
    };
    tokio::select! {
        biased;
        () = handle.until_leader() => Err(status_of(&outage.into())),
        ended = served => ended,
    }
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
        // These are forwarded to the leader. The permission check of the second needs current users.
        path::LEASE_KEEP_ALIVE => outage == Unavailable::Stalled,
        path::LEASE_TIME_TO_LIVE => outage == Unavailable::Stalled && access.is_unrestricted(Freshness::Confirmed),
        path::RANGE => decode(message()).is_ok_and(|range: RangeRequest| range.serializable),
        path::USAGE => decode(message()).is_ok_and(|usage: UsageRequest| usage.serializable),
        path::MEMBER_LIST => decode(message()).is_ok_and(|list: MemberListRequest| !list.linearizable),
        // The gRPC proxy checks permissions with a txn that executes nothing.
        path::TXN => decode_txn(message())
            .is_ok_and(|txn| !txn.success.is_empty() && check::is_read_only(&txn) && check::is_serializable(&txn)),
        _ => false,
    }
}

/// Whether the outage ends within `time`.
async fn recovers(handle: &Handle, time: Duration) -> bool {
    timeout(time, handle.until_outage(false)).await.is_ok()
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
