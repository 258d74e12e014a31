//! Derives the events about leadership from two consecutive statuses of Core.
//!
//! These are facts about one member. The crate `inspect` concludes the cause of a change from those of all members.

use super::{Event, Kind};
use member::core::{Status, TransferReason};
use member::ids::MemberId;
use raft::Role;
use std::time::Duration;

/// `tick` is the heartbeat interval.
pub fn changes(before: &Status, now: &Status, tick: Duration) -> Vec<Event> {
    let transfer = |kind, peer, reason: Option<TransferReason>, delay: u64| Event {
        term: Some(before.term),
        duration: tick.saturating_mul(delay.try_into().unwrap_or(u32::MAX)),
        ..Event::about(kind, peer).with_detail(reason.map_or("", TransferReason::label))
    };
    let mut events = Vec::new();

    if let Some(it) = now.transfer.filter(|it| Some(*it) != before.transfer) {
        events.push(transfer(Kind::HandoverBegun, it.to, Some(it.reason), it.delay));
    }

    // A member that may not campaign ignores the request, and stays in its term.
    let received = now.received_transfer.filter(|it| Some(*it) != before.received_transfer && it.term < now.term);
    if let Some(it) = received {
        events.push(Event { term: Some(it.term), ..transfer(Kind::HandoverReceived, it.from, it.reason, it.delay) });
    }

    if (before.leader, before.term) != (now.leader, now.term) {
        if before.leader != MemberId::NONE && received.is_none() {
            events.push(Event { term: Some(before.term), ..loss(before, now) });
        }
        if now.leader != MemberId::NONE {
            events.push(Event { term: Some(now.term), ..Event::about(Kind::LeaderKnown, now.leader) });
        }
    }
    events
}

/// How the member has lost the leader that it had `before`.
fn loss(before: &Status, now: &Status) -> Event {
    if before.role == Role::Leader {
        let kind = if now.term == before.term { Kind::QuorumLost } else { Kind::Deposed };
        return Event { peers: before.late_peers.clone(), ..Event::new(kind) };
    }

    let kind = match now.role {
        _ if now.down_peers.contains(&before.leader) || now.is_replacing_leader => Kind::LeaderDown,
        Role::Follower if now.term > before.term => Kind::LeaderSuperseded,
        _ => Kind::LeaderSilent,
    };
    Event::about(kind, before.leader)
}
