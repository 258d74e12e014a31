//! The nodes that have a TTL, by their time of expiry.
//!
//! This is only an index. It is built from the keys and follows their history, and each removal compares the node
//! again.

use crate::tree::{self, Node};
use node::View;
use proto::etcdserverpb::RangeRequest;
use std::collections::{BTreeSet, HashMap};
use store::keys::KeyRange;
use store::{EventKind, Fault, Revision};
use v2keys::Path;

/// The number of keys that are read at once.
const SCAN_KEYS: usize = 1_000;

#[derive(Default)]
pub(crate) struct Deadlines {
    /// The revision up to which changes are known. It is 0 before the keys have been read.
    revision: i64,
    by_path: HashMap<Path, u64>,
    by_time: BTreeSet<(u64, Path)>,
}

impl Deadlines {
    /// Whether [`Deadlines::follow`] has nothing to read. If there are no nodes, this forgets all deadlines, so that a
    /// cluster that does not use this API never reads its history.
    pub fn skip_to(&mut self, view: &View) -> bool {
        let (start, end) = Path::root().descendants();
        if view.count(KeyRange::from_wire(&start, &end)) == 0 {
            *self = Deadlines { revision: view.revision(), ..Deadlines::default() };
        }
        self.revision == view.revision()
    }

    /// Catches up with a View. This may read all nodes.
    pub fn follow(&mut self, view: &View) -> Result<(), Fault> {
        if self.revision == 0 || self.revision < view.compacted() {
            *self = Deadlines::default();
            let (start, range_end) = Path::root().descendants();
            let (range, mut rest) = (RangeRequest { range_end, ..RangeRequest::default() }, Some(start));
            while let Some(from) = rest {
                let found;
                (found, rest) = tree::scan(view, &range, &from, SCAN_KEYS)?;
                found.iter().for_each(|encoded| self.update(tree::fields(encoded).key, Some(encoded)));
            }
        } else {
            for found in view.events_from(Revision { main: self.revision + 1, sub: 0 }) {
                let (_, event) = found?;
                self.update(&event.key, (event.kind == EventKind::Put).then_some(&event.kv));
            }
        }
        self.revision = view.revision();
        Ok(())
    }

    /// The nodes whose TTL has ended at `now`, earliest first.
    pub fn due(&self, now: u64) -> impl Iterator<Item = &Path> {
        self.by_time.iter().take_while(move |(expires, _)| *expires <= now).map(|(_, path)| path)
    }

    /// Ignores the TTL of a node until it is written again.
    pub fn forget(&mut self, path: &Path) {
        self.update(path.key(), None);
    }

    /// Records the encoded `KeyValue` of a key, or its deletion.
    fn update(&mut self, key: &[u8], encoded: Option<&bytes::Bytes>) {
        let Some(path) = Path::of_key(key) else { return };
        if let Some((path, expires)) = self.by_path.remove_entry(&path) {
            self.by_time.remove(&(expires, path));
        }
        if let Some(expires) = encoded.and_then(|encoded| Node::decode(path.clone(), encoded).record.expires) {
            self.by_time.insert((expires, path.clone()));
            self.by_path.insert(path, expires);
        }
    }
}
