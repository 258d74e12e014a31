//! The network between members and clients. Every packet passes through this module.
//!
//! Each network namespace has one TUN device, and the other end of all of them
//! is in this process. So the kernel needs no bridge, no packet filter and no
//! netem, and a fault is a rule for packets from one node to another.
//!
//! ```text
//!   m1 ─tun─┐                    ┌─tun─ m2
//!           ├─ forward ─ rules ──┤
//!  clients ─┘        └─ delay ───┘─tun─ m3
//! ```

mod reset;

use crate::effect::EffectCounter;
use anyhow::{Context, Result};
use fastrand::Rng;
use parking_lot::RwLock;
use reset::ResetPackets;
use std::collections::BinaryHeap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};
use tun_rs::{DeviceBuilder, SyncDevice};

/// Ethernet's MTU, so that a lost packet loses little data.
const PACKET_BYTES_MAX: u16 = 1_500;
/// Limit on delayed packets over all links. Further ones are dropped, as in a router.
const DELAYED_MAX: usize = 20_000;
/// The last byte of the clients' address; members count from 1.
const CLIENTS: u8 = 100;

/// The address of a node: members from 0, then the clients.
pub fn address(node: usize, members: usize) -> Ipv4Addr {
    let last = if node == members { CLIENTS } else { node as u8 + 1 };
    Ipv4Addr::new(10, 77, 0, last)
}

/// What happens to packets on some links.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// Drops all packets.
    Cut,
    /// Delays each packet by `base` plus up to `jitter`, which reorders some packets.
    Delay {
        /// The minimum delay.
        base: Duration,
        /// The largest additional delay.
        jitter: Duration,
    },
    /// Drops this percentage of packets.
    Lost(u8),
    /// Drops the packets that have more bytes than this.
    LostAbove(usize),
    /// Duplicates this percentage of packets.
    Duplicated(u8),
    /// Delivers half of a data packet and resets its connection. Applies to the first data packet and to this
    /// percentage of the rest.
    Reset(u8),
}

/// An action for the packets on a set of directed links.
#[derive(Clone, Debug)]
pub struct Rule {
    /// (from, to)
    pub links: Vec<(usize, usize)>,
    /// Applies to each link.
    pub action: Action,
    /// Counts the affected packets.
    pub effects: EffectCounter,
}

/// The network.
pub struct Network {
    shared: Arc<Shared>,
}

struct Shared {
    devices: Vec<SyncDevice>,
    members: usize,
    rules: RwLock<Vec<ActiveRule>>,
    next: AtomicU64,
    delay: Sender<Packet>,
    waiting: AtomicU64,
    forwarded: AtomicU64,
    affected: AtomicU64,
}

struct ActiveRule {
    number: u64,
    until: Option<Instant>,
    rule: Rule,
}

struct Packet {
    due: Instant,
    to: usize,
    bytes: Vec<u8>,
}

impl PartialEq for Packet {
    fn eq(&self, other: &Packet) -> bool {
        self.due == other.due
    }
}

impl Eq for Packet {}

impl PartialOrd for Packet {
    fn partial_cmp(&self, other: &Packet) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Packet {
    /// The earliest packet compares greatest, because the heap is a max-heap.
    fn cmp(&self, other: &Packet) -> std::cmp::Ordering {
        other.due.cmp(&self.due)
    }
}

/// The name of a node's device.
pub fn device(node: usize) -> String {
    format!("node{node}")
}

impl Network {
    /// Creates devices for the members and the clients, initially in this namespace. Starts threads that forward
    /// packets until the process exits.
    pub fn new(members: usize, seed: u64) -> Result<Network> {
        let build = |node| {
            let builder = DeviceBuilder::new().name(device(node)).mtu(PACKET_BYTES_MAX).enable(false);
            builder.build_sync().with_context(|| format!("no TUN device {}", device(node)))
        };
        let devices = (0..=members).map(build).collect::<Result<Vec<_>>>()?;
        let (delay, delayed) = mpsc::channel();
        let shared = Arc::new(Shared {
            devices,
            members,
            rules: RwLock::default(),
            next: AtomicU64::new(0),
            delay,
            waiting: AtomicU64::new(0),
            forwarded: AtomicU64::new(0),
            affected: AtomicU64::new(0),
        });
        for node in 0..=members {
            let shared = shared.clone();
            let rng = Rng::with_seed(seed ^ (node as u64) << 32);
            thread::Builder::new().name(format!("wire {node}")).spawn(move || forward(&shared, node, rng))?;
        }
        let for_delayed = shared.clone();
        thread::Builder::new().name("wire late".to_owned()).spawn(move || deliver_delayed(&for_delayed, delayed))?;
        Ok(Network { shared })
    }

    /// The number of nodes: the members plus one for the clients.
    pub fn nodes(&self) -> usize {
        self.shared.members + 1
    }

    /// Adds a rule. Returns its number, for [`Network::remove_rule`].
    pub fn add_rule(&self, rule: Rule) -> u64 {
        self.add(rule, None)
    }

    /// Adds a rule that expires after `duration`.
    pub fn add_rule_for(&self, rule: Rule, duration: Duration) {
        self.add(rule, Some(Instant::now() + duration));
    }

    fn add(&self, rule: Rule, until: Option<Instant>) -> u64 {
        let number = self.shared.next.fetch_add(1, Ordering::Relaxed);
        let mut rules = self.shared.rules.write();
        rules.retain(|active| active.until.is_none_or(|until| until > Instant::now()));
        rules.push(ActiveRule { number, until, rule });
        number
    }

    /// Removes a rule.
    pub fn remove_rule(&self, number: u64) {
        let mut rules = self.shared.rules.write();
        rules.retain(|active| active.number != number);
    }

    /// Removes all rules.
    pub fn clear_rules(&self) {
        self.shared.rules.write().clear();
    }

    /// The number of all packets, and of those that a rule affected.
    pub fn counts(&self) -> (u64, u64) {
        (self.shared.forwarded.load(Ordering::Relaxed), self.shared.affected.load(Ordering::Relaxed))
    }
}

impl Shared {
    /// Applies the active rules to a packet.
    fn delivery(&self, from: usize, to: usize, packet: &[u8], rng: &mut Rng) -> Delivery {
        let rules = self.rules.read();
        let is_active = |active: &&ActiveRule| active.until.is_none_or(|until| until > Instant::now());
        let matching = rules.iter().filter(|active| active.rule.links.contains(&(from, to))).filter(is_active);
        delivery(matching.map(|active| &active.rule), packet, rng)
    }

    fn send(&self, to: usize, bytes: &[u8]) {
        // The packet is lost if the device is down.
        let _ = self.devices[to].send(bytes);
    }

    fn send_delayed(&self, to: usize, bytes: &[u8], delay: Duration) {
        if delay.is_zero() {
            self.send(to, bytes);
        } else if self.waiting.fetch_add(1, Ordering::Relaxed) < DELAYED_MAX as u64 {
            let packet = Packet { due: Instant::now() + delay, to, bytes: bytes.to_vec() };
            let _ = self.delay.send(packet);
        } else {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// The result of applying rules to a packet.
#[derive(Debug, PartialEq)]
enum Delivery {
    /// The delay of each copy. Empty if the packet is lost.
    Copies(Vec<Duration>),
    /// The connection is reset after this delay.
    Reset(Duration, ResetPackets),
}

/// Applies several rules to one packet. Every rule that drops it counts an effect. A drop hides all other effects, and
/// a reset hides delays and duplicates.
fn delivery<'a>(rules: impl Iterator<Item = &'a Rule>, packet: &[u8], rng: &mut Rng) -> Delivery {
    let (mut delay, mut copies, mut lost, mut affected) = (Duration::ZERO, 1, false, Vec::new());
    let mut packets = None;
    for rule in rules {
        let drops = match rule.action {
            Action::Cut => true,
            Action::Lost(percent) => rng.u8(0..100) < percent,
            Action::LostAbove(bytes) => packet.len() > bytes,
            Action::Duplicated(percent) => {
                if rng.u8(0..100) < percent {
                    copies += 1;
                    affected.push(&rule.effects);
                }
                false
            }
            Action::Delay { base, jitter } => {
                delay += base + jitter.mul_f64(rng.f64());
                affected.push(&rule.effects);
                false
            }
            Action::Reset(percent) => {
                // Always reset the first connection, because a short fault sees few packets.
                if rng.u8(0..100) < percent || rule.effects.count() == 0 {
                    packets = packets.or(reset::within(packet).map(|packets| (packets, &rule.effects)));
                }
                false
            }
        };
        if drops {
            rule.effects.add(1);
            lost = true;
        }
    }
    if lost {
        return Delivery::Copies(Vec::new());
    }
    if let Some((packets, effects)) = packets {
        effects.add(1);
        return Delivery::Reset(delay, packets);
    }
    affected.into_iter().for_each(|effects| effects.add(1));
    Delivery::Copies(vec![delay; copies])
}

fn forward(shared: &Shared, from: usize, mut rng: Rng) {
    let mut buffer = vec![0; usize::from(PACKET_BYTES_MAX) + 64];
    loop {
        let Ok(bytes) = shared.devices[from].recv(&mut buffer) else {
            // The device is briefly down while it moves to its namespace.
            thread::sleep(Duration::from_millis(1));
            continue;
        };
        let packet = &buffer[..bytes];
        let Some(to) = target(packet, shared.members) else { continue };
        let delivery = shared.delivery(from, to, packet, &mut rng);
        shared.forwarded.fetch_add(1, Ordering::Relaxed);
        if !matches!(&delivery, Delivery::Copies(copies) if *copies == [Duration::ZERO]) {
            shared.affected.fetch_add(1, Ordering::Relaxed);
        }
        match delivery {
            Delivery::Copies(copies) => copies.into_iter().for_each(|delay| shared.send_delayed(to, packet, delay)),
            Delivery::Reset(delay, packets) => {
                shared.send_delayed(to, &packets.front, delay);
                // The reset must not overtake the data.
                let reset_delay = if delay.is_zero() { delay } else { delay + Duration::from_micros(1) };
                shared.send_delayed(to, &packets.to_receiver, reset_delay);
                shared.send(from, &packets.to_sender);
            }
        }
    }
}

fn deliver_delayed(shared: &Shared, delayed: Receiver<Packet>) {
    let mut heap: BinaryHeap<Packet> = BinaryHeap::new();
    loop {
        let until =
            heap.peek().map_or(Duration::from_secs(1), |next| next.due.saturating_duration_since(Instant::now()));
        match delayed.recv_timeout(until) {
            Ok(packet) => heap.push(packet),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        while heap.peek().is_some_and(|next| next.due <= Instant::now()) {
            let packet = heap.pop().expect("the heap is not empty");
            shared.waiting.fetch_sub(1, Ordering::Relaxed);
            shared.send(packet.to, &packet.bytes);
        }
    }
}

/// The destination node of an IPv4 packet.
fn target(packet: &[u8], members: usize) -> Option<usize> {
    if packet.len() < 20 || packet[0] >> 4 != 4 {
        return None;
    }
    let to = Ipv4Addr::new(packet[16], packet[17], packet[18], packet[19]);
    (0..=members).find(|&node| address(node, members) == to)
}

#[cfg(test)]
mod tests;
