//! Queues proposals that peers forward during a leadership transfer.
//!
//! Raft accepts no proposals during a transfer, and the senders do not resend them. They wait here until the transfer
//! ends and there is a leader.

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
        let bytes = bytes(&message);
        let has_capacity =
            self.messages.len() < bounds.held && (self.messages.is_empty() || self.bytes + bytes <= bounds.held_bytes);
        if has_capacity {
            self.bytes += bytes;
            self.messages.push_back((message, now_ticks));
        }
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
