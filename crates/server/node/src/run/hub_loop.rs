//! The hub thread, and the watch streams that it feeds.

use super::fail::Fatal;
use super::hub_queue::{Delivery, HubInput, HubQueue, HubReceiver};
use super::hub_views::StreamViews;
use arc_swap::ArcSwap;
use fair::memory::WATCHERS;
use fair::{Flow, Holding};
use member::hub::{Hub, Response, Settings, StreamId};
use proto::etcdserverpb::WatchCreateRequest;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, TryRecvError};
use std::time::{Duration, Instant};
use store::Refusal;
use store::auth::Caller;
use tokio::sync::{mpsc, oneshot};

type View = store::View;

/// Responses are sent after at most this many inputs, even if more are queued.
const INPUTS_PER_ROUND: usize = 1_024;
/// The interval between Hub's ticks.
const TICK_INTERVAL: Duration = Duration::from_millis(50);
/// The interval at which the Views of long responses are replaced with the latest one.
const ADVANCE_INTERVAL: Duration = Duration::from_secs(1);

struct Stream {
    sender: mpsc::UnboundedSender<Vec<Response>>,
    views: StreamViews,
    /// The memory of its watchers.
    memory: Holding,
}

/// Hub, its queue, and the response channel of each stream.
pub(super) struct HubWorker {
    pub hub: Hub,
    pub queue: HubReceiver,
    streams: HashMap<StreamId, Stream>,
    /// The streams that may hold Views for long responses.
    holding: HashMap<StreamId, StreamViews>,
    /// The published View. Store queues no updates while no stream is open.
    published: Arc<ArcSwap<View>>,
    out: Vec<(StreamId, Response)>,
    /// False if no stream is batched. The queue has the exact numbers, behind its lock.
    has_batched: bool,
}

impl HubWorker {
    pub fn new(settings: Settings, published: Arc<ArcSwap<View>>, queue: HubReceiver) -> HubWorker {
        let hub = Hub::new(settings, View::clone(&published.load()));
        HubWorker {
            hub,
            queue,
            streams: HashMap::new(),
            holding: HashMap::new(),
            published,
            out: Vec::new(),
            has_batched: false,
        }
    }

    /// Processes one input.
    pub fn process(&mut self, input: HubInput) -> Result<(), member::Fault> {
        let hub = &mut self.hub;
        match input {
            HubInput::Open(stream, sender, views, delivery, flow) => {
                // If other streams are open, every published View has also been queued.
                if self.streams.is_empty() {
                    hub.refresh(View::clone(&self.published.load()));
                }
                self.streams
                    .insert(stream, Stream { sender, views, memory: WATCHERS.scheduler().lasting_holding(flow) });
                hub.open(stream);
                if delivery == Delivery::Batched {
                    self.has_batched = true;
                    hub.batch(stream);
                }
            }
            HubInput::Create(stream, request, caller) => {
                let admit = |bytes| self.streams.get_mut(&stream).is_some_and(|it| it.memory.try_set(bytes));
                hub.create_if(stream, &request, caller, admit);
            }
            HubInput::Cancel(stream, watch_id) => hub.cancel(stream, watch_id),
            HubInput::Progress(stream) => hub.progress(stream),
            HubInput::EagerProgress(stream) => hub.eager_progress(stream),
            HubInput::HasRead(stream) => hub.notify_if_eager(stream),
            HubInput::Credit(stream, responses, bytes) => {
                if let Some(views) = self.holding.get(&stream) {
                    views.touch();
                }
                hub.credit(stream, responses, bytes);
            }
            HubInput::Barrier(reached) => drop(reached),
            HubInput::IsResumable { stream, overlaps, answer } => _ = answer.send(hub.is_resumable(stream, overlaps)),
            HubInput::Close(stream) => {
                self.streams.remove(&stream);
                self.holding.remove(&stream);
                self.has_batched &= !self.streams.is_empty();
                hub.close(stream);
            }
            HubInput::Publish(view, changes) => {
                self.queue.dequeued(&changes);
                hub.publish(view, &changes)?;
            }
            HubInput::Overflow => {
                if let Some(view) = self.queue.take_overflow() {
                    hub.refresh(view);
                }
            }
            HubInput::Replaced(view) => hub.replaced(view),
        }
        Ok(())
    }

    /// Sends all ready responses to their streams, as one batch for each.
    pub fn send_responses(&mut self) {
        for source in self.hub.take_sources() {
            if let Some(Stream { views, .. }) = self.streams.get(&source.stream) {
                self.holding.entry(source.stream).or_insert_with(|| views.clone()).push(source);
            }
        }
        self.hub.take(&mut self.out);
        let mut batches = foldhash::HashMap::<StreamId, Vec<Response>>::default();
        for (stream, response) in self.out.drain(..) {
            batches.entry(stream).or_default().push(response);
        }
        for (stream, batch) in batches {
            if let Some(Stream { sender, memory, .. }) = self.streams.get_mut(&stream) {
                if batch.iter().any(|response| response.canceled) {
                    memory.set(self.hub.watcher_bytes(stream));
                }
                // If the client has disconnected, its `Close` follows.
                let _ = sender.send(batch);
            }
        }
    }

    /// Releases the old Views that long responses hold.
    pub fn advance_views(&mut self, now: Instant) {
        let latest = self.published.load();
        self.holding.retain(|_, views| views.advance(&latest, now));
    }
}

/// Runs until all senders of the queue are dropped, or the member halts.
pub fn drive(settings: Settings, published: Arc<ArcSwap<View>>, queue: HubReceiver, fatal: Fatal) {
    let mut worker = HubWorker::new(settings, published, queue);
    let started = Instant::now();
    let mut counted = crate::metrics::Counted::default();
    let mut next_tick = started + TICK_INTERVAL;
    let mut next_advance = started + ADVANCE_INTERVAL;
    loop {
        let inputs = &worker.queue.inputs;
        let received = if worker.hub.has_work() {
            inputs.try_recv().map_err(|error| error == TryRecvError::Disconnected)
        } else {
            let paced = worker.hub.paced_progress_due().map(|due| started + Duration::from_millis(due));
            let wake_at = paced.map_or(next_tick, |paced| paced.min(next_tick));
            inputs
                .recv_timeout(wake_at.saturating_duration_since(Instant::now()))
                .map_err(|error| error == RecvTimeoutError::Disconnected)
        };
        let mut input = match received {
            Ok(input) => Some(input),
            Err(true) => return,
            Err(false) => None,
        };
        worker.hub.set_time(started.elapsed().as_millis() as u64);

        let (mut taken, mut has_updates) = (0, false);
        while let Some(one) = input.take() {
            has_updates |= matches!(one, HubInput::Publish(..));
            if let Err(fault) = worker.process(one) {
                return fatal.stop(fault);
            }
            taken += 1;
            if taken < INPUTS_PER_ROUND {
                input = worker.queue.inputs.try_recv().ok();
            }
        }
        if let Err(fault) = worker.hub.catch_up() {
            return fatal.stop(fault);
        }
        worker.hub.pace_progress();

        let now = Instant::now();
        if now >= next_tick {
            next_tick = now + TICK_INTERVAL;
            worker.hub.tick(now.duration_since(started).as_millis() as u64);
            crate::metrics::hub(worker.hub.stats(), &mut counted);
        }
        if fatal.is_halted() {
            return;
        }
        worker.send_responses();
        if now >= next_advance {
            next_advance = now + ADVANCE_INTERVAL;
            worker.advance_views(now);
        }
        if worker.has_batched && has_updates && taken < INPUTS_PER_ROUND && !worker.hub.has_work() {
            worker.queue.pause();
        }
    }
}

/// A client's watch stream. Dropping it ends its watches.
///
/// [`WatchStream::next`] returns flow-control credit for earlier responses. A stream that is not read falls behind
/// without delaying other streams.
pub struct WatchStream {
    id: StreamId,
    hub: HubQueue,
    delivery: Delivery,
    batches: mpsc::UnboundedReceiver<Vec<Response>>,
    /// The responses that were taken from `batches`.
    responses: VecDeque<Response>,
    /// The Views of its long responses.
    pub views: StreamViews,
    taken: usize,
    taken_bytes: usize,
}

/// Credit is returned after this many responses, even if more are ready. Each return may wake the hub thread.
const CREDIT_EVERY: usize = member::limits::WATCH_RESPONSES_MAX / 2;

impl WatchStream {
    pub(crate) fn open(hub: HubQueue, ids: &AtomicU64, flow: &Flow, delivery: Delivery) -> WatchStream {
        // Register before sending `Open`: later updates are then queued for Hub, and earlier ones are in the published
        // View.
        hub.register_stream(delivery);
        let id = ids.fetch_add(1, Ordering::Relaxed);
        let (sender, batches) = mpsc::unbounded_channel();
        let views = StreamViews::default();
        hub.send(HubInput::Open(id, sender, views.clone(), delivery, flow.clone()));
        WatchStream { id, hub, delivery, batches, responses: VecDeque::new(), views, taken: 0, taken_bytes: 0 }
    }

    /// Creates a watch that lasts while `caller` may read its keys. The response arrives through [`WatchStream::next`].
    pub fn create(&self, caller: Caller, request: WatchCreateRequest) {
        self.hub.send(HubInput::Create(self.id, Box::new(request), Ok(caller)));
    }

    /// Refuses a new watch. The response passes through Hub, because clients match responses to requests by order.
    pub fn refuse(&self, refusal: Refusal) {
        self.hub.send(HubInput::Create(self.id, Box::default(), Err(refusal)));
    }

    /// Cancels a watch.
    pub fn cancel(&self, watch_id: i64) {
        self.hub.send(HubInput::Cancel(self.id, watch_id));
    }

    /// Requests a progress notification.
    pub fn progress(&self) {
        self.hub.send(HubInput::Progress(self.id));
    }

    /// See [`Hub::eager_progress`].
    pub fn eager_progress(&self) {
        self.hub.send(HubInput::EagerProgress(self.id));
    }

    /// See [`Hub::notify_if_eager`].
    pub fn notify_if_eager(&self) {
        self.hub.send(HubInput::HasRead(self.id));
    }

    /// Waits until Hub has processed all earlier requests.
    pub async fn flush(&self) {
        let (barrier, reached) = oneshot::channel();
        self.hub.send(HubInput::Barrier(barrier));
        let _dropped = reached.await;
    }

    /// See [`Hub::is_resumable`].
    pub async fn is_resumable(&mut self, overlaps: bool) -> bool {
        self.return_credit();
        let (answer, answered) = oneshot::channel();
        self.hub.send(HubInput::IsResumable { stream: self.id, overlaps, answer });
        answered.await.unwrap_or(true)
    }

    /// The next response, in order; `None` when the member stops.
    pub async fn next(&mut self) -> Option<Response> {
        while self.waiting() == 0 {
            self.return_credit();
            // An idle stream keeps no buffer.
            self.responses = VecDeque::new();
            self.responses = self.batches.recv().await?.into();
        }
        self.next_received()
    }

    /// The next response, if [`WatchStream::next`] or [`WatchStream::waiting`] has received it already.
    pub fn next_received(&mut self) -> Option<Response> {
        if self.taken >= CREDIT_EVERY {
            self.return_credit();
        }
        let response = self.responses.pop_front()?;
        self.taken += 1;
        self.taken_bytes += response.size_bytes();
        Some(response)
    }

    /// The number of queued responses.
    pub fn waiting(&mut self) -> usize {
        while let Ok(batch) = self.batches.try_recv() {
            self.responses.extend(batch);
        }
        self.responses.len()
    }

    fn return_credit(&mut self) {
        if self.taken > 0 {
            let (responses, bytes) = (std::mem::take(&mut self.taken), std::mem::take(&mut self.taken_bytes));
            self.hub.send(HubInput::Credit(self.id, responses, bytes));
        }
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.hub.send(HubInput::Close(self.id));
        self.hub.unregister_stream(self.delivery);
    }
}
