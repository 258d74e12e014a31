//! The keys of one lease: an ordered set whose clone costs O(1).
//!
//! Most leases have one key or a few. A tree would allocate a whole node for each of them, which triples their memory.

use bytes::Bytes;
use imbl::OrdSet;
use std::sync::Arc;

/// A set with more keys becomes a tree.
const FEW_MAX: usize = 16;

#[derive(Clone, Debug)]
pub(super) enum KeySet {
    /// Sorted, and copied at each change.
    Few(Arc<[Bytes]>),
    Many(OrdSet<Bytes>),
}

impl Default for KeySet {
    fn default() -> KeySet {
        KeySet::Few(Arc::default())
    }
}

impl KeySet {
    pub fn len(&self) -> usize {
        match self {
            KeySet::Few(keys) => keys.len(),
            KeySet::Many(keys) => keys.len(),
        }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeySet::Few(keys) => keys.iter().any(|other| other == key),
            KeySet::Many(keys) => keys.contains(key),
        }
    }

    /// The keys from this one on, in ascending order.
    pub fn iter_from(&self, from: Bytes) -> impl Iterator<Item = &Bytes> {
        let (few, many) = match self {
            KeySet::Few(keys) => (&keys[keys.partition_point(|key| *key < from)..], None),
            KeySet::Many(keys) => (&[][..], Some(keys.range(from..))),
        };
        few.iter().chain(many.into_iter().flatten())
    }

    /// The first and the last key.
    pub fn bounds(&self) -> Option<(&Bytes, &Bytes)> {
        match self {
            KeySet::Few(keys) => keys.first().zip(keys.last()),
            KeySet::Many(keys) => keys.get_min().zip(keys.get_max()),
        }
    }

    /// Adds a key that is not in the set.
    pub fn insert(&mut self, key: Bytes) {
        match self {
            KeySet::Few(keys) if keys.len() < FEW_MAX => {
                let (before, after) = keys.split_at(keys.partition_point(|other| *other < key));
                *keys = before.iter().cloned().chain([key]).chain(after.iter().cloned()).collect();
            }
            KeySet::Few(keys) => *self = KeySet::Many(keys.iter().cloned().chain([key]).collect()),
            KeySet::Many(keys) => _ = keys.insert(key),
        }
    }

    pub fn remove(&mut self, key: &[u8]) {
        match self {
            KeySet::Few(keys) => {
                if let Some(at) = keys.iter().position(|other| other == key) {
                    *keys = keys[..at].iter().chain(&keys[at + 1..]).cloned().collect();
                }
            }
            KeySet::Many(keys) => _ = keys.remove(key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn agrees_with_a_plain_set_and_clones_do_not_change() {
        for key_count in [5, FEW_MAX, FEW_MAX + 1, 3000] {
            let (mut set, mut model) = (KeySet::default(), BTreeSet::new());
            let mut clones = Vec::new();
            // The steps visit the keys in a scattered order. Each visit adds or removes its key.
            for step in 0..4 * key_count {
                let key = Bytes::from((step * 7919 % key_count).to_string());
                assert_eq!(set.contains(&key), model.contains(&key));
                if model.remove(&key) {
                    set.remove(&key);
                } else {
                    model.insert(key.clone());
                    set.insert(key);
                }
                if step % (1 + key_count / 20) == 0 {
                    clones.push((set.clone(), model.clone()));
                }
            }
            for (set, model) in &clones {
                assert_eq!((set.len(), set.bounds()), (model.len(), model.first().zip(model.last())));
                assert!(set.iter_from(Bytes::new()).eq(model));
            }
        }
    }
}
