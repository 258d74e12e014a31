//! Finds out whether the cluster continues the other timelines of its id.
//!
//! A lineage shows that without any request. etcd and older archives have none, so their last state is compared.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use quorate_client::Client;
use store::{Lineage, Relation};

use super::context::{Context, Followed};
use crate::catalog::{Catalog, Timeline};
use crate::codec::Note;
use crate::location::Indexes;
use crate::messages::{Header, KvHash};
use crate::name::{Label, Name, TimelineId};
use crate::retention::Proof;
use crate::{Error, Identities};

/// The most timelines that are compared with the cluster by their hash. Each hash reads all of a member's data.
const HASHES_MAX: usize = 4;
/// The most chunks that are searched for such a hash.
const HASH_CHUNKS_MAX: usize = 100;

/// A timeline and its last revision.
type End = (TimelineId, i64);

/// The results of comparisons. They cannot be repeated once the cluster has moved on.
#[derive(Default)]
pub struct Proofs {
    found: BTreeMap<End, Proof>,
    /// Each hash is requested only once.
    hashed: BTreeSet<End>,
}

impl Proofs {
    /// `lineage` is that of the cluster.
    pub fn of(&self, timeline: &Timeline, lineage: Option<&Lineage>) -> Proof {
        if timeline.leads_to(lineage) {
            return Proof::AllWrites;
        }
        self.found.get(&end_of(timeline)).copied().unwrap_or(Proof::Missing)
    }

    /// Compares the cluster with the heads about which lineages say nothing.
    pub async fn compare(&mut self, context: &Context, catalog: &Catalog, followed: &Followed) -> Result<(), Error> {
        let heads = catalog.heads_beside(&followed.timeline);
        self.found.retain(|end, _| heads.iter().any(|head| end_of(head) == *end));

        for head in heads.into_iter().rev() {
            let end = end_of(head);
            let relation = head.lineage().zip(followed.lineage.as_ref()).map(|(one, two)| one.relation(two));
            if relation.is_some_and(|it| it != Relation::Unknown) || end.1 <= 1 || self.found.contains_key(&end) {
                continue;
            }

            let has_digest = head.record.as_ref().is_some_and(|it| it.digest != 0);
            let is_readable = has_digest || head.chunks.last().is_some_and(|chunk| !chunk.suffix.is_encrypted);
            let may_hash = is_readable && !self.hashed.contains(&end) && self.hashed.len() < HASHES_MAX;
            let digest = context.digests.lock().at(end.1);
            if !may_hash && digest.is_none() {
                continue;
            }

            // If the chunk or the cluster does not answer, the next pass tries again.
            let Some(last) = last_chunk(context, head, digest).await else { continue };
            if !has_users(&followed.client, last.auth_revision).await {
                continue;
            }

            let mut has_all_writes = false;
            if may_hash {
                has_all_writes = has_same_hash(context, head, &followed.client).await?;
                self.hashed.insert(end.clone());
            }
            if has_all_writes {
                self.found.insert(end, Proof::AllWrites);
            } else if last.has_same_keys {
                self.found.insert(end, Proof::LastState);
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

/// Users and roles are in no hash or digest. A cluster that was restored from an earlier snapshot can lack only them.
async fn has_users(client: &Client, auth_revision: u64) -> bool {
    // That of a new cluster is 1.
    auth_revision <= 1 || client.auth_status().await.is_ok_and(|status| status.auth_revision >= auth_revision)
}

/// What the last chunk of a timeline says about its last state.
struct LastChunk {
    has_same_keys: bool,
    /// 0 if it is unknown.
    auth_revision: u64,
}

/// `digest` is [that](super::digests) of the cluster at the timeline's last revision.
async fn last_chunk(context: &Context, timeline: &Timeline, digest: Option<u64>) -> Option<LastChunk> {
    let last = timeline.chunks.last().filter(|chunk| chunk.label.revision == timeline.last_revision())?;
    let name = timeline.name(Label::Chunk(last.label), last.suffix);
    let object = context.location.get(&name).await.ok()?;

    if name.suffix.is_encrypted {
        let note = Note::of(&object);
        let concealed = digest.map(|digest| context.settings.recipients.conceal(&timeline.id, digest));
        return Some(LastChunk {
            has_same_keys: note.is_some_and(|note| Some(note.digest) == concealed),
            auth_revision: note.map_or(0, |note| note.auth_revision),
        });
    }

    let header = Header::decode(Identities::default().open(&name, &object).ok()?).ok()?;
    Some(LastChunk {
        has_same_keys: digest.is_some() && header.digest == digest,
        auth_revision: header.auth.map_or(0, |auth| auth.revision),
    })
}
