//! Feeds the counters of the process from the totals of one member.

/// The totals of a component that were last added to counters. The counters outlive a member.
pub(crate) type Counted = [u64; 4];

/// Adds the increase of each total to its counter.
pub(super) fn add<const N: usize>(counted: &mut Counted, totals: [(&prometheus::IntCounter, u64); N]) {
    for (index, (counter, total)) in totals.into_iter().enumerate() {
        if let more @ 1.. = total.saturating_sub(std::mem::replace(&mut counted[index], total)) {
            counter.inc_by(more);
        }
    }
}
