//! Keeps the record of a timeline, applies retention, writes indexes, and notices objects that someone else has deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use prost::Message;
use proto::quoratepb::LongerRetention;
use socket::backoff::Backoff;
use tokio::time::timeout;

use super::context::{Context, Event, Followed, Position};
use super::health::Source;
use super::proofs::Proofs;
use super::recording::HEARTBEAT_INTERVALS;
use crate::catalog::{Catalog, Timeline};
use crate::location::{Entry, Indexes};
use crate::name::{BLOCK, Label, Name, ROOT, TimelineId};
use crate::record::{Link, Record};
use crate::retention::{Expiry, Observer};
use crate::{Error, Parent, Recipients, Retain, Time, prune};

/// The longest time between passes.
const PERIOD_MAX: Duration = Duration::from_secs(60 * 60);
/// The same while the operator is asked for something, so that the finding ends soon after the answer.
const QUESTION_PERIOD: Duration = Duration::from_secs(5 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How long the last record may take. Without it, the next archiver only waits longer before it deletes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The marks of a lineage that a record has. It is compared with a whole one.
const MARKS: usize = 32;

/// The upkeep of one timeline.
pub struct Upkeep<'a> {
    context: &'a Context,
    record: Record,
    stored: Option<Record>,
    /// The time in the name of the last record.
    written: Time,
    proofs: Proofs,
    /// The other histories that are in the log.
    reported: BTreeSet<TimelineId>,
    /// See [`question`].
    question: Option<String>,
}

impl Upkeep<'_> {
    pub fn new(context: &Context) -> Upkeep<'_> {
        let heartbeat = (context.settings.interval * HEARTBEAT_INTERVALS).as_millis() as u64;
        let record = Record { heartbeat, ..Record::default() };
        Upkeep {
            context,
            record,
            stored: None,
            written: Time(0),
            proofs: Proofs::default(),
            reported: BTreeSet::new(),
            question: None,
        }
    }

    /// Runs a pass at the beginning, after each snapshot or election, and periodically. Never returns.
    pub async fn repeatedly<T>(&mut self) -> T {
        let context = self.context;
        let mut pause = PERIOD_MAX;
        let mut retry = Duration::ZERO;
        loop {
            let is_periodic = timeout(pause, context.upkeep.notified()).await.is_err();
            let Some(followed) = context.position().followed.clone() else { continue };
            let result = self.pass(&followed, is_periodic).await;
            context.may_upload.send_replace(true);
            let min = context.settings.interval;
            let max = self.record.retain().period().map_or(PERIOD_MAX, |retain| PERIOD_MAX.min(retain / 4)).max(min);
            let is_asking = self.question.is_some() || context.position().longer.is_some();
            let max = if is_asking { max.min(QUESTION_PERIOD).max(min) } else { max };
            let is_done = result.is_ok() && self.stored.as_ref() == Some(&self.record);
            retry = if is_done { Duration::ZERO } else { Backoff { min, max }.after(retry) };
            pause = if is_done { max } else { retry };
            match (result.err().map(|error| error.to_string()), self.question.clone()) {
                (None, None) => context.recover(Source::Retention),
                (None, Some(question)) => {
                    context.fail(Source::Retention, &question);
                    context.report(Event::Asking { question });
                }
                (Some(error), _) => {
                    context.fail(Source::Retention, &error);
                    context.report(Event::RetentionFailed { error });
                }
            }
        }
    }

    /// Records that the timeline has ended.
    pub async fn close(mut self) {
        let Some(followed) = self.context.position().followed.clone() else { return };
        if self.record.since <= 0 {
            return;
        }
        self.describe(&followed);
        self.record.heartbeat = 0;
        drop(timeout(CLOSE_TIMEOUT, self.store(&followed.timeline)).await);
    }

    async fn pass(&mut self, followed: &Followed, is_periodic: bool) -> Result<(), Error> {
        let context = self.context;
        let id = &followed.timeline;
        let position = context.position().clone();
        let (mut catalog, unreadable) = outline(context, followed, &position).await?;
        let own = catalog.timelines.get(id).into_iter().flat_map(Timeline::objects).map(|(name, _)| name);
        let records: Vec<Name> = own.filter(|name| matches!(name.label, Label::Record(_))).collect();
        self.stored.take_if(|_| records.is_empty());
        self.describe(followed);
        self.proofs.compare(context, &catalog, followed).await?;

        let proof = |it: &Timeline| self.proofs.of(it, followed.lineage.as_ref());
        let observer = Observer {
            id,
            now: context.now(),
            given: context.settings.retain,
            is_ambiguous: context.settings.ambiguity.is_some(),
            proof: &proof,
        };
        let expiry = observer.review(&mut catalog, &mut self.record);
        self.question =
            context.settings.ambiguity.clone().or_else(|| question(&observer, &catalog, &self.record)).or(unreadable);
        context.position().longer = observer.longer(&catalog, &self.record).map(|head| LongerRetention {
            location: context.location.absolute(),
            timeline: head.id.name.clone(),
            recorded: head.limited(head.retain()).to_string(),
            wanted: self.record.retain().to_string(),
        });
        if context.position().retain.replace(self.record.retain()).is_none() && !observer.is_ambiguous {
            context.report(Event::Retaining { retain: self.record.retain() });
        }
        for head in catalog.heads_beside(id) {
            let retain = head.limited(head.retain());
            let is_other = self.record.link(head) == Link::Separate || retain > self.record.retain();
            if is_other && self.reported.insert(head.id.clone()) {
                context.report(Event::OtherHistory { timeline: head.id.name.clone(), retain });
            }
        }
        // A full location accepts the record only after the deletions.
        let stored = self.store(id).await;
        context.may_upload.send_replace(true);
        if let Some(manifest) = position.manifest.as_ref().filter(|it| !is_whole(&catalog, it, position.chunks)) {
            // A listing may lag behind uploads. Each snapshot would then cause the next.
            if is_periodic {
                context.lose(manifest);
            }
            return stored;
        }

        let removed = remove(context, &catalog, &expiry, &directory(followed)).await;
        // A reader may just have listed the record before the newest. An archive that is kept for ever needs no permission
        // to delete, and these objects are small.
        drop(context.location.delete(&records[..records.len().saturating_sub(2)]).await);
        let indexed = write_indexes(context, &catalog, &expiry).await;
        removed.and(stored).and(indexed)
    }

    /// Puts the cluster's history into the record. Its position changes with each write, and is no reason for a new one.
    fn describe(&mut self, followed: &Followed) {
        self.record.restore_token.clone_from(&followed.restore_token);
        if let Some(lineage) = followed.lineage.as_ref().map(|lineage| lineage.shortened(MARKS))
            && !self.record.lineage.parse().is_ok_and(|recorded| lineage.has_marks_of(&recorded))
        {
            self.record.lineage = lineage.to_string();
        }

        let recipients = &self.context.settings.recipients;
        if let Some(hash) =
            self.context.position().hash.filter(|_| followed.lineage.is_none() && !recipients.is_empty())
        {
            self.record.digest = recipients.conceal(&followed.timeline, hash);
        }
    }

    async fn store(&mut self, id: &TimelineId) -> Result<(), Error> {
        if self.stored.as_ref() != Some(&self.record) {
            self.written = self.context.now().max(Time(self.written.0 + 1));
            let (name, object) =
                Recipients::default().seal(id, Label::Record(self.written), &self.record.encode_to_vec());
            self.context.put(&name, object).await?;
            self.stored = Some(self.record.clone());
        }
        Ok(())
    }
}

/// Deletes what has expired below a directory.
async fn remove(context: &Context, outline: &Catalog, expiry: &Expiry, directory: &str) -> Result<(), Error> {
    if outline.timelines.values().flat_map(Timeline::objects).any(|(name, _)| expiry.covers(&name)) {
        let expired = Catalog::list(&context.location, directory, Indexes::Used, &|it| expiry.covers(it)).await?;
        context.report(Event::Expired { objects: prune::delete(&context.location, &expired, expiry).await? });
    }
    Ok(())
}

async fn write_indexes(context: &Context, catalog: &Catalog, expiry: &Expiry) -> Result<(), Error> {
    for timeline in catalog.timelines.values() {
        let is_kept = |name: &Name| matches!(name.label, Label::Manifest(_)) && !expiry.covers(name);
        let kept: Vec<i64> =
            timeline.objects().filter(|it| is_kept(&it.0)).filter_map(|it| it.0.label.sequence()).collect();
        for block in kept.first().map_or(0, |first| first / BLOCK + 1)..kept.last().map_or(0, |last| last / BLOCK) {
            if !timeline.indexes.iter().any(|index| index.label == block) {
                context.location.write_index(&timeline.id, block).await?;
            }
        }
    }
    Ok(())
}

/// What only the operator can decide, although nothing fails.
fn question(observer: &Observer<'_>, catalog: &Catalog, record: &Record) -> Option<String> {
    let own = &catalog.timelines[observer.id];
    let retain = record.retain();
    let lineage = own.lineage();
    // A restore with a bump, or of the last state, leaves no higher revision behind.
    let first = catalog.spans().filter(|it| own.includes(it.timeline)).map(|it| it.snapshot().revision).min();
    let floor = lineage.as_ref().filter(|it| it.is_restored()).map_or(1, |it| first.unwrap_or(it.revision));
    let is_lost = |it: &&Timeline| {
        it.has_other_origin(lineage.as_ref()) && it.active().0 <= record.since && it.last_revision() > floor
    };
    if let Some(lost) = catalog
        .heads_beside(observer.id)
        .into_iter()
        .find(is_lost)
        .filter(|_| observer.now.since(Time(record.since)) < DAY)
    {
        return Some(format!(
            "this cluster has begun anew, and lacks an earlier history of its id, up to revision {}. If that is a mistake, \
             run `etcdutl cluster restore` with --timeline {}. Otherwise, this report ends after a day",
            lost.last_revision(),
            lost.id.name
        ));
    } else if retain == Retain::Unknown {
        return Some("the archive has no recorded retention: give --retain once, such as --retain=7d".to_owned());
    }
    let timeline = match observer.leftover(catalog, record)? {
        Timeline { record: None, id, .. } => format!("{:x}", id.cluster),
        Timeline { id, .. } => id.name.clone(),
    };
    Some(format!(
        "old histories remain, because they have no recorded retention: run `etcdutl archive prune LOCATION --timeline \
         {timeline} --retain {retain}`"
    ))
}

/// Whether the catalog has a snapshot, and the chunks after it up to a number.
fn is_whole(catalog: &Catalog, manifest: &Name, chunks: i64) -> bool {
    let span = catalog
        .spans()
        .find(|it| it.timeline.id == manifest.timeline && Label::Manifest(it.snapshot()) == manifest.label);
    span.is_some_and(|span| span.snapshot().sequence + span.chunks.len() as i64 >= chunks)
}

/// The directory that has a cluster, and those from which it was restored.
fn directory(followed: &Followed) -> String {
    Parent::of(&followed.restore_token)
        .map_or_else(|| TimelineId::parent(followed.timeline.cluster), |_| ROOT.to_owned())
}

/// The objects of these clusters, and why one of the records cannot be read. To bound the memory, it has only the first
/// and the last chunk of each timeline, and those of the archiver's newest state.
async fn outline(
    context: &Context,
    followed: &Followed,
    position: &Position,
) -> Result<(Catalog, Option<String>), Error> {
    let own = &followed.timeline;
    let newest = position.manifest.as_ref().and_then(|manifest| manifest.label.sequence()).unwrap_or(0);
    let mut catalog = Catalog::default();
    let mut ends = BTreeMap::<TimelineId, [Name; 2]>::new();
    let mut add = |entry| {
        let Entry::Object(name, bytes) = entry else { return };
        match name.label {
            Label::Chunk(chunk) if name.timeline != *own || chunk.sequence < newest => {
                let [first, last] = ends.entry(name.timeline.clone()).or_insert_with(|| [name.clone(), name.clone()]);
                if name.label.sequence() < first.label.sequence() {
                    *first = name;
                } else if name.label.sequence() > last.label.sequence() {
                    *last = name;
                }
            }
            _ => catalog.add(name, bytes),
        }
    };
    context.location.list(&directory(followed), Indexes::Used, &mut add).await?;
    ends.into_values().flatten().for_each(|name| catalog.add(name, 0));
    catalog.sort();
    let mut unreadable = catalog.read_records(&context.location).await?;

    // The own record may not be stored yet.
    let founder = catalog.founder(Parent::of(&followed.restore_token).map_or(own.cluster, |it| it.founder));
    let mut clusters: BTreeSet<u64> = catalog.timelines.keys().map(|id| id.cluster).collect();
    clusters.retain(|cluster| *cluster == own.cluster || catalog.founder(*cluster) == founder);
    catalog.timelines.retain(|id, _| clusters.contains(&id.cluster));
    Ok((catalog, unreadable.pop().map(|problem| format!("{problem}, so its timeline does not expire"))))
}
