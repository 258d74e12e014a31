//! What this member remembers: its events, and a day of the console's figures. The figures are only in memory.

use inspect::samples::{self, INTERVAL_SECONDS, KEPT_SECONDS};
use node::Handle;
use node::events::Kind;
use parking_lot::Mutex;
use proto::quoratepb::{Observation, PeerRequest, Record, RecordedEvent, Sample};
use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

const SAMPLES_MAX: usize = (KEPT_SECONDS / INTERVAL_SECONDS) as usize;

/// Oldest first.
#[derive(Default)]
struct Figures(Mutex<VecDeque<Sample>>);

/// The part of the record that a request asks for, if it asks for any.
pub(super) fn of_member(handle: &Handle, request: &PeerRequest) -> Option<Record> {
    if request.event_seconds == 0 && request.sample_seconds == 0 {
        return None;
    }

    let now = inspect::seconds(SystemTime::now());
    let since = now - f64::from(request.event_seconds);
    let mut events = handle.events().since(since);
    events.extend(repairs(handle).filter(|repair| repair.time >= since));

    let figures = handle.extension::<Figures>().0.lock();
    let samples = samples::of_span(figures.iter().copied(), now, request.sample_seconds);
    Some(Record { events, samples, election_timeout: handle.settings().election_timeout.as_secs_f64() })
}

/// Repairs precede the start, and have their own file. Their cause is omitted, because it may quote damaged data.
fn repairs(handle: &Handle) -> impl Iterator<Item = RecordedEvent> {
    let member = handle.settings().member_id.0;
    handle.settings().repairs.list().into_iter().map(move |repair| RecordedEvent {
        time: repair.time as f64,
        kind: Kind::Repaired.into(),
        member,
        detail: repair.kind.label().to_owned(),
        ..RecordedEvent::default()
    })
}

/// Takes the samples from the observations that `read` makes. Runs until shutdown.
pub(super) async fn keep_samples(handle: Handle, read: fn(&Handle) -> Observation) {
    let mut before = Observation::default();
    loop {
        let member = handle.clone();
        let now = net::blocking(move || read(&member)).await;
        if let Some(sample) = samples::between(&before, &now) {
            let mut figures = handle.extension::<Figures>().0.lock();
            if figures.len() == SAMPLES_MAX {
                figures.pop_front();
            }
            figures.push_back(sample);
        }

        before = now;
        tokio::time::sleep(until_next_sample(inspect::seconds(SystemTime::now()))).await;
    }
}

/// A timer may fire just before the clock reaches its time. The next one must still be a whole interval away.
fn until_next_sample(now: f64) -> Duration {
    Duration::from_secs_f64(((now + 1.0) / INTERVAL_SECONDS).ceil() * INTERVAL_SECONDS - now)
}
