//! The events that drive a simulation.

use super::repair_state::Call;
use crate::ledger::FaultId;
use crate::member::Image;
use member::ids::MemberId;
use raft::{Forwarder, Message};
use std::rc::Rc;

/// A scheduled event. Events for a process start with its slot and incarnation.
pub(super) enum Event {
    Tick(usize, u32),
    Subtick(usize, u32),
    /// Core's deadline has passed.
    Deadline(usize, u32),
    /// The transport reports that the member with this id is down.
    Down(usize, u32, MemberId),
    Log(usize, u32),
    Store(usize, u32),
    /// A sync of the revision log completes.
    Sync(usize, u32),
    /// A read from the write-ahead log completes.
    Fetch(usize, u32, raft::Fetch),
    /// The limited link from one slot to another is free for its next packet.
    Packet(usize, usize),
    Deliver(usize, Box<Message>, Option<Rc<Image>>),
    /// The sender learns which snapshot a peer has stored, or `None` if the transfer failed. Until then the snapshot
    /// counts as in flight, and not as lost.
    SnapshotSent(usize, u32, MemberId, Option<Rc<Image>>),
    Restart(usize),
    Request(usize),
    /// The renewal of a client, with the number of its request, arrives from a follower.
    Renewal(usize, usize, u64, Option<Forwarder>),
    Timeout(usize, u64),
    Connect(usize),
    /// A client requests progress or recreates a watch.
    PollWatches(usize),
    /// A stream has read a response of this many bytes.
    Credit(usize, u32, u64, usize),
    Fault,
    /// A follow-up fault of this kind is injected.
    FaultOf(usize),
    /// A disk is damaged, wiped or rolled back.
    Damage,
    /// A request to rejoin arrives.
    Rejoin(usize, Box<Call>),
    /// The read or change with this id is complete, and a request to rejoin has waited for it.
    Decide(usize, u64),
    /// A member without data receives the id under which it may join.
    Join(usize, u32, MemberId),
    /// The operator checks the membership.
    Operate,
    /// A member compares its hash chain with those of its peers.
    Compare(usize, u32),
    /// A link goes down or up, with this many changes left.
    Flap(usize, usize, u32, FaultId),
    /// A full disk has free space again.
    SpaceFreed(usize, u32),
}

impl Event {
    /// Returns the slot whose process handles this event.
    pub fn slot(&self) -> Option<usize> {
        match self {
            Event::Tick(slot, _)
            | Event::Subtick(slot, _)
            | Event::Deadline(slot, _)
            | Event::Down(slot, ..)
            | Event::Log(slot, _)
            | Event::Store(slot, _)
            | Event::Sync(slot, _)
            | Event::Fetch(slot, ..)
            | Event::Deliver(slot, ..)
            | Event::SnapshotSent(slot, ..)
            | Event::Renewal(slot, ..)
            | Event::Rejoin(slot, _)
            | Event::Decide(slot, _)
            | Event::Join(slot, ..)
            | Event::Compare(slot, _)
            | Event::Credit(slot, ..) => Some(*slot),
            Event::Restart(_)
            | Event::Packet(..)
            | Event::Request(_)
            | Event::Timeout(..)
            | Event::Connect(_)
            | Event::PollWatches(_)
            | Event::Fault
            | Event::FaultOf(_)
            | Event::Damage
            | Event::Operate
            | Event::Flap(..)
            | Event::SpaceFreed(..) => None,
        }
    }
}
