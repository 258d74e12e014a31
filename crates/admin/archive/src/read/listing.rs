//! What an archive covers, from the names of its objects.

use super::archive::Archive;
use crate::Time;
use crate::catalog::Span;

/// A period in which every time and every revision can be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// The id of the cluster.
    pub cluster: u64,
    /// The id of the timeline.
    pub timeline: String,
    /// The time of the first snapshot.
    pub from: Time,
    /// The last confirmed time.
    pub to: Time,
    /// The oldest revision in the history of the first snapshot. Revisions before `first_revision` have no times.
    pub oldest_revision: i64,
    /// The revision of the first snapshot.
    pub first_revision: i64,
    /// The last revision.
    pub last_revision: i64,
    /// The number of snapshots.
    pub snapshots: usize,
    /// The size of the objects.
    pub bytes: u64,
    /// Whether they are encrypted.
    pub is_encrypted: bool,
}

/// The result of [`Archive::list`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// By their beginning.
    pub ranges: Vec<Range>,
    /// The periods between them that no range covers, and in which the cluster may have changed.
    pub gaps: Vec<(Time, Time)>,
    /// Objects that are missing or were ignored.
    pub problems: Vec<String>,
}

impl Archive {
    /// Reads no object, so it needs no key and finds no damage.
    pub fn list(&self) -> Listing {
        let spans = self.catalog.ranges();
        let ranges: Vec<Range> = spans.iter().map(|spans| range(spans)).collect();
        let (mut gaps, mut covered) = (Vec::new(), None);
        for (range, spans) in ranges.iter().zip(&spans) {
            gaps.extend(covered.filter(|end| *end < range.from).map(|end| (end, range.from)));
            let idle_until = self.catalog.after_idle(spans[spans.len() - 1]).map(|next| next.snapshot().time);
            covered = covered.max(Some(range.to)).max(idle_until);
        }
        Listing { ranges, gaps, problems: self.problems.iter().cloned().chain(self.other_version()).collect() }
    }
}

fn range(spans: &[Span<'_>]) -> Range {
    let (first, last) = (spans[0], spans[spans.len() - 1]);
    let parts = spans.iter().flat_map(|span| span.parts.iter().map(|part| part.bytes).chain([span.manifest.bytes]));
    Range {
        cluster: first.timeline.id.cluster,
        timeline: first.timeline.id.name.clone(),
        from: first.snapshot().time,
        to: first.end().max(last.end()),
        oldest_revision: first.snapshot().oldest,
        first_revision: first.snapshot().revision,
        last_revision: last.last_revision(),
        snapshots: spans.len(),
        bytes: parts.chain(first.chunks.iter().map(|chunk| chunk.bytes)).sum(),
        is_encrypted: first.manifest.suffix.is_encrypted,
    }
}
