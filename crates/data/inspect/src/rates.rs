//! What a member did between two readings of its counters.

use proto::quoratepb::{Counters, MemberSurvey, Rates};

use crate::histogram::{mean, quantile, since};

/// The start time of a process is derived from the boot time, which moves with the clock.
const START_JITTER_SECONDS: f64 = 1.5;

/// The counters of a member in this survey and in the previous one, unless it has restarted.
pub(crate) fn readings<'a>(member: &'a MemberSurvey, previous: &'a [MemberSurvey]) -> Option<[&'a Counters; 2]> {
    let counters = |member: &'a MemberSurvey| member.observation.as_ref()?.counters.as_ref();
    let (now, before) = (counters(member)?, counters(previous.iter().find(|other| other.id == member.id)?)?);
    let is_same_run = (now.started - before.started).abs() < START_JITTER_SECONDS
        && now.reads >= before.reads
        && now.writes >= before.writes;
    (is_same_run && now.time > before.time).then_some([now, before])
}

pub(crate) fn rates([now, before]: [&Counters; 2]) -> Rates {
    let seconds = now.time - before.time;
    let requests = since(now.requests.as_ref(), before.requests.as_ref());
    let syncs = since(now.syncs.as_ref(), before.syncs.as_ref());
    Rates {
        reads: (now.reads - before.reads) / seconds,
        writes: (now.writes - before.writes) / seconds,
        events: (now.events - before.events).max(0.0) / seconds,
        request_mean: mean(&requests),
        request_p99: quantile(&requests, 0.99),
        sync_mean: mean(&syncs),
        sync_p99: quantile(&syncs, 0.99),
    }
}
