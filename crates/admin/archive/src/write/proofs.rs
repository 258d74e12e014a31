//! Finds out whether the cluster continues the other timelines of its id.
//!
//! A lineage shows that without any request. etcd and older archives have none, so their last state is compared.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use quorate_client::Client;
use store::{Lineage, Relation};

use super::context::{Context, Followed};
use crate::catalog::{Catalog, Timeline};
use crate::location::Indexes;
use crate::messages::{Header, KvHash};
use crate::name::{Label, Name, TimelineId};
use crate::retention::Proof;
use crate::{Error, Identities, codec};

/// The most timelines that are compared with the cluster by their hash. Each hash reads all of a member's data.
const HASHES_MAX: usize = 4;
/// The most chunks that are searched for such a hash.
const HASH_CHUNKS_MAX: usize = 100;

/// A timeline and its last revision.
type End = (TimelineId, i64);

/// The results of comparisons. They cannot be repeated once the cluster has moved on.
#[derive(Default)]
pub struct Proofs {
    has_same_hash: BTreeMap<End, bool>,
    same_states: BTreeSet<End>,
}

impl Proofs {
    /// `lineage` is that of the cluster.
    pub fn of(&self, timeline: &Timeline, lineage: Option<&Lineage>) -> Proof {
        let end = end_of(timeline);
        if timeline.leads_to(lineage) || self.has_same_hash.get(&end) == Some(&true) {
            Proof::AllWrites
        } else if self.same_states.contains(&end) {
            Proof::LastState
        } else {
            Proof::None
        }
    }

    /// Compares the cluster with the heads about which lineages say nothing.
    pub async fn compare(&mut self, context: &Context, catalog: &Catalog, followed: &Followed) -> Result<(), Error> {
        for head in catalog.heads_beside(&followed.timeline).into_iter().rev() {
            let relation = head.lineage().zip(followed.lineage.as_ref()).map(|(one, two)| one.relation(two));
            if relation.is_some_and(|it| it != Relation::Unknown) || head.last_revision() <= 1 {
                continue;
            }

            let end = end_of(head);
            let has_digest = head.record.as_ref().is_some_and(|it| it.digest != 0);
            let is_readable = has_digest || head.chunks.last().is_some_and(|chunk| !chunk.suffix.is_encrypted);
            if is_readable && !self.has_same_hash.contains_key(&end) && self.has_same_hash.len() < HASHES_MAX {
                self.has_same_hash.insert(end.clone(), has_same_hash(context, head, &followed.client).await?);
            }

            if self.of(head, None) == Proof::None && has_same_state(context, head).await {
                self.same_states.insert(end);
            }
        }
        Ok(())
    }
}

fn end_of(timeline: &Timeline) -> End {
    (timeline.id.clone(), timeline.last_revision())
}

/// An archiver that is stopped records the hash of all keys and their history. Only a cluster that has all its writes
/// has the same, and only until the next compaction.
async fn has_same_hash(
    Context { location, settings, .. }: &Context,
    timeline: &Timeline,
    client: &Client,
) -> Result<bool, Error> {
    let revision = timeline.last_revision();
    let current = async || {
        let response = client.hash_kv(revision).await.ok()?;
        Some(KvHash { revision, compacted: response.compact_revision, hash: response.hash })
    };
    if let Some(record) = timeline.record.as_ref().filter(|it| it.digest != 0) {
        return Ok(current()
            .await
            .is_some_and(|hash| settings.recipients.conceal(&timeline.id, hash) == record.digest));
    }

    let is_last = |name: &Name| matches!(name.label, Label::Chunk(chunk) if chunk.revision == revision);
    let last = Catalog::list(location, &timeline.id.to_string(), Indexes::Used, &is_last).await?;
    let names: Vec<_> = last.timelines.values().flat_map(Timeline::objects).take(HASH_CHUNKS_MAX).collect();
    for (name, _) in names {
        let content = location.get(&name).await.and_then(|object| Identities::default().open(&name, &object));
        let Ok(Ok(header)) = content.map(Header::decode) else { break };
        if let Some(recorded) = header.hashes.into_iter().rfind(|it| it.revision == revision) {
            return Ok(current().await == Some(recorded));
        }
    }
    Ok(false)
}

/// Compares the [digest](super::digests) in the last chunk. If that cannot be read, the next pass tries again.
async fn has_same_state(context: &Context, timeline: &Timeline) -> bool {
    let revision = timeline.last_revision();
    let Some(last) = timeline.chunks.last().filter(|chunk| chunk.label.revision == revision) else { return false };
    let Some(digest) = context.digests.lock().at(revision) else { return false };

    let name = timeline.name(Label::Chunk(last.label), last.suffix);
    let Ok(object) = context.location.get(&name).await else { return false };
    if name.suffix.is_encrypted {
        return codec::note_of(&object) == Some(context.settings.recipients.conceal(&timeline.id, digest));
    }

    let content = Identities::default().open(&name, &object);
    content.is_ok_and(|content| Header::decode(content).is_ok_and(|header| header.digest == Some(digest)))
}
