//! The history of a run for the checkers: committed entries, responses and watch events.

use crate::check::auth::{Decisions, Observations};
use crate::check::once::Applied;
use crate::check::queues::QueueSizes;
use crate::check::raft::{self, Logs};
use crate::check::repair::Lost;
use crate::check::revocations::Revocations;
use crate::model::Model;
use bytes::Bytes;
use member::ids::{Index, MemberId, Term};
use prost::Message;
use proto::etcdserverpb::{InternalRaftRequest, RangeRequest};
use std::collections::{BTreeMap, BTreeSet};
use store::chain::Link;
use store::{Entry, EntryKind, Header, Refusal, View};

/// The history of a run.
#[derive(Debug, Default)]
pub struct Record {
    /// The initial index and state. Both are empty unless the cluster was restored from a backup.
    pub initial: (Index, Model),
    /// Committed entries by index, as first reported by any member.
    pub committed: BTreeMap<Index, Entry>,
    /// The log index of each committed request, by request id.
    pub index_of: BTreeMap<u64, Index>,
    /// The index at which each member applied each request.
    pub applied: Applied,
    /// Responses to writes by request id.
    pub answers: BTreeMap<u64, Answer>,
    /// Answered reads.
    pub reads: Vec<Read>,
    /// The history of each watch.
    pub watches: Vec<WatchHistory>,
    /// Compactions that watches were cancelled for.
    pub cancelled_for: BTreeSet<i64>,
    /// The highest revision in any watch response.
    pub max_watch_revision: i64,
    /// The highest index that some client knows to be committed.
    pub known: Index,
    /// (term, leader) pairs seen.
    pub leaders: BTreeMap<Term, MemberId>,
    /// When each lease was granted, or renewed, and its TTL: (at, seconds).
    pub leases: BTreeMap<i64, (u64, i64)>,
    /// The shortest tick of any member's clock.
    pub fastest_tick: u64,
    /// Leases whose revocation some member has applied.
    pub ended: BTreeSet<i64>,
    /// The first committed request to revoke each lease. It may have been refused.
    pub ended_by: BTreeMap<i64, u64>,
    /// Revocations that clients have asked for.
    pub revocations: BTreeSet<u64>,
    /// Leases that ended before their TTL had passed, after a client had asked for it.
    pub ended_early: BTreeSet<i64>,
    /// The users, roles and decisions of the members.
    pub auth: Observations,
    /// By index: what members held after a start, after a snapshot, and when the faults ended.
    pub held: BTreeMap<Index, Vec<Held>>,
    /// The state of the raft checker.
    pub raft: Logs,
    /// The members that have lost data.
    pub lost: Lost,
    /// The state of the revocation checker.
    pub ends: Revocations,
    /// The hash chain after each entry, from the first member that applied it.
    pub links: BTreeMap<Index, Link>,
    /// The peak queue sizes of any member.
    pub peak_queues: QueueSizes,
    /// Statistics.
    pub counts: Counts,
}

/// The statistics of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Requests sent by clients.
    pub asked: u64,
    /// Requests that a member named by a CORRUPT alarm has refused.
    pub refused_as_corrupt: u64,
    /// Requests with a response.
    pub answered: u64,
    /// Injected faults that had an effect. Set at the end of the run.
    pub faults: u64,
    /// Power losses and killed processes.
    pub crashes: u64,
    /// Partitions that dropped a message. Set at the end of the run.
    pub partitions: u64,
    /// Snapshots sent between members.
    pub snapshots: u64,
    /// Those of them that were sent after the faults had ended, under load.
    pub catch_up_snapshots: u64,
    /// Entries that leaders read back from their logs.
    pub fetched: u64,
    /// Leaders elected.
    pub elections: u64,
    /// Events delivered to watches.
    pub events: u64,
    /// Responses to progress requests, counted per watch.
    pub progress: u64,
    /// Members replaced because their disk was lost.
    pub replaced: u64,
    /// What members did without an operator.
    pub repairs: Repairs,
    /// Starts that used an index file.
    pub indexed_starts: u64,
    /// Leases renewed.
    pub renewals: u64,
    /// Leases revoked by clients.
    pub revoked: u64,
    /// Decisions about permissions. Set at the end of the run.
    pub decisions: Decisions,
    /// Watches that were cancelled because their user lost a permission.
    pub watches_revoked: u64,
    /// Watches that were cancelled because of a compaction.
    pub watches_compacted: u64,
    /// Limits that were reached.
    pub limit_hits: LimitHits,
}

/// How often members recovered from damaged or lost data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repairs {
    /// Stores rebuilt from the member's own log.
    pub from_log: u64,
    /// Stores rebuilt from a peer's image.
    pub from_peer: u64,
    /// Write-ahead logs rewritten.
    pub wal: u64,
    /// Rollbacks detected.
    pub rollbacks: u64,
    /// Members that joined under a new id.
    pub rejoins: u64,
    /// Crashes during a repair, or while files were set aside.
    pub interrupted: u64,
}

impl Repairs {
    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Repairs) {
        let Repairs { from_log, from_peer, wal, rollbacks, rejoins, interrupted } = *other;
        self.from_log += from_log;
        self.from_peer += from_peer;
        self.wal += wal;
        self.rollbacks += rollbacks;
        self.rejoins += rejoins;
        self.interrupted += interrupted;
    }
}

/// How often each limit split a batch or rejected work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LimitHits {
    /// Batches for Store.
    pub batches: u64,
    /// Frames of the revision log beyond the first of a batch.
    pub frames: u64,
    /// Ticks at which Core's entries for lagging members exceeded their byte limit.
    pub tails: u64,
    /// Ticks at which the retained log had no space for another segment.
    pub retained: u64,
    /// Proposals rejected because too many waited for a leader.
    pub held: u64,
    /// Slices of Hub's history.
    pub slices: u64,
    /// Rounds that waited for the one in flight.
    pub paced: u64,
}

impl LimitHits {
    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &LimitHits) {
        let LimitHits { batches, frames, tails, retained, held, slices, paced } = *other;
        self.batches += batches;
        self.frames += frames;
        self.tails += tails;
        self.retained += retained;
        self.held += held;
        self.slices += slices;
        self.paced += paced;
    }
}

/// The leases and alarms of a member, in the form of the model.
#[derive(Debug, PartialEq, Eq)]
pub struct Held {
    /// The TTL of each lease in seconds.
    pub leases: BTreeMap<i64, i64>,
    /// The kind and member of each alarm.
    pub alarms: BTreeSet<(i32, MemberId)>,
}

impl Held {
    /// Returns those of a View.
    pub fn of(view: &View) -> Held {
        Held {
            leases: view.leases().map(|(id, lease)| (id, lease.ttl_seconds())).collect(),
            alarms: view.alarms().iter().map(|alarm| (alarm.kind.0, alarm.member)).collect(),
        }
    }
}

/// The response to a write.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The highest index known to be committed when the request was sent.
    pub known_before: Index,
    /// The responding member and its term.
    pub header: Header,
    /// The encoded response, or the error.
    pub outcome: Result<Bytes, Refusal>,
}

/// The response to a read.
#[derive(Clone, Debug)]
pub struct Read {
    /// The request.
    pub request: RangeRequest,
    /// The highest index known committed when the request was sent; 0 for a
    /// serializable read, which may be stale.
    pub known_before: Index,
    /// The index of the View that answered.
    pub applied: Index,
    /// The responding member and its term.
    pub header: Header,
    /// The encoded response, or the error.
    pub outcome: Result<Bytes, Refusal>,
}

/// The history of one watch, across reconnections.
#[derive(Clone, Debug, Default)]
pub struct WatchHistory {
    /// First key.
    pub key: Bytes,
    /// As in a range request.
    pub range_end: Bytes,
    /// The uninterrupted runs of the watch.
    pub runs: Vec<Run>,
    /// Whether it asked for previous values.
    pub previous: bool,
    /// Whether it filters out puts.
    pub no_put: bool,
    /// Whether it filters out deletions.
    pub no_delete: bool,
}

/// An uninterrupted period of a watch.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The first revision that the run must cover.
    pub from: i64,
    /// The revision up to which the stream has reported all events.
    pub upto: i64,
    /// In order: revision and the encoded event.
    pub events: Vec<(i64, WatchEvent)>,
}

/// A received event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchEvent {
    /// Whether the event is a deletion.
    pub delete: bool,
    /// Encoded KeyValue.
    pub kv: Bytes,
    /// Encoded previous KeyValue.
    pub previous: Option<Bytes>,
}

impl Record {
    /// Records an entry that a member considers committed.
    ///
    /// # Panics
    /// If another member has committed a different entry at that index.
    pub fn commits(&mut self, member: usize, entry: &Entry) {
        if let Some(first) = self.committed.get(&entry.index) {
            assert!(
                first.term == entry.term && first.kind == entry.kind && first.data == entry.data,
                "member {member} commits a different entry at index {} (term {}) than others did (term {})",
                entry.index,
                entry.term,
                first.term
            );
            return;
        }
        raft::applies(&self.raft, member, entry);
        if entry.kind == EntryKind::Normal
            && !entry.data.is_empty()
            && let Ok(request) = InternalRaftRequest::decode(entry.data.clone())
            && let Some(header) = request.header
        {
            let first = *self.index_of.entry(header.id).or_insert(entry.index);
            assert_eq!(first, entry.index, "request {:x} is in the log twice", header.id);
            if let Some(revoke) = request.lease_revoke {
                self.ended_by.entry(revoke.id).or_insert(header.id);
            }
        }
        self.committed.insert(entry.index, entry.clone());
    }

    /// Records the leases, alarms, users and roles of a member.
    pub fn holds(&mut self, view: &View) {
        self.held.entry(view.applied()).or_default().push(Held::of(view));
        self.auth.holds(view);
    }

    /// Records that a member's disk is wiped or rolled back.
    pub fn loses_data(&mut self, member: MemberId) {
        self.lost.insert(member);
        raft::forgets(&mut self.raft, member);
    }

    /// Records that a member is the leader of a term.
    ///
    /// # Panics
    /// If that term already has a different leader.
    pub fn leads(&mut self, term: Term, leader: MemberId) {
        match self.leaders.insert(term, leader) {
            Some(other) => assert_eq!(other, leader, "two leaders in term {term}"),
            None => self.counts.elections += 1,
        }
    }
}
