//! Counts the memory of open calls and their requests, for each connection and for the process.
//!
//! There are two thresholds. At the lower one, long messages wait before they are received or inflated. At the higher
//! one, calls and the data that still arrives are refused. Both are higher for a connection that holds little.
//!
//! A message reserves its whole length at once, and never waits after that. Waiting therefore cannot deadlock.

use std::collections::BTreeMap;
use std::time::Duration;

use http2::StreamId;
use net::{Allowance, Share, leaves_reserve};

use super::limits::Limits;
use super::status::{Code, Status};

/// The request bytes, the unread bytes and the number of calls that a connection may have even above the limit.
pub const EXEMPT_BYTES: usize = 64 << 10;
pub const EXEMPT_CALLS: usize = 16;
/// The approximate memory of an open call with a short request, without its headers.
pub const CALL_BYTES: usize = 2 << 10;
/// A message up to this size never waits. A client may send this much of one that does.
pub const SHORT_BYTES_MAX: usize = 16 << 10;
/// The interval at which waiting messages check for memory that other connections have released.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const PLAIN_BYTES_MAX: usize = 1 << 30;

/// The memory of gRPC calls. Its limit is in [`Limits`].
static CALLS: Allowance = Allowance::new(usize::MAX);
/// The memory of other requests over HTTP/2. Each takes much more than a call, and they must not displace calls.
static PLAIN_REQUESTS: Allowance = Allowance::new(PLAIN_BYTES_MAX);

/// The error of a refusal.
pub fn exhausted() -> Status {
    Status::new(Code::ResourceExhausted, proto::status::MEMORY_EXHAUSTED)
}

/// The memory of a call without its messages.
#[derive(Clone, Copy, Default)]
pub struct Overhead {
    pub is_plain: bool,
    pub bytes: usize,
}

/// The memory of the current message of a stream, or the sum of all streams.
#[derive(Clone, Copy, Default)]
struct Usage {
    /// Allocated or reserved, whichever is more.
    held: usize,
    /// Nonzero once the message is admitted.
    reserved: usize,
    /// Received, while the message is incomplete.
    partial: usize,
}

/// The request memory of one connection.
pub struct Account {
    limits: Limits,
    calls: Share,
    plain: Share,
    messages: BTreeMap<StreamId, Usage>,
    total: Usage,
    /// The bytes that messages wait for. The oldest stream is admitted first.
    waiting: BTreeMap<StreamId, usize>,
    /// For how long messages have waited while none got memory.
    starved: Duration,
}

impl Account {
    pub fn new(limits: Limits) -> Account {
        Account {
            limits,
            calls: CALLS.share(),
            plain: PLAIN_REQUESTS.share(),
            messages: BTreeMap::new(),
            total: Usage::default(),
            waiting: BTreeMap::new(),
            starved: Duration::ZERO,
        }
    }

    /// Whether another call fits, given the unread responses of this connection and of all.
    pub fn has_space(&self, overhead: Overhead, unsent_bytes: usize, total_unsent_bytes: usize) -> bool {
        let Overhead { is_plain, bytes } = overhead;
        let (held, used) = if is_plain { (0, 0) } else { (self.calls.bytes() + bytes, CALLS.used_bytes() + bytes) };
        leaves_reserve(held + unsent_bytes, used + total_unsent_bytes, self.limits.request_memory_bytes_max)
            && (!is_plain
                || leaves_reserve(self.plain.bytes() + bytes, PLAIN_REQUESTS.used_bytes() + bytes, PLAIN_BYTES_MAX))
    }

    /// Counts a call.
    pub fn open(&mut self, overhead: Overhead) {
        let share = if overhead.is_plain { &mut self.plain } else { &mut self.calls };
        share.set(share.bytes() + overhead.bytes);
    }

    /// Forgets a call and its message.
    pub fn close(&mut self, id: StreamId, overhead: Overhead) {
        let share = if overhead.is_plain { &mut self.plain } else { &mut self.calls };
        share.set(share.bytes() - overhead.bytes);
        if !self.messages.is_empty() || self.has_waiting() {
            self.release(id);
        }
    }

    /// Counts a message that is not ready for its handler. `partial` is its length so far, if it is incomplete.
    pub fn hold(&mut self, id: StreamId, bytes: usize, partial: usize) -> Result<(), Status> {
        let (before, bytes_max) = (self.usage(id), self.limits.partial_bytes_max);
        if self.total.partial - before.partial + partial > bytes_max {
            let text = format!("grpc: more than {bytes_max} bytes of unfinished messages on one connection");
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        self.try_set(id, Usage { held: before.held.max(bytes), partial, ..before })
    }

    /// Counts a message that its handler holds, and frees the rest of its reservation.
    pub fn complete(&mut self, id: StreamId, bytes: usize) -> Result<(), Status> {
        self.waiting.remove(&id);
        self.try_set(id, Usage { held: bytes, reserved: self.usage(id).reserved.min(bytes), partial: 0 })
    }

    /// Forgets the message of a stream.
    pub fn release(&mut self, id: StreamId) {
        self.waiting.remove(&id);
        if let Some(before) = self.messages.remove(&id) {
            self.update_total(before, Usage::default());
        }
    }

    /// Reserves memory for a message, unless it is short or admitted. Returns false if it must wait until
    /// [`Account::next_admitted`] returns its stream.
    pub fn reserve(&mut self, id: StreamId, bytes: usize) -> bool {
        if bytes <= SHORT_BYTES_MAX || self.usage(id).reserved > 0 {
            return true;
        }
        if self.waiting.is_empty() {
            self.starved = Duration::ZERO;
            if self.admit(id, bytes) {
                return true;
            }
        }
        self.waiting.insert(id, bytes);
        false
    }

    /// Admits the next waiting message, if possible.
    pub fn next_admitted(&mut self) -> Option<StreamId> {
        let (&id, &bytes) = self.waiting.first_key_value()?;
        self.admit(id, bytes).then(|| {
            self.waiting.remove(&id);
            id
        })
    }

    pub fn is_waiting(&self, id: StreamId) -> bool {
        self.waiting.contains_key(&id)
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Records that messages have waited for [`RETRY_INTERVAL`].
    pub fn tick(&mut self) {
        self.starved += RETRY_INTERVAL;
    }

    fn admit(&mut self, id: StreamId, bytes: usize) -> bool {
        let (before, bytes_max) = (self.usage(id), self.limits.request_memory_bytes_max);
        let reserved = Usage { held: before.held.max(bytes), reserved: bytes, ..before };
        // The headroom is for the calls that wait, for other connections, and for the copies that handlers make.
        let headroom = self.total.reserved.saturating_mul(32).min(bytes_max / 8 * 5);
        let has_headroom = headroom == 0 || CALLS.used_bytes() + bytes + headroom <= bytes_max;
        if has_headroom && self.try_set(id, reserved).is_ok() {
            self.starved = Duration::ZERO;
            return true;
        }
        // If waiting is futile, the message proceeds without memory, and is refused at the higher threshold.
        let is_futile = bytes > bytes_max || self.starved >= self.limits.stall_timeout;
        is_futile && self.try_set(id, Usage { reserved: bytes, ..before }).is_ok()
    }

    fn usage(&self, id: StreamId) -> Usage {
        self.messages.get(&id).copied().unwrap_or_default()
    }

    fn try_set(&mut self, id: StreamId, usage: Usage) -> Result<(), Status> {
        let (before, bytes_max) = (self.usage(id), self.limits.request_memory_bytes_max);
        if let more @ 1.. = usage.held.saturating_sub(before.held)
            && self.total.held + more > EXEMPT_BYTES
            && !leaves_reserve(self.calls.bytes() + more, CALLS.used_bytes() + more, bytes_max)
        {
            return Err(exhausted());
        }
        self.messages.insert(id, usage);
        self.update_total(before, usage);
        Ok(())
    }

    fn update_total(&mut self, before: Usage, after: Usage) {
        self.total.held = self.total.held - before.held + after.held;
        self.total.reserved = self.total.reserved - before.reserved + after.reserved;
        self.total.partial = self.total.partial - before.partial + after.partial;
        self.calls.set(self.calls.bytes() - before.held + after.held);
    }
}
