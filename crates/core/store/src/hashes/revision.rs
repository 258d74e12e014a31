//! Computes HashKV at any revision, by reading every row up to it.

use crate::fault::Fault;
use crate::hash::KvHash;
use crate::read_context::ReadContext;
use crate::records::{CompactionFilter, row_of};

/// The size of one read.
const READ_BYTES: usize = 128 << 10;

/// The hash at a main revision that is neither compacted nor in the future.
pub(crate) fn hash_at(context: &ReadContext<'_>, revision: i64) -> Result<u32, Fault> {
    let mut hash = KvHash::new(revision, context.compacted);
    let (mut filter, mut newest) = (CompactionFilter::new(context.compacted), CompactionFilter::new(revision));
    let mut walk = context.log.walk_in(0, READ_BYTES);
    while let Some(found) = walk.next().filter(|found| found.entry.revision.main <= revision) {
        let record = walk.read(&found)?;
        let change = record.change();
        if !filter.survives(context, &change) {
            continue;
        }
        // A transaction can delete a key with an open-ended range and put it again. At the revision of that
        // transaction, etcd counts neither change (`key_index.go`, `keep`).
        let is_put_again =
            change.revision.main == revision && change.previous.is_some_and(|previous| previous.main == revision);
        let is_newest = hash.needs_newest(change.revision, change.tombstone)
            && !is_put_again
            && newest.is_newest(context, change.kv_fields.key, change.revision);
        let row = row_of(record);
        hash.add(row.revision, row.tombstone, &row.kv, is_newest);
    }
    Ok(hash.finish())
}
