//! Sends messages and snapshots between members.

use super::{Event, World};
use crate::check;
use crate::check::queues::QueueSizes;
use crate::link::Transfer;
use crate::member::Image;
use crate::mutant::Mutant;
use member::core::Input;
use member::ids::{MemberId, Term};
use raft::{Message, MessageKind, SnapshotOutcome};
use std::rc::{Rc, Weak};

impl World {
    pub(super) fn send(&mut self, from: usize, mut message: Message) {
        if self.slots[from].volume.witness.is_some_and(|leader| message.to != leader.id || message.term > leader.term) {
            return;
        }
        check::raft::sends(&mut self.record.raft, self.slots[from].id, &message);
        self.slots[from].alive.iter_mut().for_each(|member| member.forwards(&message));
        let Some(to) = self.slots.iter().position(|slot| slot.id == message.to) else { return };
        if !self.alter_signals(from, &mut message) {
            return;
        }
        if message.kind == MessageKind::Prop && self.tuning.mutant == Some(Mutant::ProposalIgnoresTerm) {
            message.log_term = Term(0);
        }
        if message.kind == MessageKind::Heartbeat && !message.context.is_empty() {
            self.newest_heartbeats.insert(from, message.context.clone());
        }
        if message.kind == MessageKind::TimeoutNow {
            self.transfer.record_effect(&mut self.ledger, self.now);
        }
        let mut image = None;
        if message.kind == MessageKind::Snap {
            match self.make_snapshot(from, &mut message) {
                Some(made) => image = Some(made),
                None => return,
            }
        }
        if let Some(image) = &image {
            self.snapshot_bytes_max = self.snapshot_bytes_max.max(image.content.size());
            *self.snapshots_sent.entry((to, message.term)).or_default() += 1;
        }
        self.transmit(from, to, Transfer { message, image });
    }

    /// Creates the snapshot for an outgoing message. At most one is in flight to each peer; a second one is reported to
    /// raft as failed.
    fn make_snapshot(&mut self, from: usize, message: &mut Message) -> Option<Rc<Image>> {
        let incarnation = self.slots[from].incarnation;
        let member = self.slots[from].alive.as_mut().expect("the sender is running");
        if member.snapshots_in_flight.get(&message.to).is_some_and(|image| image.strong_count() > 0) {
            self.at(self.now + 1, Event::SnapshotSent(from, incarnation, message.to, None));
            return None;
        }
        let (meta, content) = match member.snapshot() {
            Ok(made) => made,
            Err(fault) => {
                self.failed(from, &fault.to_string());
                return None;
            }
        };
        self.record.counts.snapshots += 1;
        message.snapshot = Some(raft::Snapshot { meta, data: bytes::Bytes::new() });
        let mut image = Image { number: self.record.counts.snapshots, sender: (from, incarnation), content };
        if self.tuning.mutant == Some(Mutant::StaleSnapshot) {
            let current = image.content.clone();
            image.content = self.previous_snapshot.replace(current.clone()).unwrap_or(current);
        }
        let image = Rc::new(image);
        self.images.retain(|image| image.strong_count() > 0);
        self.images.push(Rc::downgrade(&image));
        let size = |image: Rc<Image>| image.content.size() as usize;
        let snapshot_bytes = self.images.iter().filter_map(Weak::upgrade).map(size).sum();
        let member = self.slots[from].alive.as_mut().expect("the sender is running");
        member.snapshots_in_flight.insert(message.to, Rc::downgrade(&image));
        let snapshots = member.snapshots_in_flight.values().filter(|image| image.strong_count() > 0).count();
        let bounds = member.bounds();
        let waiting = QueueSizes { snapshots, snapshot_bytes, ..QueueSizes::default() };
        check::queues::check(&mut self.record.peak_queues, &bounds, &waiting);
        Some(image)
    }

    /// Notifies the sender that a snapshot was stored, or that the transfer failed (`None`).
    pub(super) fn snapshot_sent(&mut self, slot: usize, incarnation: u32, to: MemberId, arrived: Option<Rc<Image>>) {
        let Some(member) = self.running(slot, incarnation) else { return };
        if arrived.as_ref().is_some_and(|image| !member.has_arrived(to, image.number)) {
            return; // The snapshot was a duplicate.
        }
        let outcome = if arrived.is_some() { SnapshotOutcome::Delivered } else { SnapshotOutcome::Failed };
        member.core.step(Input::SnapshotSent { to, outcome });
        self.dispatch(slot);
    }
}
