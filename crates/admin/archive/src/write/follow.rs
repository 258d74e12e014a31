//! Follows one member: its watch, and the requests that accompany it.
//!
//! A snapshot or a hash counts only once the same watch has reached its revision. Otherwise it could be of a history
//! that a restore has replaced before the next connection.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt, TryFutureExt};
use proto::etcdserverpb::{HashKvResponse, LeaseTimeToLiveRequest, RangeRequest, WatchCreateRequest, WatchResponse};
use proto::quoratepb::{SurveyRequest, SurveyResponse};
use quorate_client::{Client, ErrorKind, Watcher};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout};

use super::clock::Clock;
use super::context::{Context, Event};
use super::download::{Failed, Image, download};
use super::health::Source;
use super::recorder::{Broken, Probe};
use super::recording::Recording;
use super::schedule::{Download, Request};
use super::upload::Job;
use crate::Time;
use crate::messages::{AuthState, KvHash, LeaseTtl};

/// The longest time between linearizable reads. It bounds the uncertainty of a recorded time.
const PROBE_PERIOD_MAX: Duration = Duration::from_secs(1);
/// The time limit of such a read if there are other members to ask.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);
/// A download can delay reads, so this many may fail in a row.
const PROBE_FAILURES_WHILE_DOWNLOADING: u32 = 5;
/// How many intervals pass between requests for the auth revision. Each is an entry in the log.
const AUTH_INTERVALS: u32 = 3;
/// How long a chunk waits for the auth revision.
const AUTH_WAIT: Duration = Duration::from_millis(250);
/// How many intervals pass between requests for the lineage, unless there is an election.
const SURVEY_INTERVALS: u32 = 20;
/// A jump of the system's clock that lasts this long is a correction.
const JUMP_TIME_MAX: Duration = Duration::from_secs(60);
/// How long a watch may be silent while it has revisions to deliver.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const HASH_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long a stop waits for the last changes, TTLs, users and hash.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a member is no longer followed.
pub enum End {
    /// With the last recorded revision, if later ones are known to exist.
    Stopped(Option<i64>),
    /// Another member, or a new connection, may continue the timeline.
    Lost(String),
    /// The user lacks a permission, or cannot log in.
    Refused(String),
    Broken(Broken),
}

impl From<quorate_client::Error> for End {
    fn from(error: quorate_client::Error) -> End {
        match (&error, error.kind()) {
            (quorate_client::Error::Deadline { troubles, .. }, _) => End::Lost(match troubles.first() {
                Some(trouble) => trouble.reason.clone(),
                None => "it did not respond in time, so it may be cut off or without a quorum".to_owned(),
            }),
            (_, ErrorKind::AuthFailed | ErrorKind::Unauthenticated | ErrorKind::PermissionDenied) => {
                End::Refused(error.to_string())
            }
            _ => End::Lost(error.to_string()),
        }
    }
}

pub struct Member<'a> {
    pub client: &'a Client,
    pub has_others: bool,
    /// Called whenever the member has confirmed the position.
    pub confirmed: &'a mut (dyn FnMut() + Send),
}

/// The result of a request.
enum Done {
    /// With the number of watch responses when it was sent.
    Probe(u64, quorate_client::Result<Probe>),
    /// With the revision that was complete when it was sent.
    Auth(i64, quorate_client::Result<AuthState>),
    Survey(Option<Box<SurveyResponse>>),
    Lease(i64, quorate_client::Result<i64>),
    Hash(Instant, quorate_client::Result<HashKvResponse>),
    Snapshot(Request, i64, Result<Image, Failed>),
}

/// The progress of a kind of request.
#[derive(Default)]
enum Step<T> {
    #[default]
    Idle,
    Asked,
    /// The result waits until the watch has reached its revision.
    Ahead(T),
}

impl<T> Step<T> {
    fn is_idle(&self) -> bool {
        matches!(self, Step::Idle)
    }

    fn take_if(&mut self, is_reached: impl FnOnce(&T) -> bool) -> Option<T> {
        match std::mem::take(self) {
            Step::Ahead(result) if is_reached(&result) => return Some(result),
            other => *self = other,
        }
        None
    }
}

struct Follower<'a> {
    context: &'a Context,
    member: Member<'a>,
    recording: &'a mut Recording,
    calls: FuturesUnordered<BoxFuture<'a, Done>>,
    /// The number of watch responses.
    responses: u64,
    /// When the watch last responded or had nothing to deliver.
    active: Instant,
    is_probing: bool,
    failed_probes: u32,
    /// `None` while a request is open.
    next_auth: Option<Instant>,
    auth_asked: Instant,
    /// Until when a chunk waits for the auth revision. The watch is not read meanwhile, so that the answer covers all of it.
    cut_by: Option<Instant>,
    /// The time and the term of the last request for the lineage.
    surveyed: (Instant, u64),
    hash: Step<KvHash>,
    snapshot: Step<(Request, i64, Image)>,
    snapshot_began: Instant,
    /// Whether the hash before a stop was requested. The timeline ends at its revision, so that the next archiver can
    /// compare the two.
    has_last_hash: bool,
    /// When the archiver was told to stop.
    closing: Option<(Instant, Time)>,
}

/// Follows a member for as long as possible. Begins the timeline if there is none.
pub async fn follow(
    context: &Arc<Context>,
    member: Member<'_>,
    recording: &mut Option<Recording>,
    jobs: &UnboundedSender<Job>,
    reason: &str,
) -> End {
    let client = member.client.clone().with_timeout(Some(context.settings.request_timeout));
    let (is_resumed, behind_at) = (recording.is_some(), recording.as_ref().and_then(Recording::behind_at));
    let opened = context.unless_stopped(async {
        match recording {
            // The machine may have been suspended. The measured time is then the wrong one.
            Some(recording) => recording.check_clock(Duration::ZERO).map_err(End::Broken)?,
            None => *context.clock.lock() = Clock::new(),
        }
        let first = probe(context, client.clone()).await?;
        let is_etcd = !client.is_quorate().await.unwrap_or(false);
        let survey = if is_etcd { None } else { survey(&client).await };
        let recording = match recording {
            Some(recording) => recording,
            none => none.insert(Recording::begin(context, jobs, first, reason)),
        };
        recording.identify(&client, survey).map_err(End::Broken)?;
        if is_resumed {
            recording.recorder.resume(first).map_err(End::Broken)?;
        }
        recording.leases.ask_again();
        let ((key, range_end), start_revision) =
            (quorate_client::range::prefix_range(b""), recording.recorder.watch_from());
        // etcd takes quadratic time to cut a response into fragments: a minute for a deletion of 100,000 keys.
        recording.is_etcd = is_etcd;
        let fragment = recording.needs_fragments || !recording.is_etcd;
        let create = WatchCreateRequest { key, range_end, start_revision, fragment, ..Default::default() };
        let resuming = client.clone().with_resumed_watches();
        let stream = timeout(context.settings.request_timeout, resuming.watch_stream(create)).await;
        Ok((stream.map_err(|_| quorate_client::Error::timed_out(client.troubles()))??, recording))
    });
    let (mut stream, recording) = match opened.await.unwrap_or(Err(End::Stopped(behind_at))) {
        Ok(opened) => opened,
        Err(end) => return end,
    };
    let mut follower = Follower {
        context,
        member: Member { client: &client, confirmed: &mut *member.confirmed, ..member },
        recording,
        calls: FuturesUnordered::new(),
        responses: 0,
        active: Instant::now(),
        is_probing: false,
        failed_probes: 0,
        next_auth: Some(Instant::now()),
        auth_asked: Instant::now(),
        cut_by: None,
        surveyed: (Instant::now(), 0),
        hash: Step::Idle,
        snapshot: Step::Idle,
        snapshot_began: Instant::now(),
        has_last_hash: false,
        closing: None,
    };
    let mut cuts = interval(context.settings.interval);
    let mut ticks = interval(PROBE_PERIOD_MAX.min(context.settings.interval / 3));
    [&mut cuts, &mut ticks].into_iter().for_each(|timer| timer.set_missed_tick_behavior(MissedTickBehavior::Skip));
    let mut stopping = std::pin::pin!(context.stopping());
    loop {
        let cut_by = follower.cut_by;
        let handled = tokio::select! {
            response = stream.recv(), if cut_by.is_none() && !follower.has_last_hash => follower.receive(response),
            Some(done) = follower.calls.next() => follower.finish(done),
            _ = ticks.tick() => follower.tick(),
            _ = cuts.tick(), if cut_by.is_none() => follower.prepare_cut(),
            () = async { sleep_until(cut_by.unwrap_or_else(Instant::now)).await }, if cut_by.is_some() => follower.cut(),
            () = &mut stopping, if follower.closing.is_none() => {
                follower.closing = Some((Instant::now(), context.now()));
                follower.tick()
            }
        };
        // The watch is read for a whole interval, however slow the answer was.
        if cut_by.is_some() {
            cuts.reset();
        }
        if let Err(end) = handled.and_then(|()| follower.advance()) {
            return follower.abandon(end);
        }
    }
}

impl<'a> Follower<'a> {
    fn receive(&mut self, response: quorate_client::Result<Option<WatchResponse>>) -> Result<(), End> {
        self.recording.needs_fragments |= response.as_ref().is_err_and(|it| it.kind() == ErrorKind::MessageTooLarge);
        let response = response?.ok_or_else(|| End::Lost("it has closed the watch".to_owned()))?;
        if response.compact_revision > 0 {
            let (compacted, last) = (response.compact_revision, self.recording.recorder.position().revision);
            return Err(End::Broken(Broken::Compacted { compacted, last }));
        }
        match Watcher::cancellation(&response) {
            Some(error) if response.cancel_reason.contains("permission denied") => Err(End::Refused(error.to_string())),
            Some(error) => Err(error.into()),
            None => {
                if !response.events.is_empty() {
                    (self.responses, self.active, self.failed_probes) = (self.responses + 1, Instant::now(), 0);
                }
                self.recording.add(&response).map_err(End::Broken)
            }
        }
    }

    /// Sends the periodic requests.
    fn tick(&mut self) -> Result<(), End> {
        self.recording.check_clock(JUMP_TIME_MAX).map_err(End::Broken)?;
        let (client, now) = (self.member.client, Instant::now());
        if !std::mem::replace(&mut self.is_probing, true) {
            let limit = self.member.has_others.then_some(PROBE_TIMEOUT);
            let client = limit.map_or_else(|| client.clone(), |limit| client.clone().with_timeout(Some(limit)));
            let responses = self.responses;
            self.calls.push(probe(self.context, client).map(move |probe| Done::Probe(responses, probe)).boxed());
        }
        if self.next_auth.is_some_and(|next| now >= next) {
            self.ask_for_users();
        }
        if self.closing.is_some() || self.recording.recorder.is_unchecked() {
            return Ok(());
        }
        if self.snapshot.is_idle() && self.recording.is_snapshot_due(now) {
            self.ask_for_snapshot();
        }
        if self.hash.is_idle() && self.recording.schedule.is_hash_due(now, self.recording.recorder.position().revision)
        {
            self.ask_for_hash();
        }
        Ok(())
    }

    /// Cuts a chunk once it can say whether users have changed before its writes. Otherwise a restore could return those
    /// writes with a user that was deleted earlier, and give no warning.
    fn prepare_cut(&mut self) -> Result<(), End> {
        if !self.recording.may_cut() && self.cut_by.is_none() {
            return Ok(());
        } else if self.recording.recorder.header.auth_covers >= self.recording.recorder.position().revision {
            return self.cut();
        }
        self.cut_by.get_or_insert_with(|| Instant::now() + AUTH_WAIT);
        self.ask_for_users();
        Ok(())
    }

    fn cut(&mut self) -> Result<(), End> {
        self.cut_by = None;
        self.recording.cut().map_err(End::Broken)
    }

    /// Does nothing while such a request is open.
    fn ask_for_users(&mut self) {
        if self.next_auth.take().is_some() {
            self.auth_asked = Instant::now();
            let revision = self.recording.recorder.position().revision;
            let auth = self
                .member
                .client
                .auth_status()
                .map_ok(|it| AuthState { revision: it.auth_revision, is_enabled: it.enabled });
            self.calls.push(auth.map(move |auth| Done::Auth(revision, auth)).boxed());
        }
    }

    fn ask_for_snapshot(&mut self) {
        let (context, client, request) = (self.context, self.member.client, self.recording.request(Instant::now()));
        let sequence = self.recording.recorder.position().sequence;
        context.digests.lock().expect_snapshot(request.revision);
        let image = async move {
            // The member may have sent events that its snapshot does not have yet.
            probe(context, client.clone()).await.map_err(Failed::Cluster)?;
            download(context, client).await
        };
        (self.snapshot, self.snapshot_began) = (Step::Asked, request.at);
        self.calls.push(image.map(move |image| Done::Snapshot(request, sequence, image)).boxed());
    }

    fn ask_for_hash(&mut self) {
        let (client, began) = (self.member.client.clone().with_timeout(Some(HASH_TIMEOUT)), Instant::now());
        let revision = self.recording.recorder.position().revision;
        self.recording.schedule.begin_hash(began, revision, &self.context.settings);
        self.hash = Step::Asked;
        let wanted = if self.has_last_hash { revision } else { 0 };
        self.calls.push(async move { Done::Hash(began, client.hash_kv(wanted).await) }.boxed());
    }

    fn finish(&mut self, done: Done) -> Result<(), End> {
        let (Recording { recorder, leases, schedule, is_etcd, .. }, now) = (&mut *self.recording, Instant::now());
        let settings = &self.context.settings;
        match done {
            Done::Probe(responses, result) => {
                self.is_probing = false;
                match result {
                    Ok(probe) => self.confirm(probe)?,
                    // A member that is cut off has no new events.
                    Err(_) if self.responses > responses => {}
                    Err(_) if !self.snapshot.is_idle() && self.failed_probes < PROBE_FAILURES_WHILE_DOWNLOADING => {
                        self.failed_probes += 1;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            Done::Auth(revision, result) => {
                self.next_auth = Some(now + settings.interval * AUTH_INTERVALS);
                // The marks of a term are complete after its first request, which this one may have been.
                let is_due =
                    recorder.term() > self.surveyed.1 || now - self.surveyed.0 > settings.interval * SURVEY_INTERVALS;
                if is_due && !*is_etcd {
                    self.surveyed = (now, recorder.term());
                    self.calls.push(survey(self.member.client).map(|it| Done::Survey(it.map(Box::new))).boxed());
                }
                if let Ok(auth) = result {
                    (recorder.header.auth, recorder.header.auth_covers) = (Some(auth), revision);
                }
                if self.cut_by.is_some() {
                    return if result.is_ok() { self.prepare_cut() } else { self.cut() };
                }
            }
            Done::Survey(survey) => {
                self.recording.identify(self.member.client, survey.map(|it| *it)).map_err(End::Broken)?
            }
            Done::Lease(id, result) => {
                leases.done(id, result.is_err());
                recorder.header.leases.extend(result.map(|seconds| LeaseTtl { id, seconds }));
            }
            Done::Hash(began, result) => {
                schedule.pause_hashes(now, now - began, *is_etcd, settings);
                self.hash = Step::Idle;
                match result {
                    // Before 3.6, etcd does not name the revision, and some releases hash other rows.
                    Ok(HashKvResponse { hash_revision: 0, .. }) => schedule.end_hashes(),
                    Ok(HashKvResponse { hash_revision: revision, compact_revision: compacted, hash, .. }) => {
                        self.hash = Step::Ahead(KvHash { revision, compacted, hash });
                    }
                    Err(_) => {}
                }
            }
            Done::Snapshot(request, sequence, result) => {
                let download = if result.is_ok() { Download::Complete } else { Download::Failed };
                schedule.pause_snapshots(request.at, now, download, settings);
                self.snapshot = Step::Idle;
                let error = match result {
                    Ok(image) if image.revision >= request.revision => {
                        self.context.recover(Source::Snapshot);
                        self.snapshot = Step::Ahead((request, sequence, image));
                        return Ok(());
                    }
                    Ok(image) => format!("it has revision {}, but the watch had {}", image.revision, request.revision),
                    Err(Failed::Local(error)) => error.to_string(),
                    Err(Failed::Cluster(error)) => match error.into() {
                        End::Lost(error) => error,
                        refused => return Err(refused),
                    },
                };
                self.context.fail(Source::Snapshot, &error);
                self.context.report(Event::SnapshotFailed { error });
                // Expired objects may take the space that the snapshot needs.
                if self.context.digests.lock().is_waiting() {
                    self.context.upkeep.notify_one();
                }
            }
        }
        Ok(())
    }

    fn confirm(&mut self, probe: Probe) -> Result<(), End> {
        let recorder = &mut self.recording.recorder;
        recorder.probe(probe).map_err(End::Broken)?;
        self.failed_probes = 0;
        if !recorder.is_unchecked() {
            (self.member.confirmed)();
        }
        if !recorder.is_behind() {
            self.active = Instant::now();
        } else if self.active.elapsed() > SILENCE_MAX {
            let revision = recorder.watch_from();
            return Err(match recorder.is_unchecked() {
                true => End::Broken(Broken::NotRepeated(revision)),
                false => End::Lost(format!("its watch has stopped after revision {revision}")),
            });
        }
        self.recording.confirm_idle();
        Ok(())
    }

    /// Does what the last step has made possible.
    fn advance(&mut self) -> Result<(), End> {
        let (client, position) = (self.member.client, self.recording.recorder.position());
        if let Some((request, sequence, image)) = self.snapshot.take_if(|it| it.2.revision <= position.revision) {
            self.recording.add_snapshot(request, sequence, image).map_err(End::Broken)?;
        }
        if let Some(hash) = self.hash.take_if(|hash| hash.revision <= position.revision) {
            self.recording.recorder.header.hashes.push(hash);
            self.context.position().hash = Some(hash);
        }
        while !self.recording.leases.is_idle()
            && let Some(id) = self.recording.leases.next(Instant::now())
        {
            let lookup = client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false });
            self.calls.push(lookup.map(move |lease| Done::Lease(id, lease.map(|it| it.granted_ttl.max(0)))).boxed());
        }
        self.closing.map_or(Ok(()), |(since, time)| self.close(since, time))
    }

    /// Records the last changes, then changed users, then a hash, as far as the time allows.
    fn close(&mut self, since: Instant, time: Time) -> Result<(), End> {
        let Recording { recorder, leases, schedule, is_etcd, .. } = &*self.recording;
        let position = recorder.position();
        if since.elapsed() >= CLOSE_TIMEOUT {
            return Err(End::Stopped(self.recording.behind_at().filter(|_| position.confirmed < time)));
        } else if position.confirmed < time {
            return if self.is_probing || recorder.is_behind() { Ok(()) } else { self.tick() };
        } else if self.next_auth.is_none() || !self.snapshot.is_idle() || !self.hash.is_idle() || !leases.is_idle() {
            return Ok(());
        }
        if self.auth_asked < since {
            self.next_auth = Some(since);
            return self.tick();
        } else if self.snapshot_began < since && schedule.has_new_users(recorder.header.auth) {
            if !self.context.position().is_uploading_snapshot {
                self.ask_for_snapshot();
            }
        } else if schedule.is_last_hash_due(position.revision, *is_etcd) && !self.has_last_hash {
            self.has_last_hash = true;
            self.ask_for_hash();
        } else {
            return Err(End::Stopped(None));
        }
        Ok(())
    }

    /// Ends the connection. A download that this interrupts also delays the next one.
    fn abandon(self, end: End) -> End {
        if !self.snapshot.is_idle() {
            self.recording.schedule.pause_snapshots(
                self.snapshot_began,
                Instant::now(),
                Download::Failed,
                &self.context.settings,
            );
        }
        end
    }
}

async fn survey(client: &Client) -> Option<SurveyResponse> {
    client.survey(SurveyRequest { local: true, ..SurveyRequest::default() }).await.ok()
}

async fn probe(context: &Context, client: Client) -> quorate_client::Result<Probe> {
    let sent = context.now();
    let request = RangeRequest { key: "health".into(), count_only: true, ..RangeRequest::default() };
    let header = client.range(request).await?.header.unwrap_or_default();
    Ok(Probe { sent, revision: header.revision, cluster: header.cluster_id, term: header.raft_term })
}
