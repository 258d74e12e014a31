//! Finds the versions that the keys of a scan had at a revision.
//!
//! The histories of changed keys are searched in batches, in the order of the log instead of the order of the keys.

use std::ops::ControlFlow;

use crate::fault::Fault;
use crate::keys::Scan;
use crate::read_context::{ReadContext, Version};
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
    // The bytes of all keys; the end and the version of each key; the newest changes of those that need a search.
    let (mut keys, mut batch, mut changed) = (Vec::new(), Vec::new(), Vec::new());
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
            batch.push((keys.len(), version));
        }
        if batch.is_empty() {
            return Ok(());
        }
        context.log.newest_at_each(&mut changed, at, |number, found| batch[number].1 = Version::of(&found));
        let mut start = 0;
        for (end, version) in batch.drain(..) {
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
