//! An opened archive, and the retries after an object that cannot be read.

use futures_util::future::BoxFuture;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use super::fetch::Fetcher;
use super::select::{Point, Target, nearest, select};
use crate::catalog::{Catalog, Span, Timeline};
use crate::location::Indexes;
use crate::name::{Label, Name, ROOT, TimelineId};
use crate::retention::{Expired, Expiry, Relation};
use crate::{Error, Identities, Location, Report, Time};

/// The most damaged objects that one command works around.
const DAMAGED_MAX: usize = 20;
/// The most causes in one error.
const CAUSES_MAX: usize = 5;

/// How an archive is read.
#[derive(Clone)]
pub struct Options {
    /// The keys for encrypted objects.
    pub identities: Identities,
    /// Reads only one timeline or one cluster, given by the beginning of its id.
    pub timeline: Option<String>,
    /// For a copy of a snapshot and its changes.
    pub temp_dir: PathBuf,
    /// Gets the text of each step.
    pub progress: Report,
    /// Gets a warning while the store fails and requests are repeated.
    pub warn: Report,
}

/// The objects at a location, as they were listed when it was opened.
pub struct Archive {
    pub(super) catalog: Catalog,
    pub(super) fetcher: Fetcher,
    /// The highest revision of any timeline, also of those that are not read.
    pub(super) highest_revision: i64,
    /// Objects that are missing or damaged.
    pub(super) problems: Vec<String>,
}

impl Archive {
    /// Lists the objects.
    ///
    /// # Errors
    /// If the store fails, or has no archive.
    pub fn open(location: Location, options: Options) -> BoxFuture<'static, Result<Archive, Error>> {
        Box::pin(async move { Archive::list_all(location, options, Indexes::Used).await })
    }

    /// Like [`Archive::open`], but asks the store for every name, so that each missing object is known.
    pub fn open_thoroughly(location: Location, options: Options) -> BoxFuture<'static, Result<Archive, Error>> {
        Box::pin(async move { Archive::list_all(location, options, Indexes::Ignored).await })
    }

    async fn list_all(location: Location, options: Options, indexes: Indexes) -> Result<Archive, Error> {
        let Options { identities, timeline, temp_dir, progress, warn } = options;
        location.wait_out_failures(warn);
        let listed = AtomicU64::new(1);
        let count = |_: &Name| {
            let objects = listed.fetch_add(1, Ordering::Relaxed);
            if objects.is_multiple_of(1000) {
                progress(format!("listing the archive: {objects} objects"));
            }
            true
        };
        let mut catalog = Catalog::list(&location, ROOT, indexes, &count).await?;
        // A listing is not atomic. It can miss an object that is written meanwhile, or show one that is deleted.
        if !catalog.problems().is_empty() {
            let again = Catalog::list(&location, ROOT, Indexes::Ignored, &count).await?;
            let third = Catalog::list(&location, ROOT, indexes, &count).await?;
            third.timelines.values().flat_map(Timeline::objects).for_each(|(name, bytes)| catalog.add(name, bytes));
            catalog.sort();
            catalog = if again.problems().len() < catalog.problems().len() { again } else { catalog };
        }
        let highest = catalog.timelines.values().map(|timeline| timeline.last_revision()).max();
        let highest_revision = highest.ok_or_else(|| {
            Error::Unavailable(match catalog.has_other_version {
                true => format!("the archive in {location} has a newer format: use the release that has written it"),
                false => match location.to_string().split_once(&format!("/{ROOT}")) {
                    Some((parent, _)) => format!("{location} is inside an archive: give {parent}"),
                    None => format!("{location} has no archive: give the location of `etcdctl archive run`"),
                },
            })
        })?;
        if let Some(id) = timeline {
            let named = catalog.named(&id)?;
            catalog.timelines.retain(|id, _| named.contains(id));
        }
        let unreadable = catalog.read_records(&location).await?;
        forget_expired(&mut catalog, &location).await;
        let problems = [catalog.problems(), unreadable].concat();
        let fetcher = Fetcher { location, identities, temp_dir, progress };
        Ok(Archive { catalog, fetcher, highest_revision, problems })
    }

    /// Calls `read` with a span that has the target. After a damaged object, it tries the other such spans.
    pub(super) async fn with<T>(
        &mut self,
        target: Target,
        read: impl AsyncFn(&Archive, Span<'_>, &mut Point) -> Result<T, Error>,
    ) -> Result<(T, Point), Error> {
        let end = |timeline: &Timeline| (timeline.id.clone(), timeline.end(), timeline.last_revision());
        let ends: Vec<_> = self.catalog.timelines.values().map(end).collect();
        let mut causes: Vec<String> = Vec::new();
        while causes.len() < DAMAGED_MAX {
            let attempt = async {
                let Some((span, mut point)) = select(&self.catalog, &self.fetcher, target).await? else {
                    return Ok(None);
                };
                // An older state is never taken for the newest because objects are missing or unreadable.
                let is_newer = |(id, end, revision): &(TimelineId, Time, i64)| {
                    let last = self.catalog.timelines.get(id).and_then(|timeline| timeline.spans().next_back());
                    let is_whole = last.is_some_and(|last| last.end() >= *end && last.last_revision() >= *revision);
                    let is_higher = id.cluster == span.timeline.id.cluster && *revision > point.revision;
                    !is_whole && (is_higher || (*id != span.timeline.id && *end > span.end()))
                };
                if target == Target::Newest && ends.iter().any(is_newer) {
                    return Ok(None);
                }
                Ok(Some((read(self, span, &mut point).await?, point)))
            };
            match attempt.await {
                Ok(Some((result, mut point))) => {
                    point.warnings.extend(causes.iter().map(|cause| format!("{cause}; other objects were used")));
                    point.warnings.extend(
                        self.problems.first().map(|first| format!("the archive is incomplete elsewhere: {first}")),
                    );
                    point.warnings.extend(self.other_version());
                    return Ok((result, point));
                }
                Ok(None) => break,
                Err(error) => causes.push(self.forget(error).await?),
            }
        }
        Err(self.unavailable(target, causes))
    }

    /// Removes the objects that an error concerns from the catalog, and returns its text. Other errors are passed on.
    pub(super) async fn forget(&mut self, error: Error) -> Result<String, Error> {
        match &error {
            Error::Object { path, .. } => Name::parse(path).iter().for_each(|name| self.catalog.remove(name)),
            Error::Key(_) => {
                let mut unreadable = Vec::new();
                for span in self.catalog.timelines.values().filter_map(|timeline| timeline.spans().next()) {
                    if matches!(self.fetcher.summary(span).await, Err(Error::Key(_))) {
                        unreadable.push(span.timeline.id.clone());
                    }
                }
                self.catalog.timelines.retain(|id, _| !unreadable.contains(id));
                if unreadable.is_empty() || self.catalog.spans().next().is_none() {
                    return Err(error);
                }
            }
            _ => return Err(error),
        }
        Ok(error.to_string())
    }

    pub(super) fn other_version(&self) -> Option<String> {
        self.catalog
            .has_other_version
            .then(|| "the location also has objects of a newer format, which were ignored".to_owned())
    }

    fn unavailable(&self, target: Target, mut causes: Vec<String>) -> Error {
        let ranges = self.catalog.ranges();
        let (first, last) =
            (ranges.first().map(|range| range[0].snapshot()), self.catalog.spans().max_by_key(Span::end));
        let timelines = || self.catalog.timelines.values();
        let reason = match (target, first.zip(last)) {
            _ if !causes.is_empty() => None,
            (_, None) => Some("the archive has no complete snapshot"),
            (Target::Newest, _) => None,
            (Target::Time(time), _) if time > Time::now() => Some("it is in the future"),
            (Target::Time(time), Some((first, _))) if time < first.time => Some("it is before the first snapshot"),
            (Target::Time(time), _) if timelines().all(|timeline| time > timeline.end()) => Some(
                "the archive ends before it. While a cluster is idle, the end advances only every few minutes; without \
                 a time, the newest state is used",
            ),
            (Target::Revision(revision), _) if timelines().all(|timeline| revision > timeline.last_revision()) => {
                Some("the archive ends before it")
            }
            (Target::Revision(revision), _) if self.catalog.spans().all(|span| revision < span.snapshot().oldest) => {
                Some("it is older than the archive")
            }
            _ => Some("it is in a gap of the archive"),
        };
        causes.extend(reason.map(str::to_owned));
        causes.extend(self.problems.iter().cloned());
        causes.truncate(CAUSES_MAX);
        let what = match target {
            Target::Newest => "the newest state".to_owned(),
            Target::Revision(revision) => format!("revision {revision}"),
            Target::Time(time) => time.to_string(),
        };
        Error::Unavailable(format!(
            "{what} cannot be restored: {}. {}",
            causes.join("; "),
            nearest(&self.catalog, target)
        ))
    }
}

/// Drops what looks incomplete only because retention is deleting it. That begins with the oldest manifests.
async fn forget_expired(catalog: &mut Catalog, location: &Location) {
    let mut remains = Vec::new();
    for timeline in catalog.timelines.values_mut().filter(|it| !it.problems().is_empty()) {
        while let Some(first) = timeline.manifests.first()
            && location.lacks(&timeline.name(Label::Manifest(first.label), first.suffix)).await
        {
            timeline.manifests.remove(0);
        }
        if let (None, Some(last)) = (timeline.manifests.first(), timeline.chunks.last()) {
            remains.push(timeline.name(Label::Chunk(last.label), last.suffix));
        }
    }
    if remains.is_empty() {
        return;
    }

    let now = Time::now();
    let expiry = Expiry::new(catalog, None, &|_, time| now.since(time), &|_| Relation::Linked);
    for name in remains {
        if expiry.0.get(&name.timeline) == Some(&Expired::All) || location.lacks(&name).await {
            catalog.timelines.remove(&name.timeline);
        }
    }
}

/// The highest revision that a location has of a cluster id and of the clusters restored from it, or 0. It needs no key.
pub fn last_revision(location: &Location, cluster: u64) -> BoxFuture<'_, Result<i64, Error>> {
    Box::pin(async move {
        let mut catalog = Catalog::list(location, ROOT, Indexes::Used, &|_| true).await?;
        catalog.read_records(location).await?;
        let own = catalog
            .timelines
            .values()
            .filter(|it| it.id.cluster == cluster || catalog.founder(it.id.cluster) == cluster);
        Ok(own.map(Timeline::last_revision).max().unwrap_or(0))
    })
}
