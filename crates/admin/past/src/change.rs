//! The differences between two states of a range.

use std::cmp::Ordering;

use bytes::Bytes;
use proto::mvccpb::KeyValue;

use crate::error::Result;
use crate::keys::Keys;

/// A key at two revisions. It exists in at least one of them.
#[derive(Clone)]
pub struct Change {
    /// `None` if the change creates the key.
    pub before: Option<KeyValue>,
    /// `None` if the change deletes the key.
    pub after: Option<KeyValue>,
}

impl Change {
    /// The key.
    pub fn key(&self) -> &Bytes {
        &self.after.as_ref().or(self.before.as_ref()).expect("the key exists on one side").key
    }

    /// The bytes that it adds to a txn, which has the key in a condition too.
    pub fn size_bytes(&self) -> usize {
        2 * self.key().len() + self.after.as_ref().map_or(0, |kv| kv.value.len())
    }
}

/// The keys of a range that differ between two revisions, in order.
pub struct Changes {
    /// The state that the changes start from.
    pub before: Keys,
    /// The state that they lead to.
    pub after: Keys,
}

impl Changes {
    /// The next key whose value or lease differs.
    pub async fn next(&mut self) -> Result<Option<Change>> {
        loop {
            let order = match (self.before.peek().await?, self.after.peek().await?) {
                (None, None) => return Ok(None),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(before), Some(after)) => before.key.cmp(&after.key),
            };
            let mut change = Change { before: None, after: None };
            if order.is_le() {
                change.before = self.before.next().await?;
            }
            if order.is_ge() {
                change.after = self.after.next().await?;
            }
            if !matches!((&change.before, &change.after), (Some(a), Some(b)) if (&a.value, a.lease) == (&b.value, b.lease))
            {
                // A slice would keep its whole page in memory.
                for kv in change.before.iter_mut().chain(&mut change.after) {
                    (kv.key, kv.value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
                }
                return Ok(Some(change));
            }
        }
    }
}
