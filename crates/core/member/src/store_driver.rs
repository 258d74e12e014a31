//! The store driver: defines the effects of applying entries and their order. It also decides when the revision log is
//! synced, so that the write-ahead log can release entries.
//!
//! ```text
//! entries ─▶ apply ─▶ Auth ─▶ Publish ─▶ Leases ─▶ Answer ─▶ Applied ─▶ Notify ─▶ Durable ─▶ Sync
//! ```
//!
//! - *Auth* comes first, so that the tokens are never older than the published View.
//! - *Publish* precedes the responses, so that a client that has its response sees its write in reads and watches.
//! - *Leases* precedes the responses, so that a granted lease can be renewed immediately.
//! - *Applied* follows the responses, so that Core never reports an applied proposal as superseded. Core also needs it
//!   for configuration changes, reads and its backlog limit.
//!
//! The threads of crate `node` and the loop of crate `sim` execute the effects in this order.

use crate::core::Applied;
use crate::ids::{Index, MemberId, RequestId};
use crate::{Fault, boot, limits};
use disk::DiskFile;
use std::collections::VecDeque;
use std::sync::Arc;
use store::auth::AuthChange;
use store::{AppliedEvents, Entry, LeaseChange, Refusal, Reply, Store, SweepStep, View};

/// A file of the revision log, with the index and the file length that syncing it makes durable.
pub type Sync = (Arc<dyn DiskFile>, Index, u64);

/// An action for the caller to execute.
pub enum Effect {
    /// Update the tokens of this member.
    Auth(Vec<AuthChange>),
    /// Call [`publish`] with the View and its events.
    Publish(View, AppliedEvents),
    /// Like `Publish`, for the View of an installed snapshot, which has no events. Drop all simple tokens first,
    /// because the snapshot may hide a change of a password.
    Replace(View),
    /// Pass these changes to the lease driver.
    Leases(Vec<LeaseChange>),
    /// Reset the lease driver to the leases of this View.
    ReplaceLeases(View),
    /// Respond to this member's requests. Another thread completes a [`Reply::Unread`].
    Answer(Vec<(RequestId, Result<Reply, Refusal>)>),
    /// Report the applied index to Core.
    Applied(Applied),
    /// Notify waiters that members or alarms have changed, or that all entries committed at startup are applied.
    Notify,
    /// Report to Core that the revision log is durable up to this index, so the write-ahead log may release these
    /// entries.
    Durable(Index),
    /// Sync this file in the background, then call [`StoreDriver::synced`].
    Sync(Sync),
}

/// The two steps of publishing a View. They are one effect, because a threaded runtime holds a lock across both.
pub trait Publisher {
    /// Why Hub could not be notified.
    type Error;

    /// Passes the View to Hub. `events` is `None` for an installed snapshot.
    ///
    /// # Errors
    /// If Hub cannot process the View.
    fn notify_hub(&mut self, view: &View, events: Option<AppliedEvents>) -> Result<(), Self::Error>;

    /// Makes the View visible to readers.
    fn show_to_readers(&mut self, view: View);
}

/// Passes a View to Hub, and only then to readers. A watch from "now" that follows a read then never starts before the
/// revision of that read.
///
/// # Errors
/// As [`Publisher::notify_hub`].
pub fn publish<P: Publisher>(publisher: &mut P, view: View, events: Option<AppliedEvents>) -> Result<(), P::Error> {
    publisher.notify_hub(&view, events)?;
    publisher.show_to_readers(view);
    Ok(())
}

/// When the revision log is synced.
#[derive(Clone, Copy, Debug)]
pub struct SyncRule {
    /// Sync after this many applied entries.
    pub entries: u64,
    /// Sync after this many bytes of applied entries, regardless of their number.
    pub bytes: u64,
}

impl SyncRule {
    /// Syncs after `entries` entries (`--snapshot-count`) or the default byte limit.
    pub fn after(entries: u64) -> SyncRule {
        SyncRule { entries: entries.max(1), bytes: limits::UNSYNCED_BYTES_MAX }
    }
}

/// Applies entries to Store and queues the resulting effects.
pub struct StoreDriver {
    store: Store,
    rule: SyncRule,
    /// The upper 16 bits of the ids of this member's requests.
    own_ids: u64,
    /// The commit index at startup.
    committed_at_start: Index,
    /// The index up to which a sync is complete or in progress.
    sync_requested: Index,
    /// The last durable index that was reported to Core.
    reported: Index,
    /// Bytes of entries since `sync_requested`.
    bytes: u64,
    effects: VecDeque<Effect>,
}

impl StoreDriver {
    /// Drives the store of this member.
    pub fn new(store: Store, member_id: MemberId, committed_at_start: Index, rule: SyncRule) -> StoreDriver {
        let (sync_requested, _) = store.applied();
        let own_ids = member_id.0 & 0xffff;
        StoreDriver {
            store,
            rule,
            own_ids,
            committed_at_start,
            sync_requested,
            reported: sync_requested,
            bytes: 0,
            effects: VecDeque::new(),
        }
    }

    /// The store.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The store, for maintenance such as flushing.
    pub fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    /// Returns the next effect. A due sync starts after all other effects, because it writes the staged frames and may
    /// block on the disk.
    ///
    /// # Errors
    /// If a sync cannot begin: the store must not be used any more.
    pub fn next_effect(&mut self) -> Result<Option<Effect>, Fault> {
        if let Some(effect) = self.effects.pop_front() {
            return Ok(Some(effect));
        }

        if !self.syncs_after(0, 0) {
            return Ok(None);
        }

        let sync = self.store.begin_sync()?;
        self.sync_requested = sync.1;
        self.bytes = 0;
        Ok(Some(Effect::Sync(sync)))
    }

    /// Whether entries that were committed at startup are still unapplied.
    pub fn is_replaying(&self) -> bool {
        self.store.applied().0 < self.committed_at_start
    }

    /// Whether applying these entries does not block and takes no longer than a few puts. Entries that make a sync due
    /// do not qualify, because a sync starts with a write.
    pub fn is_cheap(&self, entries: &[Entry]) -> bool {
        self.store.is_cheap(entries) && !self.syncs_after(entries.len() as u64, bytes_of(entries))
    }

    /// Applies entries. Calls `observe` with the result before any effect is queued. Each request of this member gets
    /// an outcome, which has keys and values only if it `is_awaited`. Its effect is the same either way.
    ///
    /// # Errors
    /// As [`Store::apply`]: the store must not be used any more.
    pub fn apply(
        &mut self,
        entries: &[Entry],
        is_awaited: impl Fn(RequestId) -> bool,
        observe: impl FnOnce(&store::Applied, &Store),
    ) -> Result<(), Fault> {
        self.bytes = self.bytes.saturating_add(bytes_of(entries));
        if entries.iter().filter_map(store::roster::Command::of).any(|change| change.depends_on_flag()) {
            // A sync keeps the result, which a start with another `--max-learners` might not reproduce.
            self.bytes = self.bytes.max(self.rule.bytes);
        }

        let lagged = self.is_replaying();
        let own = self.own_ids;
        let applied = self.store.apply_for(entries, &|id| interest_in(id, own, &is_awaited))?;
        observe(&applied, &self.store);

        let caught_up = lagged && applied.index >= self.committed_at_start;
        let notifies = !applied.roster.is_empty() || applied.alarms_changed || applied.has_first_v2_key || caught_up;
        let changes = applied.roster.iter().filter_map(boot::raft_change).collect();

        if !applied.auth.is_empty() {
            self.effects.push_back(Effect::Auth(applied.auth));
        }

        // Publish even without events: a compaction has none, but cancels watches of compacted revisions.
        let view = self.store.view();
        let data_bytes = view.size_in_use_bytes();
        self.effects.push_back(Effect::Publish(view, applied.events));

        if !applied.leases.is_empty() {
            self.effects.push_back(Effect::Leases(applied.leases));
        }

        // If Core learned the position before the responses are sent, it could propose an applied request again.
        self.effects.push_back(Effect::Answer(applied.outcomes));
        self.effects.push_back(Effect::Applied(Applied { index: applied.index, changes, data_bytes }));
        if notifies {
            self.effects.push_back(Effect::Notify);
        }
        self.report_durable();
        Ok(())
    }

    /// The store was replaced by a snapshot that ends at `index`, which is durable.
    pub fn replaced(&mut self, index: Index) {
        let view = self.store.view();
        let data_bytes = view.size_in_use_bytes();
        self.effects.push_back(Effect::Replace(view.clone()));
        self.effects.push_back(Effect::ReplaceLeases(view));
        self.effects.push_back(Effect::Applied(Applied { index, changes: Vec::new(), data_bytes }));
        self.effects.push_back(Effect::Notify);
        self.report_durable();
    }

    /// Finishes a step of reclaiming compacted space, from [`Store::begin_sweep`]. If the sizes have changed, returns a
    /// View that replaces `published`, so that deleted files are released even if no write follows. No key has changed,
    /// so Hub is not notified.
    ///
    /// # Errors
    /// As [`Store::finish_sweep`]: the store must not be used any more.
    pub fn finish_sweep(&mut self, step: SweepStep, published: &View) -> Result<Option<View>, Fault> {
        self.store.finish_sweep(step)?;
        let stats = self.store.stats();
        let resized =
            (published.size_bytes(), published.size_in_use_bytes()) != (stats.size_bytes, stats.size_in_use_bytes);
        // Newer entries must reach readers through `publish`.
        let is_current = published.applied() == self.store.applied().0;
        Ok((resized && is_current).then(|| self.store.view()))
    }

    /// Records that a requested sync is complete.
    pub fn synced(&mut self, (file, index, length): &Sync) {
        self.store.record_synced(file, *index, *length);
        self.report_durable();
    }

    /// Whether a sync is due after applying `entries` more entries with `bytes` bytes.
    fn syncs_after(&self, entries: u64, bytes: u64) -> bool {
        let (applied, _) = self.store.applied();
        applied + entries >= self.sync_requested + self.rule.entries
            || self.bytes.saturating_add(bytes) >= self.rule.bytes
    }

    fn report_durable(&mut self) {
        let durable = self.store.durable();
        if durable > self.reported {
            self.reported = durable;
            self.effects.push_back(Effect::Durable(durable));
        }
    }
}

/// What this member needs to know about a request. Only the member that has received a request answers it.
fn interest_in(id: RequestId, own_ids: u64, is_awaited: impl Fn(RequestId) -> bool) -> store::Interest {
    if id >> 48 != own_ids {
        store::Interest::None
    } else if is_awaited(id) {
        store::Interest::Response
    } else {
        store::Interest::Outcome
    }
}

fn bytes_of(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry.data.len() as u64).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Term;
    use disk::{SimDisk, SimFaults};
    use prost::Message;
    use proto::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest, PutRequest, RequestHeader};
    use store::{EntryKind, Settings};

    const RULE: SyncRule = SyncRule { entries: 10, bytes: 5_000 };
    const ME: u64 = 0xab_0001;

    fn driver() -> StoreDriver {
        let disk = SimDisk::new(1, SimFaults::default());
        let store = Store::create(&disk, boot::dirs::STORE, Settings::default()).unwrap();
        StoreDriver::new(store, MemberId(ME), Index(0), RULE)
    }

    /// Returns an entry with the next index.
    fn entry(driver: &StoreDriver, request: InternalRaftRequest) -> Entry {
        let (applied, _) = driver.store().applied();
        let header = Some(RequestHeader { id: ME << 48 | applied.0, ..Default::default() });
        let data = InternalRaftRequest { header, ..request }.encode_to_vec().into();
        Entry { index: applied + 1, term: Term(1), kind: EntryKind::Normal, data }
    }

    fn put(driver: &StoreDriver, bytes: usize) -> Entry {
        let put = PutRequest { key: "k".into(), value: vec![7; bytes].into(), ..Default::default() };
        entry(driver, InternalRaftRequest { put: Some(put), ..Default::default() })
    }

    fn effects(driver: &mut StoreDriver) -> Vec<Effect> {
        std::iter::from_fn(|| driver.next_effect().unwrap()).collect()
    }

    fn names(effects: &[Effect]) -> Vec<&'static str> {
        let name = |effect: &Effect| match effect {
            Effect::Auth(_) => "auth",
            Effect::Publish(..) => "publish",
            Effect::Replace(_) => "replace",
            Effect::Leases(_) => "leases",
            Effect::ReplaceLeases(_) => "replace leases",
            Effect::Answer(_) => "answer",
            Effect::Applied(_) => "applied",
            Effect::Notify => "notify",
            Effect::Durable(_) => "forget",
            Effect::Sync(_) => "sync",
        };
        effects.iter().map(name).collect()
    }

    #[test]
    fn the_view_is_published_before_responses_and_core_is_notified_last() {
        let mut driver = driver();
        let grant = LeaseGrantRequest { id: 7, ttl: 60 };
        let grant = entry(&driver, InternalRaftRequest { lease_grant: Some(grant), ..Default::default() });
        driver.apply(&[grant], |_| true, |applied, _| assert_eq!(applied.outcomes.len(), 1)).unwrap();
        assert_eq!(names(&effects(&mut driver)), ["publish", "leases", "answer", "applied"]);
        driver.replaced(Index(1));
        assert_eq!(names(&effects(&mut driver)), ["replace", "replace leases", "applied", "notify"]);
    }

    #[test]
    fn tokens_are_updated_before_the_view_is_published() {
        let mut driver = driver();
        let role = proto::etcdserverpb::AuthRoleAddRequest { name: "reader".into() };
        let add = entry(&driver, InternalRaftRequest { auth_role_add: Some(role), ..Default::default() });
        driver.apply(&[add], |_| true, |_, _| {}).unwrap();
        assert_eq!(names(&effects(&mut driver)), ["auth", "publish", "answer", "applied"]);
    }

    #[test]
    fn a_sync_is_due_by_entries_and_by_bytes_and_never_cheap() {
        let mut driver = driver();
        for _ in 0..9 {
            let next = [put(&driver, 100)];
            assert!(driver.is_cheap(&next));
            driver.apply(&next, |_| true, |_, _| {}).unwrap();
        }
        assert!(!names(&effects(&mut driver)).contains(&"sync"));
        let tenth = [put(&driver, 100)];
        assert!(!driver.is_cheap(&tenth), "it makes a sync due");
        driver.apply(&tenth, |_| true, |_, _| {}).unwrap();
        let Some(Effect::Sync(sync)) = effects(&mut driver).pop() else { panic!("a sync") };
        assert_eq!(sync.1, Index(10));
        sync.0.sync().unwrap();
        driver.synced(&sync);
        assert!(
            matches!(effects(&mut driver)[..], [Effect::Durable(Index(10))]),
            "the write-ahead log may release the entries"
        );

        let long = [put(&driver, 5_000)];
        assert!(!driver.is_cheap(&long), "the byte limit also makes a sync due");
        driver.apply(&long, |_| true, |_, _| {}).unwrap();
        assert_eq!(names(&effects(&mut driver)).last(), Some(&"sync"));
    }
}
