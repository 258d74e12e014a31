//! Defects: a machine stays slow or half broken while its process runs.

use crate::random::happens;
use crate::time::{Micros, SECOND};
use fastrand::Rng;
use member::ids::MemberId;
use raft::{Message, MessageKind};
use std::collections::BTreeMap;

/// The longest message that passes [`Defect::DropsLargePackets`].
pub const PACKET_BYTES_MAX: usize = 1_400;
/// TCP's first retransmission timeout.
const RETRANSMISSION: Micros = SECOND / 5;
/// The time after which the transport replaces a silent connection.
const READ_TIMEOUT: Micros = 5 * SECOND;

/// What is wrong with a machine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Defect {
    /// Each sync takes this long.
    SlowSyncs(Micros),
    /// Each job of Store takes this long.
    SlowStore(Micros),
    /// The disk completes nothing.
    HungDisk,
    /// Store completes nothing. Its own disk hangs, or is full while the write-ahead log has reserved space.
    HungStore,
    /// Writes to the write-ahead log fail for lack of space, and Store waits.
    FullDisk,
    /// Its long messages are lost, and block their connection.
    DropsLargePackets,
    /// Its messages take this long in each direction.
    SlowLinks(Micros),
    /// This share of its packets is lost in each direction, up to three times in a row.
    LossyLinks(f64),
}

impl Defect {
    /// Whether the member applies nothing.
    pub fn stops_store(self) -> bool {
        matches!(self, Defect::HungDisk | Defect::HungStore | Defect::FullDisk)
    }

    /// The additional time of a sync and of a job of Store, if the defect lasts for another `left`.
    pub fn delays(self, left: Micros) -> (Micros, Micros) {
        match self {
            Defect::SlowSyncs(time) => (time, 0),
            Defect::SlowStore(time) => (0, time),
            Defect::HungDisk => (left, left),
            Defect::HungStore | Defect::FullDisk => (0, left),
            Defect::DropsLargePackets | Defect::SlowLinks(_) | Defect::LossyLinks(_) => (0, 0),
        }
    }
}

/// The connections of machines with a defect. As in production, appends have their own, and each keeps its order.
#[derive(Debug, Default)]
pub struct Connections {
    /// The arrival of the last message, and the time until which all are lost.
    state: BTreeMap<Connection, (Micros, Micros)>,
}

/// Appends have a connection of their own.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Connection {
    from: MemberId,
    to: MemberId,
    has_appends: bool,
}

impl Connections {
    /// Returns the delay of a message that usually takes `usual`, or `None` if it is lost. `ends` are the defects of the
    /// sender and the receiver.
    pub fn delay(
        &mut self,
        rng: &mut Rng,
        now: Micros,
        usual: Micros,
        ends: [Option<Defect>; 2],
        message: &Message,
    ) -> Option<Micros> {
        let Some(defect) = ends[0].or(ends[1]) else { return Some(usual) };
        let (arrival, blocked) = self
            .state
            .entry(Connection { from: message.from, to: message.to, has_appends: message.kind == MessageKind::App })
            .or_default();
        let bytes: usize = message.entries.iter().map(raft::Entry::encoded_len).sum();
        if ends[0] == Some(Defect::DropsLargePackets) && bytes > PACKET_BYTES_MAX && *blocked <= now {
            *blocked = now + READ_TIMEOUT;
        }
        let delay = match defect {
            Defect::SlowLinks(delay) => delay,
            // Messages that wait for a retransmission share its packet.
            Defect::LossyLinks(loss) if *arrival <= now => {
                (0..3).take_while(|_| happens(rng, loss)).map(|attempt| RETRANSMISSION << attempt).sum()
            }
            _ => 0,
        };
        *arrival = (*arrival).max(now + usual + delay);
        (*blocked <= now).then_some(*arrival - now)
    }
}
