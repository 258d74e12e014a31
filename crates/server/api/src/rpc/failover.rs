//! Sends the calls of one connection to other members while this one [cannot serve](Handle::diversion)
//! (`docs/decisions/020-members-that-cannot-serve.md`).
//!
//! Clients know all members, but keep sending calls to one that is sick, where they wait until they time out. A refusal
//! moves a client to its next endpoint, but only if it tries again. For any other client it turns a wait, which the
//! member might have ended by recovering, into a failure.
//!
//! An attempt is therefore refused only if its client will repeat it, and the last attempt waits as it would with etcd.
//! The library tells how often a client repeats. A call that keeps returning tells that its client has no other
//! endpoint.
//!
//! Invariants:
//!
//! - A call is refused before it has any effect, so that repeating a write is safe. Only a login, which is harmless to
//!   repeat, also uses these forms later.
//! - A gRPC client that will not repeat a call is refused only after it has waited for the end of the outage.
//! - A call that this member serves as well as any other is never refused.

use super::answer::{decode, decode_txn, status_of};
use super::attempts::{Attempts, GAP_MAX, GAP_MIN, Refusals};
use super::gate::Pending;
use crate::client::Client;
use bytes::Bytes;
use grpc::{Agent, Code, Metadata, Status};
use node::access::{Access, Credentials, Freshness};
use node::{Handle, Unavailable};
use proto::etcdserverpb::{MemberListRequest, RangeRequest};
use proto::methods::path;
use proto::quoratepb::{SurveyRequest, UsageRequest};
use proto::status::NO_CONNECTION;
use std::sync::OnceLock;
use std::time::Duration;
use store::check;
use tokio::time::{Instant, sleep, timeout};

/// A client that repeats one call for this long has no other endpoint that serves it.
const REPEATED_AFTER: Duration = Duration::from_millis(200);
/// So many repetitions of a unary call are refused without a pause.
const PROMPT_REPETITIONS: u32 = 12;
/// A new client may need this long to connect to its other endpoints.
const DIAL_TIME: Duration = Duration::from_secs(1);
/// With less time left, a client that backs off may not try again.
const LAST_CHANCE: Duration = Duration::from_millis(300);
/// How long further attempts wait for the end of the outage. The pause grows, so that the 100 attempts of etcd's
/// client last a minute.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// After refusals for this long, a client is told to reconnect, so that a load balancer can choose another member. A
/// starting member does not know whether another one serves. It waits as long as gRPC does for a silent port.
const STALLED_RECONNECT: Duration = Duration::from_secs(2);
const STARTING_RECONNECT: Duration = Duration::from_secs(20);
/// A stream that had no other endpoint looks for one again after this many election timeouts.
const LAST_RESORT_TIMEOUTS: u32 = 5;

/// How often a client repeats a refused call, each time at its next endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retries {
    /// etcd's Go client and `quorate-client`. They also resume watches and renewals.
    Often,
    /// gRPC for Java, after REFUSED_STREAM. The library for C and Python reports that as an error.
    Once,
    Never,
}

impl Retries {
    pub(super) fn of(metadata: &Metadata, client: &Client) -> Retries {
        match metadata.agent {
            // This comes first, because an HTTP client repeats nothing, whatever metadata its request carries.
            _ if client.uses_gateway => Retries::Never,
            _ if metadata.client_api_version.is_some() => Retries::Often,
            // The gRPC proxy passes on the version of its caller, which may have none.
            Agent::Quorate => Retries::Often,
            Agent::Java => Retries::Once,
            Agent::Other => Retries::Never,
        }
    }
}

/// What a member does with a call that no other member takes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Treatment {
    Serve,
    /// Another member would give a better answer. The call is served once it has been repeated for this long.
    AsLastResort(Duration),
    /// It cannot succeed before the outage ends.
    Hold,
}

/// One attempt of a call, at a member that cannot serve because of `outage`.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    access: Access<'a>,
    outage: Unavailable,
    retries: Retries,
    path: &'a str,
    metadata: &'a Metadata,
    /// `None` for a stream.
    message: Option<&'a Bytes>,
    arrived: Instant,
}

enum Verdict {
    /// The outage has ended.
    Recovered,
    /// The client will try no other endpoint.
    LastResort,
    Refuse,
}

/// The refusals of one connection.
pub(super) struct Failover {
    opened: Instant,
    refusals: Refusals,
    first_held: OnceLock<Instant>,
}

impl Failover {
    pub(super) fn new() -> Failover {
        Failover { opened: Instant::now(), refusals: Refusals::default(), first_held: OnceLock::new() }
    }

    /// Refuses a call, or delays it, unless this member can serve it. `message` is `None` for a stream.
    pub(super) async fn check(
        &self,
        access: Access<'_>,
        client: &Client,
        path: &str,
        metadata: &Metadata,
        message: Option<&Bytes>,
    ) -> Result<(), Status> {
        let (handle, retries) = (access.handle, Retries::of(metadata, client));
        let Some(outage) = handle.diversion() else {
            // Another member may have lost the leader earlier, and sent this client here.
            return if retries == Retries::Often { last_resort(handle, path, metadata).await } else { Ok(()) };
        };
        let attempt = Attempt { access, outage, retries, path, metadata, message, arrived: Instant::now() };
        let (treatment, status) = (treatment(attempt).await, status_of(&outage.into()));
        if treatment == Treatment::Serve {
            return Ok(());
        } else if client.is_console {
            // It reads the history of a key with a watch.
            return if matches!(path, path::AUTHENTICATE | path::WATCH) { Ok(()) } else { Err(status) };
        }
        let new = Attempts::new((path, message, metadata.require_leader), metadata.deadline, attempt.arrived);
        // Without a record, each repetition would look like a first attempt, and be refused until the client gives up.
        // A call that cannot be tracked is therefore treated as a last attempt.
        let is_tracked = !self.refusals.is_full();
        let verdict = match retries {
            Retries::Often if is_tracked => self.judge_repeated(attempt, treatment, self.refusals.record(new)).await,
            // The second attempt is the last one of this client, so a request that was just refused must wait below.
            Retries::Once if is_tracked && !self.refusals.contains(new) => {
                self.refusals.record(new);
                // After GOAWAY, the repetition would arrive on a new connection, and look like a first attempt.
                return Err(status.unprocessed());
            }
            _ if treatment == Treatment::Hold => self.hold(attempt, client).await,
            _ => Verdict::LastResort,
        };
        match verdict {
            Verdict::Recovered => Ok(()),
            Verdict::LastResort => last_resort(handle, path, metadata).await,
            Verdict::Refuse if client.uses_gateway => Err(status),
            Verdict::Refuse => Err(self.refusal(attempt, treatment, status)),
        }
    }

    /// Refuses a stream of etcd's client that has the local token of another member, which mistook that client for one
    /// without other endpoints. It would give the stream up after "invalid auth token", but logs in before it reopens one.
    pub(super) async fn check_local_token(&self, access: Access<'_>, metadata: &Metadata) -> Result<(), Status> {
        let Credentials::Token(token) = access.credentials else { return Ok(()) };
        let new = Attempts::new(token, None, Instant::now());
        // A client without a password returns with the same token, and must then learn that it is invalid.
        if metadata.agent == Agent::Quorate || self.refusals.contains(new) || !access.has_unknown_local_token().await {
            return Ok(());
        }
        self.refusals.record(new);
        Err(repeat_call())
    }

    /// Judges an attempt of a client that retries often. It continues the `earlier` ones.
    async fn judge_repeated(&self, attempt: Attempt<'_>, treatment: Treatment, earlier: Attempts) -> Verdict {
        assert!(attempt.retries == Retries::Often, "only a client that retries often is refused repeatedly");
        let (age, gap) = (attempt.arrived - earlier.first, attempt.arrived - earlier.last);
        if matches!(treatment, Treatment::AsLastResort(after) if self.has_no_alternative(attempt, age, after)) {
            self.refusals.admit(earlier);
            return Verdict::LastResort;
        }
        // A client with a short backoff would use up its attempts before one is admitted, and that of etcd 3.5 reopens a
        // watch at once. A few equal calls must not be delayed, though: they may be first attempts.
        let is_hasty = earlier.repetitions > if attempt.message.is_some() { PROMPT_REPETITIONS } else { 0 };
        if recovers(attempt.access.handle, pause(age, gap, is_hasty)).await {
            return Verdict::Recovered;
        }
        // The pause counts as part of this attempt. Otherwise the next one would seem too late to be a repetition.
        self.refusals.extend(earlier);
        Verdict::Refuse
    }

    /// Whether a call that has been repeated for `age` will reach no other member. Usually that is so `after` some time.
    fn has_no_alternative(&self, attempt: Attempt<'_>, age: Duration, after: Duration) -> bool {
        let Attempt { outage, metadata, message, arrived, .. } = attempt;
        let would_wait = outage == Unavailable::Leaderless && message.is_some() && !metadata.require_leader;
        if !would_wait {
            return age >= after;
        }
        // A call that would only wait here loses nothing by a later admission, so its client gets time to dial. It must
        // be admitted before its deadline, though, so that the metrics count its failure.
        let is_due = age >= GAP_MIN && metadata.deadline.is_some_and(|at| at < arrived + LAST_CHANCE);
        is_due || (age >= after && arrived - self.opened >= DIAL_TIME)
    }

    /// Lets a last attempt wait for the end of the outage.
    async fn hold(&self, Attempt { access, path, arrived, .. }: Attempt<'_>, client: &Client) -> Verdict {
        self.first_held.get_or_init(|| arrived);
        // The timeout of an HTTP client often begins anew after the TLS handshake. If it has waited for the port, a
        // second long wait would cost its lease.
        let is_https = client.uses_gateway && client.uses_tls;
        let has_waited = client.accepted_at.is_some_and(|at| access.handle.has_waited_for_port(at.into()));
        let is_urgent = is_https && path == path::LEASE_KEEP_ALIVE && has_waited;
        let settings = access.handle.settings();
        let patience = if is_urgent { settings.election_timeout / 2 } else { settings.request_timeout };
        if recovers(access.handle, patience).await { Verdict::Recovered } else { Verdict::Refuse }
    }

    /// Gives `status` the form after which a gRPC client repeats this call.
    fn refusal(&self, attempt: Attempt<'_>, treatment: Treatment, status: Status) -> Status {
        assert!(treatment != Treatment::Serve, "a call that this member can serve is not refused");
        if attempt.retries != Retries::Often {
            assert!(treatment == Treatment::Hold, "a last attempt is refused only after it was held");
        }
        // After an ordinary Unavailable, etcd's client repeats a range, but fails a write, a txn or a login. A stream
        // needs REFUSED_STREAM: the client logs in before it reopens one, so with two endpoints each new attempt would
        // reach this member again.
        let status = match attempt.retries {
            Retries::Often if attempt.path == path::RANGE => status,
            Retries::Often if attempt.message.is_some() => repeat_call(),
            _ => status.unprocessed(),
        };
        // Behind a load balancer, every repetition uses the same connection. Only a new one can reach another member.
        let patience = if attempt.outage == Unavailable::Stalled { STALLED_RECONNECT } else { STARTING_RECONNECT };
        let held_for = || self.first_held.get_or_init(|| attempt.arrived).elapsed();
        status.draining_if(treatment == Treatment::Hold && held_for() >= patience)
    }
}

/// Whether a call must pass [`Failover::check`].
pub(super) fn applies(handle: &Handle, metadata: &Metadata) -> bool {
    handle.diversion().is_some() || (metadata.require_leader && !handle.has_leader())
}

/// The only status after which etcd's client repeats a write or a login.
pub(super) fn repeat_call() -> Status {
    Status::new(Code::Unavailable, NO_CONNECTION)
}

async fn treatment(Attempt { access, outage, retries, path, metadata, message, .. }: Attempt<'_>) -> Treatment {
    let last_resort = Treatment::AsLastResort(REPEATED_AFTER);
    let (is_served, is_login) = (is_served(access, outage, path, message), path == path::AUTHENTICATE);
    match outage {
        // The majority may be lost. The second attempt of a library would then fail at the next member.
        Unavailable::Leaderless if is_served || retries != Retries::Often => Treatment::Serve,
        // etcd's client logs in before it resumes a watch, and gives the watch up if that fails. One that requires a
        // leader expects just that. While authentication is off, this member can answer alone.
        Unavailable::Leaderless if is_login && !metadata.require_leader && access.handle.is_auth_enabled() => {
            Treatment::Hold
        }
        Unavailable::Leaderless if message.is_some() || matches!(path, path::WATCH | path::LEASE_KEEP_ALIVE) => {
            last_resort
        }
        Unavailable::Leaderless => Treatment::Serve,
        // The token will be valid only here. A client of the gateway would take it to other members.
        _ if !is_served && is_login && retries == Retries::Often => last_resort,
        // Its login was already admitted as a last resort.
        Unavailable::Stalled if path == path::WATCH && access.has_local_token() => {
            if access.has_unknown_local_token().await { Treatment::Hold } else { Treatment::Serve }
        }
        Unavailable::Stalled | Unavailable::DiskFull if awaits_events(path) => {
            // An observer with a local token would end at once, because there is a leader.
            if access.is_login_unapplied() || access.has_local_token() { Treatment::Hold } else { last_resort }
        }
        _ if !is_served => Treatment::Hold,
        // The remaining calls can be answered here. A client that never repeats would get an error instead.
        _ if retries == Retries::Never || message.is_none() || outage == Unavailable::DiskFull => Treatment::Serve,
        _ if access.has_unknown_local_token().await => last_resort,
        // Keys and permissions may be very old. After a restart, etcd would not serve them at all.
        _ if matches!(path, path::RANGE | path::TXN) && outage == Unavailable::Starting => last_resort,
        _ if matches!(path, path::RANGE | path::TXN) => Treatment::AsLastResort(GAP_MIN),
        _ => Treatment::Serve,
    }
}

/// Admits a call that has no other endpoint. If it requires a leader, it may be the return of a stream that was sent
/// away, or the login for that. It then gets the time that the stream would have had here.
async fn last_resort(handle: &Handle, path: &str, metadata: &Metadata) -> Result<(), Status> {
    if metadata.require_leader && matches!(path, path::WATCH | path::LEASE_KEEP_ALIVE | path::AUTHENTICATE) {
        handle.await_election().await;
    }
    Ok(())
}

/// The delay of a refusal, for a call of this `age` whose last attempt was `gap` ago. A first attempt has none, because
/// its client may have another endpoint.
fn pause(age: Duration, gap: Duration, is_hasty: bool) -> Duration {
    match age {
        // The client backs off by itself.
        _ if gap >= GAP_MAX => Duration::ZERO,
        _ if age >= REPEATED_AFTER => (age / 4).clamp(PAUSE_MIN, PAUSE_MAX),
        _ if is_hasty => GAP_MIN,
        _ => Duration::ZERO,
    }
}

/// Whether the client reopens the stream at `path` by itself. `quorate-client` also has raw watch streams.
pub(super) fn is_resumed(path: &str, metadata: &Metadata, client: &Client) -> bool {
    let resumes_watch = path == path::WATCH && (metadata.agent != Agent::Quorate || metadata.resumes_watches);
    Retries::of(metadata, client) == Retries::Often && (resumes_watch || path == path::LEASE_KEEP_ALIVE)
}

/// Resolves with the status that sends the stream at `path` to another member, when it gains from that.
pub(super) async fn until_sent_away(handle: &Handle, path: &str) -> Status {
    // A stalled member still forwards renewals.
    let applies =
        |outage: Option<_>| outage == Some(Unavailable::Leaderless) || (outage.is_some() && awaits_events(path));
    loop {
        // A stream that opens during the outage had no other endpoint. Sent away at once, it would return in a loop.
        if applies(handle.diversion()) {
            sleep(LAST_RESORT_TIMEOUTS * handle.settings().election_timeout).await;
        }
        match handle.until_diversion(applies).await {
            // Only the console and local tokens get this far.
            Some(Unavailable::Starting) | None => {}
            Some(Unavailable::Leaderless) => return status_of(&Unavailable::Leaderless.into()),
            // A load balancer may choose another member for a new connection.
            Some(_) => return status_of(&Unavailable::TimeoutStalled.into()).draining_if(true),
        }
    }
}

/// Whether the stream at `path` is silent while this member applies no entries.
fn awaits_events(path: &str) -> bool {
    matches!(path, path::WATCH | path::ELECTION_OBSERVE)
}

/// Runs an observer that would outlast its local token. The password may have been changed before the login, so the stream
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
        path::TXN => decode_txn(message()).is_ok_and(|txn| {
            (outage == Unavailable::Leaderless || !txn.success.is_empty())
                && check::is_read_only(&txn)
                && check::is_serializable(&txn)
        }),
        _ => false,
    }
}

/// Whether the outage ends within `time`.
async fn recovers(handle: &Handle, time: Duration) -> bool {
    !time.is_zero() && timeout(time, handle.until_diversion(|outage| outage.is_none())).await.is_ok()
}
