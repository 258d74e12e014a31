//! Carries messages between members, over links of limited bandwidth if one of them is slow.

use super::{Event, World};
use crate::link::{Speed, Transfer};
use crate::time::Micros;
use member::core::Input;
use raft::MessageKind;

impl World {
    /// Limits the bandwidth of a member's links and the speed at which it installs snapshots. This is not a fault: it
    /// lasts to the end of the run.
    pub fn set_speed(&mut self, slot: usize, speed: Speed) {
        self.slots[slot].speed = Some(speed);
    }

    /// Makes one member slow, and each other with a probability of a quarter.
    pub(super) fn draw_speeds(&mut self) {
        let rng = &mut self.rngs.catch_up;
        let one = rng.usize(..self.slots.len());
        for (slot, machine) in self.slots.iter_mut().enumerate() {
            machine.speed = (slot == one || rng.u8(..4) == 0).then(|| Speed::draw(rng));
        }
    }

    /// Returns the bytes per second between two members, or `None` if there is no limit.
    fn bandwidth(&self, from: usize, to: usize) -> Option<u64> {
        [from, to].into_iter().filter_map(|slot| Some(self.slots[slot].speed?.link)).min()
    }

    /// Passes a transfer to the network.
    pub(super) fn transmit(&mut self, from: usize, to: usize, transfer: Transfer) {
        if self.bandwidth(from, to).is_none() {
            let arrivals = self.delays(from, to, &transfer).into_iter().map(|delay| self.now + delay).collect();
            return self.arrive(to, transfer, arrivals);
        }
        if self.slots[to].alive.is_none() {
            return; // There is no connection.
        }
        let link = self.links.entry((from, to)).or_default();
        let receiver = transfer.message.to;
        if !link.push(transfer)
            && let Some(sender) = &mut self.slots[from].alive
        {
            sender.core.step(Input::Unreachable(receiver));
        }
        if !std::mem::replace(&mut link.is_scheduled, true) {
            let at = link.free_at.max(self.now);
            self.at(at, Event::Packet(from, to));
        }
    }

    /// Sends the next packet of a limited link.
    pub(super) fn send_packet(&mut self, from: usize, to: usize) {
        let rate = self.bandwidth(from, to).expect("only limited links send packets");
        let mut link = self.links.remove(&(from, to)).expect("the link has scheduled this packet");
        for transfer in link.send_packet(self.now, rate) {
            let delays = self.delays(from, to, &transfer).into_iter().enumerate();
            // Duplicates may arrive out of order.
            let arrivals =
                delays.map(|(copy, delay)| if copy == 0 { link.arrival(delay) } else { link.free_at + delay });
            self.arrive(to, transfer, arrivals.collect());
        }
        if link.is_within_append() && !self.net.is_cut(from, to) {
            self.slots[to].alive.iter_mut().for_each(|member| member.core.step(Input::Receiving));
        }
        link.is_scheduled = !link.is_empty();
        if link.is_scheduled {
            self.at(link.free_at, Event::Packet(from, to));
        }
        self.links.insert((from, to), link);
    }

    /// Returns the delay of each copy of a transfer that arrives.
    fn delays(&mut self, from: usize, to: usize, transfer: &Transfer) -> Vec<Micros> {
        let mut delays = self.net.arrivals(&mut self.rngs.net, &mut self.ledger, self.now, from, to);
        if transfer.message.kind == MessageKind::Prop {
            // Streams deliver at most once, and proposals are never resent. A duplicate would be applied twice.
            delays.truncate(1);
        }
        let ends = [from, to].map(|slot| self.slots[slot].defect(self.now).map(|(defect, _)| defect));
        let delay = |usual| self.connections.delay(&mut self.rngs.net, self.now, usual, ends, &transfer.message);
        delays.into_iter().filter_map(delay).collect()
    }

    /// Delivers a copy of a transfer at each of these times.
    fn arrive(&mut self, to: usize, transfer: Transfer, mut arrivals: Vec<Micros>) {
        let Transfer { message, image } = transfer;
        let Some(last) = arrivals.pop() else { return };
        for at in arrivals {
            self.at(at, Event::Deliver(to, Box::new(message.clone()), image.clone()));
        }
        self.at(last, Event::Deliver(to, Box::new(message), image));
    }

    /// Breaks the limited links whose ends match. Returns the number of transfers that are lost.
    pub(super) fn reset_links(&mut self, breaks: impl Fn([usize; 2]) -> bool) -> usize {
        self.links.iter_mut().filter(|((from, to), _)| breaks([*from, *to])).map(|(_, link)| link.reset()).sum()
    }
}
