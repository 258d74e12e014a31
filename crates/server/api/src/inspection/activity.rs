//! Turns the samples into the busiest prefixes and clients, for one user.
//!
//! A user without the role root sees only the calls for keys that it may read, and no client.

use super::samples::{SLOW_MAX, Sample, Samples};
use bytes::Bytes;
use node::Handle;
use node::access::lasting;
use proto::methods::path;
use proto::quoratepb::{ActivityRequest, ActivityResponse, Delay, Load, SlowRequest};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};
use store::auth::Operation;

const LOADS_MAX: usize = 50;
const DEPTH_DEFAULT: usize = 2;
const WRITES: [&str; 6] =
    [path::PUT, path::DELETE_RANGE, path::TXN, path::COMPACT, path::LEASE_GRANT, path::LEASE_REVOKE];

/// The activity of this member.
pub(super) fn of_member(handle: &Handle, request: ActivityRequest, user: &str) -> ActivityResponse {
    let (view, caller) = (handle.view(), lasting(user));
    // The member that was asked has authentication on if it names a user. This one may lag.
    let is_behind = !user.is_empty() && !view.auth().is_enabled();
    let is_filtered = is_behind || view.may(&caller, Operation::Admin).is_err();
    let is_visible = |sample: &Sample| {
        let read = sample.range_end.as_deref().map(|range_end| Operation::Read { key: &sample.key, range_end });
        !is_filtered || (!is_behind && read.is_some_and(|read| view.may(&caller, read).is_ok()))
    };
    let (now, time) = (Instant::now(), inspect::seconds(SystemTime::now()));
    let depth = if request.depth == 0 { DEPTH_DEFAULT } else { request.depth as usize };

    let kept = handle.extension::<Samples>();
    let (samples, window) = kept.recent(now);
    let (mut prefixes, mut clients) = (Vec::new(), Vec::new());
    for (sample, weight) in samples.iter().filter(|(sample, _)| is_visible(sample)) {
        let rate = f64::from(*weight) / window.as_secs_f64();
        let (reads, writes) = if WRITES.contains(&sample.method.path) { (0.0, rate) } else { (rate, 0.0) };
        // The size of a txn includes other keys.
        let bytes = if is_filtered && sample.method.path == path::TXN { 0.0 } else { rate * sample.bytes as f64 };
        let load =
            |name| Load { name: Bytes::copy_from_slice(name), reads, writes, bytes, mean: sample.took.as_secs_f64() };
        prefixes.extend((!sample.key.is_empty()).then(|| load(inspect::prefix_of(&sample.key, depth))));
        clients.extend((!is_filtered).then(|| load(sample.client.as_bytes())));
    }
    let slow = |sample: &Sample| SlowRequest {
        time: time - (now - sample.ended).as_secs_f64(),
        took: sample.took.as_secs_f64(),
        member: handle.settings().name.clone(),
        method: sample.method.name.to_owned(),
        key: Bytes::copy_from_slice(&sample.key),
        client: if is_filtered { String::new() } else { sample.client.clone() },
        outcome: sample.outcome.to_owned(),
    };
    let slow = kept.slow(now).iter().filter(|sample| is_visible(sample)).map(|sample| slow(sample)).collect();
    let delayed = if is_filtered { Vec::new() } else { delayed(handle) };
    let (prefixes, clients) = (busiest(prefixes), busiest(clients));
    ActivityResponse { prefixes, clients, slow, delayed, is_filtered, ..Default::default() }
}

/// The waiting requests, added up over the connections of each client.
fn delayed(handle: &Handle) -> Vec<Delay> {
    let mut sums: BTreeMap<_, (u32, f64)> = BTreeMap::new();
    let logins = [handle.passwords().backlogs(), handle.tokens().backlogs()].concat();
    for backlog in [handle.shares().backlogs(), fair::memory::backlogs(), logins].concat() {
        let (requests, waited) = sums.entry((backlog.flow.to_string(), backlog.resource)).or_default();
        *requests = requests.saturating_add(backlog.requests.try_into().unwrap_or(u32::MAX));
        *waited = waited.max(backlog.waited.as_secs_f64());
    }
    let delays = sums.into_iter().map(|((client, resource), (requests, waited))| Delay {
        client,
        member: handle.settings().name.clone(),
        resource: resource.to_owned(),
        requests,
        waited,
    });
    longest(delays.collect())
}

fn longest(mut delays: Vec<Delay>) -> Vec<Delay> {
    delays.sort_by_key(|delay| Reverse(delay.requests));
    delays.truncate(LOADS_MAX);
    delays
}

/// The activity of all members together.
pub(super) fn merge(members: Vec<ActivityResponse>) -> ActivityResponse {
    let mut all = ActivityResponse::default();
    for member in members {
        all.prefixes.extend(member.prefixes);
        all.clients.extend(member.clients);
        all.slow.extend(member.slow);
        all.delayed.extend(member.delayed);
        all.missing.extend(member.missing);
        all.is_filtered |= member.is_filtered;
    }
    all.delayed = longest(all.delayed);
    all.slow.sort_by(|a, b| b.time.total_cmp(&a.time));
    all.slow.truncate(SLOW_MAX);
    ActivityResponse { prefixes: busiest(all.prefixes), clients: busiest(all.clients), ..all }
}

/// Adds up the loads with the same name, and returns those with the most calls.
fn busiest(loads: Vec<Load>) -> Vec<Load> {
    let calls = |load: &Load| load.reads + load.writes;
    let mut sums: BTreeMap<Bytes, Load> = BTreeMap::new();
    for load in loads {
        let sum = sums.entry(load.name.clone()).or_insert_with(|| Load { name: load.name.clone(), ..Load::default() });
        sum.reads += load.reads;
        sum.writes += load.writes;
        sum.bytes += load.bytes;
        sum.mean += (load.mean - sum.mean) * calls(&load) / calls(sum);
    }
    let mut sums: Vec<Load> = sums.into_values().collect();
    sums.sort_by(|a, b| calls(b).total_cmp(&calls(a)));
    sums.truncate(LOADS_MAX);
    sums
}
