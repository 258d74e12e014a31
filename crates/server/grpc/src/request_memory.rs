//! Counts the memory of a connection's calls against the shares of the process.
//!
//! A long message waits for a grant of [`Limits::uploads`] before it is received or inflated. It asks for its whole length
//! at once, and never waits after that, so waiting cannot deadlock. Everything else has already arrived. It counts against
//! [`Limits::calls`], and is refused when that is used up.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use fair::memory::HTTP_STREAMS;
use fair::{EXEMPT_BYTES, Flow, Grant, Holding};
use http2::StreamId;
use net::{Tallied, Tally};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep, timeout_at};

use super::limits::Limits;
use super::stall::STALLED_AFTER;
use super::status::{Code, Status};

/// The number of calls that a connection may have even when the share is used up.
const EXEMPT_CALLS: usize = 16;
/// The approximate memory of an open call with a short request, without its headers.
pub const CALL_BYTES: usize = 2 << 10;
/// The same for a request that is not gRPC. It includes the gateway's call to the services.
const PLAIN_BYTES: usize = 64 << 10;
/// A message up to this size never waits. A client may send this much of one that does.
pub const SHORT_BYTES_MAX: usize = 16 << 10;
/// A connection reports its memory in steps of this size, so that most calls take no lock of the process.
const STEP_BYTES: usize = 16 << 10;

static UNSENT: Tally = Tally::new();

/// The unsent response bytes of all connections of this process.
pub fn total_unsent_bytes() -> usize {
    UNSENT.bytes()
}

/// The error of a refusal.
pub fn exhausted() -> Status {
    Status::new(Code::ResourceExhausted, proto::status::MEMORY_EXHAUSTED)
}

/// The memory of a call without its messages.
#[derive(Clone, Copy, Default)]
pub struct Overhead {
    /// The part in [`HTTP_STREAMS`].
    plain_bytes: usize,
    pub bytes: usize,
}

/// The memory of the current message of a stream.
#[derive(Default)]
struct Message {
    admission: Admission,
    /// Allocated, and not covered by a grant.
    held: usize,
    /// Received, while the message is incomplete.
    partial: usize,
}

#[derive(Default)]
enum Admission {
    #[default]
    Unneeded,
    Waiting(Pin<Box<dyn Future<Output = Option<Grant>> + Send>>),
    /// Without a grant, it counts against [`Limits::calls`].
    Passed(Option<Grant>),
}

/// The request memory of one connection.
pub struct Account {
    limits: Limits,
    pub flow: Flow,
    /// Holds the sum of `overhead_bytes`, `message_bytes` and `unsent`.
    calls: Holding,
    plain: Holding,
    overhead_bytes: usize,
    plain_bytes: usize,
    message_bytes: usize,
    partial_bytes: usize,
    unsent: Tallied,
    messages: BTreeMap<StreamId, Message>,
    /// When a message that had to wait last got its grant.
    last_grant: Arc<Mutex<Instant>>,
    /// Runs while messages are incomplete and none is granted or completed.
    stall: Option<Pin<Box<Sleep>>>,
    /// `partial_bytes` when that timer last expired.
    stalled_bytes: usize,
}

impl Account {
    pub fn new(limits: Limits, flow: Flow) -> Account {
        Account {
            limits,
            calls: limits.calls.scheduler().holding(flow.clone()),
            plain: HTTP_STREAMS.scheduler().holding(flow.clone()),
            flow,
            overhead_bytes: 0,
            plain_bytes: 0,
            message_bytes: 0,
            partial_bytes: 0,
            unsent: UNSENT.count(0),
            messages: BTreeMap::new(),
            last_grant: Arc::new(Mutex::new(Instant::now())),
            stall: None,
            stalled_bytes: 0,
        }
    }

    /// The overhead of a new call beside `calls` others, if it fits. [`Account::open`] must follow in either case.
    pub fn admit(&mut self, is_plain: bool, head_bytes: usize, calls: usize) -> Option<Overhead> {
        let (plain_bytes, bytes) = if is_plain { (head_bytes + PLAIN_BYTES, 0) } else { (0, head_bytes + CALL_BYTES) };
        let is_light = head_bytes <= EXEMPT_BYTES / EXEMPT_CALLS && self.unsent.bytes() <= EXEMPT_BYTES;
        let is_exempt = is_light && calls < EXEMPT_CALLS;
        // Exempt calls and unread responses were not checked. A whole step makes the scheduler do that.
        let more = if is_light && calls > EXEMPT_CALLS { bytes } else { bytes + STEP_BYTES };
        (is_exempt || (self.calls.try_set(self.reported(more)) && self.plain.try_set(self.plain_bytes + plain_bytes)))
            .then_some(Overhead { plain_bytes, bytes })
    }

    /// Counts a call.
    pub fn open(&mut self, overhead: Overhead) {
        self.overhead_bytes += overhead.bytes;
        self.plain_bytes += overhead.plain_bytes;
        self.report();
    }

    /// Forgets a call and its message.
    pub fn close(&mut self, id: StreamId, overhead: Overhead) {
        self.overhead_bytes -= overhead.bytes;
        self.plain_bytes -= overhead.plain_bytes;
        self.release(id);
    }

    /// Counts the responses that wait for the client.
    pub fn set_unsent(&mut self, bytes: usize) {
        if bytes != self.unsent.bytes() {
            self.unsent.set(bytes);
            self.report();
        }
    }

    /// Counts a message that is not ready for its handler. `partial` is its length so far, if it is incomplete.
    pub fn hold(&mut self, id: StreamId, bytes: usize, partial: usize) -> Result<(), Status> {
        let (message, bytes_max) = (self.messages.entry(id).or_default(), self.limits.partial_bytes_max);
        let granted = if let Admission::Passed(Some(grant)) = &message.admission { grant.cost() } else { 0 };
        let held = bytes.saturating_sub(granted);
        let has_grown = held > message.held;
        if partial < message.partial {
            self.stall = None;
        }
        // After an error, the call ends and releases the message.
        self.partial_bytes = self.partial_bytes - std::mem::replace(&mut message.partial, partial) + partial;
        self.message_bytes = self.message_bytes - std::mem::replace(&mut message.held, held) + held;
        if self.partial_bytes > bytes_max {
            let text = format!("grpc: more than {bytes_max} bytes of unfinished messages on one connection");
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        if has_grown && self.message_bytes > EXEMPT_BYTES && !self.calls.try_set(self.reported(0)) {
            self.release(id);
            return Err(exhausted());
        }
        self.report();
        Ok(())
    }

    /// Counts a message that its handler holds, and frees the rest of its grant.
    pub fn complete(&mut self, id: StreamId, bytes: usize) -> Result<(), Status> {
        match self.messages.get_mut(&id).map(|message| &mut message.admission) {
            Some(Admission::Passed(Some(grant))) => grant.shrink(bytes),
            Some(admission) => *admission = Admission::Unneeded,
            None => {}
        }
        self.hold(id, bytes, 0)
    }

    /// Forgets the message of a stream.
    pub fn release(&mut self, id: StreamId) {
        if let Some(Message { held, partial, .. }) = self.messages.remove(&id) {
            self.message_bytes -= held;
            self.partial_bytes -= partial;
        }
        self.report();
    }

    /// Ready when a message of this length may be received or inflated.
    pub fn poll_grant(&mut self, id: StreamId, bytes: usize, context: &mut Context<'_>) -> Poll<()> {
        let is_exempt = bytes <= EXEMPT_BYTES && self.messages.keys().all(|other| *other == id);
        let admission = &mut self.messages.entry(id).or_default().admission;
        if matches!(admission, Admission::Unneeded) && bytes > SHORT_BYTES_MAX {
            *admission = match self.limits.uploads.scheduler().try_acquire(&self.flow, bytes) {
                None if !is_exempt => {
                    Admission::Waiting(Box::pin(wait(self.limits, self.flow.clone(), bytes, self.last_grant.clone())))
                }
                grant => Admission::Passed(grant),
            };
        }
        if let Admission::Waiting(waiting) = admission {
            *admission = Admission::Passed(ready!(waiting.as_mut().poll(context)));
            self.stall = None;
        }
        Poll::Ready(())
    }

    /// A client that sends slowly would block others with memory that it does not use yet. Its messages lose their
    /// grants, and count only with what has arrived. Those that still grow keep them once [`Limits::calls`] is crowded,
    /// because the rest of all such messages must fit there.
    pub fn release_stalled(&mut self, context: &mut Context<'_>) {
        while self.partial_bytes > 0
            && self.stall.get_or_insert_with(|| Box::pin(sleep(STALLED_AFTER))).as_mut().poll(context).is_ready()
        {
            self.stall = None;
            let has_space = !self.limits.calls.is_crowded();
            let has_stopped = std::mem::replace(&mut self.stalled_bytes, self.partial_bytes) == self.partial_bytes;
            for message in
                self.messages.values_mut().filter(|message| (has_space || has_stopped) && message.partial > 0)
            {
                if let Admission::Passed(grant) = &mut message.admission
                    && grant.take_if(|grant| grant.delays_others()).is_some()
                {
                    self.message_bytes += message.partial;
                    message.held += message.partial;
                }
            }
            self.report();
        }
    }

    pub fn is_waiting(&self, id: StreamId) -> bool {
        self.messages.get(&id).is_some_and(|message| matches!(message.admission, Admission::Waiting(_)))
    }

    /// What the connection would report with `more` bytes.
    fn reported(&self, more: usize) -> usize {
        (self.overhead_bytes + self.message_bytes + self.unsent.bytes() + more) / STEP_BYTES * STEP_BYTES
    }

    fn report(&mut self) {
        self.calls.set(self.reported(0));
        self.plain.set(self.plain_bytes);
    }
}

/// Gives up when no message of the connection has got a grant for the stall timeout. Handlers that never end may hold all.
async fn wait(limits: Limits, flow: Flow, bytes: usize, last_grant: Arc<Mutex<Instant>>) -> Option<Grant> {
    let (mut granted, mut since) = (std::pin::pin!(limits.uploads.scheduler().acquire(&flow, bytes)), Instant::now());
    while since.elapsed() < limits.stall_timeout {
        if let Ok(grant) = timeout_at(since + limits.stall_timeout, &mut granted).await {
            *last_grant.lock() = Instant::now();
            return Some(grant);
        }
        since = since.max(*last_grant.lock());
    }
    None
}
