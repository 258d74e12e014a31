//! The archiver.
//!
//! ```text
//!   member ── watch, reads ──▶ follow ── chunks ──▶ spool ──▶ upload ──▶ Location ◀── upkeep
//!          ── snapshot ──────▶ download ── temporary file ──────┘
//! ```
//!
//! The side of the cluster never waits for the store. If the spool is full, the timeline ends.

mod clock;
mod context;
mod digests;
mod download;
mod endpoint;
mod follow;
mod health;
mod leases;
mod metrics;
mod proofs;
mod recorder;
mod recording;
mod reporter;
mod schedule;
mod spool;
mod upkeep;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use quorate_client::Client;
use socket::backoff::Backoff;
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep};

use self::context::Context;
pub use self::context::{Event, Settings};
use self::follow::End;
pub use self::health::Health;
use self::health::Source;
use self::upkeep::Upkeep;
use self::upload::Job;
use crate::location::{Entry, Indexes};
use crate::name::ROOT;
use crate::{Error, Location, scratch};

/// How long the archiver may take to store its last changes.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after all endpoints have failed, unless the interval is shorter.
const RECONNECT_PAUSE: Duration = Duration::from_millis(500);
/// Each timeline costs a snapshot. While timelines are shorter than this, the pause between them doubles.
const TIMELINE_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Archives the cluster of `client` until `stop` completes. `listener` serves `/metrics` and `/health`.
///
/// # Errors
/// If the location, the temporary directory or the user cannot be used at the start, or if the last changes cannot be
/// stored. All other failures are reported and retried.
pub async fn run(
    client: &Client,
    location: Location,
    settings: Settings,
    listener: Option<TcpListener>,
    report: impl Fn(Event) + Send + Sync + 'static,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    scratch::file(&settings.temp_dir)?;
    let pinned =
        client.endpoints().iter().map(|endpoint| Ok(client.at(endpoint)?.with_require_leader().with_watch_batches()));
    let members =
        pinned.collect::<quorate_client::Result<Vec<_>>>().map_err(|error| Error::Argument(error.to_string()))?;
    let context = Arc::new(Context::new(location, settings, Box::new(report)));
    let mut members = Members { errors: vec![Some(String::new()); members.len()], members, current: 0 };
    let stopped = async {
        stop.await;
        context.stop();
        sleep(STOP_TIMEOUT).await;
    };
    let result = tokio::select! {
        result = Box::pin(timelines(&context, &mut members)) => result,
        () = stopped => match context.has_unstored_changes() {
            true => Err(Error::StopTimeout { location: context.location.to_string() }),
            false => Ok(()),
        },
        never = Box::pin(reporter::to_program(&context)) => never,
        never = Box::pin(reporter::to_cluster(client, &context)) => never,
        never = endpoint::serve(listener, &context) => never,
    };
    if context.metrics.timelines.get() > 0 || result.is_ok() {
        context.report(Event::Stopped { revision: context.metrics.restorable_revision.get() });
    }
    result
}

/// The endpoints, of which one is followed at a time.
struct Members {
    members: Vec<Client>,
    /// The last failure of each. Repetitions are not reported.
    errors: Vec<Option<String>>,
    current: usize,
}

async fn timelines(context: &Arc<Context>, members: &mut Members) -> Result<(), Error> {
    let Some(checked) = context.unless_stopped(check(context)).await else { return Ok(()) };
    checked?;
    context.report(Event::Started);
    // Why the previous timeline has ended. Its last changes are restorable only with the next snapshot.
    let (mut ended_by, mut pause) = (None::<String>, Duration::ZERO);
    loop {
        let (began, (jobs, queue)) = (Instant::now(), unbounded_channel());
        let reason = ended_by.as_deref().unwrap_or("the archiver has started");
        context.reset();
        let mut upkeep = Upkeep::new(context);
        let (ended, is_stored) = tokio::select! {
            both = async { tokio::join!(record(context, members, jobs, reason), upload::all(context, queue)) } => both,
            never = Box::pin(upkeep.repeatedly()) => never,
        };
        upkeep.close().await;
        let reason = match ended? {
            Some(why) => ended_by.insert(why),
            None if !is_stored => return Err(unstored("their snapshot was not complete, or has vanished")),
            None if ended_by.is_some() && context.position().manifest.is_none() => return Err(unstored(reason)),
            None => return Ok(()),
        };
        let backoff = Backoff { min: context.settings.interval.min(RECONNECT_PAUSE), max: TIMELINE_PAUSE_MAX };
        pause = if began.elapsed() < backoff.max { backoff.after(pause) } else { Duration::ZERO };
        if context.unless_stopped(sleep(pause)).await.is_none() {
            return Err(unstored(reason));
        }
    }
}

/// Checks that the location can be used, and that a forgotten flag does not end its encryption.
async fn check(Context { location, settings, .. }: &Context) -> Result<(), Error> {
    if !settings.recipients.is_empty() || settings.may_stop_encrypting {
        return location.check().await;
    }
    let mut has_encrypted = false;
    let mut examine = |entry| has_encrypted |= matches!(entry, Entry::Object(name, _) if name.suffix.is_encrypted);
    location.list(ROOT, Indexes::Used, &mut examine).await?;
    match has_encrypted {
        false => Ok(()),
        true => Err(Error::Argument(format!(
            "{location} has encrypted objects: give --recipient or --recipients-file, or --unencrypted to go on without"
        ))),
    }
}

/// Records one timeline. Returns why it cannot be continued, or `None` if the archiver stops.
async fn record(
    context: &Arc<Context>,
    Members { members, errors, current }: &mut Members,
    jobs: UnboundedSender<Job>,
    reason: &str,
) -> Result<Option<String>, Error> {
    let mut recording = None;
    loop {
        let (client, last_error) = (&members[*current], &mut errors[*current]);
        let endpoint = &client.endpoints()[0];
        let confirmed = &mut || {
            context.recover(Source::Cluster);
            if last_error.take().is_some() {
                context.report(Event::Following { endpoint: endpoint.clone() });
            }
        };
        let member = follow::Member { client, has_others: members.len() > 1, confirmed };
        let end = follow::follow(context, member, &mut recording, &jobs, reason).await;
        let cut = recording.as_mut().map_or(Ok(()), recording::Recording::flush);
        let error = match (end, cut) {
            (End::Stopped(None), Ok(())) => return Ok(None),
            (End::Stopped(Some(last)), _) => return Err(behind(last)),
            (End::Stopped(_), Err(why)) => return Err(unstored(why)),
            (End::Broken(why), _) | (_, Err(why)) => {
                context.report(Event::Ended { reason: why.to_string() });
                return Ok(Some(why.to_string()));
            }
            (End::Refused(error), _)
                if context.metrics.snapshots.get() == 0 && !context.position().is_uploading_snapshot =>
            {
                return Err(Error::Cluster(format!("{error}: the archiver needs a user with the role root")));
            }
            (End::Refused(error) | End::Lost(error), _) => error,
        };
        context.fail(Source::Cluster, &error);
        if last_error.replace(error.clone()).as_ref() != Some(&error) {
            context.report(Event::MemberFailed { endpoint: endpoint.clone(), error });
        }
        *current = (*current + 1) % members.len();
        let pause = context.settings.interval.min(RECONNECT_PAUSE) / members.len() as u32;
        if context.unless_stopped(sleep(pause)).await.is_none() {
            return recording.and_then(|it| it.behind_at()).map_or(Ok(None), |last| Err(behind(last)));
        }
    }
}

fn unstored(why: impl ToString) -> Error {
    Error::Unstored(why.to_string())
}

fn behind(revision: i64) -> Error {
    unstored(format!("the watch had reached only revision {revision}"))
}
