//! The queue from a session to one stream. Adding to it never waits. The table stops adding events when it is full.

use super::batch::{Batch, QUEUED, QUEUED_BYTES_MAX};
use bytes::Bytes;
use grpc::Status;
use net::Tallied;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

/// The bytes at which a queue is full, and the same while all queues together exceed their limit.
pub(super) const BYTES_MAX: usize = 4 << 20;
const SHORT_BYTES_MAX: usize = 64 << 10;

pub(super) enum Item {
    /// The events of a batch from revision `from` on, for one watcher.
    Events { id: i64, from: i64, batch: Arc<Batch> },
    /// Any other response.
    Response(Bytes),
    /// The stream's request is complete.
    Done,
    /// Watchers were parked here. The stream resumes them when it has sent all earlier items.
    Parked,
    /// The stream must end.
    End(Box<Status>),
}

/// Items that count for their queue until this is dropped.
pub(super) struct Delivery {
    pub items: Vec<Item>,
    bytes: usize,
    queued_bytes: Arc<AtomicUsize>,
    _memory: Tallied,
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.queued_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

pub(super) struct Queue {
    sender: UnboundedSender<Box<Delivery>>,
    queued_bytes: Arc<AtomicUsize>,
    /// The items since the last flush, and the size of their batches.
    items: Vec<Item>,
    batch_bytes: usize,
}

impl Queue {
    pub fn new() -> (Queue, UnboundedReceiver<Box<Delivery>>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Queue { sender, queued_bytes: Arc::default(), items: Vec::new(), batch_bytes: 0 }, receiver)
    }

    pub fn is_full(&self) -> bool {
        let bytes_max = if QUEUED.bytes() > QUEUED_BYTES_MAX { SHORT_BYTES_MAX } else { BYTES_MAX };
        self.queued_bytes.load(Ordering::Relaxed) + self.batch_bytes + size_of_val(&self.items[..]) >= bytes_max
    }

    /// Adds an item. Returns true if it is the first since the last flush.
    pub fn push(&mut self, item: Item) -> bool {
        self.batch_bytes += match (&item, self.items.last()) {
            (Item::Events { batch, .. }, Some(Item::Events { batch: last, .. })) if Arc::ptr_eq(batch, last) => 0,
            (Item::Events { batch, .. }, _) => batch.size_bytes(),
            _ => 0,
        };
        self.items.push(item);
        self.items.len() == 1
    }

    /// Passes the items to the stream.
    pub fn flush(&mut self) {
        let items = std::mem::take(&mut self.items);
        let memory = QUEUED.count(size_of::<Delivery>() + items.capacity() * size_of::<Item>());
        let bytes = std::mem::take(&mut self.batch_bytes) + memory.bytes();
        self.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        let delivery = Delivery { items, bytes, queued_bytes: self.queued_bytes.clone(), _memory: memory };
        // The stream may have ended. Its command to close is then on its way.
        let _ = self.sender.send(Box::new(delivery));
    }
}
