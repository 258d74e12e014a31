//! What the names of the objects say: which revisions and times can be restored, and which objects are missing.

use std::collections::BTreeMap;

use crate::location::{Entry, Indexes};
use crate::name::{Chunk, Label, Limit, Manifest, Name, Part, Suffix, TimelineId};
use crate::record::Record;
use crate::{Error, Location, Time};

/// An object of a known timeline.
#[derive(Clone, Copy, Debug)]
pub struct Stored<L> {
    pub label: L,
    pub suffix: Suffix,
    pub bytes: u64,
}

/// The objects of a timeline, in order.
#[derive(Clone, Debug)]
pub struct Timeline {
    pub id: TimelineId,
    pub chunks: Vec<Stored<Chunk>>,
    pub manifests: Vec<Stored<Manifest>>,
    pub parts: Vec<Stored<Part>>,
    pub indexes: Vec<Stored<i64>>,
    pub limits: Vec<Stored<Limit>>,
    pub records: Vec<Stored<Time>>,
    /// The content of the last of them, if it was [read](Catalog::read_records).
    pub record: Option<Record>,
}

/// A complete snapshot, and the chunks that follow it without a gap.
#[derive(Clone, Copy, Debug)]
pub struct Span<'a> {
    pub timeline: &'a Timeline,
    pub manifest: &'a Stored<Manifest>,
    pub parts: &'a [Stored<Part>],
    pub chunks: &'a [Stored<Chunk>],
}

impl Span<'_> {
    /// That of its manifest.
    pub fn name(&self) -> Name {
        self.timeline.name(Label::Manifest(self.snapshot()), self.manifest.suffix)
    }

    pub fn snapshot(&self) -> Manifest {
        self.manifest.label
    }

    pub fn last_revision(&self) -> i64 {
        self.chunks.last().map_or(0, |chunk| chunk.label.revision).max(self.snapshot().revision)
    }

    /// The last time that can be restored.
    pub fn end(&self) -> Time {
        self.chunks.last().map_or(Time(0), |chunk| chunk.label.confirmed).max(self.snapshot().time)
    }

    /// Whether the snapshot and the chunks lead to the revision.
    pub fn reaches(&self, revision: i64) -> bool {
        (self.snapshot().revision..=self.last_revision()).contains(&revision)
    }

    /// How many of the chunks are needed for the revision.
    pub fn chunks_until(&self, revision: i64) -> usize {
        match revision > self.snapshot().revision {
            true => (self.chunks.partition_point(|chunk| chunk.label.revision < revision) + 1).min(self.chunks.len()),
            false => 0,
        }
    }
}

impl Timeline {
    pub fn name(&self, label: Label, suffix: Suffix) -> Name {
        Name { timeline: self.id.clone(), label, suffix }
    }

    /// All objects with their sizes. If they are deleted in this order, an interruption leaves no index or snapshot that
    /// lacks objects, and no data without its retention.
    pub fn objects(&self) -> impl Iterator<Item = (Name, u64)> {
        let named = self.named(&self.indexes, Label::Index).chain(self.named(&self.manifests, Label::Manifest));
        let data = self.named(&self.parts, Label::Part).chain(self.named(&self.chunks, Label::Chunk));
        named.chain(data).chain(self.named(&self.limits, Label::Limit)).chain(self.named(&self.records, Label::Record))
    }

    fn named<L: Copy>(&self, all: &[Stored<L>], label: fn(L) -> Label) -> impl Iterator<Item = (Name, u64)> {
        all.iter().map(move |it| (self.name(label(it.label), it.suffix), it.bytes))
    }

    /// One span for each complete snapshot, oldest first.
    pub fn spans(&self) -> impl DoubleEndedIterator<Item = Span<'_>> {
        self.manifests.iter().filter_map(|manifest| {
            let Manifest { sequence, parts: count, .. } = manifest.label;
            let parts = self.parts_of(&manifest.label);
            let rest = &self.chunks[self.chunks.partition_point(|chunk| chunk.label.sequence < sequence)..];
            // The numbers ascend, so all chunks after a gap are ahead of their position.
            let is_consecutive = |chunk: &Stored<Chunk>| {
                rest.element_offset(chunk).is_some_and(|at| chunk.label.sequence - sequence == at as i64)
            };
            let chunks = &rest[..rest.partition_point(is_consecutive)];
            let is_complete = parts.iter().map(|part| part.label.index).eq(0..count);
            is_complete.then_some(Span { timeline: self, manifest, parts, chunks })
        })
    }

    fn parts_of(&self, manifest: &Manifest) -> &[Stored<Part>] {
        let rest = &self.parts[self.parts.partition_point(|part| part.label.time < manifest.time)..];
        &rest[..rest.partition_point(|part| part.label.time == manifest.time)]
    }

    /// The spans, grouped so that each is reached by the chunks of the one before.
    pub fn ranges(&self) -> Vec<Vec<Span<'_>>> {
        let spans: Vec<Span<'_>> = self.spans().collect();
        let continues = |one: &Span<'_>, next: &Span<'_>| {
            let is_adjacent = one.snapshot().sequence + one.chunks.len() as i64 >= next.snapshot().sequence;
            is_adjacent && one.reaches(next.snapshot().revision)
        };
        spans.chunk_by(continues).map(<[_]>::to_vec).collect()
    }

    /// The highest revision of any object, whether or not it can be restored.
    pub fn last_revision(&self) -> i64 {
        let snapshots = self.manifests.iter().map(|manifest| manifest.label.revision);
        snapshots.chain(self.chunks.last().map(|chunk| chunk.label.revision)).max().unwrap_or(0)
    }

    /// The latest time of any chunk or manifest.
    pub fn end(&self) -> Time {
        let snapshots = self.manifests.iter().map(|manifest| manifest.label.time);
        snapshots.chain(self.chunks.last().map(|chunk| chunk.label.confirmed)).max().unwrap_or_default()
    }

    /// The latest time at which its archiver has written.
    pub fn active(&self) -> Time {
        let (chunk, part) = (self.chunks.last().map(|it| it.label.arrived), self.parts.last().map(|it| it.label.time));
        [chunk, part, self.records.last().map(|it| it.label)].into_iter().flatten().fold(self.end(), Time::max)
    }

    /// The objects that are known to be missing. An upload that was interrupted is not a problem.
    pub fn problems(&self) -> Vec<String> {
        let id = &self.id;
        let mut problems = Vec::new();
        let mut next = self.manifests.first().map(|manifest| manifest.label.sequence);
        if next.is_none() && !self.chunks.is_empty() {
            problems.push(format!("{id} has changes, but its snapshot is missing"));
        }
        // A snapshot is stored after all chunks before its own number.
        let last_snapshot = self.manifests.last().map(|manifest| manifest.label.sequence);
        for found in self.chunks.iter().map(|chunk| chunk.label.sequence).chain(last_snapshot) {
            let Some(expected) = next.filter(|expected| found >= *expected) else { continue };
            match found - expected {
                0 => {}
                1 => problems.push(format!("the object {id}/{expected:010}-changes-* is missing")),
                _ => {
                    problems.push(format!("the objects {id}/{expected:010}-changes-* to {:010} are missing", found - 1))
                }
            }
            next = Some(found + 1);
        }
        for Stored { label, .. } in &self.manifests {
            let mut found = self.parts_of(label).iter().map(|part| part.label.index);
            if let Some(index) = (0..label.parts).find(|index| found.next() != Some(*index)) {
                let part = Label::Part(Part { sequence: label.sequence, time: label.time, index });
                problems.push(format!("the object {id}/{part}-* is missing"));
            }
        }
        problems
    }
}

/// The timelines at a location.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    pub timelines: BTreeMap<TimelineId, Timeline>,
    /// Whether the location has objects of another version of the format.
    pub has_other_version: bool,
}

impl Catalog {
    /// Lists the wanted objects below a directory.
    pub async fn list(
        location: &Location,
        directory: &str,
        indexes: Indexes,
        is_wanted: &(dyn Fn(&Name) -> bool + Sync),
    ) -> Result<Catalog, Error> {
        let mut catalog = Catalog::default();
        let mut add = |entry| match entry {
            Entry::Object(name, bytes) if is_wanted(&name) => catalog.add(name, bytes),
            Entry::Object(..) | Entry::Restored => {}
            Entry::OtherVersion => catalog.has_other_version = true,
        };
        location.list(directory, indexes, &mut add).await?;
        catalog.sort();
        Ok(catalog)
    }

    /// Adds a record that may not be stored yet.
    pub fn assume(&mut self, id: &TimelineId, now: Time, record: &Record) {
        self.add(Name::of(id, Label::Record(now), false, b""), 0);
        self.timelines.get_mut(id).expect("it was just added").record = Some(record.clone());
    }

    /// The timeline, or the timelines of the cluster, whose id begins with `prefix`.
    pub fn named(&self, prefix: &str) -> Result<Vec<TimelineId>, Error> {
        let is_cluster = |id: &TimelineId| format!("{:x}", id.cluster).starts_with(prefix);
        let ids: Vec<_> =
            self.timelines.keys().filter(|id| id.name.starts_with(prefix) || is_cluster(id)).cloned().collect();
        let problem = match ids.split_first() {
            None => "no timeline or cluster has",
            Some((first, rest)) if rest.iter().any(|id| id.cluster != first.cluster || !is_cluster(id)) => {
                "several timelines have"
            }
            Some(_) => return Ok(ids),
        };
        Err(Error::Unavailable(format!(
            "{problem} an id that begins with {prefix}: `etcdutl archive list` shows the ids"
        )))
    }

    /// The next snapshot after the end of a span, if nothing was written in between.
    pub fn after_idle(&self, span: Span<'_>) -> Option<Span<'_>> {
        let later =
            self.spans().filter(|it| it.snapshot().time > span.end() && !self.are_apart(span.timeline, it.timeline));
        later.min_by_key(|it| it.snapshot().time).filter(|next| next.snapshot().revision == span.last_revision())
    }

    /// Adds an object. Call [`Catalog::sort`] after the last one.
    pub fn add(&mut self, Name { timeline: id, label, suffix }: Name, bytes: u64) {
        let (chunks, manifests, parts, indexes, limits, records, record) = Default::default();
        let empty =
            |id: &TimelineId| Timeline { id: id.clone(), chunks, manifests, parts, indexes, limits, records, record };
        let timeline = self.timelines.entry(id).or_insert_with_key(empty);
        match label {
            Label::Chunk(label) => timeline.chunks.push(Stored { label, suffix, bytes }),
            Label::Manifest(label) => timeline.manifests.push(Stored { label, suffix, bytes }),
            Label::Index(label) => timeline.indexes.push(Stored { label, suffix, bytes }),
            Label::Record(label) => timeline.records.push(Stored { label, suffix, bytes }),
            Label::Limit(label) => timeline.limits.push(Stored { label, suffix, bytes }),
            Label::Part(label) => timeline.parts.push(Stored { label, suffix, bytes }),
        }
    }

    /// Orders the objects, and drops those that were added twice.
    pub fn sort(&mut self) {
        for Timeline { chunks, manifests, parts, records, .. } in self.timelines.values_mut() {
            records.sort_unstable_by_key(|record| record.label);
            records.dedup_by_key(|record| record.label);
            chunks.sort_unstable_by_key(|chunk| chunk.label.sequence);
            chunks.dedup_by_key(|chunk| chunk.label.sequence);
            manifests.sort_unstable_by_key(|manifest| manifest.label.time);
            manifests.dedup_by_key(|manifest| manifest.label.time);
            parts.sort_unstable_by_key(|part| (part.label.time, part.label.index));
            parts.dedup_by_key(|part| (part.label.time, part.label.index));
        }
    }

    /// Forgets an object that cannot be read.
    pub fn remove(&mut self, name: &Name) {
        if let Some(Timeline { chunks, manifests, parts, .. }) = self.timelines.get_mut(&name.timeline) {
            chunks.retain(|chunk| Label::Chunk(chunk.label) != name.label);
            manifests.retain(|manifest| Label::Manifest(manifest.label) != name.label);
            parts.retain(|part| Label::Part(part.label) != name.label);
        }
    }

    pub fn spans(&self) -> impl Iterator<Item = Span<'_>> {
        self.timelines.values().flat_map(Timeline::spans)
    }

    /// The ranges of all timelines, by their beginning.
    pub fn ranges(&self) -> Vec<Vec<Span<'_>>> {
        let mut ranges: Vec<_> = self.timelines.values().flat_map(Timeline::ranges).collect();
        ranges.sort_by_key(|range| range[0].snapshot().time);
        ranges
    }

    pub fn problems(&self) -> Vec<String> {
        self.timelines.values().flat_map(Timeline::problems).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::examples::{catalog, timeline};

    #[test]
    fn a_missing_chunk_ends_a_range_until_the_next_snapshot() {
        let mut names = timeline(1, "a", 0..10, &[0, 3, 7]);
        names.retain(|name| !name.to_string().contains("0000000005-changes"));
        let catalog = catalog(&names);
        let ends =
            |range: &Vec<super::Span<'_>>| (range[0].snapshot().revision, range[range.len() - 1].last_revision());
        assert_eq!(catalog.ranges().iter().map(ends).collect::<Vec<_>>(), [(10, 60), (80, 110)]);
        assert!(matches!(&catalog.problems()[..], [only] if only.ends_with("/0000000005-changes-* is missing")));
    }

    #[test]
    fn a_snapshot_counts_only_with_its_manifest_and_all_parts() {
        for (removed, problem) in [("-snapshot-", "its snapshot is missing"), ("-part-0-1-", "-part-0-1-* is missing")]
        {
            let mut names = timeline(1, "a", 0..3, &[0]);
            names.retain(|name| !name.to_string().contains(removed));
            assert_eq!(catalog(&names).spans().count(), 0);
            assert!(matches!(&catalog(&names).problems()[..], [only] if only.ends_with(problem)), "{removed}");
        }
    }

    #[test]
    fn an_interrupted_upload_is_no_problem() {
        let mut names = timeline(1, "a", 0..0, &[0]);
        names.retain(|name| !name.to_string().contains("-snapshot-"));
        assert_eq!(catalog(&names).problems(), [""; 0]);
    }
}
