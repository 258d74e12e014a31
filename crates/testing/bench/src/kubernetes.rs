//! `bench kubernetes`: the requests that the API servers of a Kubernetes cluster send, at the rates for N nodes.
//!
//! It is a model of the storage load, not a Kubernetes cluster. docs/reference/kubernetes-scale.md describes it.
//!
//! ```text
//!   trial ──▶ connection ──▶ stock, reads, ledger ──▶ model
//! ```

mod connection;
mod ledger;
mod model;
mod reads;
mod stock;
mod trial;

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::figure::Side;
use crate::histogram::Histogram;
use crate::origin::Origin;
use crate::report::thousands;
use crate::{plan, threads};
pub use model::Size;
pub use trial::Timing;
use trial::{Outcome, Trial};

/// A search ends when the smallest miss exceeds the largest pass by at most this part, or by this many nodes.
const PRECISION: f64 = 0.1;
const PRECISION_NODES: usize = 50;

/// What to measure.
pub struct Settings {
    pub programs: Vec<(Side, PathBuf)>,
    /// The size of the only run, or of the first one of a search.
    pub size: Size,
    /// With it, the largest number of nodes up to this one is searched.
    pub search_up_to: Option<usize>,
    pub timing: Timing,
    /// Extra flags for every member.
    pub extra: Vec<String>,
    /// The parent of the clusters' directories.
    pub directory: PathBuf,
}

/// Prints each run. Returns false if Quorate does not pass a run of a given size.
pub fn run(settings: &Settings) -> Result<bool> {
    for (_, program) in &settings.programs {
        ensure!(program.is_file(), "{} is not a file", program.display());
    }
    print!("{}", Origin::of(settings.programs.iter().map(|(side, program)| (*side, program.as_path())))?.lines());
    println!("This is a model of the storage load, not a Kubernetes cluster.");
    let mut largest = Vec::new();
    for (side, program) in &settings.programs {
        largest.push(largest_pass(settings, *side, program)?);
    }
    let Some(limit) = settings.search_up_to else { return Ok(largest[0] > 0) };
    println!();
    for ((side, _), nodes) in settings.programs.iter().zip(&largest) {
        let remark = if *nodes == limit { ", which is the limit of the search" } else { "" };
        println!("{side:?}: the largest run that passed has {} nodes{remark}", thousands(*nodes as u64));
    }
    if let [ours, etcd] = largest[..]
        && etcd > 0
    {
        println!("ratio: {:.1}", ours as f64 / etcd as f64);
    }
    Ok(true)
}

/// The nodes of the largest run that passes, or 0. A cluster grows after a pass, and is replaced after a miss.
fn largest_pass(settings: &Settings, side: Side, program: &Path) -> Result<usize> {
    let Settings { size, timing, search_up_to, .. } = *settings;
    let sized = |nodes| if search_up_to.is_some() { Size::new(nodes, size.pod_bytes) } else { size };
    let limit = search_up_to.unwrap_or(size.nodes);
    let quota = plan::quota_flag(sized(limit).bytes(timing.warm_up + timing.measured));
    // kubeadm sets this interval.
    let flags = [&[quota, "--watch-progress-notify-interval=5s".to_owned()], &settings.extra[..]].concat();
    let directory = settings.directory.join(format!("bench-{}-{side:?}-kubernetes", std::process::id()));
    let mut kept = None;
    let mut passes = |nodes| {
        let mut trial = kept.take().map_or_else(|| Trial::start(program, &directory, &flags), Ok)?;
        let outcome = match trial.run(sized(nodes), timing) {
            Err(error) if error.is::<model::Overload>() => {
                println!("\n{side:?}, {} nodes: MISSED: {error:#}", thousands(nodes as u64));
                return Ok(false);
            }
            outcome => outcome?,
        };
        print(side, &sized(nodes), &outcome);
        kept = outcome.miss.is_none().then_some(trial);
        Ok(kept.is_some())
    };
    if search_up_to.is_some() { search(size.nodes, limit, passes) } else { Ok(if passes(limit)? { limit } else { 0 }) }
}

/// Doubles the nodes until a run misses, and then bisects.
fn search(first: usize, limit: usize, mut passes: impl FnMut(usize) -> Result<bool>) -> Result<usize> {
    let (mut nodes, mut passed, mut missed) = (first.min(limit), 0, None);
    loop {
        if passes(nodes)? {
            passed = nodes;
        } else {
            missed = Some(nodes);
        }
        nodes = match missed {
            None if passed < limit => limit.min(2 * passed),
            Some(missed) if missed - passed > PRECISION_NODES.max((passed as f64 * PRECISION) as usize) => {
                passed.midpoint(missed)
            }
            _ => return Ok(passed),
        };
    }
}

fn print(side: Side, size: &Size, outcome: &Outcome) {
    let Outcome { seconds, latencies, spent, miss, .. } = outcome;
    let verdict = miss.as_ref().map_or("passed".to_owned(), |reason| format!("MISSED: {reason}"));
    println!("\n{side:?}, {} nodes, {} pods: {verdict}", thousands(size.nodes as u64), thousands(size.pods as u64));
    let writes = latencies.writes.count();
    if writes == 0 {
        return;
    }
    let line = |name: &str, histogram: &Histogram| {
        let [p50, p99, max] = [0.5, 0.99, 1.0].map(|part| histogram.quantile(part).as_secs_f64() * 1e3);
        let rate = histogram.count() as f64 / seconds;
        println!("  {name:<13}{rate:>9.1} /s  p50 {p50:>7.1} ms  p99 {p99:>7.1} ms  longest {max:>7.1} ms");
    };
    line("writes", &latencies.writes);
    line("watch events", &latencies.lags);
    line("gets", &latencies.gets);
    line("pages", &latencies.pages);
    line("counts", &latencies.counts);
    println!("  measured for {seconds:.0} s, with {} progress notifications", latencies.notifications);
    let megabytes = |bytes: &[u64]| bytes.iter().map(|it| (it / 1_000_000).to_string()).collect::<Vec<_>>().join(", ");
    let (resident, peak) = (megabytes(&outcome.resident), megabytes(&outcome.peak));
    println!("  peak memory of the members: {resident} MB in this run; {peak} MB since their start");
    let [servers, load, others] = [spent.servers, spent.load, spent.others()].map(|time| time / seconds);
    let per_write = spent.servers * 1e6 / writes as f64;
    println!(
        "  cores: servers {servers:.2} ({per_write:.0} us for each write), load generator {load:.2}, others {others:.2}"
    );
    if side == Side::Ours {
        print!("{}", threads::table([("writes", &spent.threads(outcome.leader, writes))]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_doubles_and_then_bisects() {
        let tried = |capacity| {
            let mut tried = Vec::new();
            let passes = |nodes| {
                tried.push(nodes);
                Ok(nodes <= capacity)
            };
            (search(1000, 5000, passes).unwrap(), tried)
        };
        assert_eq!(tried(2800), (2750, vec![1000, 2000, 4000, 3000, 2500, 2750]));
        assert_eq!(tried(9000), (5000, vec![1000, 2000, 4000, 5000]));
        assert_eq!(tried(0), (0, vec![1000, 500, 250, 125, 62, 31]));
    }
}
