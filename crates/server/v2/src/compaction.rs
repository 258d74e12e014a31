//! When a cluster that holds only keys of version 2 is compacted. Their clients never ask for it.

use std::time::Duration;

/// The number of revisions that are kept. etcd keeps as many events.
const KEPT: i64 = 1_000;
/// A compaction visits every key, so it waits until there is one old revision for this many keys.
const KEYS_PER_REVISION: i64 = 10;
/// The minimum time between compactions, unless space is short.
const INTERVAL: Duration = Duration::from_secs(10);

/// The state that decides about a compaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct History {
    /// A revision of a moment ago. Readers that follow history have passed it.
    pub revision: i64,
    pub compacted: i64,
    pub keys: usize,
    pub since_compaction: Duration,
    /// Whether half of the quota is used.
    pub is_space_short: bool,
}

impl History {
    /// The revision to compact to, if that is due.
    pub fn due(self) -> Option<i64> {
        let target = self.revision - KEPT;
        let old = target - self.compacted.max(1);
        let is_due = match self.is_space_short {
            true => old > 0 && self.since_compaction >= INTERVAL / 10,
            false => old >= KEPT.max(self.keys as i64 / KEYS_PER_REVISION) && self.since_compaction >= INTERVAL,
        };
        is_due.then_some(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compactions_are_rare_unless_space_is_short() {
        let due =
            History { revision: 2_001, compacted: -1, keys: 5, since_compaction: INTERVAL, is_space_short: false };
        assert_eq!(due.due(), Some(1_001));
        let early = History { since_compaction: INTERVAL / 2, ..due };
        for waits in [early, History { revision: 2_000, ..due }, History { keys: 20_000, ..due }] {
            assert_eq!(waits.due(), None, "{waits:?}");
            assert!(History { is_space_short: true, ..waits }.due().is_some(), "{waits:?}");
        }
        assert_eq!(History { revision: 1_001, is_space_short: true, ..due }.due(), None);
    }
}
