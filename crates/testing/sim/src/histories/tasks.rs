//! What a running member does besides raft, as the tasks of the crate `node` do.

use super::machine::{Exit, is_at};
use super::options::Mutant;
use super::process::Process;
use super::world::{Link, World};
use member::chain_driver::alarm_request;
use member::core::{Input, Promotion};
use member::corruption::UNKNOWN_MEMBER;
use member::first_start;
use member::history::{self, unconfirmed};
use member::ids::MemberId;
use member::rejoin::{self, Change};
use member::start::{self, Questions, Return};
use prost::Message as _;
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use proto::raftpb::{ConfChange, ConfChangeType};
use raft::EntryKind;
use store::{AlarmKind, Roster, roster};

impl World {
    pub fn run_tasks(&mut self, at: usize) {
        for task in [
            Self::exit_if_removed,
            Self::exit_if_listed_elsewhere,
            Self::publish,
            Self::watch_history,
            Self::complete_replacements,
        ] {
            if self.processes[at].is_some() {
                task(self, at);
            }
        }
    }

    pub fn read(&mut self, at: usize) -> bool {
        self.call(at, Input::Read)
    }

    pub fn exit_if_removed(&mut self, at: usize) {
        let Some(own) = self.process(at) else { return };
        let identity = own.identity;
        let is_applied = own.roster().is_removed(own.id());
        let reports = |other: usize| {
            let is_told = self.link(at, other) == Some(Link::Removed) && own.calls(other);
            self.process(other).filter(|peer| is_told && peer.roster().is_removed(own.id())).map(Process::id)
        };
        let reporters: Vec<MemberId> = self.machines().filter_map(reports).collect();
        if !is_applied && (reporters.is_empty() || own.has_refuted) {
            return;
        }
        let voters = &own.core.conf_state().voters;
        let has_majority = voters.iter().filter(|id| !reporters.contains(id)).count() > voters.len() / 2;
        let may_refute = !is_applied && has_majority && own.core.status().leader_changes > 0;
        let disk = own.disk.clone();
        let is_first_start = own.first_start.is_some();
        if may_refute && self.read(at) {
            self.running(at).has_refuted = true;
            return;
        }
        if self.processes[at].is_none() {
            return;
        }
        if !(is_first_start || self.may_return(at)) {
            return self.exit(at, Exit::Removed);
        }
        if is_first_start {
            self.state.machines[at].directory.was_told = true;
            self.remember_run(&disk, identity.member_id);
        } else {
            first_start::begin(&disk, first_start::Role::Joiner).expect("the disk is healthy");
        }
        self.exit(at, Exit::Failed("it was removed, and may return".to_owned()));
    }

    fn may_return(&mut self, at: usize) -> bool {
        let flags = self.start_flags(at);
        let own = self.running(at);
        let identity = own.identity;
        let questions = Questions::of_running(&flags, own.roster());

        flags.auto_rejoin && start::may_return(&flags, identity, &self.survey(at, &questions)) == Return::Possible
    }

    fn exit_if_listed_elsewhere(&mut self, at: usize) {
        let own = self.running(at);
        let is_waiting = own.first_start.is_some() && own.core.status().leader_changes == 0;
        if !is_waiting || !self.state.machines[at].flags.auto_rejoin {
            return;
        }

        let flags = self.start_flags(at);
        let survey = self.survey(at, &Questions::of_running(&flags, &Roster::default()));
        let own = self.running(at);
        if let Some(elsewhere) = start::listed_elsewhere(&flags, own.identity, own.roster(), &survey) {
            self.exit(at, Exit::Failed(format!("{elsewhere:?}")));
        }
    }

    fn publish(&mut self, at: usize) {
        if self.running(at).first_start.is_some() {
            // The leader is checked first, because a follower may publish before it.
            self.machines().for_each(|other| self.check_bootstrap(other));
            if !self.read(at) {
                return;
            }
            let own = self.running(at);
            let is_unconfirmed = own.first_start.take().is_some_and(|check| check.is_unconfirmed());
            first_start::end(&own.disk, is_unconfirmed).expect("the disk is healthy");
            own.is_unconfirmed = unconfirmed::minutes(&own.disk).expect("the disk is healthy").is_some();
            self.state.machines[at].directory.was_told = false;
        }

        let own = self.running(at);
        if own.is_restored {
            if !own.has_leader() {
                return;
            }
            member::boot::use_restore(&own.disk).expect("the disk is healthy");
            own.is_restored = false;
            self.state.machines[at].directory.is_folder = false;
        }

        if history::first_request(&self.running(at).summary()).is_some_and(|first| !self.propose(at, first)) {
            return;
        }
        let own = self.running(at);
        if !own.has_published() {
            let attributes = Attributes { name: format!("m{at}"), client_urls: vec![format!("http://m{at}:2379")] };
            let set = ClusterMemberAttrSetRequest { member_id: own.id().0, member_attributes: Some(attributes) };
            let request = InternalRaftRequest { cluster_member_attr_set: Some(set), ..Default::default() };
            let is_native = own.view.lineage().is_native() && !self.has_mutant(Mutant::NeverNative);
            self.propose_flagged(at, request, is_native);
        }
    }

    fn watch_history(&mut self, at: usize) {
        let own = self.running(at);
        if own.first_start.is_some() {
            return;
        }
        if own.is_unconfirmed && unconfirmed::is_settled(own.roster(), own.view.alarms(), 0) {
            own.confirm();
        }
        let is_stopped = own.view.alarms().any(AlarmKind::CORRUPT);
        let is_unconfirmed = own.is_unconfirmed;
        let is_due = match self.state.options.mutant {
            Some(Mutant::NeverStops) => false,
            Some(Mutant::StopsForAnyStranger) => {
                !is_stopped && self.machines().any(|other| self.link(at, other) == Some(Link::Apart)) && self.read(at)
            }
            _ => is_unconfirmed && self.machines().any(|other| self.has_superseded(at, other)),
        };
        if is_due && is_unconfirmed && self.is_confirmed_elsewhere(at) {
            self.running(at).confirm();
        } else if is_due {
            self.check_stop(at);
            if self.propose(at, *alarm_request(UNKNOWN_MEMBER)) {
                self.note(format_args!("  m{at} stops its history"));
                self.state.record.counts.stops += 1;
            }
        }
    }

    fn is_confirmed_elsewhere(&mut self, at: usize) -> bool {
        let own = self.running(at).summaries().0.clone();
        self.machines().any(|other| {
            self.is_open(at, other) && {
                let peer = self.running(other);
                let mut summary = peer.summaries().1.clone();
                summary.is_confirmed = peer.summary().is_confirmed;
                summary.confirms(&own)
            }
        })
    }

    /// Whether the list of the member at `other` proves that the history of `at` has replaced an older one.
    fn has_superseded(&mut self, at: usize, other: usize) -> bool {
        let Some((own, peer)) = self.process(at).zip(self.reach(at, other)) else { return false };
        let is_awaited = own.peers().any(|member| is_at(member, other) && !member.has_run());
        let is_refused = peer.calls(at) && !self.is_open(at, other);
        if !(is_awaited || is_refused) || own.identity.cluster_id != peer.identity.cluster_id {
            return false;
        }
        let listed = peer.list();
        let holds = |own: &Process| unconfirmed::is_superseding(own.roster(), own.id(), &listed);
        holds(own) && self.read(at) && self.process(at).is_some_and(holds)
    }

    fn complete_replacements(&mut self, at: usize) {
        let flags = self.state.machines[at].flags;
        let own = self.running(at);
        if !own.leads() {
            return;
        }
        let addition = rejoin::addition(own.roster(), flags.learners_max());
        let due: Vec<MemberId> = match flags.is_pod {
            true => own.peers().filter(|it| it.is_learner && it.has_run()).map(|it| it.id).collect(),
            false => rejoin::promotions(own.roster()).take(1).collect(),
        };
        if let Some(change) = addition {
            self.propose_change(at, &change);
        } else {
            for learner in due {
                self.promote(at, learner);
            }
        }
    }

    pub fn propose_change(&mut self, at: usize, change: &Change) -> bool {
        self.call(at, |id| Input::ProposeChange(id, EntryKind::ConfChange, change.encode(id)))
    }

    pub fn promote(&mut self, at: usize, node_id: MemberId) -> bool {
        let is_allowed = self.process(at).is_some_and(|own| own.roster().can_promote_learner());
        self.call(at, |id| {
            let context = roster::promotion_to_json(node_id).into();
            let change =
                ConfChange { id, r#type: ConfChangeType::ConfChangeAddNode.into(), node_id: node_id.0, context };
            let change = is_allowed.then(|| change.encode_to_vec().into());
            Input::Promote(Promotion { request: id, member: node_id, change })
        })
    }
}
