//! The simulated cluster, its clients and the event loop.

mod auth;
mod backups;
mod blocks;
mod catch_up;
mod chain_check;
mod changes;
mod client_state;
mod clients;
mod components;
mod damage;
mod degraded;
mod disk_faults;
mod event;
mod failover;
mod injection;
mod leases;
mod links;
mod operator;
mod pending_changes;
mod queue;
mod quiesce;
mod rejoin;
mod repair;
mod repair_state;
mod retained;
mod scripted;
mod sending;
mod slot;
mod unlimited_faults;
mod variant;
mod watch_client;
mod watchers;

pub use variant::Variant;

use crate::check;
use crate::check::queues::QueueSizes;
use crate::check::record::{Counts, Record};
use crate::defect::Connections;
use crate::faults::Plan;
use crate::ledger::{Condition, FaultId, FaultStats, Ledger};
use crate::link::Link;
use crate::load::Mix;
use crate::member::{Content, Image, Member, Tuning};
use crate::mutant::Mutant;
use crate::net::{Net, NetProfile};
use crate::random::Rngs;
use crate::time::{Micros, SECOND, TICK};
use crate::trace::Trace;
use client_state::Client;
use disk_faults::DiskFault;
use event::Event;
use member::hub::Response;
use member::ids::{MemberId, Term};
use pending_changes::Changes;
use prost::Message as _;
use proto::raftpb;
use queue::Queue;
use slot::Slot;
use std::collections::BTreeMap;
use std::rc::Weak;
use watch_client::Watcher;

/// The cluster's id.
const CLUSTER: u64 = 77;
/// All members first start within this time.
const BOOT_SPREAD: Micros = 200_000;

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The source of all randomness.
    pub seed: u64,
    /// How long faults and load last.
    pub duration: Micros,
    /// Print everything that happens.
    pub verbose: bool,
    /// Break this rule on purpose.
    pub mutant: Option<Mutant>,
    /// Overrides the cluster size that the seed chooses.
    pub members: Option<usize>,
    /// Go beyond the fault model: corrupt the disks of any number of members.
    pub unlimited_faults: bool,
    /// Add users, roles and permissions to the load.
    pub auth: bool,
    /// Give some members links of limited bandwidth. Runs beyond the fault model ignore this.
    pub slow_links: bool,
    /// Damage files, and let the members recover without an operator. Runs beyond the fault model ignore this.
    pub repairs: bool,
}

impl Settings {
    /// The settings that `cargo x sim` uses for a seed. One seed in four has users and roles, one in five has slow
    /// links, and two in eleven have repairs.
    pub fn of(seed: u64) -> Settings {
        let (auth, slow_links) = (seed % 4 == 2, seed % 5 == 3);
        Settings {
            seed,
            duration: 20 * SECOND,
            verbose: false,
            mutant: None,
            members: None,
            unlimited_faults: false,
            auth,
            slow_links,
            repairs: seed % 11 >= 9,
        }
    }
}

/// The result of a run without violations.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    /// The hash of all traced events.
    pub trace_hash: u64,
    /// The number of traced events.
    pub traced_events: u64,
    /// The total simulated time.
    pub simulated: Micros,
    /// How much of it was under faults and load.
    pub under_faults: Micros,
    /// Members of the cluster.
    pub members: usize,
    /// Statistics.
    pub counts: Counts,
    /// Fault statistics by kind.
    pub kinds: FaultStats,
    /// The peak queue sizes of any member.
    pub peak_queues: QueueSizes,
    /// Whether a majority was permanently down at the end. This happens only beyond the fault model.
    pub halted: bool,
}

/// Runs a seed to its end.
///
/// # Panics
/// If a guarantee is violated. The message names it, and the seed reproduces it.
pub fn run(settings: Settings) -> Outcome {
    let mut world = World::new(settings);
    world.run_load();
    if settings.unlimited_faults {
        return world.end_unlimited_faults();
    }
    if settings.repairs {
        world.end_faults();
        world.lighten_load();
        world.await_voters();
    }
    if !world.retains_too_little() {
        world.catch_up();
    }
    world.finish()
}

/// A cluster, its clients and its faults.
pub struct World {
    now: Micros,
    queue: Queue,
    rngs: Rngs,
    net: Net,
    /// The links of limited bandwidth, by sender and receiver.
    links: BTreeMap<(usize, usize), Link>,
    connections: Connections,
    plan: Plan,
    tuning: Tuning,
    mix: Mix,
    /// The share of requests that go to the Auth service, or `None` in a run without users.
    auth_percent: Option<u8>,
    /// The longest pause of a client between two requests.
    think_time: Micros,
    /// The request timeout of clients.
    client_timeout: Micros,
    /// The slot that clients use, or `None` for a random one.
    clients_at: Option<usize>,
    /// The leases that clients use. If empty, they use recent ones.
    leases: Vec<i64>,
    /// The slot that watches connect to, or `None` for a random one.
    watches_at: Option<usize>,
    slots: Vec<Slot>,
    first_changes: Vec<bytes::Bytes>,
    clients: Vec<Client>,
    watchers: Vec<Watcher>,
    next_stream: u64,
    /// The waiting client, by slot and request id.
    pending: BTreeMap<(usize, u64), usize>,
    /// Membership changes that scenarios have requested.
    changes: Changes,
    load_ends: Micros,
    /// The time at which the faults ended.
    faults_ended: Option<Micros>,
    /// The load has ended too.
    quiescing: bool,
    /// Any number of disks may be corrupted, and a member that exits on one stays down.
    unlimited_faults: bool,
    /// The members repair and replace themselves, and the operator does not change the membership.
    repairs: bool,
    /// In a run with repairs: all initial members have published their client URLs.
    has_formed: bool,
    /// Members restart after 50 ms.
    quick_restarts: bool,
    /// Disables the chain checker, so that the members must detect divergence themselves.
    chain_checker_off: bool,
    /// Snapshots in flight. Some may already have arrived.
    images: Vec<Weak<Image>>,
    /// The size of the largest snapshot so far.
    snapshot_bytes_max: u64,
    /// The number of snapshots by receiving slot and term. The catch-up phase restarts the count.
    snapshots_sent: BTreeMap<(usize, Term), u64>,
    /// For a mutant: the previous snapshot.
    previous_snapshot: Option<Content>,
    /// For a mutant: the original id of each retried request.
    original_ids: BTreeMap<u64, u64>,
    /// For a mutant: the context of each member's newest heartbeat.
    newest_heartbeats: BTreeMap<usize, bytes::Bytes>,
    /// The responses of streams that belong to no simulated client.
    standalone: BTreeMap<u64, Vec<Response>>,
    record: Record,
    trace: Trace,
    /// The injected faults.
    ledger: Ledger,
    /// No follow-up fault is scheduled before this time.
    next_follow_up: Micros,
    /// The period in which the last requested leadership transfer can have an effect.
    transfer: Condition,
    /// Proposed alarms: the request, its time and the fault.
    alarms_requested: Vec<(u64, Micros, FaultId)>,
}

impl World {
    /// A cluster whose members are about to start.
    pub fn new(settings: Settings) -> World {
        let settings = Settings { repairs: settings.repairs && !settings.unlimited_faults, ..settings };
        let mut rngs = Rngs::new(settings.seed);
        let drawn = [3, 3, 3, 5, 5, 1, 2, 4, 6, 7][rngs.faults.usize(..10)];
        // A smaller cluster has no majority without the damaged member.
        let drawn = if settings.repairs && drawn < 3 { 2 * drawn + 1 } else { drawn };
        let count = settings.members.unwrap_or(drawn);
        let profile = NetProfile::draw(&mut rngs.net);
        let plan = match settings.unlimited_faults {
            true => Plan::draw_unlimited(&mut rngs.faults),
            false => Plan::draw(&mut rngs.faults),
        };
        let mut world = World::with(settings, rngs, count, profile, plan);
        if settings.repairs {
            world.enable_repairs();
            world.at(SECOND, Event::Damage);
        }
        if settings.seed % 7 == 5 {
            (0..count).for_each(|slot| world.set_priority(slot, slot as u32 % 3));
        }
        if settings.slow_links && !settings.unlimited_faults {
            world.draw_speeds();
        }
        world
    }

    fn with(settings: Settings, mut rngs: Rngs, count: usize, profile: NetProfile, plan: Plan) -> World {
        let mut slots: Vec<Slot> = (0..count).map(|_| Slot::new(&mut rngs.members)).collect();
        if count >= 4 && !plan.is_none() && !settings.repairs && rngs.members.bool() {
            let last = slots.last_mut().expect("there are at least four slots");
            last.joins = true;
            if rngs.members.bool() {
                last.make_replica();
            }
        }
        let mut ids: Vec<MemberId> = slots.iter().filter(|slot| !slot.joins).map(|slot| slot.id).collect();
        ids.sort_unstable();
        let fastest_tick = slots.iter().map(|slot| slot.tick).min().unwrap_or(TICK);
        let record = Record { fastest_tick, ..Record::default() };
        let mut world = World {
            now: 1,
            queue: Queue::default(),
            net: Net::new(profile),
            links: BTreeMap::new(),
            connections: Connections::default(),
            plan,
            tuning: Tuning::draw(&mut rngs.faults, settings.mutant).with_drawn_retention(&mut rngs.catch_up),
            mix: Mix::default(),
            auth_percent: settings.auth.then(|| [3, 10, 25][rngs.auth.usize(..3)]),
            think_time: [5_000, 20_000, 60_000, 250_000][rngs.load.usize(..4)],
            client_timeout: client_state::TIMEOUT,
            clients_at: None,
            leases: Vec::new(),
            watches_at: None,
            slots,
            first_changes: ids.iter().map(|&id| first_change(id)).collect(),
            clients: (0..rngs.load.usize(2..8)).map(|_| Client::default()).collect(),
            watchers: watch_client::draw(&mut rngs.load),
            next_stream: 1,
            pending: BTreeMap::new(),
            changes: Changes::default(),
            load_ends: settings.duration,
            faults_ended: None,
            quiescing: false,
            unlimited_faults: settings.unlimited_faults,
            repairs: false,
            has_formed: false,
            quick_restarts: false,
            chain_checker_off: false,
            images: Vec::new(),
            snapshot_bytes_max: 0,
            snapshots_sent: BTreeMap::new(),
            previous_snapshot: None,
            original_ids: BTreeMap::new(),
            newest_heartbeats: BTreeMap::new(),
            standalone: BTreeMap::new(),
            record,
            trace: Trace::new(settings.verbose),
            ledger: Ledger::default(),
            next_follow_up: 0,
            transfer: Condition::default(),
            alarms_requested: Vec::new(),
            rngs,
        };
        check::raft::begins(&mut world.record.raft, world.first_changes.len());
        for slot in 0..count {
            let at = world.rngs.members.u64(1..BOOT_SPREAD);
            world.at(at, Event::Restart(slot));
        }
        for client in 0..world.clients.len() {
            world.at(SECOND, Event::Request(client));
        }
        for watcher in 0..world.watchers.len() {
            world.at(SECOND * 2, Event::Connect(watcher));
            world.at(SECOND * 3, Event::PollWatches(watcher));
        }
        world.at(SECOND, Event::Operate);
        let first = world.plan.wait(&mut world.rngs.faults);
        world.at(first, Event::Fault);
        world
    }

    /// Runs the phase with faults and load.
    fn run_load(&mut self) {
        while let Some((at, event)) = self.queue.pop_before(self.load_ends) {
            self.now = at;
            self.handle(event);
        }
        self.now = self.load_ends;
    }

    /// Whether faults are still injected.
    fn has_faults(&self) -> bool {
        self.faults_ended.is_none()
    }

    fn at(&mut self, time: Micros, event: Event) {
        self.queue.push(time, event);
    }

    fn handle(&mut self, event: Event) {
        if let Some(slot) = event.slot()
            && self.slots[slot].paused.is_active(self.now)
        {
            // The events of a suspended process are postponed.
            let machine = &self.slots[slot];
            if machine.alive.is_some() {
                machine.paused.record_blocking(&mut self.ledger, self.now);
            }
            return self.at(machine.paused.until, event);
        }
        match event {
            Event::Tick(slot, incarnation) => self.tick(slot, incarnation),
            Event::Deadline(slot, incarnation) => self.deadline(slot, incarnation),
            Event::Subtick(slot, incarnation) => self.subtick(slot, incarnation),
            Event::Down(slot, incarnation, id) => self.down(slot, incarnation, id),
            Event::Log(slot, incarnation) => self.write_log(slot, incarnation),
            Event::Store(slot, incarnation) => self.work_store(slot, incarnation),
            Event::Sync(slot, incarnation) => self.work_sync(slot, incarnation),
            Event::Fetch(slot, incarnation, fetch) => self.fetch(slot, incarnation, fetch),
            Event::Packet(from, to) => self.send_packet(from, to),
            Event::Deliver(slot, message, image) => self.deliver(slot, *message, image),
            Event::SnapshotSent(slot, incarnation, to, arrived) => self.snapshot_sent(slot, incarnation, to, arrived),
            Event::Restart(slot) => self.restart(slot),
            Event::Request(client) => self.ask(client),
            Event::Renewal(slot, client, number, forwarder) => self.receive_renewal(slot, client, number, forwarder),
            Event::Timeout(client, number) => self.time_out(client, number),
            Event::Connect(watcher) => self.connect(watcher),
            Event::PollWatches(watcher) => self.poll_watches(watcher),
            Event::Credit(slot, incarnation, stream, bytes) => self.read(slot, incarnation, stream, bytes),
            Event::Fault => self.fault(),
            Event::FaultOf(kind) => self.fault_of(kind),
            Event::Damage => self.draw_damage(),
            Event::Rejoin(slot, call) => self.receive_rejoin(slot, *call),
            Event::Decide(slot, id) => self.decide_rejoin(slot, id),
            Event::Join(slot, incarnation, id) => self.join(slot, incarnation, id),
            Event::Operate => self.operate(),
            Event::Compare(slot, incarnation) => self.compare(slot, incarnation),
            Event::Flap(from, to, left, by) => self.flap(from, to, left, by),
            Event::SpaceFreed(slot, incarnation) => {
                let machine = &mut self.slots[slot];
                if machine.incarnation == incarnation {
                    machine.record_disk_effects(&mut self.ledger, self.now);
                    machine.remove_disk_fault(DiskFault::Full);
                }
            }
        }
    }

    /// Returns the member in a slot, if this incarnation is still running.
    fn running(&mut self, slot: usize, incarnation: u32) -> Option<&mut Member> {
        let slot = &mut self.slots[slot];
        if slot.incarnation == incarnation { slot.alive.as_deref_mut() } else { None }
    }
}

/// Returns the entry that adds an initial member.
fn first_change(id: MemberId) -> bytes::Bytes {
    let context = format!(r#"{{"id":{id},"peerURLs":["http://{id:x}:1"],"name":"m{id:x}"}}"#);
    let change = raftpb::ConfChange { node_id: id.0, context: context.into(), ..raftpb::ConfChange::default() };
    change.encode_to_vec().into()
}
