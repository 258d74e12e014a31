//! The timeline that is being recorded. It outlasts the connections to members.

use std::sync::Arc;
use std::time::Duration;

use proto::etcdserverpb::WatchResponse;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use super::context::{Context, Event};
use super::download::Image;
use super::leases::Leases;
use super::recorder::{Broken, Probe, Recorder};
use super::schedule::{Request, Schedule};
use super::spool::Spool;
use super::upload::Job;
use crate::Time;
use crate::name::{Label, TimelineId};

/// A chunk is cut early at this size before compression.
const CHUNK_BYTES: usize = 4 << 20;
/// How many intervals pass between the chunks of an idle cluster.
const HEARTBEAT_INTERVALS: u32 = 100;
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
        let (time, now) = (Time::now(), Instant::now());
        for event in &response.events {
            if let Some(kv) = self.recorder.add(event, time)? {
                self.leases.see(kv, now, self.context.settings.interval);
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
        if !self.recorder.needs_chunk(heartbeat) {
            return Ok(());
        }
        let (label, content) = self.recorder.cut();
        self.change_bytes += content.len() as u64;
        let (name, object) = context.settings.recipients.seal(&self.id, Label::Chunk(label), &content);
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
        let stored = self.context.position().clone();
        if (stored.revision, stored.chunks) == (position.revision, position.sequence) {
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

    pub fn is_snapshot_due(&self, now: Instant) -> bool {
        let stored = self.context.position();
        let is_due =
            self.schedule.is_snapshot_due(self.request(now), stored.manifest.is_some(), &self.context.settings);
        is_due && !stored.is_uploading_snapshot
    }

    /// Passes a snapshot to the uploader, once the watch has reached it. `sequence` is that of the chunk that was open
    /// when it was requested.
    pub fn add_snapshot(&mut self, request: Request, sequence: i64, image: Image) -> Result<(), Broken> {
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
