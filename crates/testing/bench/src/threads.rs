//! The processor time of Quorate's threads for one request, and the rate that it allows on a larger machine.
//!
//! A serial thread cannot use more than one core, so the busiest one bounds the rate however many cores there are.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::Serialize;

use crate::machine::{self, Thread};

/// The threads of which a member has one, and which work for requests.
const SERIAL: [&str; 11] =
    ["core", "log", "store", "sync", "disk", "sweep", "index", "hub", "keeper", "appends", "links"];

/// The threads that serve clients, and their number on a large machine.
const EDGE: &str = "edge";
const EDGE_THREADS_MAX: f64 = 8.0;

/// All remaining threads, including those that have ended.
const OTHER: &str = "other";

const NOTE: &str = "\
The ceiling is an estimate for a machine with a core for each thread and a disk that keeps up: one second divided by
the time of the busiest serial thread, or by an eighth of the edge threads' time. With flat combining, the edge, appends
and links threads execute some of the work of Core, Log and Store. That work is serial too, so the ceiling can be lower.
";

/// Processor time by thread name.
type Times = BTreeMap<&'static str, f64>;

/// The processor time of one member since its start, in seconds.
#[derive(Clone, Default)]
pub struct Reading {
    process: f64,
    threads: Vec<Thread>,
}

impl Reading {
    pub fn of(pid: u32) -> Self {
        Self { process: machine::process_seconds(pid).unwrap_or(0.0), threads: machine::threads(pid) }
    }

    /// The growth since an earlier reading.
    pub fn since(&self, before: &Self) -> Self {
        let grown = |thread: &Thread| {
            let earlier = before.threads.iter().find(|it| it.id == thread.id).map_or(0.0, |it| it.seconds);
            Thread { seconds: thread.seconds - earlier, ..thread.clone() }
        };
        Self { process: self.process - before.process, threads: self.threads.iter().map(grown).collect() }
    }

    fn times(&self) -> Times {
        let sum = |name| self.threads.iter().filter(|it| it.name == name).fold(0.0, |sum, it| sum + it.seconds);
        let mut times: Times = SERIAL.into_iter().chain([EDGE]).map(|name| (name, sum(name))).collect();
        times.insert(OTHER, (self.process - times.values().sum::<f64>()).max(0.0));
        times
    }
}

/// Microseconds of processor time for one request, by thread name. All threads of etcd are `other`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Threads {
    pub leader: Times,
    /// Of the follower that was busiest.
    pub follower: Times,
}

impl Threads {
    /// Divides what each member has spent among the requests.
    pub fn new(members: &[Reading], leader: usize, requests: u64) -> Self {
        let per_request = |member: Option<&Reading>| {
            let times = member.map(Reading::times).unwrap_or_default().into_iter();
            times.map(|(name, seconds)| (name, seconds * 1e6 / requests.max(1) as f64)).collect()
        };
        let followers = members.iter().enumerate().filter(|(index, _)| *index != leader).map(|(_, member)| member);
        let follower = followers.max_by(|one, other| one.process.total_cmp(&other.process));
        Self { leader: per_request(members.get(leader)), follower: per_request(follower) }
    }

    /// The estimated requests per second on a larger machine, and the thread that bounds them.
    pub fn ceiling(&self) -> Option<(f64, &'static str)> {
        let times = self.leader.iter().chain(&self.follower).filter(|(name, us)| **name != OTHER && **us > 0.0);
        let rates = times.map(|(name, us)| (if *name == EDGE { EDGE_THREADS_MAX } else { 1.0 } * 1e6 / us, *name));
        rates.min_by(|one, other| one.0.total_cmp(&other.0))
    }
}

/// Formats the threads of each load, with its ceiling. Empty if no load has one.
pub fn table<'a>(loads: impl IntoIterator<Item = (&'a str, &'a Threads)>) -> String {
    let names = || SERIAL.into_iter().chain([EDGE, OTHER]);
    let mut rows = String::new();
    for (load, threads) in loads {
        let Some((rate, busiest)) = threads.ceiling() else { continue };
        let cells = |times: &Times| names().map(|name| format!(" {:>8.1}", times[name])).collect::<String>();
        let _ = writeln!(rows, "{load:<20} leader  {}  {rate:.0} /s ({busiest})", cells(&threads.leader));
        if !threads.follower.is_empty() {
            let _ = writeln!(rows, "{:<20} follower{}", "", cells(&threads.follower));
        }
    }
    if rows.is_empty() {
        return rows;
    }
    let header: String = names().map(|name| format!(" {name:>8}")).collect();
    format!("\n{:<29}{header}  estimated ceiling\n{rows}\n{NOTE}", "Quorate, us per request")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(process: f64, threads: &[(&str, f64)]) -> Reading {
        let thread =
            |((name, seconds), id): (&(&str, f64), u32)| Thread { id, name: (*name).into(), seconds: *seconds };
        Reading { process, threads: threads.iter().zip(1..).map(thread).collect() }
    }

    #[test]
    fn the_busiest_serial_thread_of_any_member_gives_the_ceiling() {
        let leader = reading(12.0, &[("store", 3.0), ("edge", 3.0), ("edge", 4.0)]);
        let leader = leader.since(&reading(2.0, &[("store", 1.0), ("edge", 1.0)]));
        let members = [reading(1.0, &[("store", 1.0)]), leader, reading(4.0, &[("appends", 4.0)])];
        let threads = Threads::new(&members, 1, 1_000_000);
        assert_eq!(["store", EDGE, OTHER].map(|name| threads.leader[name]), [2.0, 6.0, 2.0]);
        assert_eq!(threads.ceiling(), Some((250_000.0, "appends")));
        let text = table([("create", &threads)]);
        assert!(text.contains("250000 /s (appends)") && text.contains("estimate"), "{text}");
    }

    #[test]
    fn edge_threads_bound_reads_and_etcd_has_no_ceiling() {
        let threads = |name| Threads::new(&[reading(8.0, &[(name, 8.0)])], 0, 1000);
        assert_eq!(threads(EDGE).ceiling(), Some((1000.0, EDGE)));
        assert_eq!(table([("range", &threads("etcd"))]), "");
    }
}
