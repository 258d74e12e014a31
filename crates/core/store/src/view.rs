//! A point-in-time view of the store: immutable, cheap to clone and readable without locks.
//!
//! A view holds its own key tree, segment list, open files and resident frames. Later applies, compactions, sweeps and
//! installations do not affect it, however long it is kept.

use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, TxnRequest};
use proto::raftpb::ConfState;

use crate::alarm::Alarms;
use crate::auth::{self, Auth, Caller, Operation};
use crate::chain::{Link, Report, SnapshotChain};
use crate::event::Event;
use crate::fault::Fault;
use crate::hash::HashKv;
use crate::hashes::{Hashes, hash_at};
use crate::history::{self, History};
use crate::ids::{Index, LeaseId, MemberId, Term};
use crate::keys::KeyRange;
use crate::lease::Lease;
use crate::lineage::Lineage;
use crate::read_context::ReadContext;
use crate::read_error::ReadError;
use crate::records::{Records, Survivors};
use crate::refusal::Refusal;
use crate::reply::{Header, RangePart, RangeReply, TxnReply};
use crate::revision::Revision;
use crate::revlog::item::kv_start_of;
use crate::revlog::log::Log;
use crate::roster::Roster;
use crate::selection::Selection;
use crate::settings::Settings;
use crate::snapshot::{self, Metadata};
use crate::state::State;
use crate::storage::Scrub;
use crate::{admit, legacy, range, txn};

/// A planned image of a view, with a known size. Holds the view.
pub struct ImagePlan {
    view: View,
    survivors: Arc<Survivors>,
    plan: snapshot::Plan,
}

impl fmt::Debug for ImagePlan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "ImagePlan {{ view: {:?}, size_bytes: {} }}", self.view, self.size_bytes())
    }
}

impl ImagePlan {
    /// Bytes of the image.
    pub fn size_bytes(&self) -> u64 {
        self.plan.size_bytes()
    }

    /// The raft snapshot data to send with the image: the v2 store that etcd expects, with the hash chain and the lineage
    /// in extra fields that etcd ignores.
    pub fn snapshot_data(&self) -> Result<Vec<u8>, Fault> {
        let chain = &self.view.inner.state.chain;
        let dropped = chain.keys.wrapping_sub(self.survivors.sum()?);
        let sent = SnapshotChain { base: chain.base, dropped, link: self.view.link() };
        Ok(legacy::store_with(self.view.roster(), Some((sent, self.view.lineage()))))
    }

    /// Writes the image from its first byte to its last.
    pub fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> Result<(), snapshot::WriteError> {
        self.plan.write(Records::new(self.survivors.clone()), sink)
    }
}

/// An immutable view of the store. Cloning increments one reference count.
#[derive(Clone)]
pub struct View {
    inner: Arc<Inner>,
}

struct Inner {
    state: State,
    log: Log,
    hashes: Hashes,
    cluster_id: u64,
    member_id: MemberId,
    quota_bytes: Option<u64>,
    size_bytes: u64,
    size_in_use_bytes: u64,
}

impl fmt::Debug for View {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let State { applied, term, revision, compacted, .. } = self.inner.state;
        write!(formatter, "View {{ applied: {applied}, term: {term}, revision: {revision}, compacted: {compacted} }}")
    }
}

impl View {
    pub(crate) fn new(
        state: State,
        log: Log,
        hashes: Hashes,
        settings: &Settings,
        size_bytes: u64,
        size_in_use_bytes: u64,
    ) -> View {
        let Settings { cluster_id, member_id, quota_bytes, .. } = *settings;
        let inner = Inner { state, log, hashes, cluster_id, member_id, quota_bytes, size_bytes, size_in_use_bytes };
        View { inner: Arc::new(inner) }
    }

    pub(crate) fn log(&self) -> &Log {
        &self.inner.log
    }

    pub(crate) fn context(&self) -> ReadContext<'_> {
        ReadContext::new(&self.inner.state, &self.inner.log)
    }

    /// The last entry applied.
    pub fn applied(&self) -> Index {
        self.inner.state.applied
    }

    /// The term of that entry.
    pub fn term(&self) -> Term {
        self.inner.state.term
    }

    /// The main revision: 1 for an empty store.
    pub fn revision(&self) -> i64 {
        self.inner.state.revision
    }

    /// The compacted revision, or -1 if there is none. Reads below it are refused, reads at it are not.
    pub fn compacted(&self) -> i64 {
        self.inner.state.compacted
    }

    /// The response header for this view.
    pub fn header(&self) -> Header {
        Header {
            cluster_id: self.inner.cluster_id,
            member_id: self.inner.member_id,
            revision: self.revision(),
            raft_term: self.term(),
        }
    }

    /// How this store has reached its position.
    pub fn lineage(&self) -> &Lineage {
        &self.inner.state.lineage
    }

    /// The samples of the hash chain that are sent to peers.
    pub fn chain(&self) -> Report {
        self.inner.state.chain.report()
    }

    /// Whether the hash chain continues from an import, a snapshot or the chain of a peer. Equal chains then do not
    /// prove that the older keys are equal.
    pub fn has_inherited_chain(&self) -> bool {
        let chain = &self.inner.state.chain;
        chain.base != crate::chain::GENESIS || chain.offset != 0
    }

    /// A hash of all that clients and operators have written. A restart changes none of it, although it publishes the
    /// member's attributes, and may compact the history or record the remaining time of leases.
    pub fn data_hash(&self) -> u64 {
        let state = &self.inner.state;
        let leases = state.leases.iter().map(|(id, lease)| crate::chain::lease(id, lease.ttl_seconds(), 0));
        let leases = leases.fold(0, u64::wrapping_add);
        let alarms = crate::chain::alarms(&state.alarms);

        let numbers = [state.chain.keys, state.revision as u64, leases, state.auth.chain_hash(), alarms];
        let mut bytes = numbers.map(u64::to_le_bytes).concat();
        for member in state.roster.members() {
            bytes.extend(format!("{:x} {}\n", member.id, member.peer_urls.join(",")).into_bytes());
        }
        twox_hash::XxHash3_64::oneshot(&bytes)
    }

    /// How many txns have been refused since the store was opened. Some releases of etcd apply some of them.
    pub fn refused_txns(&self) -> u64 {
        self.inner.state.refused_txns
    }

    /// The hash chain after the last entry.
    pub fn link(&self) -> Link {
        self.inner.state.link()
    }

    /// Executes a range request with all its options. The request must have passed [`crate::check::range`].
    pub fn range(&self, request: &RangeRequest) -> Result<RangeReply, ReadError> {
        range::range(&self.context(), request)
    }

    /// Returns a part of a validated range. `from` is the request's key at first, and then the `rest` of the previous
    /// part. A part ends when it reaches `bytes_max` or `keys_max`. Sort order, filters and limit are ignored.
    pub fn range_part(
        &self,
        request: &RangeRequest,
        from: &[u8],
        keys_max: usize,
        bytes_max: usize,
    ) -> Result<RangePart, ReadError> {
        range::part(&self.context(), request, from, keys_max, bytes_max)
    }

    /// Executes a validated range request and encodes the response. `None` if it would exceed about `bytes_max`.
    pub fn range_within(
        &self,
        request: &RangeRequest,
        header: &Header,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, ReadError> {
        range::encoded_within(&self.context(), request, header, bytes_max)
    }

    /// Executes a validated read-only txn ([`crate::check::is_read_only`]).
    pub fn txn(&self, request: &TxnRequest) -> Result<TxnReply, ReadError> {
        txn::read_only(&self.context(), request)
    }

    /// The encoded KeyValue of a key as it was at a main revision. `None` if it did not exist then, or if that was
    /// compacted.
    pub fn kv_at(&self, key: &[u8], revision: i64) -> Result<Option<Bytes>, Fault> {
        if revision < self.compacted() {
            return Ok(None);
        }
        self.context().kv_at(key, revision)
    }

    /// The encoded KeyValue that an event of main revision `revision` replaced, unless it is compacted. It has its own
    /// memory, so that a queued event keeps no larger buffer alive.
    pub fn kv_before(&self, revision: i64, event: &Event) -> Result<Option<Bytes>, Fault> {
        match event.previous {
            Some(previous) if previous.main < revision && revision > self.compacted() => {
                self.log().owned_kv(self.log().require(previous)?.location(), previous).map(Some)
            }
            _ if event.created => Ok(None),
            // The key was changed twice in one revision, or its history was removed by etcd.
            _ => Ok(self.kv_at(&event.key, revision - 1)?.map(|kv| Bytes::copy_from_slice(&kv))),
        }
    }

    /// How many keys exist in a range.
    pub fn count(&self, keys: KeyRange<'_>) -> usize {
        self.inner.state.keys.count_live(keys)
    }

    /// Calls `visit` for each key of a range, in order, with the size of its KeyValue and its version. It reads no
    /// record, so the size of a key that has a history is a few bytes too high.
    pub fn each_size(&self, keys: KeyRange<'_>, mut visit: impl FnMut(&[u8], u64, i64)) {
        let mut scan = self.inner.state.keys.scan(keys).live();
        while let Some((key, head)) = scan.next() {
            let bytes = u64::from(head.location.size_bytes).saturating_sub(kv_start_of(head.modified, None) as u64);
            visit(key, bytes, head.version);
        }
    }

    /// Calls `visit` for each key of a range that has overwritten or deleted versions, in order, with the size of their
    /// KeyValues and their number. It reads no record. After `changes_max` changes, only the latest few of each key are
    /// counted. Returns whether all were.
    pub fn each_history_size(
        &self,
        keys: KeyRange<'_>,
        changes_max: usize,
        visit: impl FnMut(&[u8], u64, i64),
    ) -> bool {
        history::each_size(&self.context(), keys, changes_max, visit)
    }

    /// The create revision of a key; `None` if the key does not exist.
    pub fn created(&self, key: &[u8]) -> Option<i64> {
        let head = self.inner.state.keys.get(key)?;
        (!head.is_tombstone()).then_some(head.created)
    }

    /// The key in a range with the highest create revision below `before`, and that revision. Takes constant memory,
    /// and time linear in the number of keys in the range.
    pub fn created_before(&self, keys: KeyRange<'_>, before: i64) -> Option<(Bytes, i64)> {
        range::created_before(&self.inner.state.keys, keys, before)
    }

    /// The events of the main revisions in `from..=upto`, ascending. Complete only if `from` is not below the compacted
    /// revision: the caller has checked that.
    pub fn history(&self, from: i64, upto: i64) -> History {
        History::new(self.log(), from, upto.min(self.revision()))
    }

    /// The events of some keys from main revision `from` on, which is not below the compacted revision. It reads only
    /// their records, and has at most `changes_max` events, so it may end early ([`History::upto`]). `None` if the keys
    /// change too often for that.
    pub fn history_of(&self, keys: KeyRange<'_>, from: i64, changes_max: usize) -> Option<History> {
        let selection =
            self.select_changes(keys, from, changes_max, changes_max).filter(Selection::is_worth_reading)?;
        Some(self.selected_history(&selection, from, changes_max))
    }

    /// Finds changes of some keys from main revision `from` on, which is not below the compacted revision. Reads nothing.
    ///
    /// If no more than a `few` keys have changed, it finds no more than a `few` changes. Up to `keys_max` keys are
    /// searched if their changes are a small part of the log. `None` if the keys change too often.
    pub fn select_changes(&self, keys: KeyRange<'_>, from: i64, few: usize, keys_max: usize) -> Option<Selection> {
        Selection::of(&self.context(), keys, from, few, keys_max)
    }

    /// The events of about `count` selected changes from main revision `from` on, which is not below the compacted
    /// revision. The selection is from this View or an earlier one.
    pub fn selected_history(&self, selection: &Selection, from: i64, count: usize) -> History {
        let (changes, upto) = selection.part(from, count);
        History::of(self.log(), changes, upto)
    }

    /// The lowest revision whose compaction frees `bytes`, or as many as the history has, and how many it frees at least.
    /// `None` if there is nothing to free. Reads nothing, but takes time linear in the changes that it passes.
    pub fn compaction_that_frees(&self, bytes: u64) -> Option<(i64, u64)> {
        history::compaction_that_frees(&self.context(), bytes)
    }

    /// Like [`View::history`], but returns one event at a time, with its main revision, and can start within a revision.
    pub fn events_from(&self, from: Revision) -> impl Iterator<Item = Result<(i64, Event), Fault>> + use<> {
        history::events_from(self.log(), from)
    }

    /// The rows that etcd's key bucket would hold, in revision order, without compacted ones.
    pub fn records(&self) -> Records {
        Records::new(Arc::new(Survivors::new(&self.context())))
    }

    /// HashKV at a main revision (0 for the current one). It is equal on all members with the same compacted revision.
    /// As in etcd, a negative revision is accepted and gives the hash of no rows.
    ///
    /// For the revision of one of the last ten compactions since startup, it returns the hash of that compaction.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, ReadError> {
        if let Some(cached) = self.inner.hashes.at(revision)? {
            return Ok(cached);
        }
        let hash_revision = if revision == 0 { self.revision() } else { revision };
        if hash_revision > self.revision() {
            return Err(Refusal::FutureRev.into());
        }
        if hash_revision > 0 && hash_revision < self.compacted() {
            return Err(Refusal::Compacted.into());
        }
        let hash = hash_at(&self.context(), hash_revision)?;
        Ok(HashKv { hash, compact_revision: self.compacted(), hash_revision })
    }

    /// `Maintenance.Hash`: the hash of an image of this view, without the applied index and term.
    pub fn hash(&self) -> Result<u32, Fault> {
        snapshot::hash(&self.metadata(), self.records())
    }

    /// Calls `each` for every bucket and pair that an image of this view would contain, in order.
    pub fn pairs(&self, each: &mut dyn FnMut(snapshot::Pair<'_>)) -> Result<(), Fault> {
        snapshot::pairs(&self.metadata(), self.records(), each)
    }

    /// Prepares an image of this view: etcd's database file. Takes time linear in the number of rows, and reads none.
    pub fn image(&self) -> Result<ImagePlan, Fault> {
        let survivors = Arc::new(Survivors::new(&self.context()));
        let plan = snapshot::Plan::new(self.metadata(), survivors.sizes())?;
        Ok(ImagePlan { view: self.clone(), survivors, plan })
    }

    fn metadata(&self) -> Metadata {
        let State { applied, term, revision, compacted, .. } = self.inner.state;
        let State { leases, roster, alarms, auth, .. } = self.inner.state.clone();
        Metadata { applied, term, revision, compacted, leases, roster, alarms, auth }
    }

    /// A check of the first sealed segment after the one that `last` has checked, if there is one. `last` is `None` for
    /// the first segment.
    pub fn scrub(&self, last: Option<&Scrub>) -> Option<Scrub> {
        Scrub::after(self.log(), last)
    }

    /// A lease.
    pub fn lease(&self, id: LeaseId) -> Option<&Lease> {
        self.inner.state.leases.get(id)
    }

    /// All leases, by ascending id.
    pub fn leases(&self) -> impl Iterator<Item = (LeaseId, &Lease)> {
        self.inner.state.leases.iter()
    }

    /// The number of leases.
    pub fn lease_count(&self) -> usize {
        self.inner.state.leases.len()
    }

    /// The keys attached to a lease, sorted; none for an unknown lease.
    pub fn lease_keys(&self, id: LeaseId) -> Vec<Bytes> {
        self.lease(id).map(|lease| lease.keys().cloned().collect()).unwrap_or_default()
    }

    /// The cluster's members.
    pub fn roster(&self) -> &Roster {
        &self.inner.state.roster
    }

    /// The number of v2 keys that etcd members have written, as far as this store has seen since it was opened. The
    /// store does not keep them.
    pub fn etcd_v2_keys(&self) -> usize {
        self.inner.state.etcd_v2_keys.count()
    }

    /// The users and roles.
    pub fn auth(&self) -> &Auth {
        &self.inner.state.auth
    }

    /// Decides whether a caller may perform an operation, as applying an entry would in this state.
    ///
    /// # Errors
    /// `UserEmpty` for nobody, `AuthOldRevision` if keys are accessed with an old auth revision, `UserNotFound` if an
    /// unknown user needs the role `root`, and otherwise `PermissionDenied`. None while authentication is disabled.
    pub fn may(&self, caller: &Caller, operation: Operation<'_>) -> Result<(), Refusal> {
        auth::may(self.auth(), &self.inner.state.leases, caller.borrowed(), operation)
    }

    /// The active alarms.
    pub fn alarms(&self) -> &Alarms {
        &self.inner.state.alarms
    }

    /// Whether a txn must be kept out of the log for now. During a NOSPACE alarm, older members of a mixed cluster
    /// apply a txn whose puts are all nested, and newer ones refuse it.
    pub fn would_diverge(&self, request: &TxnRequest) -> bool {
        admit::would_diverge(&self.inner.state.alarms, request)
    }

    /// Raft's configuration after the last entry applied.
    pub fn conf_state(&self) -> ConfState {
        self.inner.state.roster.conf_state().clone()
    }

    /// The voters of that configuration, ascending.
    pub fn voters(&self) -> Vec<MemberId> {
        self.inner.state.roster.conf_state().voters.iter().copied().map(MemberId).collect()
    }

    /// Bytes of the revision log on disk.
    pub fn size_bytes(&self) -> u64 {
        self.inner.size_bytes
    }

    /// The estimated memory of the index of the keys and their history, and of the keys that leases refer to.
    pub fn index_bytes(&self) -> usize {
        let Log { sealed, active, .. } = &self.inner.log;
        let sealed_bytes: usize = sealed.iter().map(|segment| segment.index.memory_bytes()).sum();
        let State { keys, leases, .. } = &self.inner.state;
        keys.memory_bytes() + leases.key_bytes() + sealed_bytes + active.index.memory_bytes()
    }

    /// Live bytes of the revision log. Compacted records are included until a sweep has counted them.
    pub fn size_in_use_bytes(&self) -> u64 {
        self.inner.size_in_use_bytes
    }

    /// The quota, if there is one.
    pub fn quota_bytes(&self) -> Option<u64> {
        self.inner.quota_bytes
    }
}
