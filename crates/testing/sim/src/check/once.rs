//! Each request takes effect once on each member, however often it was forwarded or proposed.

use std::collections::BTreeMap;

use member::ids::Index;

/// By member and request: the index at which it was applied, and the last incarnation that applied it.
pub type Applied = BTreeMap<(usize, u64), (Index, u32)>;

/// Records that a member has applied a request. After a restart it may apply the request again at the same index,
/// because the earlier result was not durable.
///
/// # Panics
/// If the request has taken effect on this member before.
pub fn applied(applied: &mut Applied, (member, incarnation): (usize, u32), request: u64, index: Index) {
    if let Some((before, last)) = applied.insert((member, request), (index, incarnation)) {
        assert!(
            before == index && last != incarnation,
            "m{member} has applied request {request:x} twice: at index {before} and at {index}"
        );
    }
}
