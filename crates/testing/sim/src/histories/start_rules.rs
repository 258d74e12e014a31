//! The checkers of a start. They know what the operator has done, and what the peers that have answered have applied.

use super::machine::is_at;
use super::process::Process;
use super::record::{Rule, require};
use super::world::World;
use member::boot::Start;
use member::start::Plan;
use store::roster::Member;

impl World {
    /// Notes that a founder without data has heard of a member that has run in its place.
    pub fn note_warnings(&mut self, at: usize, answered: &[usize]) {
        let has_run_here = |member: &Member| is_at(member, at) && member.has_run();
        let is_warned = self.peers(answered).any(|peer| peer.roster().members().any(has_run_here));

        let machine = &mut self.state.machines[at];
        let is_founder = machine.flags.joins.is_none() && machine.directory.files.is_empty();
        machine.directory.was_told |= is_warned && is_founder && !machine.flags.begins_anew;
    }

    pub fn check_replacement(&self, at: usize) {
        let is_restore = self.directory(at).trail.is_fresh_restore();
        require(Rule::Kept, !is_restore, format_args!("a rejoin undoes the restore of m{at}"));
    }

    pub fn check_abandoned(&self, at: usize) {
        let has_data = self.directory(at).trail.has_data();
        require(Rule::Kept, !has_data, format_args!("m{at} gives up more than a bootstrap"));
    }

    /// Call this before a member asks for its replacement. If its peers all lag, they may continue without its writes.
    pub fn check_request(&self, at: usize, answered: &[usize], cluster_id: u64) {
        let own = self.directory(at);
        let is_peer = |other: &&usize| self.process(**other).is_some_and(|peer| peer.identity.cluster_id == cluster_id);
        let lags = |other: &usize| {
            let peer = self.directory(*other);
            peer.trail.has_data() && peer.trail.end() < own.trail.end() && !peer.trail.differs_from(&own.trail)
        };

        let has_last_copy = own.writes.iter().any(|write| {
            self.state.record.acknowledged.contains(write)
                && answered.iter().all(|&other| !self.directory(other).writes.contains(write))
        });
        let is_ahead = has_last_copy && answered.iter().filter(is_peer).all(lags);
        require(Rule::Kept, !is_ahead, format_args!("m{at} asks to be replaced, although its peers lack its writes"));
    }

    pub fn check_initial_restore(&self, at: usize) {
        let has_run = |other: &usize| *other != at && !self.directory(*other).trail.ran.is_empty();
        let survivor = (0..self.state.founders).find(has_run);
        require(Rule::NoSecondCluster, survivor.is_none(), format_args!("m{at} restores beside {survivor:?}"));
    }

    /// Call this before a member opens its data.
    pub fn check_plan(&self, at: usize, answered: &[usize], plan: &Plan) {
        let directory = self.directory(at);
        let is_forced = matches!(plan.start, Start::ForceNewCluster);
        require(
            Rule::NoSecondCluster,
            !(is_forced && directory.has_regrown),
            format_args!("m{at} is forced by mistake"),
        );

        let id = plan.identity.member_id;
        let mut peers = self.peers(answered).filter(|peer| peer.identity.cluster_id == plan.identity.cluster_id);
        let has_run = peers.any(|peer| peer.roster().get(id).is_some_and(Member::has_run));
        let lacks_its_run = !plan.is_initialized || (directory.is_folder && directory.trail.is_fresh_restore());
        require(Rule::NoSecondCluster, !(has_run && lacks_its_run), format_args!("m{at} runs again without its data"));

        let is_alone = self.state.founders == 1 && matches!(plan.start, Start::New(_));
        let hides_writes = is_alone && !plan.is_initialized && !directory.writes.is_empty();
        require(Rule::Reported, !hides_writes, format_args!("m{at} begins empty beside its own writes"));

        let has_old_peer = answered.iter().any(|&other| self.state.machines[other].flags.is_old_etcd);
        let is_new = directory.files.is_empty();
        require(Rule::NoExchange, !(is_new && has_old_peer), format_args!("m{at} enters a cluster of etcd 3.4"));
    }

    /// Call this when a member has opened its data. Neither it nor the owner of its address could be reached.
    pub fn check_address(&self, at: usize, answered: &[usize], own: &Process) {
        let has_both = |peer: &Process| {
            let is_elsewhere = peer.roster().get(own.id()).is_some_and(|member| !is_at(member, at));
            is_elsewhere && peer.roster().members().any(|member| is_at(member, at))
        };

        let mut peers =
            self.peers(answered).filter(|peer| peer.identity.cluster_id == own.identity.cluster_id).peekable();
        let is_known = has_both(own) && peers.peek().is_some() && peers.all(has_both);
        require(Rule::NoOutage, !is_known, format_args!("m{at} runs with the data of another machine"));
    }

    /// The members at these machines that still run.
    fn peers<'a>(&'a self, machines: &'a [usize]) -> impl Iterator<Item = &'a Process> {
        machines.iter().filter_map(|&at| self.process(at))
    }
}
