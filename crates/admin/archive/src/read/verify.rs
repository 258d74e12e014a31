//! Reads every object, rebuilds the data as a restore does, and compares it with the hashes of the cluster.

use std::path::Path;

use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use offline::Backup;
use store::Leases;

use super::archive::Archive;
use super::merge::{Layout, Purpose};
use super::rows::Rows;
use crate::Error;
use crate::catalog::{Catalog, Span, Timeline};
use crate::location::Indexes;
use crate::messages::{Header, KvHash};
use crate::name::TimelineId;
use crate::scratch::{self, blocking};

/// How often the newest snapshot of a timeline may expire during its check.
const REPLACEMENTS_MAX: usize = 20;

/// The result of [`Archive::verify`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The snapshots that were rebuilt with their changes.
    pub snapshots: u64,
    /// Their objects.
    pub objects: u64,
    /// The hashes that were compared and are equal: at most one for each snapshot.
    pub hashes: u64,
    /// The revision of the last of them, or 0.
    pub hashed_revision: i64,
    /// The last revision that was rebuilt.
    pub last_revision: i64,
    /// Missing and damaged objects, and hashes that differ.
    pub problems: Vec<String>,
}

impl Archive {
    /// Checks all timelines.
    ///
    /// # Errors
    /// If the store or a temporary file fails, or no snapshot can be decrypted. Faults of the archive are in the result.
    pub fn verify(&self) -> LocalBoxFuture<'_, Result<Verified, Error>> {
        Box::pin(async move {
            let mut verified = Verified { problems: self.list().problems, ..Verified::default() };
            let mut timelines: Vec<&Timeline> = self.catalog.timelines.values().collect();
            timelines.sort_by_key(|timeline| timeline.end());
            let mut locked = None;
            for timeline in timelines {
                match self.verify_timeline(timeline, &mut verified).await {
                    Err(Error::Key(why)) => {
                        locked = Some(why);
                        verified.problems.push(format!("{}: {why}", timeline.id));
                    }
                    result => result?,
                }
            }

            if let Some(why) = locked
                && verified.snapshots == 0
            {
                return Err(Error::Key(why));
            } else if verified.snapshots == 0 && verified.problems.is_empty() {
                verified.problems.push("the archive has no complete snapshot".to_owned());
            }
            let mut seen = std::collections::BTreeSet::new();
            verified.problems.retain(|problem| seen.insert(problem.clone()));
            Ok(verified)
        })
    }

    /// If even its newest snapshot expires meanwhile, the one that has replaced it is checked.
    async fn verify_timeline(&self, timeline: &Timeline, verified: &mut Verified) -> Result<(), Error> {
        let (id, location) = (&timeline.id, &self.fetcher.location);
        let mut vanished = self.verify_spans(&Vec::from_iter(timeline.spans()), verified).await?;

        for _ in 0..REPLACEMENTS_MAX {
            if vanished.is_none() {
                break;
            }
            let catalog = Catalog::list(location, &TimelineId::parent(id.cluster), Indexes::Used, &|_| true).await?;
            let later = catalog.spans().filter(|span| span.last_revision() >= timeline.last_revision());
            let Some(newest) = later.max_by_key(|it| (it.timeline.id == *id, it.snapshot().time)) else { break };
            vanished = self.verify_spans(&[newest], verified).await?;
        }

        verified.problems.extend(vanished.map(|error| error.to_string()));
        Ok(())
    }

    /// Skips the spans that were deleted since the listing. Returns the error of the last one, if it is among them.
    async fn verify_spans(&self, spans: &[Span<'_>], verified: &mut Verified) -> Result<Option<Error>, Error> {
        let mut vanished = None;
        for (at, span) in spans.iter().enumerate() {
            // The chunks up to the next snapshot, which then takes over.
            let chunks = spans.get(at + 1).map_or(span.chunks.len(), |next| {
                let before = span.chunks.partition_point(|chunk| chunk.label.sequence < next.snapshot().sequence);
                before.max(span.chunks_until(next.snapshot().revision))
            });
            let span = Span { chunks: &span.chunks[..chunks], ..*span };

            vanished = None;
            match self.verify_span(span, verified).await {
                Ok(()) => {}
                Err(error @ Error::Data(_)) => verified.problems.push(format!("{}: {error}", span.timeline.id)),
                // Retention deletes a manifest before the objects that it needs.
                Err(error @ Error::Object { .. }) if self.fetcher.location.lacks(&span.name()).await => {
                    vanished = Some(error)
                }
                Err(error @ Error::Object { .. }) => {
                    verified.problems.push(error.to_string());
                    self.find_damage(span, &mut verified.problems).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(vanished)
    }

    async fn verify_span(&self, span: Span<'_>, verified: &mut Verified) -> Result<(), Error> {
        let (snapshot, last_revision, mut hash) = (span.snapshot(), span.last_revision(), None);
        // A hash from before the snapshot's compaction covers rows that are gone.
        let is_usable = |hash: &KvHash| hash.compacted.max(1) >= snapshot.oldest && hash.revision >= snapshot.oldest;
        let each = |header: Header| hash = header.hashes.into_iter().rfind(is_usable).or(hash);
        let rows = self.fetcher.rows(span, span.chunks.len(), each).await?;
        (self.fetcher.progress)(format!("rebuilding revision {last_revision}"));
        let dir = self.fetcher.temp_dir.clone();
        let rebuilt = blocking(move || {
            rows.until(last_revision)?.try_for_each(|row| row.map(drop))?;
            hash.map_or(Ok(None), |hash| rebuild(&rows, hash, &dir))
        });
        if let Some((rebuilt, recorded)) = rebuilt.await?.zip(hash) {
            if rebuilt != recorded.hash {
                let KvHash { revision, hash, .. } = recorded;
                return Err(Error::Data(format!(
                    "revision {revision} has the hash {rebuilt}, but the cluster had {hash}"
                )));
            }
            (verified.hashes, verified.hashed_revision) = (verified.hashes + 1, recorded.revision);
        }
        verified.snapshots += 1;
        verified.objects += (1 + span.parts.len() + span.chunks.len()) as u64;
        verified.last_revision = last_revision;
        Ok(())
    }

    /// Reads all chunks of a span that has a damaged object.
    async fn find_damage(&self, span: Span<'_>, problems: &mut Vec<String>) {
        let mut chunks = self.fetcher.chunks(span.timeline, span.chunks.iter());
        while let Some(chunk) = chunks.next().await {
            match chunk {
                Ok(_) => {}
                Err(error @ Error::Object { .. }) => problems.push(error.to_string()),
                Err(_) => return,
            }
        }
    }
}

/// The HashKV of a snapshot file with the revision and the compaction of `hash`. Without keys there is none: etcd's
/// hash then depends on the progress of its compaction.
fn rebuild(rows: &Rows, hash: KvHash, dir: &Path) -> Result<Option<u32>, Error> {
    let layout = Layout::of(rows, hash.revision, hash.compacted)?;
    if layout.keys == 0 {
        return Ok(None);
    }
    let file = scratch::file(dir)?;
    layout.write(rows, Leases::default(), (&file, dir), Purpose::Check, &|_| ())?;
    drop(layout);
    let hashed = store::snapshot::hash_kv(&Backup::new(file, dir)?, 0);
    Ok(Some(hashed.map_err(|error| Error::Data(error.to_string()))?.hash))
}
