//! A member's revision never decreases within one process, even for serializable reads. No response reports an
//! uncommitted revision.

use super::committed::Committed;
use crate::history::{History, Nanos, Op};
use std::collections::BTreeMap;

/// Checks the headers of all responses, including those of watches.
pub fn check(history: &History, committed: &Committed, violations: &mut Vec<String>) {
    beyond(history, committed.last(), violations);
    let mut of: BTreeMap<u64, Vec<(&Op, i64)>> = BTreeMap::new();
    for op in &history.ops {
        if let Some(header) = op.header() {
            of.entry(header.member_id).or_default().push((op, header.revision));
        }
    }
    let starts = starts(history);
    for (member, responses) in of {
        let starts = starts.get(&member).map_or(&[][..], |starts| starts);
        for (floor, before, op) in stale_responses(responses, starts) {
            violations.push(format!("a member went back from revision {floor}, known from\n  {before}\nto\n  {op}"));
        }
    }
}

/// Finds responses with a lower revision than the member had reported before the request began. Returns the earlier
/// revision, the earlier operation and the stale one. An operation belongs to the process that ran when it began.
/// Operations that span a restart are not checked.
fn stale_responses<'a>(mut responses: Vec<(&'a Op, i64)>, starts: &[Nanos]) -> Vec<(i64, &'a Op, &'a Op)> {
    let process = |when: Nanos| starts.partition_point(|start| *start <= when);
    let mut ended = responses.clone();
    ended.sort_by_key(|(op, _)| op.end);
    responses.sort_by_key(|(op, _)| op.begin);
    let mut highest: BTreeMap<usize, (i64, &Op)> = BTreeMap::new();
    let (mut ended, mut found) = (ended.into_iter().peekable(), Vec::new());
    for (op, revision) in responses {
        while let Some((before, known)) = ended.next_if(|(before, _)| before.end < op.begin) {
            let highest = highest.entry(process(before.begin)).or_insert((known, before));
            if known > highest.0 {
                *highest = (known, before);
            }
        }
        let one = process(op.begin);
        if one == process(op.end)
            && let Some((floor, before)) = highest.get(&one)
            && revision < *floor
        {
            found.push((*floor, *before, op));
        }
    }
    found
}

/// Process start times by member id. The ids come from the witnesses: each uses one endpoint, whose id changes when the
/// member is replaced.
fn starts(history: &History) -> BTreeMap<u64, &Vec<Nanos>> {
    let witnesses = history.watches.iter().filter(|watch| watch.is_witness());
    let names = witnesses.flat_map(|watch| {
        let headers = watch.responses.iter().filter_map(|(_, response)| response.header.as_ref());
        headers.filter_map(|header| Some((header.member_id, history.starts.get(watch.client)?)))
    });
    names.collect()
}

/// Reports headers with a revision that was never committed.
fn beyond(history: &History, last: i64, violations: &mut Vec<String>) {
    for op in history.ops.iter().filter(|op| op.revision().is_some_and(|revision| revision > last)) {
        violations.push(format!("an answer is beyond the last revision, {last}:\n  {op}"));
    }
    for watch in &history.watches {
        let headers = watch.responses.iter().filter_map(|(_, response)| response.header.as_ref());
        if let Some(revision) = headers.map(|header| header.revision).max().filter(|revision| *revision > last) {
            let client = watch.client;
            violations.push(format!("a watch of client {client} received revision {revision}, and the last is {last}"));
        }
    }
}
