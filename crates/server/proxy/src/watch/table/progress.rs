//! When a session asks the member for its progress, and which streams the response answers.
//!
//! One request is outstanding at a time, and each begins a *round*. A member drops the request while one of its watchers
//! reads history, so it is repeated. Periodic requests find the feeds that have caught up.

use super::answer::{Answer, Creation};
use super::feeds::Feeds;
use std::collections::BTreeMap;

/// The ticks after which a request counts as dropped.
const DROPPED_TICKS: u32 = 3;
/// The ticks between periodic requests.
pub(super) const PERIOD_TICKS: u32 = 10;
/// The length of etcd's queue of events and answers, which `created` responses overtake.
const OVERTAKEN_MAX: u64 = 128;

#[derive(Default)]
pub(super) struct Progress {
    round: u64,
    /// The number of answers, and of requests to this member that have none.
    answers: u64,
    unanswered: u64,
    /// The age of the outstanding request.
    outstanding: Option<u32>,
    /// The ticks since the last response to a periodic request.
    period_ticks: u32,
    /// The streams that have asked, each with the round that its answer must follow.
    waiting: BTreeMap<u64, u64>,
}

impl Progress {
    /// Describes a feed from `start` on, which the member has just created at `revision`.
    pub fn creation(&self, revision: i64, start: i64) -> Creation {
        let doubtful = if start > revision { 0 } else { self.unanswered.min(OVERTAKEN_MAX) };
        Creation { revision, last_doubtful: self.answers + doubtful }
    }

    pub fn wait(&mut self, stream: u64, feeds: &mut Feeds) {
        if !feeds.is_empty() {
            self.waiting.entry(stream).or_insert(self.round);
            self.ask(feeds);
        }
    }

    /// Makes a waiting stream skip the current round, which does not cover its new watcher.
    pub fn postpone(&mut self, stream: u64) {
        self.waiting.entry(stream).and_modify(|round| *round = self.round);
    }

    pub fn forget(&mut self, stream: u64) {
        self.waiting.remove(&stream);
    }

    pub fn ask(&mut self, feeds: &mut Feeds) {
        if self.outstanding.is_none() && !feeds.is_empty() {
            (self.round, self.outstanding) = (self.round + 1, Some(0));
            self.unanswered += 1;
            feeds.asks_for_progress = true;
        }
    }

    pub fn restart(&mut self) {
        (self.outstanding, self.unanswered) = (None, 0);
    }

    pub fn tick(&mut self, feeds: &mut Feeds) {
        self.outstanding = self.outstanding.map(|ticks| ticks + 1).filter(|ticks| *ticks < DROPPED_TICKS);
        self.period_ticks = self.period_ticks.saturating_add(1);
        if self.period_ticks >= PERIOD_TICKS || !self.waiting.is_empty() {
            self.ask(feeds);
        }
    }

    /// Ends the round. Returns `None` if no request is outstanding.
    pub fn answered(&mut self, revision: i64) -> Option<Answer> {
        (self.answers, self.unanswered) = (self.answers + 1, self.unanswered.saturating_sub(1));
        self.outstanding.take()?;
        let is_periodic = self.period_ticks >= PERIOD_TICKS;
        if is_periodic {
            self.period_ticks = 0;
        }
        let earlier = self.waiting.iter().filter(|(_, round)| **round < self.round);
        let streams: Vec<u64> = earlier.map(|(stream, _)| *stream).collect();
        let has_later_streams = streams.len() < self.waiting.len();
        Some(Answer { number: self.answers, revision, is_periodic, has_later_streams, streams })
    }
}
