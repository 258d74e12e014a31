//! The timeline that is being recorded. It outlasts the connections to members.

use std::sync::Arc;
use std::time::Duration;

use proto::etcdserverpb::WatchResponse;
use proto::quoratepb::SurveyResponse;
use quorate_client::Client;
use store::Lineage;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use super::context::{Context, Event, Followed, Position};
use super::digests::Digests;
use super::download::Image;
use super::leases::Leases;
use super::recorder::{self, Broken, Probe, Recorder};
use super::schedule::{Request, Schedule};
use super::spool::Spool;
use super::upload::Job;
use crate::codec::Note;
use crate::name::{Label, TimelineId};
use crate::{Retain, Time};

/// A chunk is cut early at this size before compression.
const CHUNK_BYTES: usize = 4 << 20;
/// A smaller chunk is not cut while another waits for the store.
const WAITING_CHUNK_BYTES: usize = 1 << 20;
/// How many intervals pass between the chunks of an idle cluster.
pub const HEARTBEAT_INTERVALS: u32 = 100;
/// The most chunks that wait for the store.
const PENDING_CHUNKS_MAX: i64 = 100_000;

pub struct Recording {
    context: Arc<Context>,
    id: TimelineId,
    jobs: UnboundedSender<Job>,
    spool: Spool,
    /// The size of all chunks so far, before compression.
    change_bytes: u64,
    /// Why a chunk was dropped. No later one may follow it.
    broken: Option<Broken>,
    /// The current member does not run Quorate.
    pub is_etcd: bool,
    /// A response has exceeded the size limit of gRPC.
    pub needs_fragments: bool,
    pub recorder: Recorder,
    pub leases: Leases,
    pub schedule: Schedule,
}

impl Recording {
    pub fn begin(context: &Arc<Context>, jobs: &UnboundedSender<Job>, probe: Probe, reason: &str) -> Recording {
        let (id, now) = (TimelineId::new(probe.cluster, probe.sent), Instant::now());
        context.metrics.timelines.inc();
        context.report(Event::Began { timeline: id.name.clone(), revision: probe.revision, reason: reason.to_owned() });
        Recording {
            context: context.clone(),
            id,
            jobs: jobs.clone(),
            spool: Spool::default(),
            change_bytes: 0,
            broken: None,
            is_etcd: true,
            needs_fragments: false,
            recorder: Recorder::new(probe),
            leases: Leases::new(now),
            schedule: Schedule::new(now),
        }
    }

    pub fn add(&mut self, response: &WatchResponse) -> Result<(), Broken> {
        let (time, now) = (self.context.now(), Instant::now());
        for event in &response.events {
            if let Some(kv) = self.recorder.add(event, time)? {
                self.leases.see(kv, now, self.context.settings.interval);
                self.context.digests.lock().add(recorder::is_deletion(event), &recorder::fields(kv));
            }
            if self.recorder.event_bytes() >= CHUNK_BYTES {
                self.cut()?;
            }
        }
        if !response.fragment && !response.events.is_empty() {
            self.recorder.complete(time);
        }
        Ok(())
    }

    /// Takes the history of the cluster from a member's survey. etcd and older versions of Quorate tell none.
    pub fn identify(&self, client: &Client, survey: Option<SurveyResponse>) -> Result<(), Broken> {
        let SurveyResponse { lineage, restore_token, .. } = survey.unwrap_or_default();
        let lineage = lineage.parse::<Lineage>().ok();
        let mut position = self.context.position();
        let last = position.followed.clone();

        let both = last.as_ref().and_then(|it| it.lineage.as_ref()).zip(lineage.as_ref());
        if both.is_some_and(|(was, is)| was.is_apart_from(is)) {
            return Err(Broken::OtherHistory);
        } else if last.is_none() && lineage.is_none() {
            // The first pass of the upkeep waits for these, because only they show which period this history has.
            *self.context.digests.lock() = Digests::Waiting(Vec::new());
        } else if lineage.is_some() && both.is_none_or(|(was, is)| !was.has_marks_of(is)) {
            self.context.upkeep.notify_one();
        }

        let (old_lineage, old_token) = last.map(|it| (it.lineage, it.restore_token)).unwrap_or_default();
        position.followed = Some(Followed {
            timeline: self.id.clone(),
            client: client.clone(),
            lineage: lineage.or(old_lineage),
            restore_token: if restore_token.is_empty() { old_token } else { restore_token },
        });
        Ok(())
    }

    /// Fails if the system's clock has been ignored for at least this long.
    pub fn check_clock(&self, limit: Duration) -> Result<(), Broken> {
        let mut clock = self.context.clock.lock();
        let from = clock.now();
        if clock.jump() >= Some(limit) { Err(Broken::ClockJumped { from, to: Time::now() }) } else { Ok(()) }
    }

    /// Whether the interval may end a chunk. If uploads take longer than it, their queue would grow without a limit. The
    /// chunks grow instead.
    pub fn may_cut(&self) -> bool {
        self.context.position().chunks == self.recorder.position().sequence
            || self.recorder.event_bytes() >= WAITING_CHUNK_BYTES
    }

    /// Passes a chunk to the uploader, if there is anything to record.
    pub fn cut(&mut self) -> Result<(), Broken> {
        self.cut_after(self.context.settings.interval * HEARTBEAT_INTERVALS)
    }

    /// Also records the last confirmed time of an idle cluster, because there may be no later one.
    pub fn flush(&mut self) -> Result<(), Broken> {
        self.cut_after(Duration::ZERO)
    }

    fn cut_after(&mut self, heartbeat: Duration) -> Result<(), Broken> {
        let context = &self.context;
        self.broken.clone().map_or(Ok(()), Err)?;
        let digest = context.digests.lock().at(self.recorder.position().revision);
        self.recorder.header.digest = digest;
        if !self.recorder.needs_chunk(heartbeat) {
            return Ok(());
        }
        let note = digest.map(|digest| Note { digest, auth_revision: self.recorder.auth_revision() });
        let (label, content) = self.recorder.cut();
        self.change_bytes += content.len() as u64;
        let (name, object) = context.settings.recipients.seal_with_note(&self.id, Label::Chunk(label), &content, note);
        let spooled = match label.sequence - context.position().chunks {
            PENDING_CHUNKS_MAX.. => Err(Broken::TooManyChunks { limit: PENDING_CHUNKS_MAX }),
            _ => {
                let pending_bytes = context.metrics.pending_bytes.get() as u64;
                self.spool
                    .push(object, pending_bytes, &context.settings.temp_dir)
                    .map_err(|error| Broken::Spool(error.into()))
            }
        };
        let spooled = spooled.inspect_err(|why| self.broken = Some(why.clone()))?;
        context.metrics.pending_bytes.add(spooled.len() as i64);
        self.send(Job::Chunk(name, spooled));
        Ok(())
    }

    /// Advances the restorable time of a cluster that has not changed since the last upload.
    pub fn confirm_idle(&self) {
        let position = self.recorder.position();
        let Position { revision, chunks, .. } = *self.context.position();
        if (revision, chunks) == (position.revision, position.sequence) {
            self.context.advance(position.revision, position.confirmed);
        }
    }

    /// The last recorded revision, if later ones are known to exist.
    pub fn behind_at(&self) -> Option<i64> {
        Some(self.recorder.position().revision).filter(|revision| self.recorder.newest_revision() > *revision)
    }

    /// The current state, for a snapshot that is requested now.
    pub fn request(&self, at: Instant) -> Request {
        let (revision, auth) = (self.recorder.position().revision, self.recorder.header.auth);
        Request { at, revision, auth, change_bytes: self.change_bytes }
    }

    pub fn is_snapshot_due(&mut self, now: Instant) -> bool {
        let stored = self.context.position();
        self.schedule.retain = stored.retain.and_then(Retain::period);
        let is_due =
            self.schedule.is_snapshot_due(self.request(now), stored.manifest.is_some(), &self.context.settings);
        is_due && !stored.is_uploading_snapshot
    }

    /// Passes a snapshot to the uploader, once the watch has reached it. `sequence` is that of the chunk that was open
    /// when it was requested.
    pub fn add_snapshot(&mut self, request: Request, sequence: i64, mut image: Image) -> Result<(), Broken> {
        if let Some(states) = image.states.take() {
            self.context.digests.lock().learn(*states, image.revision);
            self.context.upkeep.notify_one();
        }

        self.cut()?;
        self.recorder.learn(image.revision, image.summary);
        self.schedule.took_snapshot(
            Request { revision: image.revision, ..request },
            image.summary,
            &self.context.settings,
        );
        self.context.position().is_uploading_snapshot = true;
        self.context.metrics.pending_snapshot_bytes.set(image.summary.bytes as i64);
        self.send(Job::Snapshot(self.id.clone(), sequence, image));
        Ok(())
    }

    fn send(&self, job: Job) {
        assert!(self.jobs.send(job).is_ok(), "the uploader runs until the queue is closed");
    }
}
