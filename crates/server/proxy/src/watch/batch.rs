//! The events of one or more whole revisions, encoded once for all watchers of a feed.

use bytes::Bytes;
use net::{Tallied, Tally};
use prost::Message;
use prost::encoding::{bool, int64, message};
use proto::etcdserverpb::WatchResponse;
use proto::mvccpb::Event;

/// The fields of `WatchResponse`.
const HEADER: u32 = 1;
const WATCH_ID: u32 = 2;
const FRAGMENT: u32 = 7;
const EVENTS: u32 = 11;
/// The longest encoding of the field `watch_id`.
const WATCH_ID_BYTES_MAX: usize = 11;
/// Longer events are shared among the responses instead of being copied.
const COPIED_BYTES_MAX: usize = 2048;
/// The size after which a response is cut, at the next revision.
const CUT_BYTES: usize = 4 << 20;

/// The memory of all batches and queues, and the amount above which queues must be short.
pub(super) const QUEUED_BYTES_MAX: usize = 64 << 20;
pub(super) static QUEUED: Tally = Tally::new();

pub(super) struct Batch {
    /// One for each fragment.
    parts: Vec<Part>,
    memory: Tallied,
}

struct Part {
    header: Vec<u8>,
    /// The events, followed by the flag `fragment`.
    body: Bytes,
    /// The revision of each event, and its offset in the body.
    events: Vec<(i64, usize)>,
}

impl Batch {
    /// Encodes and removes the fragments of one response, which has an event. One response of etcd can have a thousand
    /// revisions of any size, so only its beginning is taken while the queues are above their limit.
    pub fn take(responses: &mut Vec<WatchResponse>) -> Batch {
        let rest = if QUEUED.bytes() > QUEUED_BYTES_MAX { split_off(responses, CUT_BYTES) } else { Vec::new() };
        let parts: Vec<Part> = std::mem::replace(responses, rest).iter().map(Part::new).collect();
        let memory = QUEUED
            .count(parts.iter().map(|part| size_of::<Part>() + part.body.len() + size_of_val(&part.events[..])).sum());
        Batch { parts, memory }
    }

    pub fn size_bytes(&self) -> usize {
        self.memory.bytes()
    }

    /// The number of events.
    pub fn len(&self) -> usize {
        self.parts.iter().map(|part| part.events.len()).sum()
    }

    /// The revisions of the first and the last event.
    pub fn revisions(&self) -> (i64, i64) {
        let mut revisions = self.parts.iter().flat_map(|part| &part.events).map(|(revision, _)| *revision);
        let first = revisions.next().expect("a batch has an event");
        (first, revisions.next_back().unwrap_or(first))
    }

    /// The responses for one watcher, without the events before revision `from`. Each has one or two pieces.
    pub fn responses(&self, id: i64, from: i64) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        self.parts.iter().filter_map(move |part| {
            let (_, offset) = *part.events.get(part.events.partition_point(|(revision, _)| *revision < from))?;
            let body = &part.body[offset..];
            let copied = if body.len() <= COPIED_BYTES_MAX { body } else { &[] };
            let mut first = Vec::with_capacity(part.header.len() + WATCH_ID_BYTES_MAX + copied.len());
            first.extend_from_slice(&part.header);
            int64::encode(WATCH_ID, &id, &mut first);
            first.extend_from_slice(copied);
            Some((first.into(), copied.is_empty().then(|| part.body.slice(offset..))))
        })
    }
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

/// Removes and returns the revisions that begin after `bytes_max`. Both halves are complete responses.
fn split_off(fragments: &mut Vec<WatchResponse>, bytes_max: usize) -> Vec<WatchResponse> {
    let (mut bytes, mut previous) = (0, 0);
    let mut is_cut = |event: &Event| {
        let is_cut = bytes > bytes_max && revision(event) != previous;
        (bytes, previous) = (bytes + event.encoded_len(), revision(event));
        is_cut
    };
    let cut = fragments.iter().enumerate().find_map(|(at, one)| Some((at, one.events.iter().position(&mut is_cut)?)));
    let Some((at, event)) = cut else { return Vec::new() };
    let mut rest = fragments.split_off(at);
    if event > 0 {
        let events = rest[0].events.drain(..event).collect();
        fragments.push(WatchResponse { header: rest[0].header, events, ..WatchResponse::default() });
    }
    fragments.last_mut().expect("an event precedes the cut").fragment = false;
    rest
}

impl Part {
    fn new(response: &WatchResponse) -> Part {
        let mut header = Vec::new();
        message::encode(HEADER, &response.header.unwrap_or_default(), &mut header);
        let flag_bytes = bool::encoded_len(FRAGMENT, &true);
        let mut body = Vec::with_capacity(message::encoded_len_repeated(EVENTS, &response.events) + flag_bytes);
        let mut events = Vec::with_capacity(response.events.len());
        for event in &response.events {
            events.push((revision(event), body.len()));
            message::encode(EVENTS, event, &mut body);
        }
        if response.fragment {
            bool::encode(FRAGMENT, &true, &mut body);
        }
        Part { header, body: body.into(), events }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mvccpb::KeyValue;

    /// Each event has four bytes.
    fn response(fragments: &[&[i64]]) -> Vec<WatchResponse> {
        let kv = |mod_revision| KeyValue { mod_revision, ..KeyValue::default() };
        let fragment = |(revisions, number): (&&[i64], usize)| WatchResponse {
            events: revisions.iter().map(|revision| Event { kv: Some(kv(*revision)), ..Event::default() }).collect(),
            fragment: number < fragments.len(),
            ..WatchResponse::default()
        };
        fragments.iter().zip(1..).map(fragment).collect()
    }

    #[test]
    fn a_response_is_cut_between_revisions() {
        let cut = |bytes_max| {
            let mut first = response(&[&[2, 2], &[2, 3], &[4, 4]]);
            let rest = split_off(&mut first, bytes_max);
            (first, rest)
        };
        assert_eq!(cut(0), (response(&[&[2, 2], &[2]]), response(&[&[3], &[4, 4]])));
        assert_eq!(cut(12), (response(&[&[2, 2], &[2, 3]]), response(&[&[4, 4]])));
        assert_eq!(cut(16).1, []);
    }
}
