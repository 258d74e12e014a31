//! The input queue of the hub thread. Store publishes changes to it, and watch streams send their requests to it.
//!
//! Hub receives a change before any client can read it. A watch that starts "now" after a read therefore never starts
//! before the revision of that read. To ensure this, an update is queued first and its View is published second, both
//! under the lock that guards the stream count. Updates are not queued while no stream is open. When the first stream
//! opens, Hub loads the published View.
//!
//! Queued updates are bounded in number and in bytes. On overflow the queue drops further events and keeps only the
//! latest View. Watchers then read the gap from history:
//!
//! ```text
//! Store ──▶ │ Publish │ Publish │ … │ Overflow │ ──▶ Hub
//!                                       ╰─ stands for the latest View at the time Hub dequeues it
//! ```
//!
//! While all streams are batched, the hub thread pauses between rounds, so that it is not woken for each update.

use super::hub_views::StreamViews;
use arc_swap::ArcSwap;
use member::hub::{Response, StreamId};
use member::limits;
use member::store_driver::{Publisher, publish};
use parking_lot::{Condvar, Mutex, MutexGuard};
use proto::etcdserverpb::WatchCreateRequest;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;
use store::auth::Caller;
use store::{Event, Events, Refusal};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

type View = store::View;

/// The longest time for which the events of a batched stream wait in the queue.
const BATCH_PAUSE: Duration = Duration::from_millis(25);

/// When a watch stream gets its events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// At once, with one response for each revision.
    Immediate,
    /// A few milliseconds later at most, with several revisions in one response.
    Batched,
}

/// An input for Hub.
pub enum HubInput {
    Open(StreamId, UnboundedSender<Vec<Response>>, StreamViews, Delivery, fair::Flow),
    Create(StreamId, Box<WatchCreateRequest>, Result<Caller, Refusal>),
    Cancel(StreamId, i64),
    Progress(StreamId),
    EagerProgress(StreamId),
    /// The client of an eager stream has read the current revision.
    HasRead(StreamId),
    Credit(StreamId, usize, usize),
    Close(StreamId),
    /// Dropped when Hub has processed all earlier inputs.
    Barrier(oneshot::Sender<()>),
    IsResumable {
        stream: StreamId,
        overlaps: bool,
        answer: oneshot::Sender<bool>,
    },
    Publish(View, Vec<Events>),
    /// The queue has overflowed. [`HubReceiver::take_overflow`] returns the latest View.
    Overflow,
    Replaced(View),
}

/// The sending side.
#[derive(Clone)]
pub struct HubQueue {
    inputs: Sender<HubInput>,
    backlog: Arc<Backlog>,
}

/// The receiving side, owned by the hub thread.
pub struct HubReceiver {
    pub inputs: Receiver<HubInput>,
    backlog: Arc<Backlog>,
}

#[derive(Default)]
struct Backlog {
    counts: Mutex<Counts>,
    /// Ends a pause of the hub thread.
    resume: Condvar,
    /// The open streams that are not batched. Each round of Core reads this, so it needs no lock.
    immediate: AtomicUsize,
}

#[derive(Default)]
struct Counts {
    /// Open watch streams. A stream is counted before Hub receives its `Open`.
    streams: usize,
    /// Those of them that are batched.
    batched: usize,
    is_paused: bool,
    /// Queued `Publish` updates.
    updates: usize,
    /// Total size of their events.
    bytes: usize,
    /// The latest View after an overflow. While it is set, [`HubInput::Overflow`] is in the queue.
    overflow: Option<View>,
}

impl Counts {
    /// Whether updates may wait. They must not overflow: a compaction could then cancel the watches.
    fn may_pause(&self) -> bool {
        let is_short =
            self.updates < limits::WATCH_QUEUED_VIEWS_MAX / 4 && self.bytes < limits::WATCH_QUEUED_BYTES_MAX / 8;
        self.batched > 0 && self.batched == self.streams && is_short && self.overflow.is_none()
    }
}

impl Backlog {
    fn resume_if_needed(&self, counts: &mut Counts) {
        if counts.is_paused && !counts.may_pause() {
            counts.is_paused = false;
            self.resume.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock()
    }
}

/// Creates both sides of the queue.
pub fn new() -> (HubQueue, HubReceiver) {
    let (sender, inputs) = mpsc::channel();
    let backlog = Arc::<Backlog>::default();
    (HubQueue { inputs: sender, backlog: backlog.clone() }, HubReceiver { inputs, backlog })
}

impl HubQueue {
    /// Registers a stream. From now on, updates are queued for Hub.
    pub fn register_stream(&self, delivery: Delivery) {
        let mut counts = self.backlog.lock();
        counts.streams += 1;
        counts.batched += usize::from(delivery == Delivery::Batched);
        self.backlog.immediate.store(counts.streams - counts.batched, Ordering::Relaxed);
        self.backlog.resume_if_needed(&mut counts);
    }

    /// Unregisters a stream after its `Close` has been queued.
    pub fn unregister_stream(&self, delivery: Delivery) {
        let mut counts = self.backlog.lock();
        counts.streams -= 1;
        counts.batched -= usize::from(delivery == Delivery::Batched);
        self.backlog.immediate.store(counts.streams - counts.batched, Ordering::Relaxed);
    }

    /// Whether a stream expects its events at once.
    pub fn has_immediate_streams(&self) -> bool {
        self.backlog.immediate.load(Ordering::Relaxed) > 0
    }

    /// Queues an input for Hub.
    pub fn send(&self, input: HubInput) {
        // This fails only during shutdown, which the client notices when its stream ends.
        let _ = self.inputs.send(input);
    }

    /// Queues `view` and the `changes` that led to it for Hub, then stores `view` in `published`.
    pub fn publish(&self, published: &ArcSwap<View>, view: View, changes: Vec<Events>) {
        let Ok(()) = publish(&mut self.lock(published), view, Some(changes));
    }

    /// Publishes `view` after a snapshot has replaced Store's state.
    pub fn replace(&self, published: &ArcSwap<View>, view: View) {
        let Ok(()) = publish(&mut self.lock(published), view, None);
    }

    /// Returns when every View that Hub has received is published.
    pub fn await_publisher(&self) {
        drop(self.backlog.lock());
    }

    fn lock<'a>(&'a self, published: &'a ArcSwap<View>) -> LockedQueue<'a> {
        LockedQueue { queue: self, counts: self.backlog.lock(), published }
    }
}

/// Holds the queue's lock, so that no stream opens between the two steps of publishing.
struct LockedQueue<'a> {
    queue: &'a HubQueue,
    counts: MutexGuard<'a, Counts>,
    published: &'a ArcSwap<View>,
}

impl Publisher for LockedQueue<'_> {
    type Error = Infallible;

    fn notify_hub(&mut self, view: &View, changes: Option<Vec<Events>>) -> Result<(), Infallible> {
        let LockedQueue { queue, counts, .. } = self;
        let Some(changes) = changes else {
            // The snapshot supersedes a View that was kept on overflow.
            counts.overflow = None;
            queue.send(HubInput::Replaced(view.clone()));
            return Ok(());
        };
        if counts.streams == 0 {
            return Ok(());
        }

        let bytes = bytes_of(&changes);
        // An empty queue accepts an update of any size.
        let is_full = counts.updates >= limits::WATCH_QUEUED_VIEWS_MAX
            || (counts.updates > 0 && counts.bytes + bytes > limits::WATCH_QUEUED_BYTES_MAX);
        if counts.overflow.is_some() || is_full {
            if counts.overflow.replace(view.clone()).is_none() {
                queue.send(HubInput::Overflow);
            }
        } else {
            counts.updates += 1;
            counts.bytes += bytes;
            queue.send(HubInput::Publish(view.clone(), changes));
        }

        queue.backlog.resume_if_needed(counts);
        Ok(())
    }

    fn show_to_readers(&mut self, view: View) {
        self.published.store(Arc::new(view));
    }
}

impl HubReceiver {
    /// Waits a moment for more updates, as long as only batched streams are open and the queue is short.
    pub fn pause(&self) {
        let mut counts = self.backlog.lock();
        counts.is_paused = counts.may_pause();
        self.backlog.resume.wait_while_for(&mut counts, |counts| counts.is_paused, BATCH_PAUSE);
        counts.is_paused = false;
    }

    /// Removes a dequeued update from the counts.
    pub fn dequeued(&self, changes: &[Events]) {
        let mut counts = self.backlog.lock();
        counts.updates -= 1;
        counts.bytes -= bytes_of(changes);
    }

    /// Takes the View that was kept on overflow, unless a snapshot has superseded it.
    pub fn take_overflow(&self) -> Option<View> {
        self.backlog.lock().overflow.take()
    }
}

/// The memory size of the events of one update.
fn bytes_of(changes: &[Events]) -> usize {
    changes.iter().map(bytes_of_change).sum()
}

/// The memory size of the events of one revision.
fn bytes_of_change(change: &Events) -> usize {
    let event_bytes: usize = change.events.iter().map(Event::memory_bytes).sum();
    size_of::<Events>() + event_bytes
}

#[cfg(test)]
mod tests;
