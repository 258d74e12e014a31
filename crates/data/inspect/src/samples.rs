//! The figures that the console draws, over a span of time.

use std::collections::BTreeMap;

use proto::quoratepb::{MemberSurvey, Observation, Rates, Sample};

use crate::metrics::clock_correction;
use crate::rates::rates;

/// Members take their samples at the multiples of this time, so that those of all members can be added.
pub const INTERVAL_SECONDS: f64 = 15.0;
/// The time for which they keep them.
pub const KEPT_SECONDS: f64 = 86_400.0;
/// A longer span is answered with longer samples.
const POINTS_MAX: f64 = 360.0;

/// What a member did between two of its observations.
pub fn between(before: &Observation, now: &Observation) -> Option<Sample> {
    let readings = [now.counters.as_ref()?, before.counters.as_ref()?];
    let seconds = readings[0].time - readings[1].time;
    (seconds > 0.0).then(|| Sample {
        time: (readings[0].time / INTERVAL_SECONDS).round() * INTERVAL_SECONDS,
        seconds,
        rates: Some(Rates { request_mean: 0.0, sync_mean: 0.0, ..rates(readings) }),
        size_bytes: now.size_bytes,
        size_in_use_bytes: now.size_in_use_bytes,
    })
}

/// The samples of one member in the `seconds` before `now`. Rates are averaged, and the rest keeps its peaks.
pub fn of_span(samples: impl Iterator<Item = Sample>, now: f64, seconds: u32) -> Vec<Sample> {
    let recent = samples.filter(|sample| sample.time > now - f64::from(seconds));
    let average = |group: Vec<Sample>| {
        let total: f64 = group.iter().map(|sample| sample.seconds).sum();
        combine(&group, |sample| sample.seconds / total)
    };
    grouped(recent, seconds).map(average).collect()
}

/// The samples of the whole cluster, from the records of its members for a span of `seconds`.
pub fn merge(members: &[MemberSurvey], seconds: u32) -> Vec<Sample> {
    let samples = members.iter().filter_map(|member| member.observation.as_ref()).flat_map(|observation| {
        let correction = (clock_correction(observation) / step(seconds)).round() * step(seconds);
        let samples = observation.record.iter().flat_map(|record| &record.samples);
        samples.map(move |sample| Sample { time: sample.time + correction, ..*sample })
    });
    grouped(samples, seconds).map(|group| combine(&group, |_| 1.0)).collect()
}

/// The length of each sample in a span.
fn step(seconds: u32) -> f64 {
    (f64::from(seconds).min(KEPT_SECONDS) / POINTS_MAX / INTERVAL_SECONDS).ceil().max(1.0) * INTERVAL_SECONDS
}

fn grouped(samples: impl Iterator<Item = Sample>, seconds: u32) -> impl Iterator<Item = Vec<Sample>> {
    let mut groups = BTreeMap::<i64, Vec<Sample>>::new();
    for sample in samples {
        groups.entry((sample.time / step(seconds)).ceil() as i64).or_default().push(sample);
    }
    groups.into_values()
}

/// Adds the rates up with these weights, and takes the largest of everything else.
fn combine(group: &[Sample], weight: impl Fn(&Sample) -> f64) -> Sample {
    let mut combined = Sample::default();
    let mut sum = Rates::default();
    for sample in group {
        let rates = sample.rates.unwrap_or_default();
        sum.reads += weight(sample) * rates.reads;
        sum.writes += weight(sample) * rates.writes;
        sum.events += weight(sample) * rates.events;
        sum.request_p99 = sum.request_p99.max(rates.request_p99);
        sum.sync_p99 = sum.sync_p99.max(rates.sync_p99);

        combined.time = combined.time.max(sample.time);
        combined.size_bytes = combined.size_bytes.max(sample.size_bytes);
        combined.size_in_use_bytes = combined.size_in_use_bytes.max(sample.size_in_use_bytes);
    }

    let start = group.iter().map(|sample| sample.time - sample.seconds).fold(combined.time, f64::min);
    Sample { seconds: combined.time - start, rates: Some(sum), ..combined }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::quoratepb::Record;

    #[test]
    fn a_day_keeps_its_peaks_and_adds_the_members_up() {
        let sample = |number: u32| Sample {
            time: f64::from(number) * INTERVAL_SECONDS,
            seconds: INTERVAL_SECONDS,
            rates: Some(Rates { writes: 8.0, sync_p99: if number == 100 { 2.0 } else { 0.001 }, ..Rates::default() }),
            ..Sample::default()
        };
        let record = Record { samples: of_span((1..=5760).map(sample), KEPT_SECONDS, 86_400), ..Record::default() };
        let observation = Some(Observation { record: Some(record), ..Observation::default() });

        let merged = merge(&vec![MemberSurvey { observation, ..MemberSurvey::default() }; 3], 86_400);
        let rates: Vec<Rates> = merged.iter().filter_map(|sample| sample.rates).collect();
        assert_eq!(rates.len(), 360);
        assert!(merged.iter().all(|sample| sample.seconds == 240.0));
        assert!(rates.iter().all(|it| it.writes == 24.0));
        assert_eq!(rates.iter().filter(|it| it.sync_p99 == 2.0).count(), 1);
    }
}
