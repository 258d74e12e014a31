//! Decides which objects of a cluster have expired. It needs only the snapshots and the last chunk of each timeline.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Time;
use crate::catalog::{Catalog, Timeline};
use crate::name::{Label, Manifest, Name, TimelineId};

/// Another archiver may need this long to upload its first snapshot.
const UPLOAD_TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// What is deleted of a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expired {
    All,
    /// Everything that this snapshot and later states do not need.
    Before(Manifest),
}

/// The timelines that have expired objects.
#[derive(Debug)]
pub struct Expiry(pub BTreeMap<TimelineId, Expired>);

impl Expiry {
    /// Keeps all states since `horizon`, and two more that may be the only good ones: the last snapshot before the
    /// horizon, and the highest revision. The catalog must have only the cluster of `own`.
    pub fn new(catalog: &Catalog, own: &TimelineId, horizon: Time) -> Expiry {
        let old = catalog.spans().filter(|span| span.snapshot().time <= horizon);
        let last_old = old.max_by_key(|span| span.snapshot().time).map(|span| &span.timeline.id);
        let highest = catalog.spans().map(|span| span.timeline).max_by_key(|it| (it.last_revision(), it.end()));
        let kept = [Some(own), last_old, highest.map(|timeline| &timeline.id)];
        let expired = |timeline: &Timeline| {
            let is_old = match timeline.parts.last() {
                Some(part) if timeline.last_revision() == 0 => part.label.time < horizon.minus(UPLOAD_TIME_MAX),
                _ => timeline.end() < horizon,
            };
            if is_old && !kept.contains(&Some(&timeline.id)) {
                return Some(Expired::All);
            }
            timeline.spans().rfind(|span| span.snapshot().time <= horizon).map(|span| Expired::Before(span.snapshot()))
        };
        Expiry(catalog.timelines.values().filter_map(|it| Some((it.id.clone(), expired(it)?))).collect())
    }

    pub fn covers(&self, name: &Name) -> bool {
        match (self.0.get(&name.timeline), name.label) {
            (None, _) => false,
            (Some(Expired::All), _) => true,
            (Some(Expired::Before(first)), Label::Chunk(chunk)) => chunk.sequence < first.sequence,
            (Some(Expired::Before(first)), Label::Manifest(manifest)) => manifest.time < first.time,
            (Some(Expired::Before(first)), Label::Part(part)) => part.time < first.time,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::examples::{HOUR, catalog, timeline};

    /// The hours of the ranges that remain. The last name is of the running archiver.
    fn remaining(names: &[Name], horizon: i64) -> Vec<(i64, i64)> {
        let expiry = Expiry::new(&catalog(names), &names[names.len() - 1].timeline, Time(horizon * HOUR));
        let catalog = catalog(&names.iter().filter(|name| !expiry.covers(name)).cloned().collect::<Vec<_>>());
        assert_eq!(catalog.problems(), [""; 0]);
        catalog.ranges().iter().map(|it| (it[0].snapshot().time.0 / HOUR, it[it.len() - 1].end().0 / HOUR)).collect()
    }

    #[test]
    fn the_whole_window_stays_restorable() {
        let names = timeline(1, "a", 0..20, &[0, 6, 12, 18]);
        for (horizon, first) in [(-1, 0), (5, 0), (6, 6), (11, 6), (13, 12), (1000, 18)] {
            assert_eq!(remaining(&names, horizon), [(first, 20)]);
        }
    }

    #[test]
    fn the_state_before_a_long_outage_stays_for_a_whole_window() {
        let names =
            [timeline(1, "a", 0..2, &[0]), timeline(1, "b", 3..9, &[3, 6]), timeline(1, "c", 50..60, &[50])].concat();
        assert_eq!(remaining(&names, 40), [(6, 9), (50, 60)]);
        assert_eq!(remaining(&names, 51), [(50, 60)]);
    }

    #[test]
    fn an_incomplete_snapshot_replaces_no_complete_one() {
        let mut names = timeline(1, "a", 0..20, &[0, 6]);
        names.pop();
        assert_eq!(remaining(&names, 15), [(0, 20)]);
    }

    #[test]
    fn a_cluster_that_began_again_does_not_expire_its_former_data() {
        let mut empty = timeline(1, "b", 50..50, &[50]);
        for name in &mut empty {
            if let Label::Manifest(manifest) = &mut name.label {
                manifest.revision = 1;
            }
        }
        assert_eq!(remaining(&[timeline(1, "a", 0..9, &[0, 6]), empty].concat(), 1000), [(6, 9), (50, 50)]);
    }

    #[test]
    fn the_first_upload_of_another_archiver_gets_a_day() {
        let names = [&timeline(1, "a", 0..0, &[0])[..1], &timeline(1, "b", 0..2, &[0])].concat();
        let covers = |hours| Expiry::new(&catalog(&names), &names[1].timeline, Time(hours * HOUR)).covers(&names[0]);
        assert_eq!([covers(1), covers(25)], [false, true]);
    }
}
