//! Admits peers and delivers their messages, as the crate `peer` does.

use super::machine::{Exit, is_at};
use super::options::Mutant;
use super::process::Process;
use super::world::{Link, OpenLinks, World};
use member::core::Input;
use member::first_start::{self, Answer};
use member::history::Relation;
use member::ids::MemberId;
use raft::{Message, MessageKind, Snapshot, SnapshotOutcome};

/// More messages than this between two ticks mean that two members answer each other forever. The rest is dropped.
const BURST_MAX: usize = 2_000;

impl World {
    pub fn link(&self, one: usize, other: usize) -> Option<Link> {
        self.links[one.min(other)][one.max(other)]
    }

    pub fn is_open(&self, one: usize, other: usize) -> bool {
        self.link(one, other) == Some(Link::Open)
    }

    pub fn disconnect(&mut self, at: usize) {
        self.machines().for_each(|other| self.links[at.min(other)][at.max(other)] = None);
    }

    /// The member at `to`, if it answers a request from another machine.
    pub fn reach(&self, from: usize, to: usize) -> Option<&Process> {
        self.process(to).filter(|_| from != to && self.state.machines[from].side == self.state.machines[to].side)
    }

    /// Connects the members of which one calls the other. A refused one tries again at once.
    pub fn connect_all(&mut self, open: OpenLinks) {
        for one in self.machines() {
            for other in one + 1..self.processes.len() {
                if open == OpenLinks::Recheck || !self.is_open(one, other) {
                    self.connect(one, other);
                }
            }
        }
        self.machines().for_each(|at| self.poll_peers(at));
    }

    fn connect(&mut self, one: usize, other: usize) {
        let pair = self.reach(other, one).zip(self.reach(one, other));
        if !pair.is_some_and(|(first, second)| first.calls(other) || second.calls(one)) {
            self.links[one][other] = None;
            return;
        }
        let link = self.admit(one, other);
        if self.links[one][other].replace(link) != Some(link) && link != Link::Open {
            self.note(format_args!("  m{one} and m{other} refuse each other: {link:?}"));
            self.state.record.counts.refusals += u64::from(link == Link::Apart);
        }
    }

    fn admit(&mut self, one: usize, other: usize) -> Link {
        let [first, second] = [one, other].map(|at| self.process(at).expect("both are running"));
        let either = |holds: fn(&Process, &Process) -> bool| holds(first, second) || holds(second, first);
        if first.identity.cluster_id != second.identity.cluster_id {
            return Link::OtherCluster;
        }
        let is_stranger = first.lineage().has_other_origin(second.lineage());
        if !is_stranger && either(|receiver, sender| receiver.roster().is_removed(sender.id())) {
            return Link::Removed;
        }
        let is_unknown = either(|receiver, sender| {
            receiver.core.conf_state().voters == [receiver.id()] && receiver.roster().get(sender.id()).is_none()
        });
        if !self.has_mutant(Mutant::IgnoresSummaries) && (self.finds_apart(one, other) || self.finds_apart(other, one))
        {
            return Link::Apart;
        }
        if is_unknown { Link::Unknown } else { Link::Open }
    }

    /// Whether the member at `at` refuses the summary of `sender`.
    fn finds_apart(&mut self, at: usize, sender: usize) -> bool {
        let (sent, is_mutant) =
            (self.running(sender).summaries().1.clone(), self.has_mutant(Mutant::ComparesPositions));
        let forgets_restore = self.has_mutant(Mutant::ForgetsRestore);
        let (own, own_sent) = self.running(at).summaries();
        let own = if forgets_restore { own_sent } else { own };
        let is_apart = matches!(own.relation(&sent), Relation::Apart { .. })
            || is_mutant && own.lineage.applied > sent.lineage.applied + 1;
        if is_apart {
            self.check_apart(at, sender);
        }
        is_apart
    }

    /// During a first start, asks each peer that is not accepted yet whether this member has run.
    fn poll_peers(&mut self, at: usize) {
        for other in self.machines() {
            let Some(own) = self.process(at).filter(|own| own.first_start.is_some()) else { return };
            let Some(peer) = self.reach(at, other) else { continue };
            let listed = own.peers().filter(|member| is_at(member, other)).map(|member| member.id);
            let asked: Vec<MemberId> = listed
                .chain((peer.calls(at) && self.is_open(at, other)).then(|| peer.id()))
                .filter(|id| !own.accepts(*id))
                .collect();
            if asked.is_empty() || peer.identity.cluster_id != own.identity.cluster_id {
                continue;
            }
            let me = own.id();
            let listed = peer.list();
            let summary = peer.summary();
            let answer = Answer::of(me, &listed, Some(&summary), summary.has_leader);
            if answer == Answer::HasRun {
                let disk = own.disk.clone();
                let id = own.id();
                self.state.machines[at].directory.was_told = true;
                self.remember_run(&disk, id);
                return self.exit(at, Exit::Failed(format!("m{other} has seen it run")));
            }
            if self.has_mutant(Mutant::NeverBeginsAnew) && self.state.record.has_writes() && !peer.has_leader() {
                continue;
            }
            let check = self.running(at).first_start.as_mut().expect("the first start is in progress");
            asked.into_iter().for_each(|id| check.record(id, answer));
            check.note_list(me, &listed, Some(&summary));
        }
    }

    pub fn remember_run(&self, disk: &disk::SimDisk, id: MemberId) {
        if !self.has_mutant(Mutant::ForgetsRun) {
            first_start::remember_run(disk, id).expect("the disk is healthy");
        }
    }

    pub fn deliver_all(&mut self) {
        for _ in 0..BURST_MAX {
            let Some((from, message)) = self.network.pop_front() else { return };
            let id = message.to;
            let is_snapshot = message.kind == MessageKind::Snap;
            let has_arrived = self.receiver(from, id).is_some_and(|to| self.deliver(from, to, message));
            if is_snapshot {
                let outcome = if has_arrived { SnapshotOutcome::Delivered } else { SnapshotOutcome::Failed };
                self.step(from, Input::SnapshotSent { to: id, outcome });
            }
        }
        self.network.clear();
    }

    /// The machine that takes the messages of `from` for the member `id`. A copy of that member at another machine
    /// takes them over the streams that it opens, unless the original does.
    fn receiver(&mut self, from: usize, id: MemberId) -> Option<usize> {
        let listed = self.process(from)?.peers().find(|member| member.id == id);
        let candidates = self.machines().filter(|&to| self.reach(from, to).is_some_and(|process| process.id() == id));
        let to = candidates.max_by_key(|&to| listed.is_some_and(|member| is_at(member, to)))?;
        if self.link(from, to).is_none() {
            self.connect(from.min(to), from.max(to));
        }
        (self.is_open(from, to) && self.process(to)?.accepts(self.process(from)?.id())).then_some(to)
    }

    /// Returns false if the receiver refuses the message.
    fn deliver(&mut self, from: usize, to: usize, mut message: Message) -> bool {
        let incarnation = self.running(from).incarnation;
        if self.running(to).senders.insert(message.from, incarnation) != Some(incarnation) {
            self.running(to).core.step(Input::Up { from: message.from, process: member::core::Process::Other });
        }
        if message.kind == MessageKind::Snap {
            if !self.has_mutant(Mutant::IgnoresSummaryOfSnapshot) && self.finds_apart(to, from) {
                return false;
            }
            let (meta, content) = self.running(from).snapshot();
            let trail = self.applied_trail(from);
            let receiver = self.running(to);
            content.store(&receiver.disk, meta.index).expect("the disk is healthy");
            receiver.incoming = Some(trail);
            message.snapshot = Some(Snapshot { meta, data: bytes::Bytes::new() });
        }
        let kind = message.kind;
        let before = self.before_delivery(from, to);
        self.step(to, Input::Message(message));
        if matches!(kind, MessageKind::App | MessageKind::Snap | MessageKind::Heartbeat) {
            self.check_delivery(from, to, kind, before);
        }
        true
    }
}
