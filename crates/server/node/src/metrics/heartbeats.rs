//! Heartbeats that a leader sends late.

use prometheus::IntCounter;
use raft::{Message, MessageKind};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use telemetry::metrics::{REGISTRY, Registry};

pub(super) static HEARTBEATS: LazyLock<Heartbeats> = LazyLock::new(|| Heartbeats::new(&REGISTRY));

pub(super) struct Heartbeats {
    late: IntCounter,
    /// Whether the next round of heartbeats is late.
    is_late: AtomicBool,
}

impl Heartbeats {
    fn new(registry: &Registry) -> Heartbeats {
        Heartbeats {
            late: registry.counter(
                "etcd_server_heartbeat_send_failures_total",
                "The total number of leader heartbeat send failures (likely overloaded from slow disk).",
            ),
            is_late: AtomicBool::new(false),
        }
    }

    fn ticked(&self, is_late: bool) {
        self.is_late.store(is_late, Ordering::Relaxed);
    }

    fn sending(&self, messages: &[Message]) {
        if !self.is_late.load(Ordering::Relaxed) {
            return;
        }
        let late = messages.iter().filter(|message| message.kind == MessageKind::Heartbeat).count();
        if late > 0 {
            self.is_late.store(false, Ordering::Relaxed);
            self.late.inc_by(late as u64);
            tracing::warn!(
                "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk"
            );
        }
    }
}

/// Records a tick of Core. If it is more than one heartbeat interval late, the next heartbeats count as late.
pub fn ticked(is_late: bool) {
    HEARTBEATS.ticked(is_late);
}

/// Counts the late heartbeats among outgoing messages.
pub fn sending(messages: &[Message]) {
    HEARTBEATS.sending(messages);
}

#[cfg(test)]
mod tests {
    use member::ids::MemberId;

    use super::*;

    #[test]
    fn a_late_round_counts_for_each_member() {
        let heartbeats = Heartbeats::new(&Registry::default());
        let message = |kind| Message::new(kind, MemberId(2));
        let round = [MessageKind::Heartbeat, MessageKind::App, MessageKind::Heartbeat].map(message);
        heartbeats.ticked(false);
        heartbeats.sending(&round);
        assert_eq!(heartbeats.late.get(), 0, "the heartbeats are on time");
        heartbeats.ticked(true);
        heartbeats.sending(&round[1..2]);
        heartbeats.sending(&round);
        heartbeats.sending(&round);
        assert_eq!(heartbeats.late.get(), 2, "one round to two members is late");
    }
}
