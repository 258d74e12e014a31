//! The events of one or more whole revisions, encoded once for all watchers of a feed.

use bytes::Bytes;
use net::{Allowance, Share};
use prost::encoding::{bool, int64, message};
use proto::etcdserverpb::WatchResponse;

/// The fields of `WatchResponse`.
const HEADER: u32 = 1;
const WATCH_ID: u32 = 2;
const FRAGMENT: u32 = 7;
const EVENTS: u32 = 11;
/// The longest encoding of the field `watch_id`.
const WATCH_ID_BYTES_MAX: usize = 11;
/// Longer events are shared among the responses instead of being copied.
const COPIED_BYTES_MAX: usize = 2048;

/// The memory of all batches and queues, and the amount above which queues must be short.
pub(super) const QUEUED_BYTES_MAX: usize = 64 << 20;
pub(super) static QUEUED: Allowance = Allowance::new(QUEUED_BYTES_MAX);

pub(super) struct Batch {
    /// One for each fragment.
    parts: Vec<Part>,
    share: Share,
}

struct Part {
    header: Vec<u8>,
    /// The events, followed by the flag `fragment`.
    body: Bytes,
    /// The revision of each event, and its offset in the body.
    events: Vec<(i64, usize)>,
}

impl Batch {
    /// `responses` are the fragments of one response, and have at least one event.
    pub fn new(responses: &[WatchResponse]) -> Batch {
        let parts: Vec<Part> = responses.iter().map(Part::new).collect();
        let mut share = QUEUED.share();
        share.set(parts.iter().map(|part| size_of::<Part>() + part.body.len() + size_of_val(&part.events[..])).sum());
        Batch { parts, share }
    }

    pub fn size_bytes(&self) -> usize {
        self.share.bytes()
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

impl Part {
    fn new(response: &WatchResponse) -> Part {
        let mut header = Vec::new();
        message::encode(HEADER, &response.header.unwrap_or_default(), &mut header);
        let flag_bytes = bool::encoded_len(FRAGMENT, &true);
        let mut body = Vec::with_capacity(message::encoded_len_repeated(EVENTS, &response.events) + flag_bytes);
        let mut events = Vec::with_capacity(response.events.len());
        for event in &response.events {
            events.push((event.kv.as_ref().map_or(0, |kv| kv.mod_revision), body.len()));
            message::encode(EVENTS, event, &mut body);
        }
        if response.fragment {
            bool::encode(FRAGMENT, &true, &mut body);
        }
        Part { header, body: body.into(), events }
    }
}
