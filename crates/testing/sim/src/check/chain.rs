//! Checks that all members have the same hash chain after every entry, whether they applied it, replayed it from disk
//! or received it in a snapshot. The chain covers every change of keys, leases, roster, alarms, revision and
//! compaction.

use crate::check::record::Record;
use member::ids::Index;
use store::chain::Link;

/// Records that a member has applied, replayed or installed the entry at `index`.
///
/// # Panics
/// If another member had a different chain at that index.
pub fn applied(record: &mut Record, member: usize, index: Index, link: Link) {
    let first = *record.links.entry(index).or_insert(link);
    assert_eq!(first.keys, link.keys, "member {member} differs in its keys after index {index}");
    assert_eq!(first.rest, link.rest, "member {member} differs in leases, roster or alarms after index {index}");
}
