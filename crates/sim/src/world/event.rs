//! The events that drive a simulation.

use crate::ledger::TroubleId;
use crate::member::Image;
use raft::Message;
use std::rc::Rc;

/// What may happen.
pub(super) enum Event {
    Tick(usize, u32),
    Log(usize, u32),
    Store(usize, u32),
    /// The disk has synced what a life of a member's Store has begun to sync.
    Sync(usize, u32),
    Deliver(usize, Box<Message>, Option<Rc<Image>>),
    /// A life of a member hears that its snapshot for another has arrived, and which; or that none was made.
    SnapshotSent(usize, u32, u64, Option<u64>),
    Restart(usize),
    Ask(usize),
    GiveUp(usize, u64),
    Connect(usize),
    /// A client looks at its watches.
    Look(usize),
    /// A stream of a life of a member has read a response of so many bytes.
    Credit(usize, u32, u64, usize),
    Fault,
    /// One of this kind goes wrong too.
    FaultOf(usize),
    /// The operator looks at who belongs to the cluster.
    Operate,
    /// A life of a member compares its hash chain with its neighbours'.
    Compare(usize, u32),
    /// A link between two members changes, so many times more.
    Flap(usize, usize, u32, TroubleId),
    /// A full disk has room again.
    Room(usize, u32),
}

impl Event {
    /// Whose process this needs.
    pub fn concerns(&self) -> Option<usize> {
        match self {
            Event::Tick(slot, _)
            | Event::Log(slot, _)
            | Event::Store(slot, _)
            | Event::Sync(slot, _)
            | Event::Deliver(slot, ..)
            | Event::SnapshotSent(slot, ..)
            | Event::Compare(slot, _)
            | Event::Credit(slot, ..) => Some(*slot),
            Event::Restart(_)
            | Event::Ask(_)
            | Event::GiveUp(..)
            | Event::Connect(_)
            | Event::Look(_)
            | Event::Fault
            | Event::FaultOf(_)
            | Event::Operate
            | Event::Flap(..)
            | Event::Room(..) => None,
        }
    }
}
