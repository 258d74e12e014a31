//! Reads keys as they were at a revision, also at a compacted one.
//!
//! A compaction keeps the version of each key that was current at its revision. That version is also the one of all
//! earlier revisions since it was written.

use client::Client;
use proto::etcdserverpb::RangeRequest;
use proto::mvccpb::KeyValue;

use super::pages::{Pages, range_of};
use crate::fail::{Exit, Failure, Result};
use crate::print::keys::{argument, name};

const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
const FUTURE: &str = "etcdserver: mvcc: required revision is a future revision";

/// A key, or the keys with a prefix, in order.
pub struct Past {
    pages: Pages,
    /// The command that lists their revisions.
    history: String,
    pub revision: i64,
    /// Whether a key has been found.
    pub has_keys: bool,
}

impl Past {
    /// A revision of 0 is the current one.
    pub async fn open(client: &Client, key: &[u8], is_prefix: bool, revision: i64) -> Result<Past> {
        let (range, history) = (range_of(key, is_prefix), history_command(key, is_prefix));
        let pages = match Pages::open(client, range.clone(), revision).await {
            Err(error) if error.has_message(COMPACTED) => {
                let oldest = oldest_revision(client, &range.0, revision).await?;
                Pages::open(client, range, oldest).await
            }
            pages => pages,
        };
        let pages = pages.map_err(|error| explained(error, revision, &history))?;
        Ok(Past { revision: if revision == 0 { pages.revision } else { revision }, pages, history, has_keys: false })
    }

    /// Says which keys of a prefix may be missing, if the revision is compacted.
    pub fn gap(&self) -> Option<String> {
        let (revision, oldest) = (self.revision, self.pages.revision);
        (revision < oldest).then(|| {
            format!(
                "revision {revision} has been compacted, so keys that were deleted up to revision {oldest} are unknown"
            )
        })
    }

    /// The next key, which stays the next. Fails if a compaction has dropped its version, or has left no key.
    pub async fn peek(&mut self) -> Result<Option<&KeyValue>> {
        let (revision, is_compacted) = (self.revision, self.revision < self.pages.revision);
        loop {
            match self.pages.peek().await.map_err(|error| explained(error, revision, &self.history))? {
                Some(kv) if kv.create_revision > revision => drop(self.pages.next().await?),
                Some(kv) if kv.mod_revision > revision => {
                    return Err(compacted(
                        revision,
                        &format!(", including the value of {}", name(&kv.key)),
                        &self.history,
                    ));
                }
                None if is_compacted && !self.has_keys => return Err(compacted(revision, "", &self.history)),
                None => return Ok(None),
                Some(_) => break,
            }
        }
        self.has_keys = true;
        Ok(self.pages.peek().await?)
    }

    /// The next key.
    pub async fn next(&mut self) -> Result<Option<KeyValue>> {
        self.peek().await?;
        Ok(self.pages.next().await?)
    }
}

/// The command that lists the revisions of a key or a prefix, for a message.
pub fn history_command(key: &[u8], is_prefix: bool) -> String {
    format!("`etcdctl history {}{}`", if is_prefix { "--prefix " } else { "" }, argument(key))
}

/// The revision of the last compaction, by bisection. The error for the revision `refused` does not name it.
async fn oldest_revision(client: &Client, key: &bytes::Bytes, mut refused: i64) -> Result<i64> {
    let at = |revision| RangeRequest { key: key.clone(), revision, count_only: true, ..RangeRequest::default() };
    let mut served = client.range(at(0)).await?.header.unwrap_or_default().revision;
    while refused + 1 < served {
        let middle = refused + (served - refused) / 2;
        match client.range(at(middle)).await {
            Ok(_) => served = middle,
            Err(error) if error.has_message(COMPACTED) => refused = middle,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(served)
}

fn compacted(revision: i64, detail: &str, history: &str) -> Failure {
    let advice = format!("{history} lists the versions that remain; older ones are only in backups");
    Failure::new(Exit::Error, format!("revision {revision} has been compacted{detail}. {advice}"))
}

fn explained(error: client::Error, revision: i64, history: &str) -> Failure {
    if error.has_message(COMPACTED) {
        compacted(revision, "", history)
    } else if error.has_message(FUTURE) {
        Failure::new(Exit::Error, format!("revision {revision} does not exist yet. {history} lists the revisions"))
    } else {
        error.into()
    }
}
