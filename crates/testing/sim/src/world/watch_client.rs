//! A watching client. It has one stream at a time with several watches, which resume on the next stream after a
//! disconnect.

use crate::check::auth::{Observation, WatchPeriod};
use crate::check::record::{Record, Run, WatchEvent, WatchHistory};
use crate::load;
use crate::model::{LocalRequest, ROOT};
use crate::time::Micros;
use bytes::Bytes;
use fastrand::Rng;
use member::hub::{EventKind, Response};
use member::ids::Index;
use prost::Message as _;
use proto::etcdserverpb::WatchCreateRequest;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::mvccpb::KeyValue;
use std::collections::VecDeque;
use store::Refusal;
use store::auth::Caller;

/// A watching client.
#[derive(Debug, Default)]
pub(super) struct Watcher {
    /// Takes up to this long to read a response.
    pub slow: Micros,
    /// Where it is connected: member and stream.
    pub at: Option<(usize, u64)>,
    /// Event bytes that it has been sent and has not read.
    pub unread: usize,
    pub watches: Vec<Watch>,
    /// The unanswered create requests in order, each with the revision that the member had published by then.
    creating: VecDeque<(usize, i64)>,
}

/// One watch.
#[derive(Debug, Default)]
pub(super) struct Watch {
    key: Bytes,
    range_end: Bytes,
    previous: bool,
    no_put: bool,
    no_delete: bool,
    fragment: bool,
    progress_notify: bool,
    begins: StartAt,
    /// The id that the client chooses, or 0.
    chosen: i64,
    state: State,
    /// The caller of the last create request.
    pub caller: Caller,
    /// The first index for which the caller's permission is not recorded yet.
    pub unchecked_from: Index,
    /// Whether the watch was created before.
    pub has_begun: bool,
    /// The next expected revision, or 0 if it is not known yet.
    next: i64,
    /// The fragments of an incomplete response.
    parts: Vec<(i64, WatchEvent)>,
    /// The index in the record's watches.
    record: usize,
}

/// The start revision of a new watch.
#[derive(Clone, Copy, Debug)]
enum StartAt {
    /// This many revisions in the past.
    Before(i64),
    /// The next revision.
    Now,
    /// This many revisions in the future.
    After(i64),
}

impl Default for StartAt {
    fn default() -> StartAt {
        StartAt::Before(0)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// The watch does not exist on any member.
    #[default]
    Gone,
    /// The create request is sent.
    Asked,
    /// The watch is active under this id.
    Active(i64),
    /// The client has sent a cancel request, on its own or after a compaction.
    Ending(i64),
}

/// A client's reaction to a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reaction {
    Nothing,
    /// Cancel a compacted watch to free its id.
    Cancel(i64),
    /// Create the watch again.
    Create(usize),
}

/// Draws the watchers of a run.
pub(super) fn draw(rng: &mut Rng) -> Vec<Watcher> {
    let count = rng.usize(1..6);
    draw_more(rng, count, 0)
}

/// Draws `count` watchers whose record indexes start at `record`.
pub(super) fn draw_more(rng: &mut Rng, count: usize, mut record: usize) -> Vec<Watcher> {
    (0..count)
        .map(|_| {
            let slow = [0, 0, 300_000, 6_000_000][rng.usize(..4)];
            let count = [1, 1, 2, 3][rng.usize(..4)];
            let mut watches: Vec<Watch> = (record..record + count).map(|record| Watch::draw(rng, record)).collect();
            record += count;
            // A stream with a watch from a future revision gets no progress responses, so use periodic notifications.
            if watches.iter().any(|watch| matches!(watch.begins, StartAt::After(_))) {
                watches.iter_mut().for_each(|watch| watch.progress_notify = true);
            }
            Watcher { slow, watches, ..Watcher::default() }
        })
        .collect()
}

impl Watch {
    fn draw(rng: &mut Rng, record: usize) -> Watch {
        let (key, range_end) = load::span(rng);
        // An empty range is refused at once; watch one key instead.
        let range_end = if range_end != "\0" && range_end <= key { Bytes::new() } else { range_end };
        let begins = match rng.u8(..6) {
            0 => StartAt::Now,
            1 => StartAt::After(rng.i64(1..80)),
            _ => StartAt::Before(rng.i64(0..40)),
        };
        // Avoid the small ids that the server assigns.
        let chosen = if rng.u8(..3) == 0 { 1_000 + record as i64 } else { 0 };
        let filter = rng.u8(..8);
        Watch {
            key,
            range_end,
            previous: rng.bool(),
            no_put: filter == 0,
            no_delete: filter == 1,
            fragment: rng.u8(..4) > 0,
            progress_notify: rng.bool(),
            begins,
            chosen,
            record,
            ..Watch::default()
        }
    }

    /// The read that the watch needs the permission for.
    pub fn read(&self) -> LocalRequest {
        LocalRequest::Read(self.key.clone(), self.range_end.clone())
    }

    /// Returns the period since the last call, which ends at `index`.
    fn period_until(&mut self, index: Index) -> WatchPeriod {
        let from = std::mem::replace(&mut self.unchecked_from, index);
        WatchPeriod { user: self.caller.user.clone(), read: self.read(), from }
    }

    /// Describes the watch for the checker.
    fn watched(&self) -> WatchHistory {
        WatchHistory {
            key: self.key.clone(),
            range_end: self.range_end.clone(),
            runs: Vec::new(),
            previous: self.previous,
            no_put: self.no_put,
            no_delete: self.no_delete,
        }
    }
}

impl Watcher {
    /// Whether all watches have reached this revision.
    pub fn has_seen(&self, revision: i64) -> bool {
        self.watches.iter().all(|watch| watch.next > revision)
    }

    /// Makes all watches cover all keys, without filters.
    pub fn cover_all_keys(&mut self) {
        for watch in &mut self.watches {
            (watch.key, watch.range_end) = (Bytes::from_static(b"\0"), Bytes::from_static(b"\0"));
            (watch.no_put, watch.no_delete) = (false, false);
        }
    }

    /// Handles the loss of the stream.
    pub fn disconnect(&mut self) {
        self.at = None;
        self.creating.clear();
        self.watches.iter_mut().for_each(|watch| watch.state = State::Gone);
    }

    /// Attaches the client to a new stream.
    pub fn connect(&mut self, slot: usize, stream: u64) {
        (self.at, self.unread) = (Some((slot, stream)), 0);
    }

    /// Returns the create request for a watch. `current_view` is the member's published revision.
    pub fn create(&mut self, number: usize, current: i64) -> WatchCreateRequest {
        let watch = &mut self.watches[number];
        watch.parts.clear();
        if watch.next == 0 {
            watch.next = match watch.begins {
                StartAt::Before(revisions) => (current - revisions).max(1),
                StartAt::Now => 0,
                StartAt::After(revisions) => current + revisions,
            };
        }
        watch.state = State::Asked;
        self.creating.push_back((number, current));
        let filters = [(watch.no_put, FilterType::Noput), (watch.no_delete, FilterType::Nodelete)];
        WatchCreateRequest {
            key: watch.key.clone(),
            range_end: watch.range_end.clone(),
            start_revision: watch.next,
            progress_notify: watch.progress_notify,
            filters: filters.into_iter().filter(|(leaves_out, _)| *leaves_out).map(|(_, kind)| kind.into()).collect(),
            prev_kv: watch.previous,
            watch_id: watch.chosen,
            fragment: watch.fragment,
        }
    }

    /// Starts cancelling a watch, which is recreated after the response. Returns its id if it is active.
    pub fn cancel(&mut self, number: usize) -> Option<i64> {
        let State::Active(id) = self.watches[number].state else { return None };
        self.watches[number].state = State::Ending(id);
        Some(id)
    }

    /// Handles a response from a member that has applied `index`.
    ///
    /// # Panics
    /// If the response is invalid on its own. Its contents are compared with the log later.
    pub fn receive(&mut self, record: &mut Record, response: Response, index: Index) -> Reaction {
        record.max_watch_revision = record.max_watch_revision.max(response.revision);
        if response.compact_revision > 0 {
            record.cancelled_for.insert(response.compact_revision);
            record.counts.watches_compacted += 1;
        }
        if response.created {
            return self.created(record, &response, index);
        }
        if response.watch_id == -1 {
            self.on_progress(record, &response);
            return Reaction::Nothing;
        }
        let known = |watch: &Watch| match watch.state {
            State::Active(id) | State::Ending(id) => id == response.watch_id,
            State::Gone | State::Asked => false,
        };
        let Some(number) = self.watches.iter().position(known) else { panic!("unknown watch: {response:?}") };
        let watch = &mut self.watches[number];
        if response.canceled && !response.cancel_reason.is_empty() {
            assert_eq!(refusal_of(&response), Refusal::PermissionDenied, "only a lost permission ends an open watch");
            record.auth.add(index, Observation::Cancelled(watch.period_until(index)));
            record.counts.watches_revoked += 1;
            watch.state = State::Gone;
            return Reaction::Create(number);
        }
        record.auth.add(index, Observation::Served(watch.period_until(index)));
        if response.canceled {
            return watch.canceled(number, &response);
        }
        assert!(watch.fragment || !response.fragment, "fragments are sent only on request");
        let run = record.watches[watch.record].runs.last_mut().expect("an active watch has a run");
        if response.events.is_empty() {
            assert!(watch.progress_notify, "progress notifications are sent only on request: {response:?}");
            watch.advance_to(run, response.revision);
            return Reaction::Nothing;
        }
        for event in response.events {
            let revision = KeyValue::decode(event.kv.clone()).expect("events carry key-values").mod_revision;
            assert!(
                revision >= watch.next,
                "revision {revision} is duplicated or out of order: expected {} or later",
                watch.next
            );
            let event = WatchEvent { delete: event.kind == EventKind::Delete, kv: event.kv, previous: event.previous };
            watch.parts.push((revision, event));
        }
        let last = watch.parts.last().expect("a response with events").0;
        assert!(response.revision >= last, "events of revision {last} in a response of {}", response.revision);
        if response.fragment {
            return Reaction::Nothing;
        }
        record.counts.events += watch.parts.len() as u64;
        run.events.append(&mut watch.parts);
        run.upto = run.upto.max(last);
        watch.next = last + 1;
        Reaction::Nothing
    }

    /// Handles the response to a create request. A refused watch is created again by another caller.
    fn created(&mut self, record: &mut Record, response: &Response, index: Index) -> Reaction {
        let (number, published) = self.creating.pop_front().expect("a create request is pending");
        let watch = &mut self.watches[number];
        let decision = if response.canceled { Err(refusal_of(response)) } else { Ok(()) };
        record.auth.add(index, Observation::Decision(watch.caller.clone(), watch.read(), decision));
        if response.canceled {
            // Root ends the retries.
            assert!(watch.caller.user != ROOT || decision == Err(Refusal::AuthOldRevision), "root may watch all keys");
            return Reaction::Create(number);
        }
        watch.unchecked_from = index;
        assert!(response.events.is_empty(), "no events in the response to a create request");
        assert!(
            response.revision >= published,
            "a watch was created at {}, and {published} was published before",
            response.revision
        );
        let taken =
            |watch: &Watch| matches!(watch.state, State::Active(id) | State::Ending(id) if id == response.watch_id);
        assert!(!self.watches.iter().any(taken), "watch {} already exists", response.watch_id);
        let watch = &mut self.watches[number];
        assert!(watch.chosen == 0 || watch.chosen == response.watch_id, "the id is the one that was chosen");
        (watch.state, watch.has_begun) = (State::Active(response.watch_id), true);
        if watch.next == 0 {
            // A watch from "now" starts after the revision of the response.
            watch.next = response.revision + 1;
        }
        while record.watches.len() <= watch.record {
            record.watches.push(WatchHistory::default());
        }
        let watched = &mut record.watches[watch.record];
        let runs = std::mem::take(&mut watched.runs);
        *watched = WatchHistory { runs, ..watch.watched() };
        watched.runs.push(Run { from: watch.next, upto: watch.next - 1, events: Vec::new() });
        Reaction::Nothing
    }

    /// Handles a progress response, which covers all watches of the stream.
    fn on_progress(&mut self, record: &mut Record, response: &Response) {
        assert!(!response.canceled && response.events.is_empty(), "{response:?}");
        for watch in &mut self.watches {
            if let State::Active(_) = watch.state {
                let run = record.watches[watch.record].runs.last_mut().expect("an active watch has a run");
                watch.advance_to(run, response.revision);
                record.counts.progress += 1;
            }
        }
    }
}

/// Returns why a watch was refused or cancelled.
fn refusal_of(response: &Response) -> Refusal {
    assert!(response.events.is_empty(), "a refusal has no events: {response:?}");
    [Refusal::PermissionDenied, Refusal::UserEmpty, Refusal::AuthOldRevision]
        .into_iter()
        .find(|refusal| response.cancel_reason.ends_with(&refusal.to_string()))
        .unwrap_or_else(|| panic!("a valid watch is refused only because of its caller: {response:?}"))
}

impl Watch {
    /// Records that all matching events up to `revision` were received.
    fn advance_to(&mut self, run: &mut Run, revision: i64) {
        assert!(self.parts.is_empty(), "progress came between two parts of one response");
        assert!(revision >= run.upto, "progress goes back from {} to {revision}", run.upto);
        run.upto = run.upto.max(revision);
        self.next = self.next.max(revision + 1);
    }

    fn canceled(&mut self, number: usize, response: &Response) -> Reaction {
        assert!(response.events.is_empty() && response.cancel_reason.is_empty(), "{response:?}");
        match self.state {
            State::Active(id) => {
                assert!(response.compact_revision > 0, "only a compaction ends a valid watch: {response:?}");
                assert!(
                    response.compact_revision > self.next,
                    "revision {} was not compacted, but the watch was cancelled for {}",
                    self.next,
                    response.compact_revision
                );
                self.next = response.compact_revision;
                self.state = State::Ending(id);
                Reaction::Cancel(id)
            }
            // The client's cancel request raced with a compaction.
            State::Ending(_) if response.compact_revision > 0 => {
                self.next = self.next.max(response.compact_revision);
                Reaction::Nothing
            }
            _ => {
                self.state = State::Gone;
                Reaction::Create(number)
            }
        }
    }
}
