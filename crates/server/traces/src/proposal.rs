//! The spans of a proposal: its time in consensus, on the disk and in apply.
//!
//! ```text
//!   submitted                                        committed            answered
//!   ├─ consensus ────────────────────────────────────┤   ├─ apply ─┤      │
//!         ├─ wal_write ─┼─ wal_fsync ─┤
//! ```
//!
//! Entries carry no trace context, because their format is etcd's. Instead, the threads of Log, Core and Store report
//! their batches here. While a traced proposal waits, the batches are searched for its request id.

use crate::provider::is_enabled;
use crate::span::{self, Open};
use foldhash::HashMap;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Instant;

/// The traced proposals by request id. Each belongs to an open call, and those are limited.
static WAITING: LazyLock<Mutex<HashMap<u64, Steps>>> = LazyLock::new(Mutex::default);
/// Whether [`WAITING`] is not empty. It is set before the proposal passes the lock of Core's queue, so relaxed loads
/// see it.
static HAS_WAITING: AtomicBool = AtomicBool::new(false);

/// The steps that a proposal has passed. Those of a retry replace those of the lost attempt.
#[derive(Default)]
struct Steps {
    write: Option<Batch>,
    sync: Option<Batch>,
    committed: Option<Instant>,
    apply: Option<Batch>,
}

/// A step that several entries have passed together.
#[derive(Clone, Copy)]
struct Batch {
    started: Instant,
    ended: Instant,
    entries: usize,
}

/// A traced proposal that waits for its outcome. Its spans are recorded when it is dropped.
pub struct Proposal {
    id: u64,
    parent: Arc<Open>,
    submitted: Instant,
}

impl Proposal {
    /// Traces the proposal with this request id, if the caller runs in the scope of a span. Call this before the
    /// proposal is submitted.
    #[inline]
    pub fn begin(id: u64) -> Option<Box<Proposal>> {
        if is_enabled() { Proposal::register(id) } else { None }
    }

    #[cold]
    fn register(id: u64) -> Option<Box<Proposal>> {
        let parent = span::current()?;
        parent.add_event("Send raft proposal");
        let mut waiting = waiting();
        waiting.insert(id, Steps::default());
        HAS_WAITING.store(true, Ordering::Relaxed);
        Some(Box::new(Proposal { id, parent, submitted: Instant::now() }))
    }
}

impl Drop for Proposal {
    fn drop(&mut self) {
        let mut waiting = waiting();
        let steps = waiting.remove(&self.id).unwrap_or_default();
        HAS_WAITING.store(!waiting.is_empty(), Ordering::Relaxed);
        drop(waiting);
        let Some(consensus) = self.parent.child("consensus", self.submitted) else { return };
        record(&consensus.0, "wal_write", steps.write);
        record(&consensus.0, "wal_fsync", steps.sync);
        match steps.committed {
            Some(committed) => consensus.end_at(committed),
            None => consensus.fail("the call ended before this member saw the commit"),
        }
        record(&self.parent, "apply", steps.apply);
        if steps.apply.is_some() {
            self.parent.add_event("Receive raft result");
        }
    }
}

fn record(parent: &Open, name: &'static str, batch: Option<Batch>) {
    if let Some(Batch { started, ended, entries }) = batch
        && let Some(span) = parent.child(name, started)
    {
        span.set("entries", entries as i64);
        span.end_at(ended);
    }
}

/// Reports that the write-ahead log has just stored entries with this data. `sync_started` is `None` without a sync.
#[inline]
pub fn written<'a>(entries: impl Iterator<Item = &'a [u8]>, started: Instant, sync_started: Option<Instant>) {
    report(entries, |steps, now, entries| {
        steps.write = Some(Batch { started, ended: sync_started.unwrap_or(now), entries });
        steps.sync = sync_started.map(|started| Batch { started, ended: now, entries });
    });
}

/// Reports that Core is passing entries with this data to Store.
#[inline]
pub fn committed<'a>(entries: impl Iterator<Item = &'a [u8]>) {
    report(entries, |steps, now, _| steps.committed = Some(now));
}

/// Reports that Store has just applied entries with this data. Call this before their waiters are answered.
#[inline]
pub fn applied<'a>(entries: impl Iterator<Item = &'a [u8]>, started: Instant) {
    report(entries, |steps, ended, entries| steps.apply = Some(Batch { started, ended, entries }));
}

/// Calls `update` for each traced proposal among the entries, with the current time and the number of entries.
#[inline]
fn report<'a>(mut entries: impl Iterator<Item = &'a [u8]>, update: impl Fn(&mut Steps, Instant, usize)) {
    if HAS_WAITING.load(Ordering::Relaxed) {
        update_waiting(&mut entries, &update);
    }
}

#[cold]
fn update_waiting(entries: &mut dyn Iterator<Item = &[u8]>, update: &dyn Fn(&mut Steps, Instant, usize)) {
    let now = Instant::now();
    let ids: Vec<u64> = entries.map(request_id).collect();
    let mut waiting = waiting();
    for id in &ids {
        if let Some(steps) = waiting.get_mut(id) {
            update(steps, now, ids.len());
        }
    }
}

fn waiting() -> MutexGuard<'static, HashMap<u64, Steps>> {
    WAITING.lock()
}

/// The request id in the data of an entry, or 0. The request itself is skipped, not decoded.
fn request_id(data: &[u8]) -> u64 {
    /// The ids of an `InternalRaftRequest` and of a `ConfChange`.
    #[derive(Message)]
    struct Ids {
        #[prost(uint64, tag = "1")]
        id: u64,
        #[prost(message, optional, tag = "100")]
        header: Option<Header>,
    }
    #[derive(Message)]
    struct Header {
        #[prost(uint64, tag = "1")]
        id: u64,
    }
    Ids::decode(data).map_or(0, |ids| ids.header.map_or(ids.id, |header| header.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestHeader};
    use proto::raftpb::ConfChange;

    #[test]
    fn the_request_id_is_found_in_both_kinds_of_entries() {
        let header = Some(RequestHeader { id: 7, username: "root".into(), auth_revision: 3 });
        let put = Some(PutRequest { key: "k".into(), ..PutRequest::default() });
        assert_eq!(request_id(&InternalRaftRequest { header, put, ..Default::default() }.encode_to_vec()), 7);
        assert_eq!(request_id(&ConfChange { id: 8, node_id: 9, ..ConfChange::default() }.encode_to_vec()), 8);
        assert_eq!(request_id(b""), 0, "the first entry of a leader");
        assert_eq!(request_id(b"\xff"), 0);
    }
}
