//! Kills, stops and isolates leaders in turn. Requests through the other members must not fail.

use super::{Round, wait_until_serving};
use crate::faults::KINDS;
use crate::findings::Findings;
use crate::history::{History, Nanos, Op, Outcome};
use crate::injector::{self, Injected};
use crate::load::Load;
use crate::schedule::Planned;
use anyhow::Result;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The fault kinds, used in turn.
const LEADER_FAULTS: [&str; 3] = ["leader killed", "leader stopped (SIGSTOP)", "leader isolated"];
/// Long enough for the other members to elect a leader.
const DURATION: Duration = Duration::from_secs(3);
/// Minimum requests through the other members per fault: a twentieth of what two busy cores manage.
const REQUESTS_MIN: usize = 10;
/// The maximum number of failed requests reported in full.
const REPORTED_MAX: usize = 12;

/// The time from a fault until its member served again.
#[derive(Clone, Copy, Debug)]
struct Outage {
    member: usize,
    from: Nanos,
    to: Nanos,
}

impl Round<'_> {
    /// Injects `count` leader failures under load.
    pub(super) fn leaders(&mut self, runtime: &tokio::runtime::Runtime, seed: u64, count: u32) -> Result<Findings> {
        runtime.block_on(wait_until_serving(&mut self.setup))?;
        let mut load = Load::start(&self.setup, seed, true)?;
        let members = load.add_pinned_writers(&self.setup, seed)?;
        let (began, mut outages, mut injected) = (Instant::now(), Vec::new(), Injected::default());
        for (number, name) in (0..count).zip(LEADER_FAULTS.iter().cycle()) {
            let kind = KINDS.iter().find(|kind| kind.name == *name).expect("the fault kind exists");
            let from = load.recorder.now();
            let planned = Planned { at: began.elapsed(), kind, duration: DURATION, seed: seed ^ u64::from(number) };
            let verbose = self.verbose;
            injector::execute(&mut self.setup, began, vec![planned], &mut injected, |line| {
                if verbose {
                    println!("  {line}");
                }
                Ok(())
            })?;
            runtime.block_on(wait_until_serving(&mut self.setup))?;
            let to = load.recorder.now();
            outages.extend(injected.leaders.drain(..).map(|member| Outage { member, from, to }));
        }
        let (healthy_after, mut findings) = self.quiesce(runtime, &mut load, Duration::ZERO)?;
        self.check_history(load, &injected, healthy_after, &mut findings);
        let (sent, failed, longest) = through_others(&self.history, &members, &outages);
        println!(
            "  {} leader failures; of {sent} requests through the other members {} failed, and the longest took {:.1} s",
            outages.len(),
            failed.len(),
            longest.as_secs_f64()
        );
        let without = injected.faults.iter().filter(|(_, effects)| effects.count() == 0).count();
        if without > 0 || sent < REQUESTS_MIN * outages.len() {
            findings
                .inconclusive
                .push(format!("too little activity: {without} faults had no effect, and {sent} requests were sent"));
        }
        findings
            .violations
            .extend(failed.iter().take(REPORTED_MAX).map(|op| format!("failed through a healthy member: {op}")));
        Ok(findings)
    }
}

/// Selects the requests of single-endpoint clients outside their member's outages. Returns their number, the failed
/// ones and the longest latency.
fn through_others<'a>(
    history: &'a History,
    members: &BTreeMap<usize, usize>,
    outages: &[Outage],
) -> (usize, Vec<&'a Op>, Duration) {
    let in_outage = |member: usize, op: &Op| {
        outages.iter().any(|outage| outage.member == member && op.begin <= outage.to && op.end >= outage.from)
    };
    let is_healthy = |op: &&Op| members.get(&op.client).is_some_and(|&member| !in_outage(member, op));
    let ops: Vec<&Op> = history.ops.iter().filter(is_healthy).collect();
    let longest = ops.iter().map(|op| op.end - op.begin).max().unwrap_or(0);
    let failed = ops.iter().copied().filter(|op| !matches!(op.outcome, Outcome::Answered(_))).collect();
    (ops.len(), failed, Duration::from_nanos(longest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Request;

    #[test]
    fn only_requests_through_healthy_members_count() {
        let op = |client, begin, end| Op {
            client,
            begin,
            end,
            request: Request::Revoke(1),
            outcome: Outcome::Unknown("etcdserver: request timed out".to_owned()),
        };
        let ops = vec![op(20, 5, 9), op(20, 1, 5), op(20, 30, 31), op(21, 5, 8), op(7, 5, 6)];
        let history = History { ops, ..History::default() };
        let members = BTreeMap::from([(20, 0), (21, 1)]);
        let outages = [Outage { member: 0, from: 4, to: 20 }];
        let (sent, failed, longest) = through_others(&history, &members, &outages);
        assert_eq!((sent, longest), (2, Duration::from_nanos(3)));
        assert_eq!(failed.iter().map(|op| (op.client, op.begin)).collect::<Vec<_>>(), [(20, 30), (21, 5)]);
    }
}
