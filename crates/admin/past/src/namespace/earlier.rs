//! Finds the objects that were deleted shortly before the restored revision, as by `helm uninstall`.
//!
//! They are only named. Whether a deletion was part of the mistake is for the operator to decide.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::History;
use archive::Time;
use archive::read::Target;
use proto::mvccpb::KeyValue;

use crate::namespace::error::Result;
use crate::namespace::layout::{ENDPOINTS, Layout, NAMESPACES};
use crate::namespace::revision::Revisions;
use crate::namespace::stored::{Stored, is_terminating, json_of};
use crate::namespace::transient::{has_finished, is_transient, selecting_services};

/// How far back the search goes. Only an archive has times; compaction keeps the other histories shorter.
const REVISIONS_MAX: i64 = 100_000;
const AGE_MAX: Duration = Duration::from_secs(60 * 60);
/// An archive returns the versions of all namespaces. This many are in memory at once.
const PAGE_VERSIONS_MAX: usize = 20_000;

/// The objects that a plan lacks because their deletion began before its revision.
#[derive(Default)]
pub struct Earlier {
    /// Each object with the last revision before its deletion began, the newest first.
    pub deleted: Vec<(String, i64)>,
    /// The latest revision that has the most of them, and their number.
    pub best: Option<(i64, usize)>,
    /// A sentence on what was not searched.
    pub note: Option<String>,
}

impl Earlier {
    /// `old` is the state at the revision `to`. An object that is intact there or in `current` is not named.
    pub(super) async fn find(
        revisions: &mut Revisions<'_>,
        to: i64,
        old: &[Stored],
        current: &[Stored],
    ) -> Result<Earlier> {
        // Deletions before the creation of the Namespace concern a former one of this name.
        let created = old.iter().find(|it| it.resource == NAMESPACES).map_or(to, |it| it.kv.create_revision);
        let (mut versions, after) = changes(revisions, created.max(to - REVISIONS_MAX), to).await?;
        let note = (after > created).then(|| format!("Objects that were deleted up to revision {after} are not named"));
        let Some(first) = versions.iter().position(is_deletion) else {
            return Ok(Earlier { note, ..Earlier::default() });
        };
        // A deletion has no value, so the objects come from the state before it.
        let start = versions[first].mod_revision - 1;
        let (state, _) = revisions.keys(Target::Revision(start), &|_| ()).await?;
        versions.retain(|kv| kv.mod_revision > start);
        let intact = old.iter().chain(current).filter(|it| !is_terminating(&it.json));
        let intact: BTreeSet<&[u8]> = intact.map(|it| &it.kv.key[..]).collect();
        let mut lost = replay(revisions.layout, state, versions);
        lost.retain(|(object, _)| !intact.contains(&object.kv.key[..]));
        lost.sort_by_key(|(_, last)| Reverse(*last));
        let deleted = lost.iter().map(|(object, last)| (object.label(), *last)).collect();
        Ok(Earlier { deleted, best: best(&lost), note })
    }
}

/// The versions of the namespace's keys up to `to`, the oldest first, and the revision that they follow. That is later
/// than `after` if the history is shorter.
async fn changes(revisions: &mut Revisions<'_>, mut after: i64, mut to: i64) -> Result<(Vec<KeyValue>, i64)> {
    let layout = revisions.layout;
    let selects = |key: &[u8]| layout.locate(key).is_some_and(|(resource, _)| !matches!(resource, "events" | "leases"));
    let mut found: Vec<KeyValue> = Vec::new();
    if let Some(source) = &mut revisions.source {
        let mut end: Option<Time> = None;
        while after < to {
            let (page, _) = source.versions(&layout.range(), Target::Revision(to), PAGE_VERSIONS_MAX).await?;
            if !page.has_more {
                after = after.max(page.oldest_revision);
            }
            // A page can end within a revision, so the next one repeats that revision.
            let oldest = if page.has_more { page.versions.last() } else { None };
            to = oldest.map_or(after, |it| it.kv.mod_revision.min(to - 1));
            for version in page.versions {
                if version.time.is_some_and(|time| end.get_or_insert(time).since(time) > AGE_MAX) {
                    after = after.max(version.kv.mod_revision);
                } else if selects(&version.kv.key) {
                    found.push(version.kv);
                }
            }
        }
    } else if after < to {
        let (client, timeout) = (revisions.client, revisions.request_timeout);
        // A watch from `after + 1` would not report a compaction at that revision.
        let history = History::read_part(client, timeout, layout.range(), usize::MAX, after..=to, selects).await?;
        after = after.max(history.compacted);
        found.extend(history.versions);
    }
    Ok((found.into_iter().rev().filter(|kv| kv.mod_revision > after).collect(), after))
}

/// An object with a finalizer is marked first, and cannot be restored from then on.
fn is_deletion(kv: &KeyValue) -> bool {
    kv.version == 0 || is_terminating(&json_of(&k8s::decode(&kv.value)))
}

/// The objects that `versions` delete, each with its last intact revision. Routine deletions are omitted.
fn replay(layout: &Layout, state: Vec<KeyValue>, versions: Vec<KeyValue>) -> Vec<(Stored, i64)> {
    let (mut values, mut ends) = (BTreeMap::new(), BTreeMap::new());
    for kv in state.into_iter().chain(versions) {
        let key = kv.key.to_vec();
        if is_deletion(&kv) {
            ends.entry(key).or_insert(kv.mod_revision - 1);
        } else {
            ends.remove(&key);
            values.insert(key, kv);
        }
    }
    let objects = Stored::all(layout, values.into_values().collect());
    let selecting = selecting_services(&objects);
    let uids: BTreeSet<&str> = objects.iter().filter(|it| it.resource != NAMESPACES).filter_map(Stored::uid).collect();
    for object in &objects {
        let is_routine = match object.resource.as_str() {
            "jobs" if has_finished(object) => true,
            // The owner of an encrypted object is unknown, but these nearly always have one.
            "pods" | "replicasets" | "endpointslices" | ENDPOINTS if object.json.is_null() => true,
            // No owner can bring their content back.
            "secrets" | "persistentvolumeclaims" => false,
            // The owner has discarded it, will replace it, or is named itself.
            _ => k8s::owners(&object.json).iter().any(|owner| uids.contains(owner.uid)),
        };
        if is_routine || is_transient(object, &selecting) {
            ends.remove(&object.kv.key[..]);
        }
    }
    objects.into_iter().filter_map(|object| ends.get(&object.kv.key[..]).map(|last| (object, *last))).collect()
}

/// See [`Earlier::best`]. The earliest revision would lack the objects that were created after it.
fn best(newest_first: &[(Stored, i64)]) -> Option<(i64, usize)> {
    let mut created: Vec<i64> = newest_first.iter().map(|(object, _)| object.kv.create_revision).collect();
    created.sort_unstable();
    let oldest_first = newest_first.iter().rev().map(|(_, last)| *last).enumerate();
    let existing = oldest_first.map(|(gone, last)| (last, created.partition_point(|at| *at <= last) - gone));
    existing.max_by_key(|(_, objects)| *objects)
}
