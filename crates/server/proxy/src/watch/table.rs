//! The watchers of one session, and the feeds that serve them. It does no I/O.
//!
//! A *feed* is one watcher at the member. It will receive every matching event from its `next` revision on. A watcher
//! has a *cursor*, the first revision that it has not received. **A watcher joins a feed only if the feed has not
//! passed its cursor,** and skips what precedes the cursor. It therefore misses and repeats no event.
//!
//! Every new watcher begins with its own feed, so the member decides whether it is valid. When that feed is *synced*,
//! it is merged with the synced feed of the same range. After the loss of the member, all feeds are created again.
//!
//! The watchers of a stream whose queue is full are *parked*: they leave their feeds and keep only their cursors. When
//! the client has read the queue, they get new feeds, which read the member's history.

mod answer;
mod feeds;
mod progress;
#[cfg(test)]
mod tests;

use super::batch::Batch;
use super::queue::{Item, Queue};
use crate::metrics::METRICS;
use crate::upstream::encode;
use fair::memory::Share;
use fair::{Flow, Holding};
use feeds::{Feed, FeedId, Feeds, Range, Subscriber};
use grpc::{Code, Status};
use progress::Progress;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

pub(super) type StreamId = u64;
type WatchId = i64;

/// The id in a response that concerns no single watcher.
const NO_WATCHER: WatchId = -1;
/// The memory of all watchers, without the reserve. One stream may use half of it.
const WATCHERS_BYTES_MAX: usize = 256 << 20;
static WATCHERS: Share = Share::new("proxy_watchers", WATCHERS_BYTES_MAX / 4 * 5, 16).with_reserve(5, 1 << 20);
/// The approximate memory of a watcher with its own feed, without its keys.
const WATCHER_BYTES: usize = 512;

const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const TOO_MANY: &str =
    "etcdserver: too many watchers on this stream or proxy; cancel watches that are no longer needed";
/// The refusals that a new login resolves.
const STALE_TOKEN: [&str; 2] = ["etcdserver: invalid auth token", "etcdserver: revision of auth store is old"];

/// The stream to the member must be opened again, with a newer token.
pub(super) struct StaleToken;

#[derive(Default)]
pub(super) struct Table {
    streams: HashMap<StreamId, Stream>,
    feeds: Feeds,
    progress: Progress,
    /// The header with the highest revision so far.
    header: ResponseHeader,
    /// The streams whose queues have items to flush.
    unflushed: Vec<StreamId>,
}

struct Stream {
    queue: Queue,
    watchers: BTreeMap<WatchId, Watcher>,
    next_id: WatchId,
    /// The feed of the watch that is being created.
    creating: Option<FeedId>,
    /// Whether its queue has the item `Parked`.
    is_parked: bool,
    /// The revision of its last response to a progress request.
    reported: i64,
    share: Holding,
}

struct Watcher {
    range: Arc<Range>,
    place: Place,
}

enum Place {
    Feed(FeedId),
    Parked(Subscriber),
    /// A compaction has ended it. As in etcd, its id stays in use until the client cancels it.
    Compacted,
}

impl Stream {
    fn forget(&mut self, range: &Range) {
        self.share.set(self.share.bytes() - WATCHER_BYTES - range.size_bytes());
    }
}

/// The response to a watch that is not created.
pub(super) fn refusal(header: ResponseHeader, cancel_reason: String) -> WatchResponse {
    let (header, watch_id) = (Some(header), NO_WATCHER);
    WatchResponse { header, watch_id, created: true, canceled: true, cancel_reason, ..WatchResponse::default() }
}

/// Clients resume a stream after this code, and log in again.
pub(super) fn expired_token() -> Status {
    Status::new(Code::Unavailable, "grpc-proxy: the token has expired; watch again")
}

impl Table {
    pub fn open(&mut self, id: StreamId, queue: Queue, flow: Flow) {
        let (watchers, share) = (BTreeMap::new(), WATCHERS.scheduler().lasting_holding(flow));
        self.streams
            .insert(id, Stream { queue, watchers, next_id: 0, creating: None, is_parked: false, reported: 0, share });
    }

    /// Removes a stream. Its queue is flushed, and gets nothing more.
    pub fn close(&mut self, id: StreamId) {
        let Some(mut stream) = self.streams.remove(&id) else { return };
        stream.queue.flush();
        self.progress.forget(id);
        if let Some(feed) = stream.creating {
            self.feeds.remove(feed);
        }
        for (watch_id, watcher) in stream.watchers {
            if let Place::Feed(feed) = watcher.place {
                self.feeds.unsubscribe(feed, (id, watch_id));
            }
        }
    }

    pub fn end_all(&mut self, status: &Status) {
        for id in self.streams.keys().copied().collect::<Vec<_>>() {
            self.end(id, status);
        }
    }

    fn end(&mut self, id: StreamId, status: &Status) {
        self.push(id, Item::End(Box::new(status.clone())));
        self.close(id);
    }

    /// Handles a client's request, which ends with the item `Done`. Returns true if it asks a member for a watch
    /// with a valid start.
    pub fn request(&mut self, id: StreamId, request: WatchRequest) -> bool {
        let Some(stream) = self.streams.get_mut(&id) else { return false };
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                let range = Range::of(&create);
                if stream.share.try_set(stream.share.bytes() + WATCHER_BYTES + range.size_bytes()) {
                    let WatchCreateRequest { start_revision, watch_id, progress_notify, .. } = create;
                    let feed = self.feeds.add(Arc::new(range), start_revision);
                    self.feeds.get(feed).creator = Some((id, watch_id, progress_notify));
                    stream.creating = Some(feed);
                    return start_revision >= 0;
                }
                self.respond(id, &refusal(self.header, TOO_MANY.to_owned()));
            }
            Some(RequestUnion::CancelRequest(cancel)) => {
                let watch_id = cancel.watch_id;
                if let Some(watcher) = stream.watchers.remove(&watch_id) {
                    stream.forget(&watcher.range);
                    if let Place::Feed(feed) = watcher.place {
                        self.feeds.unsubscribe(feed, (id, watch_id));
                    }
                    let header = Some(self.header);
                    self.respond(id, &WatchResponse { header, watch_id, canceled: true, ..WatchResponse::default() });
                }
            }
            Some(RequestUnion::ProgressRequest(_)) => self.progress.wait(id, &mut self.feeds),
            None => {}
        }
        self.push(id, Item::Done);
        false
    }

    /// Gives feeds to the parked watchers of a stream.
    pub fn resume(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.is_parked = false;
        let mut added = HashMap::new();
        for (&watch_id, watcher) in &mut stream.watchers {
            let Place::Parked(subscriber) = watcher.place else { continue };
            let (range, cursor) = (&watcher.range, subscriber.cursor);
            let feed = self.feeds.synced(range, cursor).unwrap_or_else(|| {
                *added.entry((range.clone(), cursor)).or_insert_with(|| self.feeds.add(range.clone(), cursor))
            });
            self.feeds.subscribe(feed, (id, watch_id), subscriber);
            watcher.place = Place::Feed(feed);
        }
    }

    /// Prepares the requests for a new stream to a member. Returns the first, if there is any feed.
    pub fn restart(&mut self) -> Option<WatchRequest> {
        self.reset();
        self.next_request()
    }

    /// Like [`Table::restart`], for a stream that is open already.
    pub fn reset(&mut self) {
        self.feeds.restart();
        self.progress.restart();
    }

    pub fn has_requests(&self) -> bool {
        self.feeds.has_requests()
    }

    /// The next request for the member.
    pub fn next_request(&mut self) -> Option<WatchRequest> {
        self.feeds.next_request()
    }

    /// Advances the timers of progress requests.
    pub fn tick(&mut self) {
        self.progress.tick(&mut self.feeds);
    }

    /// Adds a request without an effect. Unlike a progress request, it is always answered.
    pub fn probe(&mut self) {
        self.feeds.probes = true;
    }

    /// Passes the new items to their streams.
    pub fn flush(&mut self) {
        for id in self.unflushed.drain(..) {
            if let Some(stream) = self.streams.get_mut(&id) {
                stream.queue.flush();
            }
        }
    }

    /// Handles a response of the member.
    pub fn receive(&mut self, response: WatchResponse, has_newer_token: bool) -> Result<(), StaleToken> {
        let header = response.header.unwrap_or_default();
        if header.revision >= self.header.revision {
            self.header = header;
        }
        if !response.created && !response.canceled && response.watch_id == NO_WATCHER {
            self.on_progress(header);
            return Ok(());
        }
        // A refusal has no id, but the member answers in the order of the requests.
        let id = if response.created { self.feeds.next_created() } else { Some(response.watch_id) };
        let Some(id) = id.filter(|id| self.feeds.contains(*id)) else { return Ok(()) };
        let is_stale = response.canceled && STALE_TOKEN.iter().any(|reason| response.cancel_reason.ends_with(reason));
        match response {
            _ if is_stale && has_newer_token => return Err(StaleToken),
            WatchResponse { canceled: true, .. } => self.on_canceled(id, response, is_stale),
            WatchResponse { created: true, .. } => self.on_created(id, header),
            _ if response.events.is_empty() => self.on_notification(id, header),
            _ => self.on_events(id, response),
        }
        Ok(())
    }

    fn on_created(&mut self, id: FeedId, header: ResponseHeader) {
        let feed = self.feeds.get(id);
        let starts_later = feed.next > header.revision;
        if feed.next == 0 {
            feed.advance(header.revision + 1);
        }
        feed.creation = Some(self.progress.creation(header.revision, feed.next));
        let (range, cursor, creator) = (feed.range.clone(), feed.next, feed.creator.take());
        if let Some((stream, requested_id, wants_progress)) = creator {
            let Some(watch_id) = self.add_watcher(stream, requested_id, &range, id, header) else {
                self.feeds.remove(id);
                return;
            };
            self.feeds.subscribe(id, (stream, watch_id), Subscriber { cursor, wants_progress });
        }
        if let Some(source) = self.feeds.get(id).replaces.take() {
            if !self.feeds.contains(source) || self.feeds.get(source).next < cursor {
                self.feeds.remove(id);
                return;
            }
            self.merge(source, id);
        }
        if starts_later {
            // etcd answers no progress request while the requested start of a watcher is above its revision.
            if let Some(target) = self.feeds.synced(&range, cursor) {
                return self.merge(id, target);
            }
            let replacement = self.feeds.add(range, 0);
            self.feeds.get(replacement).replaces = Some(id);
        }
        if cursor == header.revision + 1 {
            self.on_synced(id);
        }
    }

    /// Completes the creation of a watch. Returns its id, unless the requested one is in use.
    fn add_watcher(
        &mut self,
        id: StreamId,
        mut watch_id: WatchId,
        range: &Arc<Range>,
        feed: FeedId,
        header: ResponseHeader,
    ) -> Option<WatchId> {
        let stream = self.streams.get_mut(&id).expect("a closed stream has no feed");
        if watch_id == 0 {
            watch_id = (stream.next_id..).find(|id| !stream.watchers.contains_key(id)).expect("ids do not run out");
            stream.next_id = watch_id + 1;
        } else if stream.watchers.contains_key(&watch_id) {
            self.refuse(id, range, refusal(header, DUPLICATE_ID.to_owned()));
            return None;
        }
        stream.creating = None;
        stream.watchers.insert(watch_id, Watcher { range: range.clone(), place: Place::Feed(feed) });
        self.progress.postpone(id);
        self.respond(id, &WatchResponse { header: Some(header), watch_id, created: true, ..WatchResponse::default() });
        self.push(id, Item::Done);
        Some(watch_id)
    }

    fn refuse(&mut self, id: StreamId, range: &Range, response: WatchResponse) {
        let stream = self.streams.get_mut(&id).expect("a closed stream has no feed");
        stream.creating = None;
        stream.forget(range);
        self.respond(id, &WatchResponse { watch_id: NO_WATCHER, ..response });
        self.push(id, Item::Done);
    }

    fn on_canceled(&mut self, id: FeedId, response: WatchResponse, is_stale: bool) {
        let Feed { range, creator, subscribers, .. } = self.feeds.remove(id);
        if let Some((stream, ..)) = creator {
            return self.refuse(stream, &range, response);
        }
        let (compacted, mut successor) = (response.compact_revision, None);
        for ((stream_id, watch_id), subscriber) in subscribers {
            let Some(stream) = self.streams.get_mut(&stream_id) else { continue };
            let watcher = stream.watchers.get_mut(&watch_id).expect("a subscriber is a watcher");
            if compacted > 0 && subscriber.cursor >= compacted {
                let feed = *successor.get_or_insert_with(|| self.feeds.add(range.clone(), compacted));
                self.feeds.subscribe(feed, (stream_id, watch_id), subscriber);
                watcher.place = Place::Feed(feed);
            } else if is_stale {
                self.end(stream_id, &expired_token());
            } else {
                watcher.place = Place::Compacted;
                if compacted == 0 {
                    stream.watchers.remove(&watch_id);
                    stream.forget(&range);
                }
                self.respond(stream_id, &WatchResponse { watch_id, created: false, ..response.clone() });
            }
        }
    }

    /// The periodic notification of a feed that has had no event.
    fn on_notification(&mut self, id: FeedId, header: ResponseHeader) {
        let subscribers = self.feeds.get(id).subscribers.iter();
        let wanted = subscribers.filter(|(_, one)| one.wants_progress && one.cursor <= header.revision + 1);
        for (stream, watch_id) in wanted.map(|(key, _)| *key).collect::<Vec<_>>() {
            if !self.streams[&stream].queue.is_full() {
                self.respond(stream, &WatchResponse { header: Some(header), watch_id, ..WatchResponse::default() });
            }
        }
    }

    /// Fragments are collected first, so that a watcher never moves in the middle of a revision.
    fn on_events(&mut self, id: FeedId, response: WatchResponse) {
        let (feed, is_complete) = (self.feeds.get(id), !response.fragment);
        feed.fragments.push(response);
        if !is_complete {
            return;
        }
        let mut responses = std::mem::take(&mut feed.fragments);
        while !responses.is_empty() && self.feeds.contains(id) {
            self.deliver(id, &Arc::new(Batch::take(&mut responses)));
        }
    }

    fn deliver(&mut self, id: FeedId, batch: &Arc<Batch>) {
        let (feed, (first, last)) = (self.feeds.get(id), batch.revisions());
        feed.advance(last + 1);
        let (mut parked, mut receivers) = (Vec::new(), 0_usize);
        // The watchers of one stream are adjacent. All of them get the batch, or none.
        let mut current: Option<(StreamId, &mut Stream, bool)> = None;
        for (&(stream_id, watch_id), subscriber) in feed.subscribers.iter_mut().filter(|(_, one)| one.cursor <= last) {
            let (stream, is_full) = match current.take() {
                Some((same, stream, is_full)) if same == stream_id => (stream, is_full),
                _ => {
                    let stream = self.streams.get_mut(&stream_id).expect("a closed stream has no subscriber");
                    let is_full = stream.queue.is_full();
                    (stream, is_full)
                }
            };
            if is_full {
                subscriber.cursor = subscriber.cursor.max(first);
                parked.push(((stream_id, watch_id), *subscriber));
            } else {
                if stream.queue.push(Item::Events { id: watch_id, from: subscriber.cursor, batch: batch.clone() }) {
                    self.unflushed.push(stream_id);
                }
                subscriber.cursor = last + 1;
                receivers += 1;
            }
            current = Some((stream_id, stream, is_full));
        }
        METRICS.events_coalescing.inc_by((receivers.saturating_sub(1) * batch.len()) as u64);
        let range = feed.range.clone();
        parked.into_iter().for_each(|(key, subscriber)| self.park(id, key, subscriber));
        if let Some(target) =
            self.feeds.synced(&range, last + 1).filter(|target| *target != id && self.feeds.contains(id))
        {
            self.merge(id, target);
        }
    }

    fn park(&mut self, feed: FeedId, (id, watch_id): (StreamId, WatchId), subscriber: Subscriber) {
        self.feeds.unsubscribe(feed, (id, watch_id));
        let stream = self.streams.get_mut(&id).expect("a closed stream has no subscriber");
        stream.watchers.get_mut(&watch_id).expect("a subscriber is a watcher").place = Place::Parked(subscriber);
        if !std::mem::replace(&mut stream.is_parked, true) {
            self.push(id, Item::Parked);
        }
    }

    /// Of two synced feeds for one range, the one with the lower `next` remains.
    fn on_synced(&mut self, id: FeedId) {
        if let Some((source, target)) = self.feeds.mark_synced(id) {
            self.merge(source, target);
        }
    }

    /// Moves all watchers of a feed to one that has not passed it.
    fn merge(&mut self, source: FeedId, target: FeedId) {
        let Feed { subscribers, next, .. } = self.feeds.remove(source);
        for ((stream, watch_id), subscriber) in subscribers {
            let cursor = subscriber.cursor.max(next);
            self.feeds.subscribe(target, (stream, watch_id), Subscriber { cursor, ..subscriber });
            let watcher = self.streams.get_mut(&stream).and_then(|stream| stream.watchers.get_mut(&watch_id));
            // The watchers of a feed share one copy of its keys.
            let range = self.feeds.get(target).range.clone();
            *watcher.expect("a subscriber is a watcher") = Watcher { range, place: Place::Feed(target) };
        }
    }

    /// The member has sent all events up to the header's revision, to the feeds that preceded the request.
    fn on_progress(&mut self, header: ResponseHeader) {
        let Some(answer) = self.progress.answered(header.revision) else { return };
        for id in self.feeds.confirm(&answer) {
            self.on_synced(id);
        }
        for &id in &answer.streams {
            let stream = self.streams.get_mut(&id).expect("a closed stream does not wait");
            // As at a member, a request is dropped if a watcher is compacted or starts in the future.
            let (mut is_dropped, mut is_behind) = (stream.watchers.is_empty(), false);
            for (&watch_id, watcher) in &stream.watchers {
                match watcher.place {
                    Place::Compacted => is_dropped = true,
                    Place::Parked(_) => is_behind = true,
                    Place::Feed(feed) => {
                        let feed = self.feeds.get(feed);
                        let is_covered = feed.is_covered_by(&answer);
                        is_behind |= !is_covered;
                        is_dropped |= is_covered && feed.subscribers[&(id, watch_id)].cursor > header.revision + 1;
                    }
                }
            }
            if is_dropped {
                self.progress.forget(id);
            } else if !is_behind && header.revision >= stream.reported {
                stream.reported = header.revision;
                self.progress.forget(id);
                self.respond(
                    id,
                    &WatchResponse { header: Some(header), watch_id: NO_WATCHER, ..WatchResponse::default() },
                );
            }
        }
        if answer.has_later_streams || self.feeds.doubt(&answer) {
            self.progress.ask(&mut self.feeds);
        }
    }

    fn respond(&mut self, id: StreamId, response: &WatchResponse) {
        self.push(id, Item::Response(encode(response)));
    }

    fn push(&mut self, id: StreamId, item: Item) {
        if self.streams.get_mut(&id).is_some_and(|stream| stream.queue.push(item)) {
            self.unflushed.push(id);
        }
    }
}
