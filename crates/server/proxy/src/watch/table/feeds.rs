//! The feeds of a session, and the requests that create and cancel them at the member.

use super::answer::{Answer, Creation};
use crate::metrics::METRICS;
use crate::watch::silence::probe;
use bytes::Bytes;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

/// The id of the feed's watcher at the member. It is never reused.
pub(super) type FeedId = i64;
/// A stream, and the id of a watcher on it.
type Key = (u64, i64);

/// Everything that determines the responses of a watch, except its start.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Range {
    key: Bytes,
    range_end: Bytes,
    filters: Vec<i32>,
    prev_kv: bool,
    fragment: bool,
}

impl Range {
    pub fn of(request: &WatchCreateRequest) -> Range {
        let known = [FilterType::Noput, FilterType::Nodelete].map(i32::from);
        let filters = known.into_iter().filter(|filter| request.filters.contains(filter)).collect();
        let WatchCreateRequest { key, range_end, prev_kv, fragment, .. } = request;
        Range { key: key.clone(), range_end: range_end.clone(), filters, prev_kv: *prev_kv, fragment: *fragment }
    }

    pub fn size_bytes(&self) -> usize {
        self.key.len() + self.range_end.len()
    }
}

#[derive(Clone, Copy)]
pub(super) struct Subscriber {
    pub cursor: i64,
    /// `progress_notify`
    pub wants_progress: bool,
}

pub(super) struct Feed {
    pub range: Arc<Range>,
    /// It will receive every matching event from this revision on. 0 stands for the member's next revision.
    pub next: i64,
    /// It has had no event from `next` to before this revision. It starts here at another member, so that the
    /// compaction of a quiet period does not end it.
    resume: i64,
    /// The next value of `resume`. etcd 3.5 may report progress before events, so a report is used one period later.
    reported: i64,
    pub subscribers: BTreeMap<Key, Subscriber>,
    /// The stream that waits for its creation, with `watch_id` and `progress_notify` of the request.
    pub creator: Option<(u64, i64, bool)>,
    /// The feed whose watchers it takes over at its creation, unless it has passed that one.
    pub replaces: Option<FeedId>,
    /// `None` until the member has created it.
    pub creation: Option<Creation>,
    /// The fragments of an incomplete response.
    pub fragments: Vec<WatchResponse>,
}

impl Feed {
    pub fn advance(&mut self, next: i64) {
        (self.next, self.resume, self.reported) = (next, next, next);
    }

    pub fn is_covered_by(&self, answer: &Answer) -> bool {
        self.creation.is_some_and(|creation| answer.covers(creation))
    }
}

#[derive(Default)]
pub(super) struct Feeds {
    all: HashMap<FeedId, Feed>,
    last_id: FeedId,
    /// For each range, the feed that receives events as they happen.
    synced: HashMap<Arc<Range>, FeedId>,
    /// The feeds whose requests are not sent yet, and those that wait for their response.
    to_create: BTreeSet<FeedId>,
    creating: VecDeque<FeedId>,
    to_cancel: Vec<FeedId>,
    pub asks_for_progress: bool,
    pub probes: bool,
}

impl Feeds {
    pub fn contains(&self, id: FeedId) -> bool {
        self.all.contains_key(&id)
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn get(&mut self, id: FeedId) -> &mut Feed {
        self.all.get_mut(&id).expect("the feed exists")
    }

    /// Adds a feed that starts at `next`.
    pub fn add(&mut self, range: Arc<Range>, next: i64) -> FeedId {
        let (subscribers, fragments) = (BTreeMap::new(), Vec::new());
        let feed = Feed {
            range,
            next,
            resume: next,
            reported: next,
            subscribers,
            creator: None,
            replaces: None,
            creation: None,
            fragments,
        };
        self.last_id += 1;
        self.all.insert(self.last_id, feed);
        self.to_create.insert(self.last_id);
        self.last_id
    }

    /// Removes a feed with its subscribers, and cancels it.
    pub fn remove(&mut self, id: FeedId) -> Feed {
        let feed = self.all.remove(&id).expect("the feed exists");
        if self.synced.get(&feed.range) == Some(&id) {
            self.synced.remove(&feed.range);
        }
        if !self.to_create.remove(&id) {
            self.to_cancel.push(id);
        }
        METRICS.watchers_coalescing.sub(feed.subscribers.len().saturating_sub(1) as i64);
        feed
    }

    pub fn subscribe(&mut self, id: FeedId, key: Key, subscriber: Subscriber) {
        let feed = self.get(id);
        assert!(feed.next <= subscriber.cursor, "the feed has not passed the cursor");
        METRICS.watchers_coalescing.add(i64::from(!feed.subscribers.is_empty()));
        feed.subscribers.insert(key, subscriber);
    }

    /// Removes the feed with its last subscriber. The feed may be gone already, if the member has cancelled it.
    pub fn unsubscribe(&mut self, id: FeedId, key: Key) {
        let Some(feed) = self.all.get_mut(&id) else { return };
        feed.subscribers.remove(&key);
        if feed.subscribers.is_empty() {
            self.remove(id);
        } else {
            METRICS.watchers_coalescing.dec();
        }
    }

    /// The synced feed of a range, unless it has passed the cursor.
    pub fn synced(&self, range: &Range, cursor: i64) -> Option<FeedId> {
        self.synced.get(range).copied().filter(|id| self.all[id].next <= cursor)
    }

    /// If the range has a synced feed already, returns the one to remove and the one that remains.
    pub fn mark_synced(&mut self, id: FeedId) -> Option<(FeedId, FeedId)> {
        let feed = &self.all[&id];
        match self.synced(&feed.range, feed.next) {
            Some(other) => Some((id, other)),
            None => self.synced.insert(feed.range.clone(), id).map(|other| (other, id)),
        }
    }

    /// Whether the answer may predate a feed that the member has created.
    pub fn doubt(&self, answer: &Answer) -> bool {
        self.all.values().any(|feed| feed.creation.is_some() && !feed.is_covered_by(answer))
    }

    /// Records the answer to a progress request. Returns the feeds that are synced now, in the order of `next`.
    pub fn confirm(&mut self, answer: &Answer) -> Vec<FeedId> {
        let mut newly_synced = Vec::new();
        for (&id, feed) in self.all.iter_mut().filter(|(_, feed)| feed.is_covered_by(answer)) {
            if answer.is_periodic {
                (feed.resume, feed.reported) = (feed.reported, feed.reported.max(answer.revision + 1));
            }
            if self.synced.get(&feed.range) != Some(&id) {
                newly_synced.push((feed.next, id));
            }
        }
        newly_synced.sort_unstable();
        newly_synced.into_iter().map(|(_, id)| id).collect()
    }

    /// Forgets all that the previous member knew.
    pub fn restart(&mut self) {
        for feed in self.all.values_mut() {
            feed.advance(feed.resume);
            feed.creation = None;
            feed.fragments.clear();
        }
        let (all, last_id) = (std::mem::take(&mut self.all), self.last_id);
        *self = Feeds { to_create: all.keys().copied().collect(), all, last_id, ..Feeds::default() };
    }

    pub fn has_requests(&self) -> bool {
        !self.to_cancel.is_empty() || !self.to_create.is_empty() || self.asks_for_progress || self.probes
    }

    pub fn next_request(&mut self) -> Option<WatchRequest> {
        let request = if let Some(watch_id) = self.to_cancel.pop() {
            RequestUnion::CancelRequest(WatchCancelRequest { watch_id })
        } else if std::mem::take(&mut self.asks_for_progress) {
            RequestUnion::ProgressRequest(WatchProgressRequest {})
        } else if std::mem::take(&mut self.probes) {
            // No feed has the id 0, so the refusal is ignored.
            self.creating.push_back(0);
            return Some(probe());
        } else {
            let watch_id = self.to_create.pop_first()?;
            self.creating.push_back(watch_id);
            let feed = &self.all[&watch_id];
            let Range { key, range_end, filters, prev_kv, fragment } = &*feed.range;
            RequestUnion::CreateRequest(WatchCreateRequest {
                key: key.clone(),
                range_end: range_end.clone(),
                start_revision: feed.next,
                progress_notify: true,
                filters: filters.clone(),
                prev_kv: *prev_kv,
                watch_id,
                fragment: *fragment,
            })
        };
        Some(WatchRequest { request_union: Some(request) })
    }

    /// The feed that a response with `created` belongs to. It may have been removed since.
    pub fn next_created(&mut self) -> Option<FeedId> {
        self.creating.pop_front()
    }
}
