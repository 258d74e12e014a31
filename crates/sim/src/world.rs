//! The simulated cluster, its clients and the event loop.

mod backups;
mod beyond;
mod changes;
mod client_state;
mod clients;
mod comparing;
mod directed;
mod event;
mod harms;
mod keeping;
mod operator;
mod parts;
mod pending_changes;
mod queue;
mod rest;
mod sending;
mod slot;
mod trouble;
mod watchers;
mod watching;

use crate::chance::Chances;
use crate::check;
use crate::check::room::Waiting;
use crate::faults::Plan;
use crate::ledger::{Kinds, Lasting, Ledger, TroubleId};
use crate::load::Mix;
use crate::member::{Content, Habits, Image, Member};
use crate::mutant::Mutant;
use crate::net::{Net, Weather};
use crate::record::{Counts, Record};
use crate::time::{Micros, SECOND, TICK};
use crate::trace::Trace;
use client_state::Client;
use event::Event;
use harms::Harm;
use member::hub::Response;
use pending_changes::Changes;
use prost::Message as _;
use proto::raftpb;
use queue::Queue;
use slot::Slot;
use std::collections::BTreeMap;
use std::rc::Weak;
use watching::Watcher;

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
    pub storm: Micros,
    /// Print everything that happens.
    pub tell: bool,
    /// Break this rule on purpose.
    pub mutant: Option<Mutant>,
    /// Overrides the cluster size that the seed chooses.
    pub members: Option<usize>,
    /// Go beyond the fault model: corrupt the disks of any number of members.
    pub beyond: bool,
}

impl Settings {
    /// The run of a seed as `cargo x sim` makes it.
    pub fn of(seed: u64) -> Settings {
        Settings { seed, storm: 20 * SECOND, tell: false, mutant: None, members: None, beyond: false }
    }
}

/// The result of a run without violations.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    /// The hash of all traced events.
    pub trace_hash: u64,
    /// The number of traced events.
    pub happenings: u64,
    /// The total simulated time.
    pub simulated: Micros,
    /// How much of it was under faults and load.
    pub under_faults: Micros,
    /// Members of the cluster.
    pub members: usize,
    /// Statistics.
    pub counts: Counts,
    /// Fault statistics by kind.
    pub kinds: Kinds,
    /// The peak queue sizes of any member.
    pub most_waiting: Waiting,
    /// Whether a majority was permanently down at the end. This happens only beyond the fault model.
    pub halted: bool,
}

/// Runs a seed to its end.
///
/// # Panics
/// If a guarantee is violated. The message names it, and the seed reproduces it.
pub fn run(settings: Settings) -> Outcome {
    let mut world = World::new(settings);
    world.storm();
    if settings.beyond { world.end_beyond() } else { world.finish() }
}

/// A cluster, its clients and its faults.
pub struct World {
    now: Micros,
    queue: Queue,
    chances: Chances,
    net: Net,
    plan: Plan,
    habits: Habits,
    mix: Mix,
    /// The longest pause of a client between two requests.
    client_rest: Micros,
    /// The request timeout of clients.
    patience: Micros,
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
    storm_ends: Micros,
    calm: bool,
    /// Any number of disks may be corrupted, and a member that exits on one stays down.
    beyond: bool,
    /// Members restart after 50 ms.
    quick_restarts: bool,
    /// Disables the chain checker, so that the members must detect divergence themselves.
    chains_unwatched: bool,
    /// Snapshots in flight. Some may already have arrived.
    images: Vec<Weak<Image>>,
    /// For a mutant: the previous snapshot.
    content_before: Option<Content>,
    /// For a mutant: the original id of each retried request.
    asked_before: BTreeMap<u64, u64>,
    /// For a mutant: the context of each member's newest heartbeat.
    newest_heartbeats: BTreeMap<usize, bytes::Bytes>,
    /// The responses of streams that belong to no simulated client.
    apart: BTreeMap<u64, Vec<Response>>,
    record: Record,
    trace: Trace,
    /// The injected faults.
    ledger: Ledger,
    /// No follow-up fault is scheduled before this time.
    pair_rests: Micros,
    /// The period in which the last requested leadership transfer can have an effect.
    transfer: Lasting,
    /// Proposed alarms: the request, its time and the fault.
    alarms_asked: Vec<(u64, Micros, TroubleId)>,
}

impl World {
    /// A cluster whose members are about to start.
    pub fn new(settings: Settings) -> World {
        let mut chances = Chances::new(settings.seed);
        let drawn = [3, 3, 3, 5, 5, 1, 2, 4, 6, 7][chances.faults.usize(..10)];
        let count = settings.members.unwrap_or(drawn);
        let weather = Weather::draw(&mut chances.net);
        let plan = match settings.beyond {
            true => Plan::draw_beyond(&mut chances.faults),
            false => Plan::draw(&mut chances.faults),
        };
        World::with(settings, chances, count, weather, plan)
    }

    fn with(settings: Settings, mut chances: Chances, count: usize, weather: Weather, plan: Plan) -> World {
        let mut slots: Vec<Slot> = (0..count).map(|_| Slot::new(&mut chances.births)).collect();
        if count >= 4 && !plan.is_none() && chances.births.bool() {
            let last = slots.last_mut().expect("four or more");
            (last.joins, last.learner) = (true, chances.births.bool());
        }
        let mut ids: Vec<u64> = slots.iter().filter(|slot| !slot.joins).map(|slot| slot.id).collect();
        ids.sort_unstable();
        let fastest_tick = slots.iter().map(|slot| slot.tick).min().unwrap_or(TICK);
        let record = Record { fastest_tick, ..Record::default() };
        let mut world = World {
            now: 1,
            queue: Queue::default(),
            net: Net::new(weather),
            plan,
            habits: Habits::draw(&mut chances.faults, settings.mutant),
            mix: Mix::default(),
            client_rest: [5_000, 20_000, 60_000, 250_000][chances.load.usize(..4)],
            patience: client_state::PATIENCE,
            clients_at: None,
            leases: Vec::new(),
            watches_at: None,
            slots,
            first_changes: ids.iter().map(|&id| first_change(id)).collect(),
            clients: (0..chances.load.usize(2..8)).map(|_| Client::default()).collect(),
            watchers: watching::draw(&mut chances.load),
            next_stream: 1,
            pending: BTreeMap::new(),
            changes: Changes::default(),
            storm_ends: settings.storm,
            calm: false,
            beyond: settings.beyond,
            quick_restarts: false,
            chains_unwatched: false,
            images: Vec::new(),
            content_before: None,
            asked_before: BTreeMap::new(),
            newest_heartbeats: BTreeMap::new(),
            apart: BTreeMap::new(),
            record,
            trace: Trace::new(settings.tell),
            ledger: Ledger::default(),
            pair_rests: 0,
            transfer: Lasting::default(),
            alarms_asked: Vec::new(),
            chances,
        };
        check::raft::begins(&mut world.record.raft, world.first_changes.len());
        for slot in 0..count {
            let at = world.chances.births.u64(1..BOOT_SPREAD);
            world.at(at, Event::Restart(slot));
        }
        for client in 0..world.clients.len() {
            world.at(SECOND, Event::Ask(client));
        }
        for watcher in 0..world.watchers.len() {
            world.at(SECOND * 2, Event::Connect(watcher));
            world.at(SECOND * 3, Event::Look(watcher));
        }
        world.at(SECOND, Event::Operate);
        let first = world.plan.wait(&mut world.chances.faults);
        world.at(first, Event::Fault);
        world
    }

    /// Runs the phase with faults and load.
    fn storm(&mut self) {
        while let Some((at, event)) = self.queue.pop_before(self.storm_ends) {
            self.now = at;
            self.happen(event);
        }
        self.now = self.storm_ends;
    }

    fn at(&mut self, time: Micros, event: Event) {
        self.queue.push(time, event);
    }

    fn happen(&mut self, event: Event) {
        if let Some(slot) = event.concerns()
            && self.slots[slot].paused.lasts(self.now)
        {
            // The events of a suspended process are postponed.
            let place = &self.slots[slot];
            if place.alive.is_some() {
                place.paused.holds_up(&mut self.ledger, self.now);
            }
            return self.at(place.paused.until, event);
        }
        match event {
            Event::Tick(slot, life) => self.tick(slot, life),
            Event::Log(slot, life) => self.write_log(slot, life),
            Event::Store(slot, life) => self.work_store(slot, life),
            Event::Sync(slot, life) => self.work_sync(slot, life),
            Event::Deliver(slot, message, image) => self.deliver(slot, *message, image),
            Event::SnapshotSent(slot, life, to, arrived) => self.snapshot_sent(slot, life, to, arrived),
            Event::Restart(slot) => self.restart(slot),
            Event::Ask(client) => self.ask(client),
            Event::GiveUp(client, number) => self.give_up(client, number),
            Event::Connect(watcher) => self.connect(watcher),
            Event::Look(watcher) => self.look_at_watches(watcher),
            Event::Credit(slot, life, stream, bytes) => self.read(slot, life, stream, bytes),
            Event::Fault => self.fault(),
            Event::FaultOf(kind) => self.fault_of(kind),
            Event::Operate => self.operate(),
            Event::Compare(slot, life) => self.compare(slot, life),
            Event::Flap(from, to, left, by) => self.flap(from, to, left, by),
            Event::Room(slot, life) => {
                let place = &mut self.slots[slot];
                if place.life == life {
                    place.look_at_disk(&mut self.ledger, self.now);
                    place.mend_disk(Harm::Full);
                }
            }
        }
    }

    /// Returns the member in a slot, if this incarnation is still running.
    fn life(&mut self, slot: usize, life: u32) -> Option<&mut Member> {
        let slot = &mut self.slots[slot];
        if slot.life == life { slot.alive.as_deref_mut() } else { None }
    }
}

/// Returns the entry that adds an initial member.
fn first_change(id: u64) -> bytes::Bytes {
    let context = format!(r#"{{"id":{id},"peerURLs":["http://{id:x}:1"],"name":"m{id:x}"}}"#);
    let change = raftpb::ConfChange { node_id: id, context: context.into(), ..raftpb::ConfChange::default() };
    change.encode_to_vec().into()
}
