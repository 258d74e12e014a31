//! Deletes expired objects. `etcdutl archive prune` also shortens periods, and deletes the histories that no archiver
//! continues.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use crate::catalog::{Catalog, Timeline};
use crate::location::{Indexes, Undeleted};
use crate::name::{BLOCK, Label, Limit, Name, ROOT, TimelineId};
use crate::retention::{Expired, Expiry, Relation, retention};
use crate::{Error, Location, Retain, Time};

/// The most objects of one request, as in S3.
const BATCH: usize = 1000;
/// After this many, the trouble is that of the store.
const FAILED_BATCHES_MAX: usize = 16;
/// An older archiver leaves no record. Its timeline may still grow unless it has been silent for this long.
const UNRECORDED_SILENCE: Duration = Duration::from_secs(10 * 60);

/// A history, and what a prune removes of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The id of its cluster.
    pub cluster: u64,
    /// The id of its last timeline.
    pub timeline: String,
    /// Its last revision.
    pub revision: i64,
    /// When it was last written.
    pub end: Time,
    /// The retention that applies.
    pub retain: Retain,
    /// Whether that is shorter than before, and is recorded for the states that remain.
    pub is_shortened: bool,
    /// Whether all of it is removed, with its newest state.
    pub is_abandoned: bool,
    /// The size of the objects that are removed.
    pub bytes: u64,
}

/// What `etcdutl archive prune` would remove. Unlike the archiver, it trusts the clock, because a person confirms it.
pub struct Plan {
    /// The chosen histories, oldest first.
    pub histories: Vec<History>,
    catalog: Catalog,
    pub(crate) expiry: Expiry,
    /// The names of the limits to store.
    pub(crate) limits: Vec<Name>,
}

impl Plan {
    /// Plans for the histories whose last timeline or cluster has an id that begins with `id`, or else for all.
    /// A shorter `retain` replaces their retention for good, and a longer one for this plan.
    pub async fn new(location: &Location, id: Option<&str>, retain: Option<Retain>) -> Result<Plan, Error> {
        let mut catalog = Catalog::list(location, ROOT, Indexes::Ignored, &|_| true).await?;
        catalog.read_records(location).await?;
        if catalog.timelines.is_empty() {
            return Err(Error::Unavailable(format!(
                "{location} has no archive: give the location of `etcdctl archive run`"
            )));
        }
        Plan::of(catalog, id, retain, Time::now())
    }

    pub(crate) fn of(mut catalog: Catalog, id: Option<&str>, retain: Option<Retain>, now: Time) -> Result<Plan, Error> {
        let chosen = choose(&catalog, id, retain.is_some())?;
        let before = periods(&catalog, now);
        if let Some(retain) = retain {
            for timeline in catalog.timelines.values_mut().filter(|it| chosen.contains(&it.id)) {
                timeline.record.get_or_insert_default().set_retain(retain);
            }
        }
        let after = periods(&catalog, now);

        let is_named = id.is_some() && ends(&catalog, &chosen) == 1;
        let kept = kept_heads(&catalog, &chosen, is_named, &after, now);
        let mut heads = catalog.heads();
        heads.retain(|head| chosen.contains(&head.id));

        let mut expiry = Expiry::new(&catalog, None, &|_, time| now.since(time), &|_| Relation::Linked);
        for timeline in catalog.timelines.values() {
            if !heads.iter().any(|head| head.includes(timeline)) {
                expiry.0.remove(&timeline.id);
            } else if !kept.iter().any(|head| head.includes(timeline)) {
                expiry.0.insert(timeline.id.clone(), Expired::All);
            }
        }

        let limit = |timeline: &Timeline| {
            let id = &timeline.id;
            let is_removed = expiry.0.get(id) == Some(&Expired::All);
            if is_removed || after[id] >= before[id] {
                return None;
            }

            let period = after[id].period()?;
            Some(Name::of(id, Label::Limit(Limit { until: timeline.active(), period }), false, b""))
        };
        let is_chosen = |timeline: &&Timeline| heads.iter().any(|head| head.includes(timeline));
        let limits: Vec<Name> = catalog.timelines.values().filter(is_chosen).filter_map(limit).collect();

        heads.sort_by_key(|head| head.active());
        let members = |head: &Timeline| catalog.timelines.values().filter(|it| head.includes(it)).collect::<Vec<_>>();
        let history = |head: &Timeline| History {
            cluster: head.id.cluster,
            timeline: head.id.name.clone(),
            revision: members(head).iter().map(|it| it.last_revision()).max().unwrap_or(0),
            end: head.active(),
            retain: after[&head.id],
            is_shortened: members(head).into_iter().any(|it| limit(it).is_some()),
            is_abandoned: kept.iter().all(|it| it.id != head.id),
            bytes: members(head)
                .into_iter()
                .flat_map(Timeline::objects)
                .filter(|it| expiry.covers(&it.0))
                .map(|it| it.1)
                .sum(),
        };
        Ok(Plan { histories: heads.into_iter().map(history).collect(), catalog, expiry, limits })
    }

    /// The number of objects that it removes.
    pub fn objects(&self) -> u64 {
        self.catalog.timelines.values().flat_map(Timeline::objects).filter(|it| self.expiry.covers(&it.0)).count()
            as u64
    }

    /// Removes them and records the shorter periods, unless an archiver has begun since the plan, or has gone on with what
    /// is to be removed.
    pub async fn apply(&self, location: &Location) -> Result<u64, Error> {
        let has_changed = |now: &Timeline| {
            let is_removed = self.expiry.0.get(&now.id) == Some(&Expired::All);
            self.catalog.timelines.get(&now.id).is_none_or(|then| is_removed && now.active() > then.active())
        };
        if Catalog::list(location, ROOT, Indexes::Used, &|_| true).await?.timelines.values().any(has_changed) {
            return Err(Error::Unavailable(
                "the archive has changed, so nothing was removed: run the command again".to_owned(),
            ));
        }

        // A full bucket accepts the limits only after the deletions. A locked one accepts them without.
        let deleted = delete(location, &self.catalog, &self.expiry).await;
        for name in &self.limits {
            if let Err(error) = location.put(name, Bytes::new()).await {
                return deleted.and(Err(error));
            }
        }
        deleted
    }
}

/// The heads that are not abandoned. `is_named` says that the operator has chosen exactly one history.
fn kept_heads<'a>(
    catalog: &'a Catalog,
    chosen: &[TimelineId],
    is_named: bool,
    periods: &BTreeMap<TimelineId, Retain>,
    now: Time,
) -> Vec<&'a Timeline> {
    let restorable = || catalog.spans().map(|span| span.timeline);
    let recent = restorable().filter(|it| it.active() <= now).max_by_key(|it| it.active());
    let newest = recent.map(Timeline::active).unwrap_or_default();

    // After the loss of a site, its last history looks abandoned too. A wrong clock or an empty cluster can make another
    // one look more recent, so the highest revision of all, and of that one's cluster id, also stay unless they are named.
    let rank = |it: &&Timeline| (it.last_revision(), it.active());
    let twins = restorable().filter(|it| recent.is_some_and(|recent| recent.id.cluster == it.id.cluster));
    let highest = if is_named { [None; 2] } else { [restorable().max_by_key(rank), twins.max_by_key(rank)] };

    let is_left = |head: &Timeline| {
        let silence = now.since(head.active());
        let may_grow = head.may_grow(silence) || (head.records.is_empty() && silence < UNRECORDED_SILENCE);
        let is_expired = periods[&head.id].period().is_some_and(|period| silence >= period) && !may_grow;
        let is_last = catalog.timelines.values().any(|it| head.includes(it) && (newest..=now).contains(&it.active()));
        chosen.contains(&head.id) && is_expired && !is_last && !highest.iter().flatten().any(|it| head.includes(it))
    };
    let all = catalog.heads();
    let mut kept = all.clone();
    kept.retain(|head| !all.iter().filter(|later| later.has_writes_of(head)).all(|later| is_left(later)));

    // An archive that could be restored must stay so.
    assert!(recent.is_none_or(|recent| kept.iter().any(|head| head.includes(recent))), "the most recent state stays");
    kept
}

/// The heads that `id` names, with the earlier ones of their histories, or else all.
fn choose(catalog: &Catalog, id: Option<&str>, sets_period: bool) -> Result<Vec<TimelineId>, Error> {
    let named = id.map(|id| catalog.named(id)).transpose()?;
    let heads = catalog.heads();
    let is_named = |head: &Timeline| named.as_ref().is_none_or(|named| named.contains(&head.id));
    let chosen = heads.iter().filter(|head| heads.iter().any(|later| is_named(later) && later.has_writes_of(head)));
    let chosen: Vec<TimelineId> = chosen.map(|head| head.id.clone()).collect();

    // Clusters can have equal ids. One period must not replace those of several owners.
    let recorded = chosen.iter().filter_map(|id| catalog.timelines[id].record.as_ref());
    let periods: BTreeSet<u64> = recorded.map(|record| record.period).filter(|period| *period > 0).collect();
    if chosen.is_empty() || (sets_period && ends(catalog, &chosen) > 1 && (id.is_none() || periods.len() > 1)) {
        return Err(Error::Argument(
            "give --timeline with the last timeline of one history. Without --timeline and --retain, this command lists \
             the histories"
                .to_owned(),
        ));
    }
    Ok(chosen)
}

/// The number of histories that these heads form.
fn ends(catalog: &Catalog, heads: &[TimelineId]) -> usize {
    let all = || heads.iter().map(|id| &catalog.timelines[id]);
    all().filter(|head| !all().any(|later| later.id != head.id && later.has_writes_of(head))).count()
}

/// The retention that applies to all states of each timeline.
fn periods(catalog: &Catalog, now: Time) -> BTreeMap<TimelineId, Retain> {
    let heads = catalog.heads();
    let period =
        |timeline: &Timeline| timeline.limited(retention(catalog, &heads, timeline, &|_, time| now.since(time)));
    catalog.timelines.values().map(|timeline| (timeline.id.clone(), period(timeline))).collect()
}

/// Deletes the expired objects of a catalog, and returns their number. It goes on after an error, and returns the first.
pub(crate) async fn delete(location: &Location, catalog: &Catalog, expiry: &Expiry) -> Result<u64, Error> {
    let mut deleted = 0;
    let mut errors = Vec::new();
    for timeline in catalog.timelines.values() {
        let mut names = timeline.objects().map(|(name, _)| name).filter(|name| expiry.covers(name)).peekable();
        let mut remaining = Vec::<Name>::new();

        // A store deletes the objects of a request in any order, so each has only one kind.
        while let Some(kind) = names.peek().map(|name| std::mem::discriminant(&name.label))
            && errors.len() < FAILED_BATCHES_MAX
        {
            let same = std::iter::from_fn(|| names.next_if(|name| std::mem::discriminant(&name.label) == kind));
            let is_needed = |name: &Name| remaining.iter().any(|it| needs(it.label, name.label));
            let batch: Vec<_> = same.filter(|name| !is_needed(name)).take(BATCH).collect();

            deleted += batch.len() as u64;
            if let Err(Undeleted { names, error }) = location.delete(&batch).await {
                remaining.extend(names);
                errors.push(error);
            }
        }

        if expiry.0.get(&timeline.id) == Some(&Expired::All) {
            location.remove_directory(&timeline.id).await;
        }
    }
    errors.into_iter().next().map_or(Ok(deleted), Err)
}

/// Whether an object that could not be deleted would look damaged, or lose its retention, without another one.
fn needs(remaining: Label, other: Label) -> bool {
    match (remaining, other) {
        (Label::Manifest(manifest), Label::Part(part)) => part.time == manifest.time,
        (Label::Manifest(manifest), Label::Chunk(chunk)) => chunk.sequence >= manifest.sequence,
        (Label::Index(block), _) => other.sequence().is_none_or(|sequence| sequence / BLOCK >= block),
        _ => matches!(other, Label::Record(_) | Label::Limit(_)),
    }
}
