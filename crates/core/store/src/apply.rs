//! Applies entries: check first, then change the state, then write.
//!
//! ```text
//!   entry ──▶ command ──▶ admit ──▶ checks ──▶ changes: batch, tree, leases ──▶ … next entry
//!                │ unknown  │ no       │ no                                        │ last
//!                ▼ fault    ▼ refusal  ▼ refusal                                   ▼ a frame, then events
//! ```
//!
//! A refused entry advances the applied index like any other. The effect of an entry depends only on the state and the
//! entry. It never depends on the quota, on the result of a range, or on whether a response is wanted.

use std::sync::Arc;

use proto::etcdserverpb as pb;
use proto::etcdserverpb::alarm_request::AlarmAction;

use crate::admit::{admit, cost_bytes};
use crate::alarm::{Alarm, AlarmKind};
use crate::auth::{self, AuthChange, Planned};
use crate::batch::Batch;
use crate::command::{self, Command};
use crate::entry::{Entry, EntryKind};
use crate::event::{Applied, ClusterChange, LeaseChange, RosterChange};
use crate::fault::Fault;
use crate::ids::{MemberId, RequestId};
use crate::legacy::LegacyChange;
use crate::read_context::{OwnedReadContext, Version};
use crate::read_error::ReadError;
use crate::refusal::Refusal;
use crate::reply::{
    AlarmReply, AuthReply, DeleteRangeReply, LeaseGrantReply, LoginReply, MemberAddReply, MembersReply, PlainReply,
    PutReply, Reply, TxnReply, UnreadKvs,
};
use crate::revlog::item::ItemKind;
use crate::revlog::log::Log;
use crate::revlog::resident::Resident;
use crate::revlog::roster_item::put_roster;
use crate::roster::{self, ChangeKind, Downgrade};
use crate::settings::Settings;
use crate::state::State;
use crate::stats::Stats;
use crate::storage::{Writer, put_alarms, put_chain, put_lease, put_lease_revoked};
use crate::store::Store;
use crate::txn::{Plan, check_put};
use crate::write::Write;

/// What the caller of [`Store::apply_for`] needs to know about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interest {
    /// Nothing.
    None,
    /// The refusal, or a reply without keys and values.
    Outcome,
    /// The whole response.
    Response,
}

impl Store {
    /// Reads the `entries` of a log before they are applied, because later ones show the result of earlier ones
    /// ([`AcceptedMembers`](crate::AcceptedMembers)). Those that are already applied are skipped.
    pub fn foresee(&mut self, entries: impl Iterator<Item = Entry>) {
        let applied = self.state.applied;
        self.settings.accepted_members.add_entries(&self.state.roster, entries.filter(|entry| entry.index > applied));
    }

    /// Applies committed entries, which must directly follow the applied index. They become one frame of the revision
    /// log, or several if they change much data. The frame is staged until the staging limit is exceeded, or until
    /// [`Store::flush`] or [`Store::sync`]. Publish the [`View`](crate::View) before sending the responses.
    ///
    /// Responses are built only for requests that `wanted` accepts; effects never depend on it.
    ///
    /// After a fault the store must not be used any more: its memory may be ahead of its disk.
    pub fn apply(&mut self, entries: &[Entry], wanted: &dyn Fn(RequestId) -> bool) -> Result<Applied, Fault> {
        let mut applied =
            self.apply_for(entries, &|id| if wanted(id) { Interest::Response } else { Interest::None })?;
        for reply in applied.outcomes.iter_mut().filter_map(|(_, outcome)| outcome.as_mut().ok()) {
            *reply = std::mem::replace(reply, Reply::Done).read()?;
        }
        Ok(applied)
    }

    /// Like [`Store::apply`], and can report the outcome of a request without building its response. A reply may be
    /// [`Reply::Unread`].
    pub fn apply_for(&mut self, entries: &[Entry], wanted: &dyn Fn(RequestId) -> Interest) -> Result<Applied, Fault> {
        let mut applied = Applied::default();
        let mut left = entries;
        while !left.is_empty() {
            left = apply_batch(self, left, wanted, &mut applied)?;
        }

        applied.index = self.state.applied;
        applied.term = self.state.term;
        Ok(applied)
    }
}

/// Applies entries until the batch is full, and writes it. Returns the remaining entries.
fn apply_batch<'a>(
    store: &mut Store,
    mut entries: &'a [Entry],
    wanted: &dyn Fn(RequestId) -> Interest,
    applied: &mut Applied,
) -> Result<&'a [Entry], Fault> {
    let Store { settings, writer, state, stats, .. } = store;
    writer.rotate(state)?;

    let size_bytes = writer.size_in_use_bytes();
    let mut batch = writer.begin(entries.iter().map(|entry| entry.data.len()).sum());
    if std::mem::take(&mut state.chain.unwritten) {
        batch.item(ItemKind::Chain, |out| put_chain(out, &state.chain));
    }

    let keys = state.chain.keys;
    let mut applier = Applier {
        settings,
        state,
        stats,
        writer,
        batch: &mut batch,
        applied: &mut *applied,
        size_bytes,
        compactions: Vec::new(),
        unread: Vec::new(),
    };

    while let Some((entry, rest)) = entries.split_first() {
        assert_eq!(entry.index, applier.state.applied + 1, "entries are applied in index order without gaps");
        assert!(entry.term >= applier.state.term, "terms never decrease");
        applier.state.term = entry.term;

        if applier.state.lineage.push(entry) {
            applier.store_roster();
        }
        applier.entry(entry, wanted)?;

        applier.state.lineage.revision = applier.state.revision;
        applier.state.applied = entry.index;

        applier.state.chain.keys = keys.wrapping_add(applier.batch.sum());
        let link = applier.state.sample_link();
        if applier.settings.reports_links {
            applier.applied.links.push((entry.index, link));
        }

        entries = rest;
        // A small entry can change many keys, so the limit is on the size of the batch.
        if applier.batch.is_full() {
            break;
        }
    }

    let compactions = applier.compactions;
    applied.events.append(&mut writer.write(batch, state, stats)?);

    if !compactions.is_empty() {
        let context = OwnedReadContext::new(state, writer.log());
        writer.background.hashes.schedule(&context, state.applied, &compactions);
        writer.background.compacted_by = state.applied;
    }
    Ok(entries)
}

/// What the caller needs to know about a request. The id zero means that no client waits for the result.
fn interest_in(id: RequestId, wanted: &dyn Fn(RequestId) -> Interest) -> Interest {
    if id == 0 { Interest::None } else { wanted(id) }
}

/// An entry is malformed, or carries something that this version cannot apply.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Undecodable(String);

/// Checks that this version can decode an entry. A committed entry that cannot be decoded stops every member, so
/// entries are checked before they enter the log.
///
/// # Errors
/// A description of the problem.
pub fn check_decodable(entry: &Entry) -> Result<(), Undecodable> {
    match entry.kind {
        EntryKind::Normal if entry.data.is_empty() => Ok(()),
        EntryKind::Normal => command::decode(&entry.data).and_then(|(_, _, command)| command.check_supported()),
        EntryKind::ConfChange => roster::Command::decode(&entry.data).map(|_| ()).map_err(|error| error.to_string()),
        EntryKind::ConfChangeV2 => {
            roster::Command::decode_v2(&entry.data).map(|_| ()).map_err(|error| error.to_string())
        }
    }
    .map_err(Undecodable)
}

/// The state needed to apply one batch.
struct Applier<'a> {
    settings: &'a Settings,
    state: &'a mut State,
    stats: &'a mut Stats,
    writer: &'a mut Writer,
    batch: &'a mut Batch,
    applied: &'a mut Applied,
    /// Live bytes of the log without the batch.
    size_bytes: u64,
    /// The new and the previous compacted revision of each compaction in the batch.
    compactions: Vec<(i64, i64)>,
    /// The versions that the reply to the current entry lacks.
    unread: Vec<Version>,
}

/// A refusal is a response to the client. A fault stops the process.
type Outcome = Result<Result<Reply, Refusal>, Fault>;

impl Applier<'_> {
    fn entry(&mut self, entry: &Entry, wanted: &dyn Fn(RequestId) -> Interest) -> Result<(), Fault> {
        let unknown = |what: String| Fault::Unknown { index: entry.index.0, what };
        let malformed = |error: roster::Malformed| unknown(error.to_string());

        let (id, interest, outcome) = match entry.kind {
            // A leader starts its term with an empty entry.
            EntryKind::Normal if entry.data.is_empty() => return Ok(()),
            EntryKind::Normal => {
                let (id, caller, command) = command::decode(&entry.data).map_err(unknown)?;
                let interest = interest_in(id, wanted);

                // As in etcd, alarms come before permissions, and the quota comes last.
                let admitted = admit(&self.state.alarms, &command)
                    .and_then(|()| auth::may(&self.state.auth, &self.state.leases, caller, command.operation()));
                let is_txn = matches!(command, Command::Txn(_));
                let outcome = match admitted {
                    Err(refusal) => Err(refusal),
                    Ok(()) => {
                        command.check_supported().map_err(unknown)?;
                        self.command(entry, command, interest == Interest::Response)?
                    }
                };
                self.state.refused_txns += u64::from(is_txn && outcome.is_err());
                (id, interest, outcome)
            }
            EntryKind::ConfChange => {
                let command = roster::Command::decode(&entry.data).map_err(malformed)?;
                (command.request, interest_in(command.request, wanted), self.configuration(entry, &command))
            }
            EntryKind::ConfChangeV2 => {
                let command = roster::Command::decode_v2(&entry.data).map_err(malformed)?;
                (command.request, interest_in(command.request, wanted), self.configuration(entry, &command))
            }
        };

        if outcome.is_err() {
            self.stats.refusals += 1;
            self.applied.refused.push(entry.index);
        }
        if interest != Interest::None {
            self.applied.outcomes.push((id, outcome));
        }
        Ok(())
    }

    fn command(&mut self, entry: &Entry, command: Command, wants_response: bool) -> Outcome {
        // This comes first. Afterwards the batch holds the changes of the command, which would count twice.
        let fits = self.fits(&command);

        let outcome = match &command {
            Command::Range(request) => self.range(request, wants_response)?,
            Command::Put(request) => self.put(request, wants_response)?,
            Command::DeleteRange(request) => self.delete_range(request, wants_response)?,
            Command::Txn(request) => self.txn(request, wants_response)?,
            Command::Compaction(request) => self.compact(request.revision),
            Command::LeaseGrant { request, has_final_ttl } => self.grant(request, *has_final_ttl),
            Command::LeaseRevoke(request) => self.revoke(request.id)?,
            Command::LeaseCheckpoint(request) => Ok(self.checkpoint(request)),
            Command::Alarm(request) => Ok(self.alarm(request)),
            Command::Auth(request) => self.auth(entry, request),
            Command::ClusterVersion(request) => Ok(self.cluster_version(entry, request.ver.clone())),
            Command::Attributes { request, is_native } => {
                if !is_native {
                    self.state.lineage.end_native();
                }
                let attributes = request.member_attributes.clone().unwrap_or_default();
                Ok(self.attributes(entry, MemberId(request.member_id), attributes.name, attributes.client_urls)?)
            }
            Command::Downgrade(request) => {
                let target_version = if request.enabled { request.ver.clone() } else { String::new() };
                self.change_roster(entry, ClusterChange::Downgrade, |roster| {
                    roster.set_downgrade(Downgrade { target_version, enabled: request.enabled });
                });
                Ok(Reply::Done)
            }
            Command::Legacy(LegacyChange::ClusterVersion(version)) => Ok(self.cluster_version(entry, version.clone())),
            Command::Legacy(LegacyChange::Attributes { id, name, client_urls }) => {
                self.state.lineage.end_native();
                Ok(self.attributes(entry, *id, name.clone(), client_urls.clone())?)
            }
            Command::Legacy(LegacyChange::Keys(request)) => {
                let keys = Arc::make_mut(&mut self.state.etcd_v2_keys);
                let was_empty = keys.count() == 0;
                keys.apply(request);
                self.applied.has_first_v2_key |= was_empty && keys.count() > 0;
                Ok(Reply::Done)
            }
            Command::Nothing => Ok(Reply::Done),
        };

        let unread = std::mem::take(&mut self.unread);
        let outcome = if unread.is_empty() { outcome } else { outcome.map(|reply| self.with_unread(reply, unread)) };

        // The entry was applied here as on every member. Exceeding the local quota changes only the response.
        Ok(if fits { outcome } else { outcome.and(Err(Refusal::NoSpace)) })
    }

    fn with_unread(&self, reply: Reply, unread: Vec<Version>) -> Reply {
        // A reply that waits for the disk must not keep old frames in memory.
        let log = Log { resident: Resident::default(), ..self.writer.log().clone() };
        let count = unread.len();
        let size_bytes = unread.iter().map(Version::size_bytes).sum();

        let read = move || {
            let records = unread.iter().map(|version| (version.location, version.modified));
            log.prefetch(records.clone());
            records.map(|(location, revision)| Ok(log.record(location, revision)?.kv())).collect()
        };
        Reply::Unread(Box::new(reply), UnreadKvs { count, size_bytes, read: Arc::new(read) })
    }

    /// Whether a command fits in the quota.
    fn fits(&self, command: &Command) -> bool {
        let Some(quota_bytes) = self.settings.quota_bytes else { return true };
        let cost = cost_bytes(command);
        cost == 0 || self.size_bytes + self.batch.size_bytes() as u64 + cost < quota_bytes
    }

    /// Begins a revision.
    fn write(&mut self) -> Write<'_> {
        Write::new(self.state, self.writer, self.batch, self.stats, &mut self.unread)
    }

    fn plain(&self) -> PlainReply {
        PlainReply { revision: self.state.revision }
    }

    fn range(&mut self, request: &pb::RangeRequest, wants_response: bool) -> Outcome {
        if !wants_response {
            return Ok(Ok(Reply::Done));
        }
        match self.write().range(request) {
            Ok(reply) => Ok(Ok(Reply::Range(reply))),
            Err(ReadError::Refusal(refusal)) => Ok(Err(refusal)),
            Err(ReadError::Fault(fault)) => Err(fault),
        }
    }

    fn put(&mut self, request: &pb::PutRequest, wants_response: bool) -> Outcome {
        let mut write = self.write();
        if let Err(refusal) = check_put(&write.context(), write.leases(), request) {
            return Ok(Err(refusal));
        }

        let prev_kv = write.put(request, wants_response)?;
        Ok(Ok(Reply::Put(PutReply { revision: write.end(), prev_kv })))
    }

    fn delete_range(&mut self, request: &pb::DeleteRangeRequest, wants_response: bool) -> Outcome {
        let mut write = self.write();
        let (deleted, prev_kvs) = write.delete_range(request, wants_response)?;
        Ok(Ok(Reply::DeleteRange(DeleteRangeReply { revision: write.end(), deleted, prev_kvs })))
    }

    fn txn(&mut self, request: &pb::TxnRequest, wants_response: bool) -> Outcome {
        self.stats.txns += 1;
        // etcd counts each compare as a range.
        self.stats.ranges += request.compare.len() as u64;
        let mut write = self.write();
        let plan = Plan::new(&write.context(), request)?;
        if let Err(refusal) = plan.check(&write.context(), write.leases()) {
            return Ok(Err(refusal));
        }
        let responses = write.execute(&plan, wants_response)?;
        let revision = write.end();
        Ok(Ok(Reply::Txn(TxnReply { revision, succeeded: plan.succeeded, responses })))
    }

    fn compact(&mut self, revision: i64) -> Result<Reply, Refusal> {
        if revision <= self.state.compacted {
            return Err(Refusal::Compacted);
        }
        if revision > self.state.revision {
            return Err(Refusal::FutureRev);
        }
        // The prelude of this batch's frame stores the compacted revision. `compact` removes the dropped records later.
        self.compactions.push((revision, self.state.compacted));
        self.state.compacted = revision;
        self.stats.compactions += 1;
        Ok(Reply::Compact(self.plain()))
    }

    fn grant(&mut self, request: &pb::LeaseGrantRequest, has_final_ttl: bool) -> Result<Reply, Refusal> {
        let id = request.id;
        let seconds_min = if has_final_ttl { 1 } else { self.settings.lease_seconds_min };
        let ttl_seconds = self.state.leases.grant(id, request.ttl, seconds_min)?;
        self.batch.item(ItemKind::Lease, |out| put_lease(out, id, ttl_seconds, 0));
        self.applied.leases.push(LeaseChange::Granted { id, ttl_seconds });
        Ok(Reply::LeaseGrant(LeaseGrantReply { revision: self.state.revision, id, ttl_seconds }))
    }

    fn revoke(&mut self, id: i64) -> Outcome {
        let lease = match self.state.leases.revoke(id) {
            Ok(lease) => lease,
            Err(refusal) => return Ok(Err(refusal)),
        };

        // etcd counts one delete per key.
        self.stats.deletes += lease.key_count() as u64;
        let mut write = self.write();
        for key in lease.keys() {
            write.delete_detached(key)?;
        }
        write.end();

        self.batch.item(ItemKind::LeaseRevoked, |out| put_lease_revoked(out, id));
        self.applied.leases.push(LeaseChange::Revoked { id });
        Ok(Ok(Reply::LeaseRevoke(self.plain())))
    }

    /// Records the remaining TTL of each lease in the request. Leases that no longer exist are skipped, as in etcd's
    /// lessor.
    fn checkpoint(&mut self, request: &pb::LeaseCheckpointRequest) -> Reply {
        for checkpoint in &request.checkpoints {
            let (id, remaining_seconds) = (checkpoint.id, checkpoint.remaining_ttl);
            let Some(lease) = self.state.leases.checkpoint(id, remaining_seconds) else { continue };
            let ttl_seconds = lease.ttl_seconds();
            self.batch.item(ItemKind::Lease, |out| put_lease(out, id, ttl_seconds, remaining_seconds));
            self.applied.leases.push(LeaseChange::Checkpointed { id, remaining_seconds });
        }
        Reply::LeaseCheckpoint(self.plain())
    }

    fn alarm(&mut self, request: &pb::AlarmRequest) -> Reply {
        let kind = AlarmKind(request.alarm);
        let alarms = match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => self.state.alarms.list(kind),
            Ok(action) => {
                let alarms = Arc::make_mut(&mut self.state.alarms);
                let (changed, returned) = match action {
                    // Activation returns the alarm even if it was active already. Deactivation returns it only if it
                    // was active.
                    AlarmAction::Activate => {
                        let returned =
                            (kind != AlarmKind::NONE).then_some(Alarm { member: MemberId(request.member_id), kind });
                        (alarms.activate(MemberId(request.member_id), kind), returned)
                    }
                    _ => {
                        let changed = alarms.deactivate(MemberId(request.member_id), kind);
                        (changed, changed)
                    }
                };
                if changed.is_some() {
                    self.applied.alarms_changed = true;
                    self.state.chain.set_alarms(&self.state.alarms);
                    let alarms = &self.state.alarms;
                    self.batch.item(ItemKind::Alarms, |out| put_alarms(out, alarms));
                }
                returned.into_iter().collect()
            }
            // etcd returns an empty response for an unknown action.
            Err(_) => Vec::new(),
        };
        Reply::Alarm(AlarmReply { revision: self.state.revision, alarms })
    }

    fn auth(&mut self, entry: &Entry, request: &auth::Request) -> Result<Reply, Refusal> {
        let Planned { edits, tokens, body } = auth::plan(&self.state.auth, request, entry.index)?;
        self.applied.auth.extend(tokens);
        if !edits.is_empty() {
            for edit in &edits {
                self.batch.item(ItemKind::Auth, |out| edit.encode(out));
            }
            Arc::make_mut(&mut self.state.auth).commit(edits);
            self.applied.auth.push(AuthChange::Changed);
        }
        let (revision, auth_revision) = (self.state.revision, self.state.auth.revision());
        Ok(match request {
            auth::Request::Authenticate(_) => Reply::Login(LoginReply { revision, index: entry.index, auth_revision }),
            _ => Reply::Auth(AuthReply { revision, body }),
        })
    }

    /// Changes the roster and writes all of it to the batch.
    fn change_roster(&mut self, entry: &Entry, change: ClusterChange, act: impl FnOnce(&mut roster::Roster)) {
        act(Arc::make_mut(&mut self.state.roster));
        self.write_roster(entry, change);
    }

    /// The item of the roster also holds the lineage.
    fn store_roster(&mut self) {
        let State { roster, lineage, .. } = &*self.state;
        self.batch.item(ItemKind::Roster, |out| put_roster(out, roster, lineage));
    }

    fn write_roster(&mut self, entry: &Entry, change: ClusterChange) {
        self.store_roster();
        self.state.chain.set_roster(&self.state.roster);
        self.applied.roster.push(RosterChange { index: entry.index, change });
    }

    fn cluster_version(&mut self, entry: &Entry, version: String) -> Reply {
        self.change_roster(entry, ClusterChange::Version, |roster| roster.set_cluster_version(version));
        Reply::Done
    }

    fn attributes(
        &mut self,
        entry: &Entry,
        id: MemberId,
        name: String,
        client_urls: Vec<String>,
    ) -> Result<Reply, Fault> {
        let refused = self.state.roster.notes.refused(id);
        if refused.is_some_and(|member| !member.is_learner) {
            // The leader has this voter, so this member would count other quorums.
            let what = format!(
                "the start of voter {id:x} after a refusal of its addition (replace this member, and give it the \
                 --max-learners that the others had)"
            );
            return Err(Fault::Unknown { index: entry.index.0, what });
        }
        // A removed member may still publish its attributes. That has no effect.
        if self.state.roster.get(id).or(refused).is_some() {
            self.change_roster(entry, ClusterChange::Attributes(id), |roster| {
                roster.set_attributes(id, name, client_urls);
            });
        } else {
            // The lineage may have changed.
            self.store_roster();
        }
        Ok(Reply::Done)
    }

    fn configuration(&mut self, entry: &Entry, command: &roster::Command) -> Result<Reply, Refusal> {
        let learners_max = self.settings.learners_max_at(&self.state.roster, entry.index, command.id);
        let result = Arc::make_mut(&mut self.state.roster).apply(command, learners_max);
        // Raft waits for every configuration change, and a refused one may leave a note in the roster.
        self.write_roster(entry, ClusterChange::Configuration(result.as_ref().ok().copied()));
        let change = result?;
        let members = self.state.roster.to_wire();
        let added = matches!(change.kind, ChangeKind::AddVoter | ChangeKind::AddLearner) && !command.promote;
        Ok(match self.state.roster.get(change.id).filter(|_| added) {
            Some(member) => Reply::MemberAdd(MemberAddReply { member: member.into(), members }),
            None => Reply::Members(MembersReply { members }),
        })
    }
}
