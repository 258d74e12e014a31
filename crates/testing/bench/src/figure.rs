//! The loads of a comparison and the figures that it reports, each with its source and its target.
//!
//! This module has only tables and arithmetic. It does not start, measure or print anything.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::flood_kind::Flood;
use crate::request::Kind;
use crate::threads::Threads;

/// The program that was measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Side {
    Ours,
    Etcd,
}

impl Side {
    /// Both programs, in the order of the first round.
    pub const BOTH: [Self; 2] = [Self::Ours, Self::Etcd];

    /// A cluster leaves work for the disk and the kernel, which the next one pays for. The order therefore alternates.
    pub fn in_round(round: usize) -> [Self; 2] {
        if round.is_multiple_of(2) { [Self::Etcd, Self::Ours] } else { Self::BOTH }
    }
}

/// Which member a load goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    Leader,
    Follower,
}

/// The cluster a load runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    /// The configured number of members, without TLS.
    Plain,
    /// One member, without TLS.
    Single,
    /// The configured number of members, with TLS for peers and clients.
    Tls,
    /// The configured number of members, without TLS. Requests carry the token of a user who is not root.
    Auth,
}

impl Setup {
    /// All setups, in the order in which they run.
    pub const ALL: [Self; 4] = [Self::Plain, Self::Single, Self::Tls, Self::Auth];
}

/// One load of the comparison.
pub struct Row {
    pub name: &'static str,
    pub setup: Setup,
    pub kind: Kind,
    pub to: To,
    pub connections: usize,
    pub in_flight: usize,
}

/// The name of the memory measurement. It precedes all loads, because it needs the same history on both sides.
pub const MEMORY: &str = "memory";

/// The name of the restart measurement, which has its own cluster.
pub const RESTART: &str = "restart";

/// The name of the snapshot measurement, which has its own cluster.
pub const BACKUP: &str = "backup";

/// The name of the leader failure measurement, which has its own cluster.
pub const FAILOVER: &str = "failover";

/// The name that selects all floods. Each has its own cluster.
pub const FLOODS: &str = "floods";

/// The name of the measurement of the gRPC proxy, which has its own cluster.
pub const PROXY: &str = "proxy";

/// The name of the measurement of API version 2, which has its own cluster.
pub const V2: &str = "v2";

/// The name of the measurement of a large database, which runs only when it is named.
pub const SIZE: &str = "size";

const fn row(name: &'static str, kind: Kind, to: To, connections: usize, in_flight: usize) -> Row {
    Row { name, setup: Setup::Plain, kind, to, connections, in_flight }
}

/// Every load, in the order in which they run.
pub const ROWS: [Row; 19] = [
    row("put-leader", Kind::Put, To::Leader, 10, 100),
    row("put-follower", Kind::Put, To::Follower, 10, 100),
    row("put-100", Kind::Put, To::Leader, 100, 1),
    row("put-one", Kind::Put, To::Leader, 1, 1),
    row("range", Kind::Range, To::Follower, 10, 100),
    row("serializable-range", Kind::SerializableRange, To::Follower, 10, 100),
    row("watch", Kind::Watch, To::Leader, 10, 1),
    row("watch-10", Kind::Watch, To::Leader, 10, 10),
    row("keepalive", Kind::KeepAlive, To::Leader, 10, 100),
    Row { setup: Setup::Single, ..row("put-single", Kind::Put, To::Leader, 10, 100) },
    Row { setup: Setup::Tls, ..row("put-leader-tls", Kind::Put, To::Leader, 10, 100) },
    Row { setup: Setup::Tls, ..row("put-follower-tls", Kind::Put, To::Follower, 10, 100) },
    Row { setup: Setup::Tls, ..row("put-100-tls", Kind::Put, To::Leader, 100, 1) },
    Row { setup: Setup::Tls, ..row("put-one-tls", Kind::Put, To::Leader, 1, 1) },
    Row { setup: Setup::Tls, ..row("range-tls", Kind::Range, To::Follower, 10, 100) },
    Row { setup: Setup::Auth, ..row("put-leader-auth", Kind::Put, To::Leader, 10, 100) },
    Row { setup: Setup::Auth, ..row("put-one-auth", Kind::Put, To::Leader, 1, 1) },
    Row { setup: Setup::Auth, ..row("range-auth", Kind::Range, To::Follower, 10, 100) },
    Row { setup: Setup::Auth, ..row("logins", Kind::Login, To::Leader, 8, 1) },
];

/// The result of one load on one cluster.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Measurement {
    pub rate: f64,
    /// The rates of a measurement with several kinds of requests.
    pub rates: BTreeMap<&'static str, f64>,
    /// The figures of a measurement with many steps. Each name ends with its unit.
    pub values: BTreeMap<&'static str, f64>,
    pub p50_us: f64,
    pub p90_us: f64,
    pub p99_us: f64,
    pub p999_us: f64,
    pub max_us: f64,
    /// Successful replies, including the warm-up.
    pub answered: u64,
    pub failures: BTreeMap<String, u64>,
    /// The CPU time of all members, and of the load generator, per successful request.
    pub server_us_per_request: f64,
    pub load_us_per_request: f64,
    pub threads: Threads,
    /// Bytes each member wrote to disk per byte of keys and values that were put.
    pub written_per_byte: f64,
    /// The time from the start of a process to its first response.
    pub first_read_us: f64,
    /// The time from a snapshot request until its file is on disk, and the time to restore it.
    pub snapshot_us: f64,
    pub restore_us: f64,
    /// The CPU time of `etcdutl` for restoring.
    pub restore_cpu_us: f64,
    /// The duration of a snapshot while clients write continuously.
    pub loaded_snapshot_us: f64,
    /// The p99 of puts while snapshots are taken, divided by the p99 without.
    pub p99_beside_snapshots: f64,
    /// During a flood: the failures of each client by error message, and the leases that the quiet client lost. The
    /// rate is that of the flood, and the latencies are those of the quiet client.
    pub flood_failures: BTreeMap<String, u64>,
    pub quiet_failures: BTreeMap<String, u64>,
    pub lost_leases: f64,
    /// During a leader failure: the longest latency of any request, and the number of failed requests.
    pub longest_us: f64,
    pub failed: f64,
    /// The cores that other processes used during the load.
    pub other_cores: f64,
    /// Resident bytes of each member, before (for memory: idle) and after.
    pub resident_before: Vec<u64>,
    pub resident_after: Vec<u64>,
    pub resident_peak: Vec<u64>,
}

/// A measurement with its round, program and load.
#[derive(Clone, Debug, Serialize)]
pub struct Sample {
    pub round: usize,
    pub side: Side,
    pub load: &'static str,
    #[serde(flatten)]
    pub measurement: Measurement,
}

/// The unit of a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    PerSecond,
    Milliseconds,
    Microseconds,
    Megabytes,
    Times,
    Requests,
    Leases,
}

/// The target for the ratio of Quorate's figure to etcd's.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    AtLeast(f64),
    AtMost(f64),
}

impl Goal {
    /// Whether a ratio meets the target.
    pub fn is_met(self, ratio: f64) -> bool {
        match self {
            Self::AtLeast(goal) => ratio >= goal,
            Self::AtMost(goal) => ratio <= goal,
        }
    }
}

/// The definition of one line of the result.
#[derive(Clone, Copy)]
pub struct Figure {
    pub name: &'static str,
    /// The load that the figure comes from.
    pub load: &'static str,
    pub unit: Unit,
    pub goal: Option<Goal>,
    pub read: fn(&Measurement) -> f64,
}

/// Every figure but those of the floods, in the order of the table.
#[rustfmt::skip]
pub const FIGURES: &[Figure] = {
    use {Goal::*, Unit::*};
    const fn figure(
        name: &'static str, load: &'static str, unit: Unit, goal: Option<Goal>, read: fn(&Measurement) -> f64,
    ) -> Figure {
        Figure { name, load, unit, goal, read }
    }
    /// The servers' CPU time per operation of the figure above.
    const fn cpu(load: &'static str, unit: Unit) -> Figure {
        let read: fn(&Measurement) -> f64 = match unit {
            Milliseconds => |m| m.server_us_per_request / 1e3,
            _ => |m| m.server_us_per_request,
        };
        figure("  servers' CPU for each", load, unit, None, read)
    }
    const fn cpu_at_most(ratio: f64, load: &'static str) -> Figure {
        Figure { goal: Some(AtMost(ratio)), ..cpu(load, Microseconds) }
    }
    &const { [
        figure("put to the leader, c10 m100", "put-leader", PerSecond, Some(AtLeast(6.0)), |m| m.rate),
        cpu("put-leader", Microseconds),
        figure("p99 of a put under that load", "put-leader", Milliseconds, Some(AtMost(0.5)), |m| m.p99_us / 1e3),
        figure("put to a follower, c10 m100", "put-follower", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        figure("put, c100 m1", "put-100", PerSecond, None, |m| m.rate),
        figure("put, one client, median", "put-one", Milliseconds, Some(AtMost(0.5)), |m| m.p50_us / 1e3),
        figure("put, one client, p99", "put-one", Milliseconds, None, |m| m.p99_us / 1e3),
        figure("put, single member, c10 m100", "put-single", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        cpu("put-single", Microseconds),
        figure("linearizable range, c10 m100", "range", PerSecond, Some(AtLeast(5.0)), |m| m.rate),
        cpu("range", Microseconds),
        figure("serializable range, c10 m100", "serializable-range", PerSecond, Some(AtLeast(7.0)), |m| m.rate),
        figure("TLS: put to the leader, c10 m100", "put-leader-tls", PerSecond, Some(AtLeast(6.0)), |m| m.rate),
        cpu("put-leader-tls", Microseconds),
        figure("TLS: put to a follower, c10 m100", "put-follower-tls", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        figure("TLS: put, c100 m1", "put-100-tls", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        figure("TLS: put, one client, median", "put-one-tls", Milliseconds, Some(AtMost(0.5)), |m| m.p50_us / 1e3),
        figure("TLS: linearizable range, c10 m100", "range-tls", PerSecond, Some(AtLeast(5.0)), |m| m.rate),
        cpu("range-tls", Microseconds),
        figure("auth: put to the leader, c10 m100", "put-leader-auth", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        figure("auth: put, one client, median", "put-one-auth", Milliseconds, Some(AtMost(0.5)), |m| m.p50_us / 1e3),
        figure("auth: linearizable range, c10 m100", "range-auth", PerSecond, Some(AtLeast(1.5)), |m| m.rate),
        figure("logins, otherwise idle, c8 m1", "logins", PerSecond, Some(AtLeast(0.9)), |m| m.rate),
        figure("watch events, 10 x 100, one put", "watch", PerSecond, Some(AtLeast(4.0)), |m| m.rate),
        figure("p99 from a put to its events", "watch", Milliseconds, None, |m| m.p99_us / 1e3),
        figure("watch events, 10 x 100, ten puts", "watch-10", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        cpu("watch-10", Microseconds),
        figure("lease keepalive, c10 m100", "keepalive", PerSecond, Some(AtLeast(3.0)), |m| m.rate),
        figure("v2: set, c100 m1", V2, PerSecond, Some(AtLeast(1.0)), |m| m.rates["set"]),
        figure("v2: get, c100 m1", V2, PerSecond, Some(AtLeast(1.0)), |m| m.rates["get"]),
        figure("v2: quorum get, c100 m1", V2, PerSecond, Some(AtLeast(1.0)), |m| m.rates["quorum get"]),
        figure("restart to first read", RESTART, Milliseconds, Some(AtMost(0.1)), |m| m.first_read_us / 1e3),
        cpu(RESTART, Milliseconds),
        figure("resident after that restart", RESTART, Megabytes, Some(AtMost(0.5)), |m| megabytes(&m.resident_after)),
        figure("proxy: events to 10,000 watchers", PROXY, PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        figure("proxy: peak memory", PROXY, Megabytes, Some(AtMost(0.5)), |m| megabytes(&m.resident_peak)),
        figure("leader killed: longest put", FAILOVER, Milliseconds, None, |m| m.longest_us / 1e3),
        figure("leader killed: failed puts", FAILOVER, Requests, None, |m| m.failed),
        figure("snapshot of 1 GiB", BACKUP, Milliseconds, Some(AtMost(0.77)), |m| m.snapshot_us / 1e3),
        cpu(BACKUP, Milliseconds),
        figure("snapshot under writes", BACKUP, Milliseconds, Some(AtMost(1.43)), |m| m.loaded_snapshot_us / 1e3),
        figure("put p99 during snapshots", BACKUP, Milliseconds, Some(AtMost(1.0)), |m| m.p99_us / 1e3),
        figure("put p99 with / without snapshots", BACKUP, Times, None, |m| m.p99_beside_snapshots),
        figure("restore of 1 GiB", BACKUP, Milliseconds, Some(AtMost(1.0)), |m| m.restore_us / 1e3),
        figure("CPU, restoring it", BACKUP, Milliseconds, None, |m| m.restore_cpu_us / 1e3),
        figure("resident during that restore", BACKUP, Megabytes, None, |m| megabytes(&m.resident_after)),
        figure("resident, idle, per member", MEMORY, Megabytes, Some(AtMost(0.5)), |m| megabytes(&m.resident_before)),
        figure("resident, filled, per member", MEMORY, Megabytes, Some(AtMost(0.5)), |m| megabytes(&m.resident_after)),
        figure("written to disk per byte put", MEMORY, Times, Some(AtMost(0.5)), |m| m.written_per_byte),
        figure("list 1,000 keys, 100 versions back", "old-list", PerSecond, Some(AtLeast(1.5)), |m| m.rate),
        cpu("old-list", Microseconds),
        figure("get a key 20,000 versions back", "old-get", PerSecond, Some(AtLeast(1.5)), |m| m.rate),
        cpu("old-get", Microseconds),
        figure("page through 50,000 keys, old revision", "pages", Milliseconds, None, |m| 1e3 / m.rate),
        cpu("pages", Milliseconds),
        figure("100 watches resume 60,000 back", "watch-resume", Milliseconds, Some(AtMost(0.5)), |m| 1e3 / m.rate),
        cpu("watch-resume", Milliseconds),
        figure("10,000 watchers reconnect", "watch-reconnect", Milliseconds, None, |m| 1e3 / m.rate),
        cpu("watch-reconnect", Milliseconds),
        figure("catch up on 1,200 keys among large ones", "watch-among-large", Milliseconds, None, |m| 1e3 / m.rate),
        cpu("watch-among-large", Milliseconds),
        figure("50 prefixes catch up on 100,000 events", "watch-prefixes", Milliseconds, None, |m| 1e3 / m.rate),
        cpu_at_most(0.333, "watch-prefixes"),
        figure("RangeStream of 100,000 values", "range-stream", Milliseconds, None, |m| 1e3 / m.rate),
        cpu_at_most(0.25, "range-stream"),
        figure("100,000 keys only, old revision", "old-keys", Milliseconds, None, |m| 1e3 / m.rate),
        cpu_at_most(1.0, "old-keys"),
        figure("list 600 of 60,000 values of 4 KiB", "list", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        cpu_at_most(0.333, "list"),
        figure("the same after a compaction", "list-compacted", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        cpu("list-compacted", Microseconds),
        figure("txn of 4 KiB, 3 watchers with prev_kv", "txn-watched", PerSecond, Some(AtLeast(4.0)), |m| m.rate),
        cpu("txn-watched", Microseconds),
        figure("create 4 KiB by txn", "create", PerSecond, None, |m| m.rate),
        cpu_at_most(0.166, "create"),
        figure("update 4 KiB, 3 watchers with prev_kv", "update-watched", PerSecond, None, |m| m.rate),
        cpu_at_most(0.142, "update-watched"),
        figure("a million keys at random, txns of 100", "million-keys", PerSecond, None, |m| m.rate),
        cpu_at_most(0.166, "million-keys"),
        figure("compact 5,000 changes among them", "million-compact", Milliseconds, None, |m| m.max_us / 1e3),
        figure("  leader's CPU", "million-compact", Milliseconds, None, |m| milliseconds(&m.threads.leader)),
        figure("  a follower's CPU", "million-compact", Milliseconds, None, |m| milliseconds(&m.threads.follower)),
        figure("put 1 MiB", "put-large", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        cpu("put-large", Microseconds),
        figure("get 1 MiB", "get-large", PerSecond, Some(AtLeast(2.0)), |m| m.rate),
        cpu("get-large", Microseconds),
        figure("peak memory, 4 KiB and 1 MiB", "peak-memory", Megabytes, Some(AtMost(0.2)), highest_peak),
        figure("size: fill", SIZE, Milliseconds, None, |m| m.values["fill ms"]),
        figure("size: resident, filled", SIZE, Megabytes, None, |m| m.values["resident MB"]),
        figure("size: peak, filled", SIZE, Megabytes, None, |m| m.values["peak MB"]),
        figure("size: restart to first read", SIZE, Milliseconds, None, |m| m.values["restart ms"]),
        figure("size: CPU of the restart", SIZE, Milliseconds, None, |m| m.values["restart CPU ms"]),
        figure("size: resident, restarted", SIZE, Megabytes, None, |m| m.values["restarted resident MB"]),
        figure("size: put p99", SIZE, Milliseconds, None, |m| m.values["put p99 ms"]),
        figure("size: compaction", SIZE, Milliseconds, None, |m| m.values["compaction ms"]),
        figure("size: put p99, compacting", SIZE, Milliseconds, None, |m| m.values["compacting put p99 ms"]),
        figure("size: longest put, compacting", SIZE, Milliseconds, None, |m| m.values["compacting put max ms"]),
        figure("size: second member catches up", SIZE, Milliseconds, None, |m| m.values["catch-up ms"]),
        figure("size: servers' CPU for that", SIZE, Milliseconds, None, |m| m.values["catch-up CPU ms"]),
        figure("size: peak, first member", SIZE, Megabytes, None, |m| m.values["first member's peak MB"]),
        figure("size: peak, second member", SIZE, Megabytes, None, |m| m.values["second member's peak MB"]),
    ] }
};

/// The figures of one flood. They follow all others.
fn flood_figures((load, flood): (&'static str, Flood)) -> [Figure; 5] {
    let name = match flood {
        Flood::Puts => "p99 beside a flood of small puts",
        Flood::LargePuts => "p99 beside a flood of large puts",
        Flood::Lists => "p99 beside a flood of lists",
        Flood::Txns => "p99 beside a flood of costly txns",
        Flood::Watches => "p99 beside a flood of watches",
        Flood::Logins => "p99 beside a flood of logins",
        Flood::Cancellations => "p99 beside a flood of cancellations",
        Flood::All => "p99 beside all floods together",
    };
    let detail = |name, unit, read: fn(&Measurement) -> f64| Figure { name, load, unit, goal: None, read };
    [
        Figure { name, load, unit: Unit::Milliseconds, goal: Some(Goal::AtMost(0.1)), read: |m| m.p99_us / 1e3 },
        detail("  quiet client: failed", Unit::Requests, |m| m.quiet_failures.values().sum::<u64>() as f64),
        detail("  quiet client: lost", Unit::Leases, |m| m.lost_leases),
        detail("  flood: rate", Unit::PerSecond, |m| m.rate),
        detail("  flood: failed", Unit::Requests, |m| m.flood_failures.values().sum::<u64>() as f64),
    ]
}

/// The highest peak of any member, in MB.
pub fn highest_peak(measurement: &Measurement) -> f64 {
    measurement.resident_peak.iter().max().map_or(0.0, |bytes| *bytes as f64 / 1e6)
}

/// The sum of the microseconds of a member's threads, in milliseconds.
fn milliseconds(threads: &BTreeMap<&str, f64>) -> f64 {
    threads.values().fold(0.0, |sum, us| sum + us / 1e3)
}

/// The mean of byte counts, in MB.
fn megabytes(bytes: &[u64]) -> f64 {
    bytes.iter().sum::<u64>() as f64 / bytes.len().max(1) as f64 / 1e6
}

/// The computed values of one line of the result.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    /// With the name, it identifies the line.
    pub load: &'static str,
    pub name: &'static str,
    pub unit: Unit,
    /// The medians, followed by the values of all rounds.
    pub ours: Option<f64>,
    pub etcd: Option<f64>,
    pub ours_rounds: Vec<f64>,
    pub etcd_rounds: Vec<f64>,
    pub ratio: Option<f64>,
    pub goal: Option<Goal>,
    pub met: Option<bool>,
}

/// Every figure for which there is a sample.
pub fn lines(samples: &[Sample]) -> Vec<Line> {
    let figures = FIGURES.iter().copied().chain(Flood::NAMES.into_iter().flat_map(flood_figures));
    figures.map(|figure| line(figure, samples)).filter(|line| line.ours.is_some() || line.etcd.is_some()).collect()
}

/// The values of one figure.
pub fn line(figure: Figure, samples: &[Sample]) -> Line {
    let of = |side: Side| -> Vec<f64> {
        let matching = samples.iter().filter(|sample| sample.side == side && sample.load == figure.load);
        matching.map(|sample| (figure.read)(&sample.measurement)).collect()
    };
    let (ours_rounds, etcd_rounds) = (of(Side::Ours), of(Side::Etcd));
    let (ours, etcd) = (median(&ours_rounds), median(&etcd_rounds));
    let ratio = ours.zip(etcd).filter(|(_, etcd)| *etcd > 0.0).map(|(ours, etcd)| ours / etcd);
    let met = figure.goal.zip(ratio).map(|(goal, ratio)| goal.is_met(ratio));
    let Figure { name, load, unit, goal, .. } = figure;
    Line { load, name, unit, ours, etcd, ours_rounds, etcd_rounds, ratio, goal, met }
}

fn median(values: &[f64]) -> Option<f64> {
    quantile(values, 0.5)
}

/// The quantile `part` (0 to 1), interpolated linearly between the two nearest values.
pub fn quantile(values: &[f64], part: f64) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = sorted.len().checked_sub(1)? as f64 * part;
    let (lower, upper) = (sorted[rank.floor() as usize], sorted[rank.ceil() as usize]);
    Some(lower + (upper - lower) * rank.fract())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[3.0]), Some(3.0));
        assert_eq!(median(&[9.0, 1.0]), Some(5.0));
        assert_eq!(median(&[9.0, 1.0, 2.0]), Some(2.0));
    }

    #[test]
    fn every_figure_has_its_load() {
        let grouped = || crate::workloads::GROUPS.iter().flat_map(|group| group.rows);
        for figure in FIGURES {
            assert!(
                [MEMORY, RESTART, BACKUP, FAILOVER, PROXY, V2, SIZE].contains(&figure.load)
                    || grouped().any(|row| *row == figure.load)
                    || ROWS.iter().any(|row| row.name == figure.load),
                "{}",
                figure.load
            );
        }
        for name in ROWS.iter().map(|row| row.name).chain(grouped().copied()) {
            assert!(FIGURES.iter().any(|figure| figure.load == name), "{name}");
        }
    }

    #[test]
    fn a_line_compares_the_ratio_of_medians_with_its_goal() {
        let sample = |side, rate, p99_us| Sample {
            round: 1,
            side,
            load: "put-leader",
            measurement: Measurement { rate, p99_us, ..Default::default() },
        };
        let samples = [
            sample(Side::Ours, 100.0, 10.0),
            sample(Side::Etcd, 15.0, 10.0),
            sample(Side::Ours, 1.0, 10.0),
            sample(Side::Ours, 90.0, 10.0),
        ];
        let lines = lines(&samples);
        assert_eq!(lines.len(), 3, "put-leader gives three figures and nothing else was measured");
        assert_eq!((lines[0].ratio, lines[0].met), (Some(6.0), Some(true)));
        assert_eq!((lines[2].ratio, lines[2].met), (Some(1.0), Some(false)));
        assert_eq!(lines[0].ours_rounds, [100.0, 1.0, 90.0]);
        assert_eq!(lines[1].ratio, None, "etcd used no measurable time");
    }

    #[test]
    fn memory_is_per_member() {
        assert_eq!(megabytes(&[1_000_000, 3_000_000]), 2.0);
        assert_eq!(megabytes(&[]), 0.0);
    }
}
