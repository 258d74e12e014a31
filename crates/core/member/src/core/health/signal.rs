//! What members tell each other about their health, in fields of raft's messages that raft does not use.
//! Members of etcd and of earlier builds ignore these fields and leave them empty.
//!
//! | field | content |
//! |---|---|
//! | `index` | the tick at which the heartbeat or ping was sent |
//! | `reject_hint` | from the lowest bit: the kind (4 bits), two flags (4 bits), four numbers (14 bits each) |
//! | `commit` of a report | the priority |

use super::gauge::Ticks;
use crate::core::status::TransferReason;
use crate::ids::Index;
use raft::{Message, MessageKind};

const NUMBER_BITS: usize = 14;
/// This value stands for any larger one.
const NUMBER_MAX: u64 = (1 << NUMBER_BITS) - 1;

/// A leader's view, in a heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Assessment {
    /// The leader suspects its network. The follower should measure its round trips to the other voters.
    pub wants_pings: bool,
    /// The follower's responses or acknowledgements do not arrive.
    pub is_left_behind: bool,
    /// The delay within which a quorum stores and applies entries.
    pub quorum_delay: Ticks,
}

/// A follower's state, in its response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    /// Parts of a long append are arriving.
    pub is_receiving: bool,
    /// The lease requests that it forwards get no response.
    pub cannot_forward: bool,
    pub log_delay: Ticks,
    pub store_delay: Ticks,
    /// Its round trip to a quorum without the leader. Measured only on request.
    pub round_trip: Ticks,
    /// How often it has recently handed over because of its health.
    pub strikes: u64,
    pub priority: u32,
}

/// The content of the unused fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signal {
    Assessment(Assessment),
    Report(Report),
    /// Between followers, as a heartbeat response, which raft ignores there.
    Ping,
    /// The response to a ping, in the same form.
    Pong,
    /// In the message that tells the target of a transfer to campaign. The leader may be gone when someone asks why.
    Transfer {
        reason: TransferReason,
        delay: Ticks,
    },
}

impl Signal {
    pub fn write(self, tick: Ticks, message: &mut Message) {
        let (kind, flags, numbers) = match self {
            Signal::Assessment(it) => (1, [it.wants_pings, it.is_left_behind], [it.quorum_delay, 0, 0, 0]),
            Signal::Report(it) => {
                message.commit = Index(it.priority.into());
                (2, [it.is_receiving, it.cannot_forward], [it.log_delay, it.store_delay, it.round_trip, it.strikes])
            }
            Signal::Ping => (3, [false; 2], [0; 4]),
            Signal::Pong => (4, [false; 2], [0; 4]),
            Signal::Transfer { reason, delay } => {
                let position = TransferReason::ALL.iter().position(|it| *it == reason).expect("each reason is listed");
                (5, [false; 2], [position as u64, delay.min(NUMBER_MAX - 1), 0, 0])
            }
        };
        let numbers = numbers.into_iter().rfold(0, |bits, number| bits << NUMBER_BITS | number.min(NUMBER_MAX));
        message.reject_hint = Index(kind | u64::from(flags[0]) << 4 | u64::from(flags[1]) << 5 | numbers << 8);
        message.index = Index(tick);
    }

    /// The tick that [`Signal::write`] has put into `message`.
    pub fn tick(message: &Message) -> Ticks {
        message.index.0
    }

    pub fn read(message: &Message) -> Option<Signal> {
        let bits = message.reject_hint.0;
        let flag = |at: usize| bits >> (4 + at) & 1 == 1;
        let number = |at: usize| match bits >> (8 + at * NUMBER_BITS) & NUMBER_MAX {
            NUMBER_MAX => u64::MAX,
            number => number,
        };
        Some(match (message.kind, bits & 0xf) {
            (MessageKind::Heartbeat, 1) => Signal::Assessment(Assessment {
                wants_pings: flag(0),
                is_left_behind: flag(1),
                quorum_delay: number(0),
            }),
            (MessageKind::HeartbeatResp, 2) => Signal::Report(Report {
                is_receiving: flag(0),
                cannot_forward: flag(1),
                log_delay: number(0),
                store_delay: number(1),
                round_trip: number(2),
                strikes: number(3),
                priority: message.commit.0.try_into().ok()?,
            }),
            (MessageKind::HeartbeatResp, 3) => Signal::Ping,
            (MessageKind::HeartbeatResp, 4) => Signal::Pong,
            (MessageKind::TimeoutNow, 5) => {
                let reason = *TransferReason::ALL.get(usize::try_from(number(0)).ok()?)?;
                Signal::Transfer { reason, delay: number(1) }
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::MemberId;

    #[test]
    fn the_reason_of_a_transfer_keeps_its_encoding() {
        let mut message = Message::new(MessageKind::TimeoutNow, MemberId(1));
        let signal = Signal::Transfer { reason: TransferReason::Shutdown, delay: 2 };
        signal.write(0, &mut message);
        assert_eq!(message.reject_hint, Index(0x80_0705));
        assert_eq!(Signal::read(&message), Some(signal));
    }

    #[test]
    fn a_report_keeps_its_encoding() {
        let mut message = Message::new(MessageKind::HeartbeatResp, MemberId(1));
        assert_eq!(Signal::read(&message), None, "etcd sends none");
        let report = Report {
            is_receiving: false,
            cannot_forward: true,
            log_delay: 5,
            store_delay: 20_000,
            round_trip: 3,
            strikes: 1,
            priority: 7,
        };
        Signal::Report(report).write(9, &mut message);
        assert_eq!(
            (message.index, message.commit, message.reject_hint),
            (Index(9), Index(7), Index(0x0004_003f_ffc0_0522))
        );
        assert_eq!(Signal::read(&message), Some(Signal::Report(Report { store_delay: Ticks::MAX, ..report })));
    }
}
