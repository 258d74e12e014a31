//! Applies retention to the archiver's own cluster, and notices objects that someone else has deleted.
//!
//! Listings are streamed, so memory does not grow with the number of chunks that are retained.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt;
use tokio::time::timeout;

use super::context::{Context, Event, Position};
use crate::catalog::Catalog;
use crate::location::Entry;
use crate::name::{Label, Name, TimelineId};
use crate::retention::{Expired, Expiry};
use crate::{Error, Time};

/// The longest time between passes.
const PERIOD_MAX: Duration = Duration::from_secs(60 * 60);
/// The most objects of one request, as in S3.
const BATCH: usize = 1000;

/// Runs a pass after each snapshot, and periodically. Never returns.
pub async fn repeatedly<T>(context: &Context) -> T {
    let Context { settings, .. } = context;
    let period = settings.retain.map_or(PERIOD_MAX, |retain| PERIOD_MAX.min(retain / 4)).max(settings.interval);
    loop {
        let follows_upload = timeout(period, context.retention.notified()).await.is_ok();
        match pass(context, follows_upload).await {
            Ok(0) => {}
            Ok(objects) => context.report(Event::Expired { objects }),
            Err(error) => {
                context.metrics.failed("retention");
                context.report(Event::RetentionFailed { error: error.to_string() });
            }
        }
    }
}

/// Returns the number of deleted objects. Nothing is deleted unless the archiver's newest state is restorable.
async fn pass(context: &Context, follows_upload: bool) -> Result<u64, Error> {
    let Position { manifest: Some(newest), chunks, .. } = context.position().clone() else { return Ok(0) };
    let Label::Manifest(snapshot) = newest.label else { unreachable!("the name is that of a manifest") };
    let (own, now) = (&newest.timeline, Time::now());
    let catalog = outline(context, own, snapshot.sequence).await?;
    let span = catalog.spans().find(|span| span.timeline.id == *own && span.snapshot() == snapshot);
    if span.is_none_or(|span| snapshot.sequence + (span.chunks.len() as i64) < chunks) {
        // A listing may lag behind uploads. Each snapshot would then cause the next.
        if !follows_upload {
            context.lose(&newest);
        }
        return Ok(0);
    }
    let Some(retain) = context.settings.retain else { return Ok(0) };
    let expiry = Expiry::new(&catalog, own, now.minus(retain));

    // Manifests go first, so that an interrupted pass leaves no snapshot that lacks objects.
    let mut batch = Vec::new();
    for timeline in catalog.timelines.values() {
        batch.extend(timeline.manifests.iter().map(|it| timeline.name(Label::Manifest(it.label), it.suffix)));
    }
    batch.retain(|name| expiry.covers(name));
    let (mut deleted, mut listing) = (0, context.location.list(Some(own.cluster)));
    let mut is_listed = expiry.0.is_empty();
    loop {
        context.location.delete(&batch).await?;
        deleted += batch.drain(..).count() as u64;
        if is_listed {
            break;
        }
        while batch.len() < BATCH && !is_listed {
            match listing.try_next().await? {
                Some(Entry::Object(name, _)) if expiry.covers(&name) => batch.push(name),
                entry => is_listed = entry.is_none(),
            }
        }
    }
    for (timeline, _) in expiry.0.iter().filter(|(_, expired)| **expired == Expired::All) {
        context.location.remove_directory(timeline).await;
    }
    Ok(deleted)
}

/// The snapshots of a cluster, the last chunk of each timeline, and the chunks of `own` from `sequence` on.
async fn outline(context: &Context, own: &TimelineId, sequence: i64) -> Result<Catalog, Error> {
    let (mut catalog, mut last_chunks) = (Catalog::default(), BTreeMap::<TimelineId, (i64, Name)>::new());
    let mut listing = context.location.list(Some(own.cluster));
    while let Some(entry) = listing.try_next().await? {
        let Entry::Object(name, bytes) = entry else { continue };
        match name.label {
            Label::Chunk(chunk) if name.timeline != *own || chunk.sequence < sequence => {
                if last_chunks.get(&name.timeline).is_none_or(|(last, _)| *last < chunk.sequence) {
                    last_chunks.insert(name.timeline.clone(), (chunk.sequence, name));
                }
            }
            _ => catalog.add(name, bytes),
        }
    }
    last_chunks.into_values().for_each(|(_, name)| catalog.add(name, 0));
    catalog.sort();
    Ok(catalog)
}
