//! Queues proposals that peers forward to the leader, until its next round.
//!
//! Raft accepts no proposals during a transfer, and the senders do not resend them. They then wait here until the
//! transfer ends and there is a leader.

use super::Bounds;
use raft::Message;
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct ForwardedQueue {
    messages: VecDeque<(Message, u64)>,
    bytes: usize,
}

impl ForwardedQueue {
    /// Queues a message. If the queue is full, drops it as raft would have.
    pub fn put(&mut self, message: Message, now_ticks: u64, bounds: &Bounds) {
        assert!(!self.messages.is_empty() || self.bytes == 0, "an empty queue of messages has no bytes");
        if self.has_capacity(&message, bounds) {
            self.bytes += bytes(&message);
            self.messages.push_back((message, now_ticks));
        }
    }

    pub fn has_capacity(&self, message: &Message, bounds: &Bounds) -> bool {
        self.messages.is_empty()
            || (self.messages.len() < bounds.held && self.bytes + bytes(message) <= bounds.held_bytes)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Drops the messages that have timed out.
    pub fn expire(&mut self, now_ticks: u64, hold_ticks: u32) {
        while let Some((late, _)) = self.messages.pop_front_if(|(_, since)| now_ticks - *since > u64::from(hold_ticks))
        {
            self.bytes -= bytes(&late);
        }
    }

    /// Removes the oldest message.
    pub fn next(&mut self) -> Option<Message> {
        let (message, _) = self.messages.pop_front()?;
        self.bytes -= bytes(&message);
        Some(message)
    }
}

fn bytes(message: &Message) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}
