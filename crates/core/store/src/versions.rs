//! Finds the versions that the keys of a scan had at a revision.
//!
//! The histories of changed keys are searched in batches, in the order of the log instead of the order of the keys.

use std::ops::ControlFlow;

use crate::fault::Fault;
use crate::keys::Scan;
use crate::read_context::{Numbers, ReadContext, Version};
use crate::revlog::lookup::SEARCHES_MAX;

/// A batch ends early when its keys have this many bytes.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// Calls `visit` for each key of `scan` that existed at main revision `at`, until it breaks. The caller expects to need
/// about `expected` keys.
pub(crate) fn each_version(
    context: &ReadContext<'_>,
    mut scan: Scan<'_>,
    at: i64,
    expected: usize,
    mut visit: impl FnMut(&[u8], Version) -> Result<ControlFlow<()>, Fault>,
) -> Result<(), Fault> {
    let mut keys = Vec::new();
    // The end of each key in `keys`, its version, and the numbers of its newest put unless it is deleted.
    let mut batch = Vec::new();
    // The newest changes of the keys that need a search.
    let mut changed = Vec::new();

    loop {
        while batch.len() < expected.clamp(1, SEARCHES_MAX)
            && keys.len() < BATCH_BYTES_MAX
            && let Some((key, head)) = scan.next()
        {
            let version = if head.modified.main > at && context.batch.is_none() {
                changed.push((head.modified, batch.len()));
                None
            } else {
                let Some(version) = context.version_at(&head, at) else { continue };
                if batch.is_empty() {
                    match visit(key, version)? {
                        ControlFlow::Continue(()) => continue,
                        ControlFlow::Break(()) => return Ok(()),
                    }
                }
                Some(version)
            };
            keys.extend_from_slice(key);
            let newest = Numbers { created: head.created, version: head.version };
            batch.push((keys.len(), version, (!head.is_tombstone()).then_some(newest)));
        }
        if batch.is_empty() {
            return Ok(());
        }

        context.log.newest_at_each(&mut changed, at, |number, found, later_changes| {
            let (_, version, newest) = &mut batch[number];
            *version = Version::of(&found);
            if let Some((newest, later_changes)) = newest.zip(later_changes) {
                *version = version.map(|version| version.before(newest, later_changes));
            }
        });

        let mut start = 0;
        for (end, version, _) in batch.drain(..) {
            if let Some(version) = version
                && visit(&keys[start..end], version)?.is_break()
            {
                return Ok(());
            }
            start = end;
        }
        keys.clear();
        changed.clear();
    }
}
