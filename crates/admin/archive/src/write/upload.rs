//! Stores the objects of one timeline, one at a time, and repeats each upload until it succeeds.
//!
//! Chunks go in order, and before the parts of a snapshot. Only the first snapshot precedes them: they are useless
//! without it. A manifest follows all its parts and all earlier chunks. So an interruption leaves no gap.

use std::collections::VecDeque;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::context::{Context, Event};
use super::download::Image;
use super::health::Source;
use super::spool::Spooled;
use crate::Error;
use crate::messages::PART_BYTES;
use crate::name::{Label, Manifest, Name, Part, TimelineId};
use crate::scratch::{self, blocking};

/// The pause after a failure, unless the interval is shorter.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// A store that keeps failing is reported at this interval.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// How long the first snapshot waits for the record. A slow listing must not hold up the backup.
const RECORD_WAIT: Duration = Duration::from_secs(5);
/// How many intervals pass between checks that the newest manifest still exists.
const CHECK_INTERVALS: u32 = 20;

pub enum Job {
    Chunk(Name, Spooled),
    /// With the first chunk that can have later revisions.
    Snapshot(TimelineId, i64, Image),
}

struct Snapshot {
    timeline: TimelineId,
    manifest: Manifest,
    image: Image,
    stored_parts: i64,
    /// The next object. A retry must have the same name, and encryption is random.
    sealed: Option<(Name, Bytes)>,
}

struct Uploader<'a> {
    context: &'a Context,
    chunks: VecDeque<(Name, Spooled)>,
    snapshot: Option<Snapshot>,
    has_snapshot: bool,
    next_check: Instant,
}

/// Returns when the queue is closed and its objects are stored. The result is false if chunks are useless, because
/// their snapshot has not come or has vanished.
pub async fn all(context: &Context, mut queue: UnboundedReceiver<Job>) -> bool {
    let mut uploader =
        Uploader { context, chunks: VecDeque::new(), snapshot: None, has_snapshot: false, next_check: Instant::now() };
    let mut reported: Option<Instant> = None;
    loop {
        while let Ok(job) = queue.try_recv() {
            uploader.add(job);
        }
        let result = if uploader.has_snapshot && !uploader.chunks.is_empty() {
            uploader.store_chunk().await
        } else if uploader.snapshot.is_some() {
            uploader.store_part().await
        } else {
            let job = timeout_at(uploader.next_check, queue.recv()).await;
            let Ok(Some(job)) = job else {
                uploader.check().await;
                if job.is_err() {
                    continue;
                }
                context.metrics.pending_bytes.set(0);
                return uploader.chunks.is_empty() && uploader.has_snapshot == context.position().manifest.is_some();
            };
            uploader.add(job);
            continue;
        };
        match result {
            Ok(()) => {
                context.recover(Source::Store);
                reported.take().into_iter().for_each(|_| context.report(Event::StoreRecovered));
            }
            Err(error) => {
                context.fail(Source::Store, &error.to_string());
                uploader.next_check = Instant::now();
                if reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
                    reported = Some(Instant::now());
                    context.report(Event::StoreFailed { error: error.to_string() });
                }
                sleep(RETRY_PAUSE.min(context.settings.interval)).await;
            }
        }
    }
}

impl Uploader<'_> {
    fn add(&mut self, job: Job) {
        match job {
            Job::Chunk(name, object) => self.chunks.push_back((name, object)),
            Job::Snapshot(timeline, sequence, image) => {
                assert!(self.snapshot.is_none(), "one snapshot is uploaded at a time");
                let Image { time, oldest, revision, summary, .. } = image;
                let parts = summary.bytes.div_ceil(PART_BYTES) as i64;
                let manifest = Manifest { sequence, time, oldest, revision, parts };
                self.snapshot = Some(Snapshot { timeline, manifest, image, stored_parts: 0, sealed: None });
            }
        }
    }

    async fn store_chunk(&mut self) -> Result<(), Error> {
        let (context, (name, object)) = (self.context, &self.chunks[0]);
        let Label::Chunk(chunk) = name.label else { unreachable!("the queue has only chunks") };
        put(context, name, object.read(&context.settings.temp_dir)?).await?;
        context.metrics.pending_bytes.sub(object.len() as i64);
        self.chunks.pop_front();
        context.position().chunks = chunk.sequence + 1;
        if context.location.is_directory() || Instant::now() >= self.next_check {
            self.check().await;
        }
        context.advance(chunk.revision, chunk.confirmed);
        Ok(())
    }

    /// Checks that the newest manifest still exists. The store may have been emptied or replaced.
    async fn check(&mut self) {
        let manifest = self.context.position().manifest.clone();
        if let Some(manifest) = manifest
            && self.context.location.lacks(&manifest).await
        {
            self.context.lose(&manifest);
        }
        self.next_check = Instant::now() + self.context.settings.interval * CHECK_INTERVALS;
    }

    /// Stores the next part, or the manifest.
    async fn store_part(&mut self) -> Result<(), Error> {
        let (context, snapshot) = (self.context, self.snapshot.as_mut().expect("there is a snapshot"));
        drop(timeout(RECORD_WAIT, context.may_upload.subscribe().wait_for(|may_upload| *may_upload)).await);
        context.may_upload.send_replace(true);
        if snapshot.sealed.is_none() {
            snapshot.sealed = Some(seal(context, snapshot).await?);
        }
        let (name, object) = snapshot.sealed.clone().expect("it was just sealed");
        put(context, &name, object).await?;
        (snapshot.sealed, snapshot.stored_parts) = (None, snapshot.stored_parts + 1);
        let (bytes, Manifest { revision, time, parts, .. }) = (snapshot.image.summary.bytes, snapshot.manifest);
        if snapshot.stored_parts <= parts {
            let stored = (snapshot.stored_parts as u64 * PART_BYTES).min(bytes);
            context.report(Event::Progress(Some(("uploading", stored, bytes))));
            return Ok(());
        }
        (self.has_snapshot, self.snapshot) = (true, None);
        context.position().manifest = Some(name);
        context.position().is_uploading_snapshot = false;
        context.metrics.pending_snapshot_bytes.set(0);
        context.report(Event::Progress(None));
        context.advance(revision, time);
        context.metrics.snapshots.inc();
        context.metrics.snapshot_time.set(time.0 as f64 / 1000.0);
        context.report(Event::SnapshotStored { revision, bytes });
        context.upkeep.notify_one();
        Ok(())
    }
}

async fn put(context: &Context, name: &Name, object: Bytes) -> Result<(), Error> {
    let bytes = object.len() as u64;
    context.put(name, object).await?;
    context.metrics.uploads.inc();
    context.metrics.uploaded_bytes.inc_by(bytes);
    Ok(())
}

async fn seal(context: &Context, snapshot: &Snapshot) -> Result<(Name, Bytes), Error> {
    let Snapshot { timeline, manifest, image, stored_parts: index, .. } = snapshot;
    let recipients = context.settings.recipients.clone();
    if *index == manifest.parts {
        return Ok(recipients.seal(timeline, Label::Manifest(*manifest), &image.summary.encode_to_vec()));
    }
    let label = Label::Part(Part { sequence: manifest.sequence, time: manifest.time, index: *index });
    let (file, timeline, offset) = (image.file.clone(), timeline.clone(), *index as u64 * PART_BYTES);
    let mut content = vec![0; (image.summary.bytes - offset).min(PART_BYTES) as usize];
    let sealed = move || file.read_exact_at(&mut content, offset).map(|()| recipients.seal(&timeline, label, &content));
    blocking(sealed).await.map_err(scratch::failed(&context.settings.temp_dir))
}
