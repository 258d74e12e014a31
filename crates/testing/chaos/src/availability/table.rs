//! Formats and judges the measurements of a row.

use super::probes::{KINDS, Kind, Wait};
use crate::findings::Findings;
use crate::rows::{Fault, Row};
use serde::{Deserialize, Serialize};

/// Three election timeouts: the longest wait while a majority is healthy.
const WAIT_MAX_SECONDS: f64 = 3.0;
/// A wait may exceed etcd's by the larger of these. It depends on the phases of probes, ticks and syncs.
const NOISE_SECONDS: f64 = 0.5;
const NOISE_RATIO: f64 = 0.25;
/// The elections beyond etcd's if the leader must be replaced: a transfer of leadership, and a split vote.
const EXTRA_ELECTIONS_MAX: u64 = 2;

/// The legend and the head of the table.
pub const HEADER: &str = "\
Each cell is Quorate / etcd. Times are the longest waits, in seconds. `>`: the wait lasted until the fault ended.

| fault | write | read | renewal | leases lost | elections |
|---|---|---|---|---|---|";

/// The result of one row for one program.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Measurement {
    /// The longest wait for each of [`KINDS`].
    pub waits: [Wait; 3],
    /// Leases that expired although they were renewed.
    pub leases_lost: usize,
    /// The increase of the term, which includes transfers of leadership.
    pub elections: u64,
    /// Whether the fault was observed to take effect.
    pub had_effect: bool,
    /// The processes that exited by themselves.
    pub exits: Vec<String>,
}

/// One line of Markdown.
pub fn line(row: &Row, ours: &Measurement, etcd: &Measurement) -> String {
    let [write, read, renewal] = [0, 1, 2].map(|kind| format!("{} / {}", ours.waits[kind], etcd.waits[kind]));
    format!(
        "| {} | {write} | {read} | {renewal} | {} / {} | {} / {} |",
        row.title, ours.leases_lost, etcd.leases_lost, ours.elections, etcd.elections
    )
}

/// Checks Quorate against its guarantees and against etcd.
pub fn judge(row: &Row, ours: &Measurement, etcd: &Measurement) -> Findings {
    let mut violations = ours.exits.clone();
    if ours.leases_lost > 0 {
        violations.push(format!("{} renewed leases were lost", ours.leases_lost));
    }
    for ((kind, wait), other) in KINDS.iter().zip(ours.waits).zip(etcd.waits) {
        // Unlike etcd's, a renewal needs a round, and may have to wait for one that is in progress.
        let rounds = match (row.fault, kind) {
            (Fault::Delayed(delay), Kind::Renewal) => 2.0 * delay.as_secs_f64(),
            _ => 0.0,
        };
        let limit = other.seconds + rounds + NOISE_SECONDS.max(other.seconds * NOISE_RATIO);
        if row.has_healthy_majority() && wait.seconds > WAIT_MAX_SECONDS {
            violations.push(format!("{kind:?} waited {wait} s, more than three election timeouts"));
        } else if etcd.had_effect && wait.seconds > limit {
            violations.push(format!("{kind:?} waited {wait} s, and {other} s with etcd"));
        }
    }
    let is_replaced = row.has_healthy_majority() && row.victims.contains(&0);
    if ours.elections > if is_replaced { etcd.elections + EXTRA_ELECTIONS_MAX } else { 0 } {
        violations.push(format!("{} elections, and {} with etcd", ours.elections, etcd.elections));
    }
    let unaffected = [("Quorate", ours), ("etcd", etcd)].into_iter().filter(|(_, measured)| !measured.had_effect);
    Findings {
        violations: violations.iter().map(|message| format!("{}: {message}", row.name)).collect(),
        inconclusive: unaffected.map(|(name, _)| format!("{}: the fault had no effect on {name}", row.name)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::parse;

    fn waited(seconds: f64) -> Measurement {
        let mut measured = Measurement { had_effect: true, ..Measurement::default() };
        measured.waits[2].seconds = seconds;
        measured
    }

    #[test]
    fn each_criterion_fails_a_row() {
        for (name, ours, etcd, expected) in [
            ("killed", waited(1.4), waited(1.0), (0, 0)),
            ("killed", waited(1.6), waited(1.0), (1, 0)),
            ("killed", waited(3.1), waited(15.0), (1, 0)),
            ("slow-two", waited(4.9), waited(4.0), (0, 0)),
            ("slow-two", waited(5.1), waited(4.0), (1, 0)),
            ("none", Measurement { leases_lost: 1, ..waited(0.0) }, waited(0.0), (1, 0)),
            ("none", Measurement { elections: 1, ..waited(0.0) }, waited(0.0), (1, 0)),
            ("killed", Measurement { elections: 3, ..waited(0.0) }, waited(0.0), (1, 0)),
            ("full-disk", Measurement { exits: vec!["m1".to_owned()], ..waited(0.0) }, waited(0.0), (1, 0)),
            ("full-disk", waited(2.0), Measurement::default(), (0, 1)),
        ] {
            let found = judge(&parse(name).unwrap(), &ours, &etcd);
            assert_eq!((found.violations.len(), found.inconclusive.len()), expected, "{name}: {ours:?}");
        }
    }
}
