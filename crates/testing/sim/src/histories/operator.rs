//! Sets up a cluster, and carries out the events.

use super::event::Event;
use super::machine::{Directory, Flags, Machine, TOKEN, initial_cluster, is_at, key, machine_of, url};
use super::options::Options;
use super::process::Process;
use super::record::Record;
use super::trail::{Trail, hash_of};
use super::world::{Load, OpenLinks, State, World};
use crate::damage::Damage;
use disk::{Disk as _, OpenMode};
use fastrand::Rng;
use member::Fault;
use member::boot::{self, dirs};
use member::core::Input;
use member::ids::{Index, MemberId, Term};
use member::migration::{Source, export, import};
use member::rejoin::Change;
use prost::Message as _;
use proto::raftpb::{ConfChange, ConfChangeType};
use raft::EntryKind;
use std::sync::Arc;
use store::RestoredCluster;
use store::roster::{Member, identity};

/// The writes of the other cluster have numbers from here on.
const TWIN_WRITES: u16 = 1_000;
/// The machine of a learner that never starts.
const SPARE: usize = 9;

/// What has happened to a cluster before the events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Past {
    /// It has begun with all its members.
    Founded,
    /// It has grown from machine 0, beside a spare learner.
    Grown,
    /// It has grown, on etcd as far as its members can tell. Like an upgraded one, it has no origin.
    Imported,
}

/// Where an imported member seems to have begun.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BeganOn {
    /// It has no lineage.
    Etcd,
    /// It keeps its lineage.
    Quorate,
}

/// How a cluster has begun.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub seed: u64,
    pub machines: usize,
    pub past: Past,
    pub keeps_log: [bool; 2],
    pub flags: Flags,
}

/// A `restored` directory with the marker of `etcdutl cluster restore`.
fn folder(restored: &Directory) -> Directory {
    let disk = restored.to_disk();
    disk.open(dirs::RESTORED, OpenMode::Create).expect("the disk is healthy");

    let mut folder = Directory { is_folder: true, ..restored.clone() };
    folder.read_from(&disk);
    folder
}

impl World {
    /// A healthy cluster that has taken writes before and after a backup.
    pub fn established(origin: Origin, options: Options) -> World {
        let mut world = World::found(origin, options, 0);
        if origin.past == Past::Imported {
            world
                .machines()
                .for_each(|at| world.import(at, BeganOn::Etcd).expect("a healthy member is exported and imported"));
            world.run_phase();
        }
        world.back_up(0);
        world.run_phase();
        let twin =
            World::found(Origin { seed: !origin.seed, ..origin }, Options { verbose: false, ..options }, TWIN_WRITES);
        world.state.record.acknowledged.extend(twin.state.record.acknowledged);
        for (machine, twin) in world.state.machines.iter_mut().zip(twin.state.machines) {
            machine.twin = Arc::new(twin.directory);
        }
        world
    }

    fn found(Origin { seed, machines, past, keeps_log, flags }: Origin, options: Options, last_write: u16) -> World {
        let is_grown = past != Past::Founded;
        let founders = if is_grown { 1 } else { machines };
        let machines = (0..machines).map(|at| Machine { flags, is_on: at < founders, ..Machine::default() }).collect();
        let mut record = Record::default();
        record.last_write = last_write;
        let mut world = World::new(State {
            options,
            rng: Rng::with_seed(seed),
            founders,
            keeps_log,
            load_rounds: 1,
            machines,
            record,
        });
        world.run_phase();
        if is_grown {
            let spare = world.add_learner(0, SPARE).expect("a healthy cluster takes a learner");
            (1..world.processes.len()).for_each(|at| world.add(at));
            world.remove(0, spare);
            world.run_phase();
        }
        world.check_meeting();
        let is_whole =
            |at| world.process(at).is_some_and(|it| it.core.conf_state().voters.len() == world.processes.len());
        assert!(world.machines().all(is_whole), "the cluster has formed");
        world.state.record.counts.cases = 0;
        world
    }

    /// Exports a running member and imports it again.
    fn import(&mut self, at: usize, began_on: BeganOn) -> Result<(), Fault> {
        let identity = self.running(at).identity;
        self.kill(at);
        let Machine { directory, flags, .. } = &mut self.state.machines[at];
        let disk = directory.to_disk();
        export::stage(&disk, &|_| {})?;
        export::commit(&disk)?;
        export::finish(&disk)?;
        import::convert(&disk, &Source::read(&disk, flags.learners_max())?, flags.store_settings(identity), &|_| {})?;
        import::finish(&disk)?;
        // The replaced files would count as copies of the writes.
        let is_replaced = |path: &str| [export::ARCHIVE, import::ARCHIVE].iter().any(|name| path.contains(name));
        let mut files = crate::damage::copy(&disk, "");
        files.retain(|file| !is_replaced(&file.path) && (began_on == BeganOn::Quorate || file.path != dirs::LINEAGE));
        directory.set_files(files);
        Ok(())
    }

    /// Carries out an event. Returns false if it has no effect. The files must have been saved.
    pub fn apply(&mut self, event: Event) -> bool {
        self.note(format_args!("{event}"));
        if matches!(
            event,
            Event::Wipe(_)
                | Event::Restore(_)
                | Event::Folder(_)
                | Event::Rollback(_)
                | Event::Twin(_)
                | Event::Copy(..)
        ) {
            self.state.record.replaced.extend(event.machines().into_iter().flatten());
        }
        let machines = &self.state.machines;
        let has_effect = match event {
            Event::Wipe(at) => self.replace(at, Directory::default()),
            Event::Restore(at) => self.replace(at, Directory::clone(&machines[at].restored)),
            Event::Rollback(at) => self.replace(at, Directory::clone(&machines[at].earlier)),
            Event::Twin(at) => self.replace(at, Directory::clone(&machines[at].twin)),
            Event::Copy(at, from) => self.replace(at, machines[from].directory.clone()),
            Event::Damage(at) => self.damaged(at).is_some_and(|directory| self.replace(at, directory)),
            Event::Force(at) if !machines[at].directory.trail.has_data() || machines[at].flags.is_forced => false,
            Event::Force(at) => self.change_flags(Some(at), |flags| flags.is_forced = true),
            Event::Limits(at) => self.change_flags(at, |flags| flags.has_other_limits ^= true),
            Event::Strict(at) => self.change_flags(at, |flags| flags.is_strict ^= true),
            Event::Rejoin(at) => self.change_flags(at, |flags| flags.auto_rejoin ^= true),
            Event::Stop(at) | Event::Start(at) => {
                self.kill(at);
                self.state.machines[at].is_on = event == Event::Start(at);
                true
            }
            Event::Split(set) => {
                for at in self.machines() {
                    self.state.machines[at].side = set >> at & 1 == 1;
                }
                self.connect_all(OpenLinks::Recheck);
                true
            }
            Event::Add(at) => {
                self.add(at);
                self.save();
                self.check_kept();
                true
            }
            Event::Import(at) => {
                self.process(at).is_some_and(Process::has_published) && self.import(at, BeganOn::Quorate).is_ok()
            }
            Event::Backup(at) => self.back_up(at),
            Event::Folder(at) => self.replace(at, folder(&machines[at].restored)),
            Event::OldEtcd(at) => self.change_flags(Some(at), |flags| flags.is_old_etcd ^= true),
            Event::Token => self.change_flags(None, |flags| flags.has_other_token ^= true),
            Event::Anew => self.change_flags(None, |flags| flags.begins_anew ^= true),
            Event::InitialRestore => self.change_flags(Some(0), |flags| flags.restores ^= true),
            Event::Relist => self.relist(),
            Event::Regrow => self.regrow(),
            Event::Abort => self.abort_rejoin(),
        };
        self.accept_disks();
        has_effect
    }

    fn replace(&mut self, at: usize, directory: Directory) -> bool {
        let has_effect = self.directory(at).files != directory.files;
        if has_effect {
            self.kill(at);
            self.state.machines[at].directory = directory;
        }
        has_effect
    }

    fn change_flags(&mut self, only: Option<usize>, change: fn(&mut Flags)) -> bool {
        for at in self.machines().filter(|at| only.is_none_or(|only| only == *at)) {
            self.kill(at);
            change(&mut self.state.machines[at].flags);
        }
        true
    }

    fn relist(&mut self) -> bool {
        // The flags of an aborted rejoin must keep naming no other member.
        let is_aborted = !self.directory(0).trail.has_data() && !self.directory(0).writes.is_empty();
        if self.state.founders > 1 || is_aborted {
            return false;
        }

        self.state.founders = self.processes.len();
        self.change_flags(None, |flags| flags.joins = None)
    }

    fn regrow(&mut self) -> bool {
        if !self.apply(Event::Force(0)) {
            return false;
        }
        self.settle(Load::Idle);
        let is_forced = self.process(0).is_some_and(|it| it.core.conf_state().voters.len() == 1);

        self.add(1);
        self.save();
        if is_forced && self.process(0).is_some_and(|it| it.core.conf_state().voters.len() > 1) {
            self.change_flags(Some(0), |flags| flags.is_forced = true);
            self.state.machines[0].directory.has_regrown = true;
        }
        true
    }

    fn abort_rejoin(&mut self) -> bool {
        if self.state.founders > 1 || self.directory(0).writes.is_empty() || !self.directory(0).trail.has_data() {
            return false;
        }

        let disk = self.directory(0).to_disk();
        boot::repair::set_aside(&disk).expect("the disk is healthy");
        let mut directory = Directory::default();
        directory.read_from(&disk);
        self.replace(0, directory)
    }

    /// The same files always get the same damage, so that the order of events on different machines does not matter.
    fn damaged(&self, at: usize) -> Option<Directory> {
        let mut directory = self.directory(at).clone();
        let mut files = self.directory(at).files.to_vec();
        let file = files.iter_mut().find(|file| file.path.starts_with(dirs::STORE) && file.path.ends_with(".rev"))?;
        (*file, _) = file.damaged(Damage::Flip, &mut Rng::with_seed(hash_of(&file.bytes)))?;
        directory.set_files(files);
        Some(directory)
    }

    fn back_up(&mut self, from: usize) -> bool {
        let Some(process) = self.process(from).filter(|process| process.has_published()) else { return false };
        // Backups from different indexes are the same if they have the same data.
        let is_served = |write: &&u16| process.view.created(key(**write).as_bytes()).is_some();
        let writes: Vec<&u16> = self.directory(from).writes.iter().filter(is_served).collect();
        let leases: Vec<_> = process.view.leases().map(|(id, _)| id).collect();
        let is_stopped = process.view.alarms().any(store::AlarmKind::CORRUPT);
        if writes.is_empty() && leases.is_empty() && !is_stopped {
            // A trail would tell this restore from a bootstrap, with which it may form a cluster.
            return false;
        }
        let image = process.snapshot().1.bytes;
        let source = hash_of((writes, leases, is_stopped));
        for at in self.machines() {
            let count = if at < self.state.founders { self.state.founders } else { self.processes.len() };
            let (identity, members) = initial_cluster(at, count, TOKEN);
            let mut restored = Directory {
                trail: Trail::restored(hash_of((source, count)), Index(count as u64)),
                ..Default::default()
            };
            let disk = restored.to_disk();
            let machine = &mut self.state.machines[at];
            let cluster = RestoredCluster { members, index: Index(count as u64), term: Term(1), ..Default::default() };
            boot::restore(&disk, identity, &image, &cluster, machine.flags.store_settings(identity))
                .expect("a whole image is restored on an empty disk");
            restored.read_from(&disk);
            (machine.restored, machine.earlier) = (Arc::new(restored), Arc::new(machine.directory.clone()));
        }
        true
    }

    /// Replaces the member at a machine by an empty one, if another one leads.
    fn add(&mut self, at: usize) {
        let leads = |other: &usize| self.reach(at, *other).is_some_and(|it| it.leads() && it.has_published());
        let Some(leader) = self.machines().find(leads) else { return };
        let old = self.running(leader).peers().find(|member| is_at(member, at)).map(|member| member.id);
        if old.is_some_and(|old| !self.remove(leader, old)) {
            return;
        }
        let Some(id) = self.add_learner(leader, at) else { return };
        self.save();
        self.kill(at);
        self.replace(at, Directory::default());
        self.accept_disks();

        // `etcdctl member add` prints this list.
        let listed =
            self.running(leader).list().iter().fold(0, |set, member| set | 1 << machine_of(&member.peer_urls[0]));
        let machine = &mut self.state.machines[at];
        machine.is_on = true;
        machine.flags.joins = Some(listed);
        machine.exit = None;

        self.settle(Load::Idle);
        self.promote(leader, id);
    }

    pub fn add_learner(&mut self, leader: usize, at: usize) -> Option<MemberId> {
        let id = identity::member_id(&url(at), TOKEN, Some(self.state.rng.i64(0..)));
        let learner = Member { id, peer_urls: url(at), is_learner: true, ..Member::default() };
        self.propose_change(leader, &Change::Add(learner, self.state.machines[leader].flags.learners_max()));
        self.process(leader)?.roster().get(id).map(|_| id)
    }

    pub fn remove(&mut self, leader: usize, node_id: MemberId) -> bool {
        self.call(leader, |id| {
            let change = ConfChange {
                id,
                r#type: ConfChangeType::ConfChangeRemoveNode.into(),
                node_id: node_id.0,
                ..Default::default()
            };
            Input::ProposeChange(id, EntryKind::ConfChange, change.encode_to_vec().into())
        });
        self.process(leader).is_some_and(|process| process.roster().is_removed(node_id))
    }

    /// Starts and connects all machines, and checks the outcome.
    pub fn meet(&mut self) {
        self.apply(Event::Split(0));
        self.state.machines.iter_mut().for_each(|machine| machine.is_on = true);
        self.run_phase();
        self.check_meeting();
    }
}
