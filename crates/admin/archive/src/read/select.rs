//! Finds the snapshot and the chunks for a revision or a time, and refuses if timelines disagree about it.

use std::cmp::Reverse;
use std::time::Duration;

use super::fetch::Fetcher;
use crate::catalog::{Catalog, Span, Timeline};
use crate::{Error, Time};

/// A change that arrived this long after the last confirmation has no exact time.
pub const LATE: Duration = Duration::from_secs(3);
/// A timeline that ends this close to the newest one may still be written. Idle ones are confirmed less often.
const CONCURRENT: Duration = Duration::from_secs(15 * 60);
/// The clocks of two archivers may differ by this much.
const CLOCK_SKEW: Duration = Duration::from_secs(1);

/// The state to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The last one.
    Newest,
    /// That after a revision.
    Revision(i64),
    /// That after the last revision that had arrived by a time.
    Time(Time),
}

/// The state that a target names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    /// Its revision.
    pub revision: i64,
    /// A time at which the cluster had it, if one is known.
    pub time: Option<Time>,
    /// The id of the cluster and the timeline. A snapshot file has neither.
    pub origin: Option<(u64, String)>,
    /// What the user should know about the result.
    pub warnings: Vec<String>,
}

/// The span that has a target, or `None` if there is none.
pub async fn select<'a>(
    catalog: &'a Catalog,
    fetcher: &Fetcher,
    target: Target,
) -> Result<Option<(Span<'a>, Point)>, Error> {
    let mut found = states(catalog, fetcher, target).await?;
    // Of equal states, the one with the later snapshot has the newer users.
    found.sort_by_key(|(span, point)| (point.revision, span.snapshot().time));
    let Some((best, mut point)) = found.pop() else { return Ok(None) };

    let choice = Choice { catalog, fetcher, target, best, revision: point.revision };
    point.origin = Some((best.timeline.id.cluster, best.timeline.id.name.clone()));
    point.warnings.extend(choice.warning_of_restore(point.time));

    let mut rivals = Vec::new();
    let mut superseded = Vec::new();
    for (span, other) in found {
        point.warnings.extend(choice.warning_of_rehearsal(span));
        if !choice.is_consistent_with(span, other.revision).await? {
            rivals.push(span);
        } else if catalog.are_apart(span.timeline, best.timeline) {
            superseded.push(span);
        }
    }

    if rivals.is_empty() {
        rivals.extend(choice.rival_in_a_snapshot().await?);
    }
    if !rivals.is_empty() {
        return Err(several_histories(best, rivals, superseded));
    }

    if let Target::Revision(revision) = target {
        assert_eq!(point.revision, revision, "no other revision is restored than the requested one");
    }
    Ok(Some((best, point)))
}

/// The state that a target names in each timeline that has it.
async fn states<'a>(catalog: &'a Catalog, fetcher: &Fetcher, target: Target) -> Result<Vec<(Span<'a>, Point)>, Error> {
    let mut found = Vec::new();
    for span in candidates(catalog, target) {
        let point = match target {
            Target::Newest => Point { revision: span.last_revision(), time: Some(span.end()), ..Point::default() },
            Target::Revision(revision) => Point { revision, ..Point::default() },
            Target::Time(time) => at_time(fetcher, span, time).await?,
        };
        found.push((span, point));
    }

    if let Target::Time(time) = target {
        add_idle(catalog, fetcher, time, &mut found).await?;
    }
    Ok(found)
}

/// The state with the highest revision. It is restored only if no other timeline contradicts it.
struct Choice<'a, 'b> {
    catalog: &'a Catalog,
    fetcher: &'b Fetcher,
    target: Target,
    best: Span<'a>,
    revision: i64,
}

impl<'a> Choice<'a, '_> {
    /// Whether the choice can stand for another span, in which the target is at `revision`.
    async fn is_consistent_with(&self, span: Span<'_>, revision: i64) -> Result<bool, Error> {
        let Choice { catalog, best, .. } = *self;
        let wants_newest = self.target == Target::Newest;
        assert!(revision <= self.revision, "the choice has the highest revision");

        if span.timeline.id.cluster != best.timeline.id.cluster {
            return Ok(wants_newest && is_replaced(catalog, span, best.timeline));
        }
        if is_continued(span, best) {
            return Ok(true);
        }
        if catalog.are_apart(span.timeline, best.timeline) {
            return Ok(wants_newest && precedes(span, best.timeline) && !self.has_other_origin_than(span));
        }

        if wants_newest {
            // A cluster that has a lower revision at a later time has gone back.
            let last_seen = best.chunks.last().map(|chunk| chunk.label.arrived).unwrap_or_default().max(best.end());
            if span.end().since(last_seen) > CLOCK_SKEW && revision < self.revision {
                return Ok(false);
            }
            if precedes(span, best.timeline) || best.end().since(span.end()) > CONCURRENT {
                return Ok(true);
            }
        }

        if is_undone(span.timeline, best.timeline, self.revision)
            || is_undone(best.timeline, span.timeline, self.revision)
        {
            return Ok(false);
        }
        agree(self.fetcher, [span.timeline, best.timeline], [revision, self.revision]).await
    }

    /// A restore or a fork can succeed a history. A second bootstrap is another cluster, and so is a second start with
    /// the token of one restore.
    fn has_other_origin_than(&self, span: Span<'_>) -> bool {
        let Some(own) = self.catalog.lineage_of(self.best.timeline) else { return false };
        let has_token = self.catalog.parent(self.best.timeline.id.cluster).is_some();
        if own.is_restored() && !has_token {
            return false;
        }

        self.catalog.lineage_of(span.timeline).is_some_and(|other| own.has_other_origin(&other))
    }

    /// After a restore, a later timeline can have another revision of the requested number in its snapshot.
    async fn rival_in_a_snapshot(&self) -> Result<Option<Span<'a>>, Error> {
        let Target::Revision(revision) = self.target else { return Ok(None) };

        let others = self.catalog.spans().filter(|span| {
            let has_revision = span.snapshot().oldest < revision && revision < span.snapshot().revision;
            has_revision
                && span.timeline.id != self.best.timeline.id
                && !span.timeline.spans().any(|it| it.reaches(revision))
        });
        let Some(latest) = others.max_by_key(|span| span.snapshot().time) else { return Ok(None) };

        let is_same = is_same(self.fetcher, [latest, self.best], revision).await?;
        Ok((!is_same).then_some(latest))
    }

    /// Members that were forgotten in a restore can go on, and archive too. `time` is that of the chosen state.
    fn warning_of_restore(&self, time: Option<Time>) -> Option<String> {
        let time = time.unwrap_or_default().floor();
        let restored = self.catalog.timelines.values().find(|it| {
            let parent = self.catalog.parent(it.id.cluster);
            it.record.is_some()
                && it.id.began() < time
                && parent.is_some_and(|parent| parent.cluster == self.best.timeline.id.cluster)
        })?;

        Some(format!(
            "by then, another cluster was restored from this one. For its state, add --timeline {:x}",
            restored.id.cluster
        ))
    }

    /// An idle cluster is silent for minutes, so a rehearsal beside it can look like its successor.
    fn warning_of_rehearsal(&self, span: Span<'_>) -> Option<String> {
        let silence = self.best.timeline.id.began().since(span.end());
        if !self.catalog.are_apart(span.timeline, self.best.timeline) || !span.timeline.may_grow(silence) {
            return None;
        }

        Some(format!(
            "this history has begun shortly after the last sign of another. If it has replaced that one, go on. Only if \
             it is a rehearsal or a copy, add --timeline {}",
            span.timeline.id.name
        ))
    }
}

/// The refusal that lets the user choose. `superseded` is in the order of revisions.
fn several_histories(best: Span<'_>, mut rivals: Vec<Span<'_>>, superseded: Vec<Span<'_>>) -> Error {
    rivals.sort_by_key(|span| Reverse((span.timeline.last_revision(), span.end())));

    // A timeline stands for those whose writes it provably has. Equal cluster ids prove nothing.
    let mut offered: Vec<Span<'_>> = Vec::new();
    for span in rivals.into_iter().chain(superseded.into_iter().rev()) {
        if !offered.iter().any(|it| it.timeline.id.cluster == span.timeline.id.cluster && is_continued(span, *it)) {
            offered.push(span);
        }
    }
    assert!(!offered.is_empty(), "the user has a choice");

    offered.insert(0, best);
    offered.sort_by_key(|span| Reverse(span.timeline.end()));
    Error::Unavailable(format!(
        "the archive has several histories, of different clusters or from before and after a restore. Choose one; the most recent is first:{}",
        offered.iter().map(|span| offer(span.timeline)).collect::<String>()
    ))
}

/// A line of that refusal.
fn offer(timeline: &Timeline) -> String {
    format!(
        "\n  --timeline {}  (cluster {:x}, up to revision {} at {})",
        timeline.id.name,
        timeline.id.cluster,
        timeline.last_revision(),
        timeline.end().floor()
    )
}

/// For each timeline, the latest span that has the target.
fn candidates(catalog: &Catalog, target: Target) -> Vec<Span<'_>> {
    let has_target = |span: &Span<'_>| match target {
        Target::Newest => true,
        Target::Revision(revision) => span.reaches(revision),
        Target::Time(time) => (span.snapshot().time..=span.end()).contains(&time),
    };
    let mut found: Vec<_> = catalog.timelines.values().filter_map(|it| it.spans().rfind(has_target)).collect();

    if target == Target::Newest {
        // Of two equal states, the one that was continued has the older users, whatever the clocks have said.
        let heads = catalog.heads();
        let last: Vec<_> =
            found.iter().copied().filter(|it| heads.iter().any(|head| head.id == it.timeline.id)).collect();
        let replaces = |head: &Span<'_>, it: &Span<'_>| {
            head.timeline.continues(it.timeline) && head.snapshot().revision >= it.last_revision()
        };
        found.retain(|it| !last.iter().any(|head| head.timeline.id != it.timeline.id && replaces(head, it)));
    }

    if found.is_empty()
        && let Target::Revision(revision) = target
    {
        // A snapshot has the history since the last compaction. The earliest is closest to the revision.
        found.extend(catalog.spans().filter(|it| (it.snapshot().oldest..it.snapshot().revision).contains(&revision)));
        found.sort_by_key(|span| (span.timeline.id.cluster, span.snapshot().time));
        for span in std::mem::take(&mut found) {
            if found.iter().all(|earlier| catalog.are_apart(earlier.timeline, span.timeline)) {
                found.push(span);
            }
        }
    }
    found
}

/// Adds the histories that had no archiver at a time, but the same revision before and after it.
async fn add_idle<'a>(
    catalog: &'a Catalog,
    fetcher: &Fetcher,
    time: Time,
    found: &mut Vec<(Span<'a>, Point)>,
) -> Result<(), Error> {
    let mut ended: Vec<_> =
        catalog.timelines.values().filter_map(|it| it.spans().rfind(|span| span.end() < time)).collect();
    ended.sort_by_key(|span| Reverse(span.end()));

    for span in ended {
        if found.iter().all(|(other, _)| catalog.are_apart(span.timeline, other.timeline))
            && let Some(next) = catalog.after_idle(span).filter(|next| next.snapshot().time > time)
            && is_same(fetcher, [span, next], span.last_revision()).await?
        {
            let has_same_users = fetcher.summary(span).await?.auth == fetcher.summary(next).await?.auth;
            let warnings = (!has_same_users).then(|| uncertain_users(span)).into_iter().collect();
            found.push((span, Point { revision: span.last_revision(), time: Some(time), origin: None, warnings }));
        }
    }
    Ok(())
}

pub fn uncertain_users(span: Span<'_>) -> String {
    format!("users and roles are those of {}, and may have changed since", span.snapshot().time.floor())
}

/// Whether the history of `later` has all writes of a span's timeline. This does not depend on their clocks. Without a
/// proof, the revisions decide if the span's times cannot be true.
fn is_continued(span: Span<'_>, later: Span<'_>) -> bool {
    let is_misdated = |span: Span<'_>| span.end().since(Time::now()) > CONCURRENT;
    let is_below = later.timeline.manifests.first().is_some_and(|first| first.label.revision >= span.last_revision());
    later.timeline.continues(span.timeline)
        || span.timeline.leads_to(later.timeline.lineage().as_ref())
        || (span.timeline.lineage().is_none() && is_misdated(span) && !is_misdated(later) && is_below)
}

/// Whether a restored cluster has taken the place of a span's. A rehearsal, during which its original was written, has not.
fn is_replaced(catalog: &Catalog, span: Span<'_>, restored: &Timeline) -> bool {
    let [old, new] = [span.timeline, restored].map(|it| it.id.cluster);
    let mut timelines = catalog.timelines.values().filter(|it| it.id.cluster == new && !it.manifests.is_empty());
    catalog.founder(old) == catalog.founder(new) && timelines.all(|it| precedes(span, it))
}

async fn at_time(fetcher: &Fetcher, span: Span<'_>, time: Time) -> Result<Point, Error> {
    let mut point = Point { revision: span.snapshot().revision, time: Some(time), ..Point::default() };
    let at = span.chunks.partition_point(|chunk| chunk.label.arrived <= time && chunk.label.confirmed < time);
    let Some(chunk) = span.chunks.get(at) else { return Ok(point) };

    let header = fetcher.chunk(span.timeline, chunk).await?.header;
    let (before, after) = header.marks.split_at(header.marks.partition_point(|mark| mark.arrived <= time.0));
    point.revision = point.revision.max(before.last().map_or(header.after, |mark| mark.revision));

    if let Some(next) = after.first()
        && let confirmed = Time(next.confirmed).max(span.snapshot().time)
        && time.since(confirmed) > LATE
    {
        point.warnings.push(format!(
            "the changes between {} and {} were archived late, and have no exact times. Revision {} has no write after \
             {time}, but may lack earlier ones",
            confirmed.floor(),
            Time(next.arrived).ceil(),
            point.revision
        ));
    }
    Ok(point)
}

/// Whether a span ends before the first snapshot of a timeline. If the clocks leave a doubt, the revisions decide.
fn precedes(span: Span<'_>, later: &Timeline) -> bool {
    later.manifests.first().is_some_and(|first| {
        let is_close = span.end().since(first.label.time) <= CLOCK_SKEW;
        span.end() < first.label.time || (is_close && span.last_revision() < first.label.revision)
    })
}

/// Whether the cluster had gone back to before `revision` when the later timeline began.
fn is_undone(earlier: &Timeline, later: &Timeline, revision: i64) -> bool {
    let chunk = earlier.chunks.get(earlier.chunks.partition_point(|chunk| chunk.label.revision < revision));
    let snapshot = earlier.manifests.iter().find(|manifest| manifest.label.revision >= revision);
    let passed = chunk.map(|it| it.label.arrived).into_iter().chain(snapshot.map(|it| it.label.time)).min();
    let began_below = later.manifests.first().is_some_and(|first| first.label.revision < revision);
    began_below && passed.is_some_and(|passed| later.id.began().since(passed) > CLOCK_SKEW)
}

/// Whether two timelines have the same changes at one of the revisions. It is false if they have neither in common.
async fn agree(fetcher: &Fetcher, timelines: [&Timeline; 2], revisions: [i64; 2]) -> Result<bool, Error> {
    for revision in revisions {
        if let [Some(one), Some(other)] = timelines.map(|it| it.spans().find(|span| span.reaches(revision))) {
            return is_same(fetcher, [one, other], revision).await;
        }
    }
    Ok(false)
}

/// Whether two spans have the same changes at a revision.
pub async fn is_same(fetcher: &Fetcher, [one, other]: [Span<'_>; 2], revision: i64) -> Result<bool, Error> {
    let (one, other) = (fetcher.fingerprint(one, revision).await?, fetcher.fingerprint(other, revision).await?);
    // A compaction can leave a snapshot without the changes of its revision.
    Ok(one == other || one.changes == 0 || other.changes == 0)
}

/// A sentence with the closest states before and after the target, as flags.
pub fn nearest(catalog: &Catalog, target: Target) -> String {
    let (mut before, mut after) = (Vec::new(), Vec::new());
    for span in catalog.spans() {
        let (snapshot, end, last) = (span.snapshot(), span.end(), span.last_revision());
        // Whole seconds, unless they have another state.
        let last_write = span.chunks.last().map_or(snapshot.time, |chunk| chunk.label.arrived).max(snapshot.time);
        let end = Some(end.floor()).filter(|time| *time >= last_write).or(Some(end).filter(|time| *time >= last_write));
        let flags = |time: Option<Time>, revision| match time {
            Some(time) => format!("--time '{time}' (--rev {revision})"),
            None => format!("--rev {revision} (at {})", last_write.floor()),
        };
        match target {
            Target::Time(time) if snapshot.time > time => {
                after.push((snapshot.time.0, flags(Some(snapshot.time), snapshot.revision)));
            }
            Target::Time(_) => before.push((span.end().0, flags(end, last))),
            Target::Revision(revision) if snapshot.oldest > revision => {
                after.push((snapshot.oldest, format!("--rev {}", snapshot.oldest)));
            }
            _ => before.push((last, flags(end, last))),
        }
    }
    match (before.into_iter().max(), after.into_iter().min()) {
        (Some((_, before)), Some((_, after))) => format!("The nearest restorable points: {before} and {after}"),
        (Some((_, only)), None) | (None, Some((_, only))) => format!("The nearest restorable point: {only}"),
        (None, None) => "Nothing can be restored".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::examples::{HOUR, catalog, timeline};

    #[test]
    fn a_revision_comes_from_the_last_snapshot_before_it_or_from_the_history_of_the_next() {
        let catalog = catalog(&[timeline(1, "a", 0..4, &[0, 2]), timeline(1, "b", 6..8, &[6])].concat());
        for (revision, snapshots) in
            [(4, vec![]), (5, vec![10]), (29, vec![10]), (50, vec![30]), (51, vec![]), (65, vec![70])]
        {
            let found = candidates(&catalog, Target::Revision(revision));
            assert_eq!(found.iter().map(|span| span.snapshot().revision).collect::<Vec<_>>(), snapshots, "{revision}");
        }
        let [end, start] = [4, 6].map(|hours| Time(hours * HOUR));
        assert_eq!(
            nearest(&catalog, Target::Time(Time(5 * HOUR))),
            format!("The nearest restorable points: --time '{end}' (--rev 50) and --time '{start}' (--rev 70)")
        );
        assert!(nearest(&catalog, Target::Revision(55)).ends_with("(--rev 50) and --rev 65"));
    }
}
