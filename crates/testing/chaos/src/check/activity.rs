//! Checks that a round had enough activity. A cluster that rejects every request would pass all other checks.

use crate::history::{History, Outcome, Request};
use std::time::Duration;

/// Minimum counts, below a twentieth of those measured by `cargo x chaos --minutes 1` with all faults,
/// three or five members and two busy cores (2,700 to 11,000 acknowledged writes, 950 to 3,300 linearizable reads,
/// 22,000 to 52,000 events).
const PER_MINUTE: [(&str, usize); 5] = [
    ("acknowledged writes", 100),
    ("answered linearizable reads", 40),
    ("events received by watches", 600),
    ("answered renewals of leases", 100),
    ("renewals sent to isolated leaders", 20),
];

/// Describes each count that is below the minimum for a round of this length.
pub fn check(history: &History, length: Duration) -> Vec<String> {
    let linearizable = |request: &Request| matches!(request, Request::Range(request) if !request.serializable);
    let answered = || history.ops.iter().filter(|op| matches!(op.outcome, Outcome::Answered(_)));
    let live = history.watches.iter().filter(|watch| !watch.is_replay).flat_map(|watch| &watch.responses);
    let counts = [
        history.ops.iter().filter(|op| op.changed()).count(),
        answered().filter(|op| linearizable(&op.request)).count(),
        live.map(|(_, response)| response.events.len()).sum(),
        answered().filter(|op| matches!(op.request, Request::Renew(_))).count(),
        history.isolated_renewals,
    ];
    let seconds = length.as_secs() as usize;
    let minimums = PER_MINUTE.iter().zip(counts).map(|((what, minimum), count)| (what, minimum * seconds / 60, count));
    minimums
        .filter(|(_, minimum, count)| count < minimum)
        .map(|(what, minimum, count)| {
            format!("too little activity: {count} {what} in {seconds} s, expected at least {minimum}")
        })
        .collect()
}
