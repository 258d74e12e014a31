//! The mutations of a member. They exist only in the simulator's driver, never in production code.

use super::job::request_id;
use super::{Member, Tuning};
use crate::model::ROOT;
use crate::mutant::Mutant;
use disk::SimDisk;
use member::boot::dirs;
use member::core::{Input, Proposal};
use member::hub::Response;
use member::ids::{MemberId, Term};
use member::log::Log;
use prost::Message as _;
use proto::authpb::permission::Type;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestOp, TxnRequest, WatchCreateRequest};
use raft::{Append, HardState, MessageKind, SnapshotMeta};
use store::{Entry, EntryKind, Store};

impl Member {
    /// Mutants that cause divergence affect only members with an even id.
    pub(super) fn is_even(&self) -> bool {
        self.log.identity().member_id.0.is_multiple_of(2)
    }

    /// Returns the batch that a mutant writes to the log instead.
    pub(super) fn mutate_appends(&self, batch: &[Append]) -> Option<Vec<Append>> {
        let appends = batch.iter().cloned();
        match self.tuning.mutant? {
            Mutant::SkipsSync => Some(appends.map(|append| Append { must_sync: false, ..append }).collect()),
            Mutant::OmitsVotes => Some(appends.map(|append| Append { hard_state: None, ..append }).collect()),
            _ => None,
        }
    }

    /// Mutates the entries that this member is about to apply.
    pub(super) fn tamper(&self, entries: &mut [Entry]) {
        if self.tuning.mutant.is_none() || !self.is_even() {
            return;
        }
        let mut before = bytes::Bytes::new();
        for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::Normal && !entry.data.is_empty()) {
            let mut request = InternalRaftRequest::decode(entry.data.clone()).expect("simulated requests decode");
            let own = entry.data.clone();
            let is_sampled = entry.index.0.is_multiple_of(50);
            match self.tuning.mutant {
                Some(Mutant::SkipsEntry) if is_sampled => entry.data.clear(),
                Some(Mutant::RepeatsEntry) if is_sampled => entry.data = before,
                Some(Mutant::SkipsCompaction) if request.compaction.is_some() => entry.data.clear(),
                Some(Mutant::SkipsGrant) if request.lease_grant.is_some() && entry.index.0 % 5 == 0 => {
                    entry.data.clear()
                }
                Some(Mutant::DropsNegativeLeases) if request.lease_grant.as_ref().is_some_and(|grant| grant.id < 0) => {
                    entry.data.clear();
                }
                Some(Mutant::StripsReads) => {
                    if let Some(txn) = &mut request.txn {
                        strip_reads(txn);
                        entry.data = request.encode_to_vec().into();
                    }
                }
                Some(Mutant::SkipsAlarm) if request.alarm.is_some() => entry.data.clear(),
                Some(Mutant::DropsMemberZeroAlarms)
                    if request.alarm.as_ref().is_some_and(|alarm| alarm.member_id == 0) =>
                {
                    entry.data.clear();
                }
                Some(Mutant::DuplicatesAlarms) => {
                    let is_active = |id: MemberId| self.published.alarms().iter().any(|active| active.member == id);
                    if let Some(alarm) =
                        request.alarm.as_mut().filter(|alarm| alarm.action == 1 && is_active(MemberId(alarm.member_id)))
                    {
                        alarm.member_id ^= 1;
                        entry.data = request.encode_to_vec().into();
                    }
                }
                Some(Mutant::FlipsBit) if is_sampled => {
                    flip_bit(entry);
                }
                _ => {}
            }
            before = own;
        }
    }

    /// Mutates callers and permissions in the same way on every member, so that only the model can detect it.
    pub(super) fn tamper_with_auth(&self, entries: &mut [Entry]) {
        use Mutant::{AcceptsOldRevisions, GrantsReadWrite, NestedTxnsUnchecked};
        let Some(mutant @ (AcceptsOldRevisions | GrantsReadWrite | NestedTxnsUnchecked)) = self.tuning.mutant else {
            return;
        };
        let is_txn = |op: &RequestOp| matches!(op.request, Some(Request::RequestTxn(_)));
        for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::Normal) {
            let mut request = InternalRaftRequest::decode(entry.data.clone()).expect("simulated requests decode");
            let Some(header) = request.header.as_mut().filter(|header| header.auth_revision > 0) else { continue };
            let permission = request.auth_role_grant_permission.as_mut().and_then(|grant| grant.perm.as_mut());
            match (mutant, &request.txn, permission) {
                (AcceptsOldRevisions, ..) => header.auth_revision = u64::MAX,
                (NestedTxnsUnchecked, Some(txn), _) if txn.success.iter().any(is_txn) => header.username = ROOT.into(),
                (GrantsReadWrite, _, Some(permission)) => permission.set_perm_type(Type::Readwrite),
                _ => continue,
            }
            entry.data = request.encode_to_vec().into();
        }
    }

    /// Records forwarded proposals for a mutant that retries them.
    pub fn forwards(&mut self, message: &raft::Message) {
        if message.kind != MessageKind::Prop || !self.has_mutant(Mutant::ReproposesEarly) {
            return;
        }
        let (term, own) = (self.core.status().term, self.log.identity().member_id.0 & 0xffff);
        for entry in &message.entries {
            if let Some(id) = request_id(&entry.data).filter(|id| id >> 48 == own) {
                self.forwarded.insert(id, (term, entry.data.clone()));
            }
        }
    }

    /// Retries forwarded proposals under the same id as soon as another entry of their term is applied.
    pub(super) fn repropose(&mut self, applied: &[Entry]) {
        let Some(last) = applied.last() else { return };
        if self.forwarded.is_empty() {
            return;
        }
        applied.iter().filter_map(|entry| request_id(&entry.data)).for_each(|id| {
            self.forwarded.remove(&id);
        });
        let is_over = |_: &u64, (term, _): &mut (Term, _)| last.term == *term;
        for (id, (_, data)) in self.forwarded.extract_if(.., is_over) {
            self.core.step(Input::Propose(Proposal { id, data, only_in: None }));
        }
    }

    /// Makes a leader that lags hand over to any other voter.
    pub fn transfer_blindly(&mut self) {
        if self.has_mutant(Mutant::TransfersBlindly) && self.leads() && self.core.status().is_lagging {
            let other = self.core.conf_state().voters.iter().copied().find(|id| *id != self.core.status().id);
            other.into_iter().for_each(|to| self.core.step(Input::Transfer(to)));
        }
    }

    /// Mutates a request to create a watch.
    pub fn mutate_watch(&self, request: &mut WatchCreateRequest, current: i64, resumes: bool) {
        match self.tuning.mutant {
            Some(Mutant::IgnoresFilters) => request.filters.clear(),
            Some(Mutant::IgnoresFutureStart) if request.start_revision > current + 1 => request.start_revision = 0,
            Some(Mutant::WatchStartsEarly) if request.start_revision == 0 => request.start_revision = current.max(1),
            Some(Mutant::ResumesLate) if resumes => request.start_revision += 1,
            Some(Mutant::FragmentsAll) => request.fragment = true,
            _ => {}
        }
    }

    /// Delays each response with events until the next one, so that other responses overtake it.
    fn delay_events(&mut self, out: Vec<(u64, Response)>) -> Vec<(u64, Response)> {
        let mut responses = Vec::new();
        for (stream, response) in out {
            if response.events.is_empty() {
                responses.push((stream, response));
            } else if let Some(before) = self.held.insert(stream, response) {
                responses.push((stream, before));
            }
        }
        responses
    }

    /// Mutates Hub's responses.
    pub(super) fn mutate_responses(&mut self, mut out: Vec<(u64, Response)>) -> Vec<(u64, Response)> {
        if self.has_mutant(Mutant::ReportsUnsentProgress) {
            let revision = self.published.revision();
            let answers = out.iter_mut().filter(|(_, response)| response.watch_id == -1 && !response.created);
            answers.for_each(|(_, response)| response.revision = revision);
        }
        if self.has_mutant(Mutant::OmitsPrevKv) {
            let is_affected = |revision: i64| revision % 10 == 0;
            let responses = out.iter_mut().filter(|(_, response)| is_affected(response.revision));
            responses.for_each(|(_, response)| response.events.iter_mut().for_each(|event| event.previous = None));
        }
        if self.has_mutant(Mutant::ProgressOvertakes) {
            out = self.delay_events(out);
        }
        if self.has_mutant(Mutant::DuplicatesEvents) {
            let is_duplicated =
                |response: &&(u64, Response)| !response.1.events.is_empty() && response.1.revision % 7 == 0;
            out = out
                .iter()
                .flat_map(|response| std::iter::once(response).chain(Some(response).filter(is_duplicated)))
                .cloned()
                .collect();
        }
        if self.has_mutant(Mutant::OmitsCompactedResponse) {
            out.retain(|(_, response)| !response.canceled);
        }
        if self.has_mutant(Mutant::LosesFragments) {
            out.retain(|(_, response)| !response.fragment);
        }
        out
    }
}

/// Removes the ranges from a transaction.
fn strip_reads(txn: &mut TxnRequest) {
    for operations in [&mut txn.success, &mut txn.failure] {
        operations.retain(|operation| !matches!(operation.request, Some(Request::RequestRange(_))));
        for operation in operations {
            if let Some(Request::RequestTxn(nested)) = &mut operation.request {
                strip_reads(nested);
            }
        }
    }
}

/// Flips a bit in the value of an unconditional put. Returns false for any other entry.
pub(super) fn flip_bit(entry: &mut Entry) -> bool {
    if entry.kind != EntryKind::Normal || entry.data.is_empty() {
        return false;
    }
    let mut request = InternalRaftRequest::decode(entry.data.clone()).expect("simulated requests decode");
    // The put must succeed, or the member would not diverge.
    let is_unconditional = |put: &&mut PutRequest| !put.value.is_empty() && !put.ignore_lease && put.lease == 0;
    let Some(put) = request.put.as_mut().filter(is_unconditional) else { return false };
    let mut value = put.value.to_vec();
    value[0] ^= 1;
    put.value = value.into();
    entry.data = request.encode_to_vec().into();
    true
}

/// Mutates the write-ahead log that a repair has left on `disk`.
pub fn mutate_repair(disk: &SimDisk, tuning: Tuning) {
    let Some(mutant @ (Mutant::RepairForgetsVote | Mutant::RepairDropsEntries)) = tuning.mutant else { return };
    let Ok((mut log, recovered)) = Log::open(disk, dirs::LOG, tuning.log_segment_bytes) else { return };
    let mut append = Append {
        mark: Default::default(),
        entries: Vec::new(),
        hard_state: None,
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    };
    if mutant == Mutant::RepairForgetsVote {
        append.hard_state = Some(HardState { vote: MemberId::NONE, ..recovered.hard_state });
    } else if let Ok(store) = Store::open(disk, dirs::STORE, tuning.store_settings(recovered.identity)) {
        let (index, term) = store.applied();
        append.snapshot = Some(SnapshotMeta { index, term, conf_state: Default::default() });
    }
    // After a disk error the mutant has no effect.
    let _ = log.append(&[append]);
}
