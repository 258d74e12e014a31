//! The change of one key, and the keys that a name covers.

use bytes::Bytes;
use proto::mvccpb::KeyValue;
use quorate_client::range::{key_range, prefix_range};
use syntax::go::quote::escape_controls;

/// A key at two revisions. It exists in at least one of them.
#[derive(Clone)]
pub struct Change {
    /// `None` if the change creates the key.
    pub before: Option<KeyValue>,
    /// `None` if the change deletes the key.
    pub after: Option<KeyValue>,
}

impl Change {
    /// The change between two versions of a key, unless they have the same value and lease.
    pub fn between(before: Option<KeyValue>, after: Option<KeyValue>) -> Option<Change> {
        let [old, new] = [&before, &after].map(|kv| kv.as_ref().map(|kv| (&kv.value, kv.lease)));
        (old != new).then(|| Change { before: before.map(detached), after: after.map(detached) })
    }

    /// The key.
    pub fn key(&self) -> &Bytes {
        &self.after.as_ref().or(self.before.as_ref()).expect("the key exists on one side").key
    }

    /// The bytes that it adds to a txn, which has the key in a condition too.
    pub fn size_bytes(&self) -> usize {
        2 * self.key().len() + self.after.as_ref().map_or(0, |kv| kv.value.len())
    }
}

/// A slice would keep its whole response in memory.
pub(crate) fn detached(kv: KeyValue) -> KeyValue {
    KeyValue { key: Bytes::copy_from_slice(&kv.key), value: Bytes::copy_from_slice(&kv.value), ..kv }
}

/// The keys that a byte string names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// All keys that begin with it.
    Prefix,
    /// Only that key.
    Key,
}

impl Scope {
    /// The start and the end of the range.
    pub fn range(self, key: &[u8]) -> (Bytes, Bytes) {
        match self {
            Scope::Key => key_range(key),
            Scope::Prefix => prefix_range(key),
        }
    }
}

/// A key in a message.
pub(crate) fn name(key: &[u8]) -> String {
    escape_controls(key, &[])
}
