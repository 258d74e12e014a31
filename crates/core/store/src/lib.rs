//! The replicated state machine: keys and their history, leases, users, alarms and the roster (the cluster's members).
//!
//! ```text
//!   entries ──▶ Store::apply ──▶ one frame of the revision log ──▶ outcomes, events, lease and roster changes
//!                    │
//!                    └──▶ Store::view ──▶ View: an immutable snapshot, which any thread reads without delaying the writer
//! ```
//!
//! [`Store`] has one owner and is the only thing that changes replicated state, only in [`Store::apply`] and
//! [`Store::install`]. Everything replicated is in the same checksummed frame of the revision log (`revlog`): applied
//! index and term, revision, changes. There is no second file that could disagree with it after a crash.
//!
//! Memory holds every key with the location of its newest record ([`keys`]), and all state other than keys. Values
//! stay in the log, whose newest part is also cached in memory. History has an index of a few bytes per change, so any
//! version of a key takes one read. A file with both indexes makes the time to open the store independent of the values.
//!
//! This crate must never use raft, sockets, threads, clocks or random numbers. Apply is a pure function of the entries,
//! so all members get the same results. All checks come first (`admit`, `check`, validation of a txn). After the first
//! change of an entry only the disk may fail, which is a [`Fault`] and stops the process.

pub mod alarm;
pub mod auth;
pub mod chain;
pub mod check;
pub mod fault;
pub mod hash;
pub mod ids;
pub mod keys;
pub mod lease;
pub mod legacy;
pub mod lineage;
pub mod nested;
pub mod refusal;
pub mod reply;
pub mod revision;
pub mod roster;
pub mod salvage;
pub mod snapshot;

mod accepted_members;
mod admit;
mod apply;
mod batch;
mod cheap;
mod command;
mod compact;
mod counts;
mod dead;
mod entry;
mod event;
mod hashes;
mod history;
mod import;
mod long_range;
mod range;
mod read_context;
mod read_error;
mod records;
mod response_size;
mod restore;
mod revlog;
mod selection;
mod settings;
mod state;
mod stats;
mod storage;
mod store;
mod txn;
mod v2_store;
mod versions;
mod view;
mod work;
mod write;

pub use accepted_members::AcceptedMembers;
pub use admit::request_cost_bytes;
pub use alarm::{Alarm, AlarmKind, Alarms};
pub use apply::{Interest, Undecodable, check_decodable};
pub use command::{ChangedLeases, leases_changed_by, may_restrict_access, with_flag};
pub use compact::{FinishedCompaction, SweepStep};
pub use entry::{Entry, EntryKind};
pub use event::{Applied, AppliedEvents, ClusterChange, Event, EventKind, Events, LeaseChange, RosterChange};
pub use fault::{Fault, WaitForSpace};
pub use hash::HashKv;
pub use history::History;
pub use ids::{Index, LeaseId, MemberId, RequestId, Term};
pub use lease::{Lease, Leases};
pub use lineage::{Lineage, Relation};
pub use long_range::LongRange;
pub use read_error::ReadError;
pub use records::{Record, Records};
pub use refusal::Refusal;
pub use reply::{
    AlarmReply, AuthBody, AuthReply, DeleteRangeReply, Header, LeaseGrantReply, LoginReply, MemberAddReply,
    MembersReply, OpReply, PlainReply, PutReply, RangePart, RangeReply, Reply, TxnReply, UnreadKvs,
};
pub use response_size::ResponseSize;
pub use restore::RestoredCluster;
pub use revision::Revision;
pub use roster::{Change, ChangeKind, Roster};
pub use selection::Selection;
pub use settings::Settings;
pub use stats::Stats;
pub use storage::{BlockedSweep, IndexWriter, Prefix, SEGMENT_SUFFIX, Scrub, Survey, remove_index_of};
pub use store::Store;
pub use v2_store::V2Store;
pub use view::{ImagePlan, View};
