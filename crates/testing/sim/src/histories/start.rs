//! Starts a member as `quorate/src/boot.rs` does: asks the peers, opens the files, and repairs or replaces them.
//!
//! A start that would wait for its peers exits here, and is repeated when anything has changed.

use super::machine::{Exit, TOKEN, initial_cluster, is_at, url};
use super::options::Mutant;
use super::process::Process;
use super::trail::Trail;
use super::world::{OpenLinks, World};
use disk::{Disk as _, Overlay, SimDisk};
use member::boot::repair::{self, Contents, Options, Outcome};
use member::boot::{self, Opened, Start, dirs};
use member::core::{Config, Input, Timing};
use member::history::{HistorySummary, unconfirmed};
use member::ids::{Index, MemberId};
use member::log::{Identity, Log};
use member::rejoin::{self, Data, Decision, Leader, Objection, Report, Request, Step};
use member::{Fault, first_start};
use prost::Message as _;
use proto::raftpb::{ConfChange, ConfChangeType};
use std::time::Duration;
use store::AlarmKind;
use store::roster::{self, Member, identity};

/// A segment of the write-ahead log holds a few entries.
const SEGMENT_BYTES: u64 = 512;
/// A rejoin takes a removal, an addition and the answer.
const DECISIONS_MAX: usize = 3;

/// Why a start has not led to a running member.
enum Refused {
    Fault(Fault),
    Because(String),
}

impl From<Fault> for Refused {
    fn from(fault: Fault) -> Refused {
        Refused::Fault(fault)
    }
}

struct Plan {
    identity: Identity,
    start: Start,
    is_initialized: bool,
    join_members: Vec<Member>,
}

impl World {
    /// Starts the members that are on, beginning with any of them.
    pub fn start_all(&mut self) {
        let is_due = |world: &World, at: usize| {
            let machine = &world.state.machines[at];
            machine.is_on && world.processes[at].is_none() && machine.exit != Some(Exit::Removed)
        };
        let mut due: Vec<usize> = self.machines().filter(|&at| is_due(self, at)).collect();
        self.state.rng.shuffle(&mut due);
        due.iter().for_each(|&at| self.start(at));
        if due.iter().any(|&at| self.processes[at].is_some()) {
            self.connect_all(OpenLinks::Keep);
            self.machines().for_each(|at| self.exit_if_removed(at));
            for at in due {
                self.step(at, Input::Campaign);
                self.deliver_all();
            }
        }
    }

    fn start(&mut self, at: usize) {
        let disk = self.directory(at).to_disk();
        let started = match self.plan(at, &disk).and_then(|plan| self.open(at, &disk, plan)) {
            Err(Refused::Fault(fault)) if repair::is_needed_after(&fault) => {
                self.repair(at, &disk, fault).and_then(|plan| self.open(at, &disk, plan))
            }
            started => started,
        };
        let reason = match started {
            Ok(()) => return self.step(at, Input::SendCommits),
            Err(Refused::Fault(fault)) => fault.to_string().chars().take(160).collect(),
            Err(Refused::Because(reason)) => reason,
        };
        self.state.machines[at].directory.read_from(&disk);
        self.exit(at, Exit::Failed(reason));
    }

    /// The start of a member whose flags begin the cluster.
    fn bootstrap(&self, at: usize) -> Option<(Identity, Start)> {
        if self.state.machines[at].flags.joins {
            return None;
        }
        let (identity, members) = initial_cluster(at, self.state.founders);
        let change = |member: &Member| {
            let (r#type, context) = (ConfChangeType::ConfChangeAddNode.into(), roster::member_to_json(member).into());
            ConfChange { id: 0, r#type, node_id: member.id.0, context }.encode_to_vec().into()
        };
        Some((identity, Start::New(members.iter().map(change).collect())))
    }

    fn plan(&mut self, at: usize, disk: &SimDisk) -> Result<Plan, Refused> {
        let Some(identity) = boot::identity(disk)? else {
            let Some((identity, start)) = self.bootstrap(at) else {
                return self.rejoin(at, disk, Data::Empty, None)?.ok_or_else(|| Refused::Because(String::new()));
            };
            if at >= self.state.founders {
                return Err(Refused::Because("--initial-cluster lacks its name".to_owned()));
            }
            let own = Plan { identity, start, is_initialized: false, join_members: Vec::new() };
            if self.state.founders == 1 {
                return Ok(own);
            }
            let other = self.rejoin(at, disk, Data::FirstStart(identity.member_id), Some(identity.cluster_id))?;
            if other.is_none() && self.has_earlier_cluster(at, identity.cluster_id) {
                self.remember_run(at, disk, identity.member_id);
            }
            return Ok(other.unwrap_or(own));
        };
        let restart = |start| Ok(Plan { identity, start, is_initialized: true, join_members: Vec::new() });
        if self.state.machines[at].flags.is_forced {
            return restart(Start::ForceNewCluster);
        }
        let is_strict = false;
        let is_first_start = first_start::check(disk, identity.member_id, is_strict)?.is_some();
        if is_first_start && self.adopt_longer_list(at, disk, identity)? {
            self.note(format_args!("  m{at} repeats its first start"));
            self.check_abandoned(at);
            self.state.machines[at].directory.trail = Trail::default();
            return self.plan(at, disk);
        }
        if is_first_start
            && let Some(plan) =
                self.rejoin(at, disk, Data::FirstStart(identity.member_id), Some(identity.cluster_id))?
        {
            return Ok(plan);
        }
        self.refuse_exchanged(at, identity)?;
        // No start is interrupted here, so an existing log of a founder has its first entries.
        restart(Start::Join)
    }

    fn adopt_longer_list(&self, at: usize, disk: &SimDisk, own: Identity) -> Result<bool, Fault> {
        let (flags, (derived, listed)) = (self.state.machines[at].flags, initial_cluster(at, self.state.founders));
        if flags.joins || derived.cluster_id == own.cluster_id || !self.may_change_list(at) {
            return Ok(false);
        }
        let roster = boot::roster(&Overlay::new(disk), flags.store_settings(own)).unwrap_or_default();
        Ok(rejoin::is_outgrown(&roster, &listed) && rejoin::abandon_bootstrap(disk, own.member_id)?.is_some())
    }

    pub fn may_change_list(&self, at: usize) -> bool {
        let flags = self.state.machines[at].flags;
        flags.auto_rejoin && flags.is_strict && self.named_peers(at).all(|(_, peer)| peer.lineage().is_blank())
    }

    /// Refuses the files of a member that has run at another machine, if a peer confirms that.
    fn refuse_exchanged(&self, at: usize, identity: Identity) -> Result<(), Refused> {
        let is_owner = |member: &Member| member.id != identity.member_id && is_at(member, at);
        let ran = &self.directory(at).trail.ran;
        let is_copy = ran.iter().any(|member| member.id == identity.member_id && !is_at(member, at));
        let is_named = self.state.founders > 1 || at > 0;
        match is_copy
            && is_named
            && self.reports(at, identity.cluster_id).iter().any(|it| it.members.iter().any(is_owner))
        {
            true => Err(Refused::Because("its files belong to another machine".to_owned())),
            false => Ok(()),
        }
    }

    fn peers_in(&self, at: usize, cluster_id: u64) -> impl Iterator<Item = (usize, &Process)> {
        let peers = self.machines().filter_map(move |other| Some((other, self.reach(at, other)?)));
        peers.filter(move |(_, peer)| peer.identity.cluster_id == cluster_id)
    }

    pub fn reports(&self, at: usize, cluster_id: u64) -> Vec<Report> {
        self.peers_in(at, cluster_id).map(|(_, peer)| Report::from(peer.roster())).collect()
    }

    /// The peers in `--initial-cluster` that answer.
    pub fn named_peers(&self, at: usize) -> impl Iterator<Item = (usize, &Process)> {
        let named = (0..self.state.founders).filter(move |_| at < self.state.founders);
        named.filter_map(move |other| Some((other, self.reach(at, other)?)))
    }

    /// Those that answer for a cluster other than `derived`.
    fn strangers(&self, at: usize, derived: u64) -> impl Iterator<Item = (usize, &Process)> {
        self.named_peers(at).filter(move |(_, peer)| peer.identity.cluster_id != derived)
    }

    fn has_earlier_cluster(&self, at: usize, derived: u64) -> bool {
        let mut strangers = self.strangers(at, derived);
        strangers.any(|(other, peer)| Report::from(peer.roster()).precedes_bootstrap(&url(other)[0], TOKEN))
            && !self.reports(at, derived).iter().any(Report::has_begun)
    }

    /// The clusters that list a member whose flags have derived its id and another cluster.
    pub fn original_clusters(&self, at: usize, data: Data, derived: u64) -> impl Iterator<Item = (u64, Report)> {
        let is_strict = self.state.machines[at].flags.is_strict;
        let peers = self.strangers(at, derived).filter(move |(_, it)| !(is_strict && it.lineage().is_blank()));
        let reports = peers.map(|(_, it)| (it.identity.cluster_id, Report::from(it.roster())));
        reports.filter(move |(_, report)| {
            self.state.machines[at].flags.auto_rejoin
                && data == Data::FirstStart(identity::member_id(&url(at), TOKEN, None))
                && report.matches(&url(at), TOKEN)
        })
    }

    /// Returns the plan to join under another id, or `None` if the member may start as it is.
    fn rejoin(&mut self, at: usize, disk: &SimDisk, data: Data, cluster: Option<u64>) -> Result<Option<Plan>, Refused> {
        let listing = || {
            let mut peers = self.machines().filter_map(|other| self.reach(at, other));
            peers.find(|peer| peer.calls(at)).map(|peer| peer.identity.cluster_id)
        };
        let cluster_id = cluster.or_else(listing).ok_or_else(|| Refused::Because("no peer lists it".to_owned()))?;
        let original = self.original_clusters(at, data, cluster_id).next();
        let (cluster_id, data) = original.map_or((cluster_id, data), |(id, _)| (id, Data::Empty));
        let reports = self.reports(at, cluster_id);
        let listed = || reports.iter().flat_map(|report| &report.members);
        let member_id = match rejoin::next(data, &url(at), &reports) {
            Step::Start => return Ok(None),
            Step::Join(id) if self.state.machines[at].flags.auto_rejoin => {
                self.check_files(at, disk, data, cluster_id).map(|_| id)?
            }
            Step::Join(id) => id,
            Step::Ask(request) => {
                if let Data::FirstStart(id) = data
                    && listed().any(|member| member.id == id && member.has_run())
                {
                    self.remember_run(at, disk, id);
                }
                match request.old {
                    _ if self.state.machines[at].flags.auto_rejoin => {
                        if self.check_files(at, disk, data, cluster_id)? {
                            return Err(Refused::Because("it is ahead of its peers".to_owned()));
                        }
                        self.ask_leader(at, cluster_id, &request)?
                    }
                    Some(id) if !listed().any(|member| member.id == id && member.has_run()) => id,
                    _ => return Err(Refused::Because("it has lost its data, or was removed".to_owned())),
                }
            }
        };
        if disk.exists(dirs::LOG).expect("the disk is healthy") {
            self.check_replacement(at);
            repair::set_aside(disk)?;
            if self.has_mutant(Mutant::DeletesOldFiles) {
                let files = crate::damage::copy(disk, "member");
                files.iter().for_each(|file| disk.remove(&file.path).expect("the disk is healthy"));
            }
        }
        self.note(format_args!("  m{at} joins as {member_id:x}"));
        self.state.record.counts.rejoins += u64::from(rejoin::is_successor(member_id));
        let directory = &mut self.state.machines[at].directory;
        (directory.trail, directory.was_told) = (Trail::default(), false);
        let mut join_members: Vec<Member> = listed().filter(|member| !is_at(member, at)).cloned().collect();
        join_members.sort_by_key(|member| member.id);
        join_members.dedup_by_key(|member| member.id);
        Ok(Some(Plan {
            identity: Identity { member_id, cluster_id },
            start: Start::Join,
            is_initialized: false,
            join_members,
        }))
    }

    /// Refuses a rejoin that would replace what may be the last copy of some writes. Returns whether that is still open.
    fn check_files(&mut self, at: usize, disk: &SimDisk, data: Data, cluster_id: u64) -> Result<bool, Refused> {
        let peers: Vec<usize> = self.peers_in(at, cluster_id).map(|(other, _)| other).collect();
        let summaries: Vec<HistorySummary> =
            peers.into_iter().map(|other| self.running(other).summaries().1.clone()).collect();
        let own = Contents::read(disk)?.summaries(data.id().unwrap_or_default());
        match (rejoin::objection(&own, &summaries), self.state.options.mutant) {
            (None, _) => Ok(rejoin::is_ahead(&own, &summaries)),
            (Some(Objection::Restored), Some(Mutant::RejoinsRestore))
            | (Some(Objection::Apart { .. }), Some(Mutant::RejoinsOtherHistory | Mutant::DeletesOldFiles)) => Ok(false),
            (Some(objection), _) => Err(Refused::Because(objection.to_string())),
        }
    }

    fn ask_leader(&mut self, at: usize, cluster_id: u64, request: &Request) -> Result<MemberId, Refused> {
        let no_leader = || Refused::Because("it waits for a leader to rejoin".to_owned());
        let (to, _) = self.peers_in(at, cluster_id).find(|(_, peer)| peer.leads()).ok_or_else(no_leader)?;
        for _ in 0..DECISIONS_MAX {
            if !self.read(to) {
                break;
            }
            let (flags, process) = (self.state.machines[to].flags, self.process(to).ok_or_else(no_leader)?);
            let connected = self.machines().filter(|&other| other == to || self.is_open(to, other));
            let leader = Leader {
                is_enabled: flags.auto_rejoin,
                connected: connected.filter_map(|other| self.process(other).map(Process::id)).collect(),
                is_corrupt: process.view.alarms().any(AlarmKind::CORRUPT),
                learners_max: flags.learners_max(),
                is_too_soon: false,
            };
            match rejoin::decide(process.roster(), &leader, request) {
                Ok(Decision::Join(id)) => return Ok(id),
                Ok(Decision::Propose(change)) => self.propose_change(to, &change),
                Err(refusal) => return Err(Refused::Because(refusal.to_string())),
            };
        }
        Err(no_leader())
    }

    fn repair(&mut self, at: usize, disk: &SimDisk, fault: Fault) -> Result<Plan, Refused> {
        let flags = self.state.machines[at].flags;
        let may_rejoin = flags.auto_rejoin && !flags.is_forced;
        if !flags.is_forced && !may_rejoin && boot::rollback::is_marked(disk)? {
            return Err(fault.into());
        }
        let store = flags.store_settings(Identity { member_id: MemberId::NONE, cluster_id: 0 });
        let identity = self.bootstrap(at).map(|(identity, _)| identity);
        let options = Options { store, identity, is_forced: flags.is_forced };
        let identity = match boot::repair(disk, &options)? {
            Outcome::NotDamage => return Err(fault.into()),
            Outcome::Repaired(_) => return self.repaired(at, disk),
            Outcome::BeyondRepair { identity, .. } => identity,
            Outcome::NeedsImage { identity, index_min, .. } => {
                if self.fetch_image(at, disk, &options, identity, index_min) {
                    return self.repaired(at, disk);
                }
                if !self.reports(at, identity.cluster_id).iter().any(|it| it.removed.contains(&identity.member_id)) {
                    return Err(Refused::Because("no peer has an image for its repair".to_owned()));
                }
                Some(identity)
            }
        };
        if !may_rejoin {
            return Err(fault.into());
        }
        let data = identity.map_or(Data::Empty, |identity| Data::Lost(identity.member_id));
        self.rejoin(at, disk, data, identity.map(|identity| identity.cluster_id))?.ok_or(fault.into())
    }

    fn repaired(&mut self, at: usize, disk: &SimDisk) -> Result<Plan, Refused> {
        self.note(format_args!("  m{at} is repaired"));
        self.state.record.counts.repairs += 1;
        self.plan(at, disk)
    }

    /// Installs the image of the first peer that provides a usable one.
    fn fetch_image(&mut self, at: usize, disk: &SimDisk, options: &Options, own: Identity, index_min: Index) -> bool {
        let is_willing =
            |peer: &Process| peer.view.applied() >= index_min && peer.roster().get(own.member_id).is_some();
        let peers = self.peers_in(at, own.cluster_id).filter(|(_, peer)| is_willing(peer));
        for from in peers.map(|(from, _)| from).collect::<Vec<_>>() {
            let (meta, content) = self.running(from).snapshot();
            content.store(disk, meta.index).expect("the disk is healthy");
            if repair::install_image(disk, options, meta.index, meta.term).is_ok() {
                self.check_image(from, at);
                if meta.index > self.directory(at).trail.end() {
                    self.state.machines[at].directory.trail = self.applied_trail(from);
                }
                return true;
            }
        }
        false
    }

    fn open(&mut self, at: usize, disk: &SimDisk, plan: Plan) -> Result<(), Refused> {
        let Plan { identity, start, is_initialized, join_members } = plan;
        let (flags, is_forced) = (self.state.machines[at].flags, matches!(start, Start::ForceNewCluster));
        if !is_initialized {
            let role =
                if matches!(start, Start::New(_)) { first_start::Role::Founder } else { first_start::Role::Joiner };
            first_start::begin(disk, role)?;
        }
        let (seed, incarnation) = (self.state.rng.u64(..), self.state.rng.u64(..));
        let keeps_log = self.state.keeps_log[usize::from(self.directory(at).trail.is_restored)];
        let tick = Duration::from_millis(100);
        let timing = Timing { tick, election_ticks: flags.election_ticks(), request_timeout: 10 * tick };
        let mut config = Config::new(identity.member_id, seed, incarnation, timing, if keeps_log { 5_000 } else { 1 });
        config.bounds.retained_bytes = 0;
        let opened = boot::open_sized(disk, identity, start, config, flags.store_settings(identity), SEGMENT_BYTES)?;
        self.follow_start(at, disk, &opened)?;
        let mut process = Process::new(at, disk.clone(), opened, incarnation);
        let is_strict = flags.is_strict && !self.has_mutant(Mutant::IgnoresStrictStart);
        process.first_start = first_start::check(disk, identity.member_id, is_strict)?;
        process.is_unconfirmed = unconfirmed::minutes(disk)?.is_some();
        process.join_members = join_members;
        self.processes[at] = Some(Box::new(process));
        let machine = &mut self.state.machines[at];
        machine.directory.trail.is_established |= is_forced;
        (machine.flags.is_forced, machine.exit) = (false, None);
        Ok(())
    }

    /// Adds the entries to the trail that a repair or a forced start has applied.
    fn follow_start(&mut self, at: usize, disk: &SimDisk, opened: &Opened) -> Result<(), Fault> {
        let (view, trail) = (opened.store.view(), &mut self.state.machines[at].directory.trail);
        if view.applied() > trail.end() {
            let (_, recovered) = Log::open(&Overlay::new(disk), dirs::LOG, 0)?;
            let applied = recovered.entries.iter().filter(|entry| entry.index <= view.applied());
            applied.for_each(|entry| {
                trail.push(entry.index, entry.term, entry.kind == raft::EntryKind::Normal, &entry.data)
            });
            trail.note_members(view.roster());
        }
        self.state.record.check_result(trail, &view);
        Ok(())
    }
}
