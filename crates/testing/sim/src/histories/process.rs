//! A running member. All its work is done at once, in the order of Core's outputs.

use super::machine::is_at;
use super::record::{Record, Rule, require};
use super::trail::Trail;
use crate::member::Content;
use disk::{Disk as _, SimDisk};
use member::Fault;
use member::boot::{self, Opened};
use member::core::{Applied, Apply, Core, Input, Outputs};
use member::first_start::Check;
use member::history::{AtStart, HistorySummary, Lineage, saved, unconfirmed};
use member::ids::{IdGenerator, MemberId};
use member::log::{Identity, Log};
use raft::{Contradiction, Message, Refused, Role, SnapshotMeta};
use std::collections::BTreeMap;
use store::roster::Member;
use store::{Roster, Store, View};

/// The revision log is synced after this many entries, so that a restart applies some again.
const SYNC_ENTRIES: u64 = 3;

pub struct Process {
    machine: usize,
    pub identity: Identity,
    pub disk: SimDisk,
    pub core: Core,
    log: Log,
    store: Store,
    pub view: View,
    history: AtStart,
    /// The last contents of `member/lineage`.
    saved: Option<Lineage>,
    /// The last summary, and what its peers read from its text.
    summary: Option<(HistorySummary, HistorySummary)>,
    pub ids: IdGenerator,
    pub incarnation: u64,
    /// The incarnation of each member when it sent its last message.
    pub senders: BTreeMap<MemberId, u64>,
    /// Whether it has reported that it lacks entries which it, or a copy of it, has acknowledged. It must not vote then.
    pub lacks_entries: bool,
    /// The list that a joining member has fetched.
    pub join_members: Vec<Member>,
    pub first_start: Option<Check>,
    pub is_unconfirmed: bool,
    /// Whether it has the marker of `etcdutl cluster restore`.
    pub is_restored: bool,
    /// Whether a read has refuted a report of its removal.
    pub has_refuted: bool,
    /// The trail of the snapshot that it has just received.
    pub incoming: Option<Trail>,
    /// The request or read that the world waits for.
    pub awaited: Awaited,
    /// How many times the log has taken entries or a snapshot.
    pub appends: u64,
}

/// A request or a read.
#[derive(Clone, Copy, Default)]
pub struct Awaited {
    pub id: u64,
    pub has_succeeded: bool,
}

impl Process {
    pub fn new(machine: usize, disk: SimDisk, opened: Opened, incarnation: u64) -> Process {
        let Opened { core, log, store, identity, history, .. } = opened;
        Process {
            machine,
            identity,
            disk,
            core,
            log,
            view: store.view(),
            store,
            history,
            saved: None,
            summary: None,
            ids: IdGenerator::new(identity.member_id, incarnation),
            incarnation,
            senders: BTreeMap::new(),
            lacks_entries: false,
            join_members: Vec::new(),
            first_start: None,
            is_unconfirmed: false,
            is_restored: false,
            has_refuted: false,
            incoming: None,
            awaited: Awaited::default(),
            appends: 0,
        }
    }

    pub fn id(&self) -> MemberId {
        self.identity.member_id
    }

    pub fn roster(&self) -> &Roster {
        self.view.roster()
    }

    pub fn list(&self) -> Vec<Member> {
        self.roster().members().cloned().collect()
    }

    pub fn has_leader(&self) -> bool {
        self.core.status().leader != MemberId::NONE
    }

    pub fn leads(&self) -> bool {
        self.core.status().role == Role::Leader
    }

    /// Whether it has opened its client port.
    pub fn has_published(&self) -> bool {
        self.first_start.is_none() && self.roster().get(self.id()).is_some_and(Member::has_run)
    }

    /// The other members to which it has links.
    pub fn peers(&self) -> impl Iterator<Item = &Member> {
        let is_joining = self.roster().get(self.id()).is_none();
        let fetched = self.join_members.iter().filter(move |it| is_joining && self.roster().get(it.id).is_none());
        self.roster().members().chain(fetched).filter(|member| member.id != self.id())
    }

    pub fn calls(&self, machine: usize) -> bool {
        self.peers().any(|member| is_at(member, machine))
    }

    pub fn accepts(&self, from: MemberId) -> bool {
        // Unknown peers count as one that has not answered.
        let peers =
            || self.peers().map(|member| member.id).chain(self.peers().next().is_none().then_some(MemberId::NONE));
        self.first_start.as_ref().is_none_or(|check| check.accepts(from, peers()))
    }

    pub fn lineage(&self) -> &Lineage {
        self.history.lineage(&self.view)
    }

    pub fn summary(&self) -> HistorySummary {
        let mut summary = self.history.summary(&self.view, &self.core.status());
        summary.is_confirmed |= self.first_start.is_none() && !self.is_unconfirmed;
        summary
    }

    /// Its summary, and the one that its peers receive.
    pub fn summaries(&mut self) -> &(HistorySummary, HistorySummary) {
        let now = (self.lineage().applied, self.has_leader());
        if self.summary.as_ref().is_none_or(|(summary, _)| (summary.lineage.applied, summary.has_leader) != now) {
            let summary = self.summary();
            let sent = HistorySummary::parse(&summary.to_string()).expect("the text of a summary is valid");
            self.summary = Some((summary, sent));
        }
        self.summary.as_ref().expect("it was just made")
    }

    pub fn confirm(&mut self) {
        unconfirmed::confirm(&self.disk).expect("the disk is healthy");
        self.is_unconfirmed = false;
    }

    pub fn snapshot(&self) -> (SnapshotMeta, Content) {
        let plan = self.view.image().expect("the disk is healthy");
        let mut bytes = Vec::new();
        let written = plan.write(&mut |part| {
            bytes.extend_from_slice(part);
            Ok(())
        });
        written.expect("memory takes every write");
        let conf_state = boot::raft_conf_state(&self.view.conf_state());
        let meta = SnapshotMeta { index: self.view.applied(), term: self.view.term(), conf_state };
        (meta, Content { bytes, sidecar: plan.snapshot_data().expect("the disk is healthy") })
    }

    /// Does all the work that Core has, and adds its messages to `sent`.
    pub fn work(&mut self, trail: &mut Trail, record: &mut Record, sent: &mut Vec<Message>) -> Result<(), Fault> {
        loop {
            if let Some(rollback) = self.core.rollback() {
                boot::rollback::mark(&self.disk, rollback)?;
                return Err(Fault::RolledBack { id: self.id().0 });
            }
            if self.core.has_unsent_commits() {
                self.core.step(Input::SendCommits);
            }
            let mut outputs = Outputs::default();
            self.core.take(&mut outputs);
            if outputs.is_empty() {
                return Ok(());
            }
            let is_loss = |why| matches!(why, Refused::Contradiction(Contradiction::CommitBeyondLog { .. }));
            self.lacks_entries |= record.replaced.contains(&self.machine)
                && outputs.invalid_messages.iter().any(|invalid| is_loss(invalid.why));
            sent.append(&mut outputs.messages);
            if !outputs.appends.is_empty() {
                self.appends +=
                    u64::from(outputs.appends.iter().any(|it| !it.entries.is_empty() || it.snapshot.is_some()));
                self.log.append(&outputs.appends)?.into_iter().for_each(|mark| self.core.step(Input::Appended(mark)));
            }
            for apply in outputs.applies {
                self.apply(apply, trail, record)?;
            }
            for index in outputs.unwanted_snapshots {
                for path in [boot::snapshot_path(index), boot::sidecar_path(index)] {
                    self.disk.remove_if_exists(&path).map_err(|source| Fault::File { path, source })?;
                }
            }
            outputs.fetches.into_iter().for_each(|fetch| self.core.step(Input::Fetched(fetch, Vec::new())));
            if let Some(release) = outputs.release {
                while self.log.release(release)? {}
            }
            self.awaited.has_succeeded |= outputs.reads.contains(&self.awaited.id);
        }
    }

    fn apply(&mut self, apply: Apply, trail: &mut Trail, record: &mut Record) -> Result<(), Fault> {
        let mut changes = Vec::new();
        match apply {
            Apply::Entries(entries) => {
                for entry in entries {
                    let awaited = self.awaited.id;
                    let applied = self.store.apply(std::slice::from_ref(&entry), &|id| id == awaited)?;
                    self.awaited.has_succeeded |=
                        applied.outcomes.iter().any(|(id, outcome)| *id == awaited && outcome.is_ok());
                    changes.extend(applied.roster.iter().filter_map(boot::raft_change));
                    self.view = self.store.view();
                    trail.push(entry.index, entry.term, entry.kind == store::EntryKind::Normal, &entry.data);
                    record.check_result(trail, &self.view);
                    if !applied.roster.is_empty() {
                        trail.note_members(self.view.roster());
                    }
                }
            }
            Apply::Restore(meta) => {
                let incoming = self.incoming.take().expect("a snapshot is installed when it arrives");
                if let Some(loss) = boot::keep_before_snapshot(&self.disk, &self.view, meta.index)?.loss() {
                    require(Rule::NoOutage, trail.differs_from(&incoming), format_args!("within one history, {loss}"));
                }
                boot::install(&self.disk, &mut self.store, &meta)?;
                self.view = self.store.view();
                *trail = incoming;
                record.counts.snapshots += 1;
                record.check_result(trail, &self.view);
            }
        }
        trail.note_members(self.view.roster());
        let index = self.view.applied();
        self.core.step(Input::Applied(Applied { index, changes, data_bytes: 0 }));
        if index == self.store.durable() || index >= self.store.durable() + SYNC_ENTRIES {
            self.core.step(Input::Synced(self.store.sync()?));
            saved::update(&self.disk, &mut self.saved, self.view.lineage())?;
        }
        Ok(())
    }
}
