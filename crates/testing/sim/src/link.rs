//! One direction of a link of limited bandwidth. It only queues and times messages; `net` delays and loses them.
//!
//! As in production, appends, snapshots and all other messages use a connection each. A connection keeps its messages
//! in order. The connections take turns to send a packet, so a heartbeat overtakes a snapshot or a queue of appends.

use crate::member::Image;
use crate::time::{Micros, SECOND};
use raft::{Message, MessageKind};
use std::collections::VecDeque;
use std::rc::Rc;

/// The size of a message without its entries.
pub const MESSAGE_BYTES: u64 = 64;
/// The most bytes that a connection sends in one turn.
const PACKET_BYTES: u64 = 1_460;
/// The messages that wait for one connection, as in production. Further ones are dropped, and raft is told.
const QUEUE_MAX: usize = 4_096;
const CONNECTIONS: usize = 3;

/// The speed of a slow machine, in bytes per second.
#[derive(Clone, Copy, Debug)]
pub struct Speed {
    /// Of its link to each peer, in each direction.
    pub link: u64,
    /// Of the installation of a snapshot.
    pub install: u64,
}

impl Speed {
    /// Draws a speed at which a snapshot takes between a tenth of a second and a few seconds.
    pub fn draw(rng: &mut fastrand::Rng) -> Speed {
        Speed { link: [48_000, 48_000, 100_000, 400_000][rng.usize(..4)], install: [50_000, 1_000_000][rng.usize(..2)] }
    }
}

/// Returns the time that `bytes` take at `rate` bytes per second.
pub fn time_of(bytes: u64, rate: u64) -> Micros {
    (bytes * SECOND).div_ceil(rate)
}

/// A message with the snapshot that it carries.
#[derive(Debug)]
pub struct Transfer {
    /// The message.
    pub message: Message,
    /// The snapshot, if the message has one.
    pub image: Option<Rc<Image>>,
}

impl Transfer {
    fn bytes(&self) -> u64 {
        let entries: usize = self.message.entries.iter().map(raft::Entry::encoded_len).sum();
        MESSAGE_BYTES + entries as u64 + self.image.as_ref().map_or(0, |image| image.content.size())
    }

    fn connection(&self) -> usize {
        match self.message.kind {
            MessageKind::App => 0,
            MessageKind::Snap => 1,
            _ => 2,
        }
    }
}

/// The queues of a link.
#[derive(Debug, Default)]
pub struct Link {
    /// The transfers of each connection, with the bytes that are not sent yet.
    queues: [VecDeque<(Transfer, u64)>; CONNECTIONS],
    /// The time at which the newest message of each connection arrives.
    arrivals: [Micros; CONNECTIONS],
    /// The connection that sent the last packet.
    turn: usize,
    /// The time at which the last packet has left.
    pub free_at: Micros,
    /// Whether an event for the next packet is scheduled.
    pub is_scheduled: bool,
}

impl Link {
    /// Queues a transfer. Returns false if its queue is full.
    pub fn push(&mut self, transfer: Transfer) -> bool {
        let (queue, bytes) = (&mut self.queues[transfer.connection()], transfer.bytes());
        let has_space = queue.len() < QUEUE_MAX;
        if has_space {
            queue.push_back((transfer, bytes));
        }
        has_space
    }

    /// Sends one packet at `rate` bytes per second. Returns the transfers that it completes.
    pub fn send_packet(&mut self, now: Micros, rate: u64) -> Vec<Transfer> {
        let mut turns = (1..=CONNECTIONS).map(|step| (self.turn + step) % CONNECTIONS);
        let Some(turn) = turns.find(|&turn| !self.queues[turn].is_empty()) else { return Vec::new() };
        let (queue, mut space, mut completed) = (&mut self.queues[turn], PACKET_BYTES, Vec::new());
        while let Some((transfer, left)) = queue.pop_front_if(|(_, left)| *left <= space) {
            space -= left;
            completed.push(transfer);
        }
        if let Some((_, left)) = queue.front_mut() {
            *left -= std::mem::take(&mut space);
        }
        (self.turn, self.free_at) = (turn, now + time_of(PACKET_BYTES - space, rate));
        completed
    }

    /// Whether the last packet has ended within an append.
    pub fn is_within_append(&self) -> bool {
        self.queues[self.turn].front().is_some_and(|(transfer, _)| transfer.message.kind == MessageKind::App)
    }

    /// Returns the time at which a message of the last packet arrives: after `delay`, and not before its predecessor.
    pub fn arrival(&mut self, delay: Micros) -> Micros {
        let arrival = &mut self.arrivals[self.turn];
        *arrival = (*arrival).max(self.free_at + delay);
        *arrival
    }

    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.queues.iter().all(VecDeque::is_empty)
    }

    /// The bytes that wait.
    pub fn queued_bytes(&self) -> u64 {
        self.queues.iter().flatten().map(|(_, left)| left).sum()
    }

    /// Breaks the connections. Returns the number of transfers that are lost.
    pub fn reset(&mut self) -> usize {
        self.arrivals = Default::default();
        std::mem::take(&mut self.queues).iter().map(VecDeque::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use member::ids::{Index, MemberId};

    use super::*;

    fn transfer(kind: MessageKind, index: u64, data_bytes: usize) -> Transfer {
        let entries = vec![raft::Entry { data: vec![0; data_bytes].into(), ..raft::Entry::default() }];
        Transfer { message: Message { index: Index(index), entries, ..Message::new(kind, MemberId(1)) }, image: None }
    }

    #[test]
    fn connections_share_the_bandwidth_and_keep_their_order() {
        let mut link = Link::default();
        link.push(transfer(MessageKind::App, 1, 10_000));
        link.push(transfer(MessageKind::App, 2, 0));
        link.push(transfer(MessageKind::Snap, 3, 20_000));
        link.push(transfer(MessageKind::Heartbeat, 4, 0));
        let (bytes, mut arrived) = (link.queued_bytes(), Vec::new());
        while !link.is_empty() {
            let completed = link.send_packet(link.free_at, 1_000);
            arrived.extend(completed.iter().map(|transfer| (transfer.message.index, link.free_at / SECOND)));
        }
        assert_eq!(arrived, [(Index(4), 1), (Index(1), 20), (Index(2), 20), (Index(3), 30)]);
        assert_eq!(link.free_at, time_of(bytes, 1_000));
    }
}
