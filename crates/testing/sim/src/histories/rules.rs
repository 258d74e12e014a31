//! The checkers. They compare what the members do with the [trails](Trail) and the bytes on the disks.

use super::machine::{Flags, Writes, initial_cluster, is_at, key};
use super::process::Process;
use super::record::{Rule, require};
use super::trail::Trail;
use super::world::{Link, World};
use member::ids::{Index, MemberId};
use raft::MessageKind;
use store::AlarmKind;
use store::roster::Member;

/// A receiver before a message arrives.
#[derive(Clone, Copy)]
pub struct Before {
    is_apart: bool,
    progress: (u64, Index),
}

impl World {
    fn trail(&self, at: usize) -> &Trail {
        &self.directory(at).trail
    }

    fn differ(&self, one: usize, other: usize) -> bool {
        self.would_replace(one, other) || self.would_replace(other, one)
    }

    /// Whether the data of `from` would mix with that of `to`, or undo its restore.
    fn would_replace(&self, from: usize, to: usize) -> bool {
        let id = self.process(to).map(Process::id);
        let is_receiver = |member: &Member| id.map_or_else(|| is_at(member, to), |id| member.id == id);
        let sent = self.trail(from);
        let own = self.trail(to);
        sent.differs_from(own) || (own.is_restored && !own.has_request && sent.ran.iter().any(is_receiver))
    }

    fn progress(&self, at: usize) -> (u64, Index) {
        (self.process(at).map_or(0, |process| process.appends), self.trail(at).end())
    }

    pub fn before_delivery(&self, from: usize, to: usize) -> Before {
        Before { is_apart: self.trail(to).has_data() && self.differ(from, to), progress: self.progress(to) }
    }

    pub fn check_delivery(&self, from: usize, to: usize, kind: MessageKind, before: Before) {
        let has_taken = self.processes[to].is_some() && self.progress(to) != before.progress;
        let is_foreign = has_taken && (before.is_apart || self.differ(from, to));
        require(Rule::NoExchange, !is_foreign, format_args!("m{to} takes a {kind:?} from m{from} of another history"));
    }

    pub fn check_image(&self, from: usize, to: usize) {
        let is_foreign = self.trail(to).has_data() && self.would_replace(from, to);
        require(Rule::NoExchange, !is_foreign, format_args!("m{to} is repaired from m{from} of another history"));
    }

    pub fn check_apart(&self, one: usize, other: usize) {
        require(Rule::NoOutage, self.differ(one, other), format_args!("m{one} and m{other} have one history"));
    }

    pub fn check_stop(&self, at: usize) {
        require(Rule::NoOutage, !self.trail(at).is_established, format_args!("m{at} stops an established cluster"));
    }

    /// Checks a member whose first start is in progress, and ignores any other.
    pub fn check_bootstrap(&self, at: usize) {
        let Some(own) = self.process(at).filter(|own| own.first_start.is_some()) else { return };
        let machine = &self.state.machines[at];

        let was_told = machine.directory.was_told;
        if own.leads() && (machine.flags.is_strict || was_told) && self.trail(at).ran.is_empty() {
            // Another token or another list derives another id. `--begin-anew` may leave such a cluster behind.
            let has_same_place = |member: &Member| was_told && !machine.flags.begins_anew && is_at(member, at);
            let is_me = |member: &Member| member.id == own.id() || has_same_place(member);
            let has_older = |&other: &usize| own.calls(other) && self.trail(other).ran.iter().any(is_me);
            let older = self.machines().find(has_older);
            require(Rule::NoSecondCluster, older.is_none(), format_args!("m{at} begins anew without {older:?}"));
        }
        // After a resize, the list derives other ids than those that have run.
        if machine.flags.is_pod && self.trail(at).has_elected && self.trail(at).ran.is_empty() {
            let has_older = |&other: &usize| !self.trail(other).ran.is_empty() && self.differ(at, other);
            let older = (0..self.state.founders).find(has_older);
            require(Rule::NoSecondCluster, older.is_none(), format_args!("m{at} begins anew beside {older:?}"));
        }
    }

    fn on_disks(&self) -> Writes {
        self.machines().flat_map(|at| self.directory(at).writes.iter().copied()).collect()
    }

    /// Accepts what an event has done to the disks.
    pub fn accept_disks(&mut self) {
        self.state.record.owed = &self.state.record.acknowledged & &self.on_disks();
    }

    pub fn check_kept(&self) {
        let lost = &self.state.record.owed - &self.on_disks();
        require(Rule::Kept, lost.is_empty(), format_args!("the writes {lost:?} are on no disk"));
    }

    /// Call this after a phase in which all machines were on and connected.
    pub fn check_meeting(&mut self) {
        for &at in &self.serving {
            self.check_reported(at);
            self.check_superseding(at);
        }
        self.machines().for_each(|at| self.check_available(at));
        let is_empty = self.machines().all(|at| !self.trail(at).has_data());
        let may_begin = |flags: Flags| flags.joins.is_none() && !flags.restores && !flags.is_old_etcd;
        let has_founders = self.state.machines[..self.state.founders].iter().all(|machine| may_begin(machine.flags));
        let is_pod = |at: usize| self.state.machines[at].flags.is_pod;
        let is_blank = |at: usize| {
            self.directory(at).writes.is_empty()
                && self.process(at).is_none_or(|it| is_pod(at) || it.join_members.is_empty())
        };
        // Copies of one empty member have one id, and so no quorum.
        let is_own = |at: usize| {
            let stored = member::boot::identity(&self.directory(at).to_disk()).ok().flatten();
            // A pod gives up a first start with a shorter list.
            let mut sizes = if is_pod(at) { 1 } else { self.state.founders }..=self.state.founders;
            stored.is_none_or(|stored| {
                sizes.any(|size| stored == initial_cluster(at, size, self.state.machines[at].flags.token()).0)
            })
        };
        let is_stuck =
            is_empty && has_founders && self.machines().all(is_blank) && (0..self.state.founders).all(is_own);
        require(Rule::NoOutage, !is_stuck, format_args!("empty members do not begin anew"));
        self.state.record.counts.cases += 1;
    }

    /// Each write that the leader at `at` lacks must be with a member that the operator is told about.
    fn check_reported(&self, at: usize) {
        let leader = self.process(at).expect("a serving member is running");
        let is_told_about = |holder: usize| {
            let Some(process) = self.process(holder) else { return true };
            // An operator has added it again, and then replaced the cluster that it waits for.
            if !self.trail(holder).has_data() && !process.join_members.is_empty() {
                return true;
            }
            let is_refused = |other| self.link(holder, other).is_some_and(|link| link != Link::Open);
            let has_met = holder == at || self.link(holder, at).is_some();
            !has_met || self.machines().any(is_refused) || process.view.alarms().any(AlarmKind::CORRUPT)
        };
        for &write in &self.state.record.owed {
            let mut holders = self.machines().filter(|&holder| self.directory(holder).writes.contains(&write));
            let is_served = leader.view.created(key(write).as_bytes()).is_some();
            let is_fine = is_served || holders.any(is_told_about);
            require(Rule::Reported, is_fine, format_args!("m{at} serves without write {write}, and nobody says so"));
        }
    }

    /// A history that is not established must not serve if a former peer, which has never run in it, calls.
    fn check_superseding(&self, at: usize) {
        let leader = self.process(at).expect("a serving member is running");
        let trail = self.trail(at);
        let is_former_peer = |other: usize, peer: &Process| {
            let has_run = |id| self.trail(other).has_run(id);
            let is_listed = |id| peer.roster().get(id).is_some() && has_run(id);
            let is_own_cluster = peer.identity.cluster_id == leader.identity.cluster_id;
            let is_at_home = peer.roster().get(peer.id()).is_some_and(|member| is_at(member, other));
            is_own_cluster && is_at_home && is_listed(leader.id()) && is_listed(peer.id()) && !trail.has_run(peer.id())
        };
        let former = self.machines().find(|&other| {
            self.differ(at, other) && self.process(other).is_some_and(|peer| is_former_peer(other, peer))
        });
        let is_fine = trail.is_established || former.is_none();
        require(Rule::NoSecondCluster, is_fine, format_args!("m{at} serves although {former:?} has older data"));
    }

    /// An established history must serve if a majority of its newest voters runs with it.
    fn check_available(&self, at: usize) {
        let Some(own) = self.process(at) else { return };
        if !self.trail(at).is_established {
            return;
        }
        let same: Vec<usize> = self.machines().filter(|&other| !self.differ(at, other)).collect();
        let is_newest = same.iter().all(|&other| self.trail(other).end() <= self.trail(at).end());
        let runs = |id: MemberId| {
            let is_member = |process: &Process| {
                process.identity.cluster_id == own.identity.cluster_id && process.id() == id && !process.lacks_entries
            };
            let is_home = |other| own.roster().get(id).is_some_and(|member| is_at(member, other));
            let is_whole = |other| self.trail(other).has_data() && self.process(other).is_some_and(is_member);
            same.iter().any(|&other| is_home(other) && is_whole(other))
        };
        let voters = &own.core.conf_state().voters;
        let has_quorum = voters.iter().filter(|id| runs(**id)).count() > voters.len() / 2;
        // Voters that are all behind a learner were rolled back, and may know other voters than it does.
        let is_due =
            is_newest && voters.contains(&own.id()) && has_quorum && !own.view.alarms().any(AlarmKind::CORRUPT);
        let serves = same.iter().any(|other| self.serving.contains(other));
        require(
            Rule::NoOutage,
            !is_due || serves,
            format_args!("the history of m{at} has a quorum and does not serve"),
        );
    }
}
