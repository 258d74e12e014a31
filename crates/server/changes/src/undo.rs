//! Finds the changes that undo the txns of a record. It must never touch a key that another client has written last.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use proto::etcdserverpb::WatchCreateRequest;
use proto::mvccpb::KeyValue;
use quorate_client::{Client, ErrorKind};

use crate::change::{Change, detached};
use crate::error::{Error, Result};
use crate::record::{Record, digest};
use crate::replay::Replay;

/// The plan of an undo.
#[derive(Default)]
pub struct Undo {
    /// From the current keys to the earlier ones, in the order of the keys.
    pub changes: Vec<Change>,
    /// The keys that another client has changed since.
    pub changed_since: u64,
}

/// What the history says about a key that the record's txns have written.
enum Fate {
    /// They have written it last. `earlier` precedes the first of their writes that no other client has followed.
    Own {
        earlier: Option<KeyValue>,
        current: Option<KeyValue>,
    },
    Overwritten,
}

/// One write in the history. A deletion has the version 0.
struct Write {
    kv: KeyValue,
    previous: Option<KeyValue>,
}

impl Write {
    fn size_bytes(&self) -> usize {
        let size = |kv: &KeyValue| kv.key.len() + kv.value.len();
        size_of::<Fate>() + size(&self.kv) + self.previous.as_ref().map_or(0, size)
    }

    fn digest(&self) -> u64 {
        digest(&self.kv.key, (self.kv.version > 0).then_some(&self.kv.value))
    }
}

impl Undo {
    /// Reads the history of the record's regions since its first txn. Fails if the versions take more than `bytes_max`.
    pub async fn plan(client: &Client, request_timeout: Duration, record: &Record, bytes_max: usize) -> Result<Undo> {
        let history = History { client, request_timeout, record };
        let own = history.own_revisions().await?;
        let Some(first) = own.keys().next() else { return Ok(Undo::default()) };

        let mut found = BTreeMap::<i64, u64>::new();
        let mut fates = BTreeMap::<Bytes, Fate>::new();
        let mut bytes = 0;
        let mut follow = |write: Write| {
            if !own.contains_key(&write.kv.mod_revision) {
                fates.entry(write.kv.key).and_modify(|fate| *fate = Fate::Overwritten);
                return;
            }
            add(&mut found, &write);
            bytes += write.size_bytes();
            if bytes > bytes_max {
                return;
            }

            let kv = detached(write.kv);
            let earlier = match fates.remove(&kv.key) {
                Some(Fate::Own { earlier, .. }) => earlier,
                _ => write.previous.map(detached),
            };
            fates.insert(kv.key.clone(), Fate::Own { earlier, current: (kv.version > 0).then_some(kv) });
        };
        history.read(first - 1, &mut follow).await?;
        if bytes > bytes_max {
            return Err(Error::TooLarge);
        }
        let is_found = |(revision, digest): (_, &Option<u64>)| {
            found.get(revision).is_some_and(|found| digest.is_none_or(|digest| digest == *found))
        };
        if !own.iter().all(is_found) {
            return Err(Error::OtherHistory);
        }

        let mut undo = Undo::default();
        for fate in fates.into_values() {
            match fate {
                Fate::Own { earlier, current } => undo.changes.extend(Change::between(current, earlier)),
                Fate::Overwritten => undo.changed_since += 1,
            }
        }
        Ok(undo)
    }

    /// Whether this is the cluster of a record, and still has the history that its undo needs.
    pub async fn is_possible(client: &Client, record: &Record) -> bool {
        let (Some(region), Some(before)) = (record.regions.first(), record.before()) else { return false };
        let response = client.range(region.count(before)).await;
        response.is_ok_and(|response| response.header.unwrap_or_default().cluster_id == record.cluster)
    }
}

/// Adds a write to the digest of its revision.
fn add(digests: &mut BTreeMap<i64, u64>, write: &Write) {
    let sum = digests.entry(write.kv.mod_revision).or_default();
    *sum = sum.wrapping_add(write.digest());
}

struct History<'a> {
    client: &'a Client,
    request_timeout: Duration,
    record: &'a Record,
}

impl History<'_> {
    /// The revisions of the record's txns, with their digests. One without an answer is the first later revision that
    /// has made exactly its writes.
    async fn own_revisions(&self) -> Result<BTreeMap<i64, Option<u64>>> {
        let txns = &self.record.txns;
        let mut own: BTreeMap<_, _> = txns.iter().filter_map(|txn| Some((txn.revision?, txn.digest))).collect();
        let unanswered = || txns.iter().filter(|txn| txn.revision.is_none());
        let Some(after) = unanswered().map(|txn| txn.after).min() else { return Ok(own) };

        let mut digests = BTreeMap::new();
        self.read(after, &mut |write| add(&mut digests, &write)).await?;
        let revisions: BTreeSet<_> = digests.into_iter().map(|(revision, digest)| (Some(digest), revision)).collect();
        for txn in unanswered() {
            let same =
                revisions.range((txn.digest, txn.after)..=(txn.digest, i64::MAX)).find(|(_, it)| *it > txn.after);
            own.extend(same.map(|(digest, revision)| (*revision, *digest)));
        }
        Ok(own)
    }

    /// Passes on the writes after a revision. Those of each key are in their order.
    async fn read(&self, after: i64, receive: &mut (dyn FnMut(Write) + Send)) -> Result<()> {
        for region in &self.record.regions {
            let readable = async || {
                let response = self.client.range(region.count(after)).await.map_err(|error| match error.kind() {
                    ErrorKind::Compacted => Error::Compacted { revision: after },
                    ErrorKind::FutureRevision => Error::OtherHistory,
                    _ => error.into(),
                })?;
                Ok::<_, Error>(response.header.unwrap_or_default())
            };
            let header = readable().await?;
            if header.cluster_id != self.record.cluster {
                return Err(Error::OtherHistory);
            }

            let (key, range_end) = region.scope.range(&region.name);
            let watch =
                WatchCreateRequest { key, range_end, start_revision: after + 1, prev_kv: true, ..Default::default() };
            let replay =
                Replay { watch, last: header.revision, ends_with_event: false, request_timeout: self.request_timeout };
            let mut pass_on = |event: proto::mvccpb::Event| {
                receive(Write { kv: event.kv.unwrap_or_default(), previous: event.prev_kv });
            };
            match replay.run(self.client, &mut pass_on).await {
                Ok(None) => {}
                Ok(Some(_)) => return Err(Error::Compacted { revision: after }),
                Err(Error::Client(error)) if error.kind() == ErrorKind::MessageTooLarge => return Err(Error::TooLarge),
                Err(error) => return Err(error),
            }

            // After a compaction, an event lacks its previous version, as if it had created the key.
            readable().await?;
        }
        Ok(())
    }
}
