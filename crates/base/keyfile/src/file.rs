//! The contents of a file, and whether they allow pruning.

use crate::entries::Entries;

/// The contents of a file that can be loaded.
#[derive(Debug, Default)]
pub struct File {
    /// The prefix that the file states. All keys begin with it.
    pub prefix: Option<Vec<u8>>,
    /// Sorted by key. No key is empty or occurs twice.
    pub entries: Entries,
    /// Set if the absence of a key from the file is no reason to delete it.
    pub incomplete: Option<Incomplete>,
}

/// Why a file must not be used for pruning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Incomplete {
    /// It may be the dump of a wrong prefix.
    #[error("the file has no keys; to delete all keys with a prefix, use `etcdctl del --prefix`")]
    Empty,
    /// YAML that is cut off is still YAML.
    #[error("the file may be cut off; if it is whole, add `complete: true` as its last line")]
    Unmarked,
    /// The output of `get` counts other keys than it has.
    #[error("this output of `get` lacks keys of its range; get them without --limit and without filters")]
    Limited,
    /// The output of `get` may be that of a single key, or of a part of a prefix.
    #[error(
        "the output of `get` does not tell which keys were requested. Use a dump, or give the prefix of \
         `get --prefix` to `etcdctl load --source-prefix`"
    )]
    UnknownRange,
}

impl File {
    /// The widest prefix for which the file can be taken to have all keys: the one that it states, or else the
    /// beginning that its keys share.
    pub fn covered_prefix(&self) -> &[u8] {
        let first = self.entries.iter().next().unwrap_or_default().key;
        let last = self.entries.iter().next_back().unwrap_or_default().key;
        let shared = first.iter().zip(last).take_while(|(a, b)| a == b).count();
        self.prefix.as_deref().unwrap_or(&first[..shared])
    }
}
