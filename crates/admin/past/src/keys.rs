//! Keys as they were at a revision or a time, from the cluster or from an archive.

use std::collections::VecDeque;

use archive::read::{Point, Source, Target};
use bytes::Bytes;
use changes::Scope;
use proto::etcdserverpb::RangeRequest;
use proto::mvccpb::KeyValue;
use quorate_client::{COMPACTED, Client, FUTURE_REVISION, Listing};

use crate::error::{Error, Result, Warn, Warning};

/// The keys of a range at one revision, in order.
pub enum Keys {
    /// Read from the cluster, a page at a time.
    Cluster(Box<Listing>),
    /// Read from an archive, with the state that they are from.
    Archive(VecDeque<KeyValue>, Point),
}

impl Keys {
    /// A revision of 0 is the current one.
    pub async fn list(client: &Client, (key, range_end): &(Bytes, Bytes), revision: i64) -> Result<Keys> {
        let range = RangeRequest { key: key.clone(), range_end: range_end.clone(), revision, ..Default::default() };
        Ok(Keys::Cluster(Box::new(client.list(range).await.map_err(Error::while_listing(revision))?)))
    }

    /// Reads a state of an archive, and reports its warnings.
    pub async fn archived(source: &mut Source, range: &(Bytes, Bytes), target: Target, warn: Warn<'_>) -> Result<Keys> {
        let (keys, point) = source.keys(range, target).await?;
        point.warnings.iter().cloned().map(Warning::Archive).for_each(warn);
        Ok(Keys::Archive(keys.into(), point))
    }

    /// The state that the keys are from.
    pub fn point(&self) -> Point {
        match self {
            Keys::Cluster(listing) => Point { revision: listing.revision(), ..Point::default() },
            Keys::Archive(_, point) => point.clone(),
        }
    }

    /// The next key, without taking it.
    pub async fn peek(&mut self) -> Result<Option<&KeyValue>> {
        match self {
            Keys::Cluster(listing) => {
                let revision = listing.revision();
                listing.peek().await.map_err(Error::while_listing(revision))
            }
            Keys::Archive(keys, _) => Ok(keys.front()),
        }
    }

    /// Takes the next key.
    pub async fn next(&mut self) -> Result<Option<KeyValue>> {
        match self {
            Keys::Cluster(listing) => {
                let revision = listing.revision();
                listing.recv().await.map_err(Error::while_listing(revision))
            }
            Keys::Archive(keys, _) => Ok(keys.pop_front()),
        }
    }
}

/// A revision, with its time if that is known.
pub fn describe(point: &Point) -> String {
    point.time.map_or_else(|| point.revision.to_string(), |time| format!("{} ({time})", point.revision))
}

/// Warns if keys from an archive are about to be written to another cluster.
pub async fn warn_of_other_cluster(client: &Client, point: &Point, warn: Warn<'_>) -> Result<()> {
    if let Some((archived, _)) = point.origin {
        let running = client.status().await?.header.unwrap_or_default().cluster_id;
        if archived != running {
            warn(Warning::OtherCluster { archived, running });
        }
    }
    Ok(())
}

/// The revision to read for `revision`. They differ only for a single key, if `revision` wrote the version that a
/// compaction has kept. Later compacted revisions are refused: a restore may have skipped them.
pub async fn readable(client: &Client, key: &[u8], scope: Scope, revision: i64) -> Result<i64> {
    let (first, _) = scope.range(key);
    match client.range(at(&first, revision)).await {
        Ok(_) => Ok(revision),
        Err(error) if error.has_message(FUTURE_REVISION) => Err(Error::FutureRevision { revision }),
        Err(error) if error.has_message(COMPACTED) => {
            let oldest = oldest_revision(client, &first, revision).await?;
            let kept = match scope {
                Scope::Key => client.range(at(&first, oldest)).await?.kvs.pop(),
                Scope::Prefix => None,
            };
            let usable = kept.map_or(oldest, |kv| kv.mod_revision);
            if usable == revision { Ok(oldest) } else { Err(Error::Compacted { revision, oldest: usable }) }
        }
        Err(error) => Err(error.into()),
    }
}

/// The revision of the last compaction, by bisection. The error for the revision `refused` does not name it.
async fn oldest_revision(client: &Client, key: &Bytes, mut refused: i64) -> Result<i64> {
    let mut served = client.range(at(key, 0)).await?.header.unwrap_or_default().revision;
    while refused + 1 < served {
        let middle = refused + (served - refused) / 2;
        match client.range(at(key, middle)).await {
            Ok(_) => served = middle,
            Err(error) if error.has_message(COMPACTED) => refused = middle,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(served)
}

fn at(key: &Bytes, revision: i64) -> RangeRequest {
    RangeRequest { key: key.clone(), revision, keys_only: true, ..RangeRequest::default() }
}
