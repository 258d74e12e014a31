//! Core's executor. It has three queues, which are processed in this order: reports, messages, requests.
//!
//! Reports, such as durable and applied positions, never block and are never refused. When the other queues are full,
//! messages with entries are dropped and requests are rejected. A member with a slow disk therefore still receives
//! votes and heartbeats.
//!
//! A thread that adds input while Core is idle runs Core itself (see [`super::combiner`]), so on an idle member a
//! request reaches Log and the network without a thread switch. After [`INLINE_ROUNDS_MAX`] rounds it hands Core over
//! to the core thread. Under load that thread does all the work, and each round takes all queued input.

use super::combiner::{Combiner, Guard, Queue};
use fair::memory::ENTRIES;
use member::core::{Applied, Input, Proposal};
use member::limits;
use net::inline_poll;
use raft::{Message, MessageKind};
use std::cell::Cell;
use std::time::Instant;

/// The number of rounds after which a thread hands Core over to the core thread.
const INLINE_ROUNDS_MAX: usize = 3;

thread_local! {
    /// Whether this thread is inside [`Inbox::gather`].
    static GATHERING: Cell<bool> = const { Cell::new(false) };
}

/// The request queue is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// The input for one round of Core.
#[derive(Debug, Default)]
pub struct Batch {
    /// Positions from Log and Store, ticks, and reports about peers.
    pub reports: Vec<Input>,
    /// Messages from other members.
    pub messages: Vec<Message>,
    /// Proposals and reads.
    pub requests: Vec<Input>,
    /// Bytes of the entries in `messages`.
    pub message_bytes: usize,
    /// Bytes of the commands in `requests`.
    pub request_bytes: usize,
}

/// Runs rounds of Core. Log, Store and Keeper report to the inbox, so it must not depend on the code that calls them.
pub trait Consumer: Send {
    /// The input buffer of the next round. The inbox swaps it with its queue, which reuses both allocations.
    fn batch(&mut self) -> &mut Batch;
    /// Drains the buffer into Core and dispatches the outputs. Returns false if Log or Store has stopped.
    fn round(&mut self) -> bool;
    /// Whether Core is waiting for Store to apply an entry.
    fn waits_for_applied(&self) -> bool;
    /// Whether Core needs subticks.
    fn needs_subticks(&self) -> bool;
    /// The time at which Core needs a round even without input.
    fn deadline(&self) -> Option<Instant>;
    /// Raft's full status.
    fn raft_status(&self) -> raft::Status;
}

#[derive(Default)]
struct CoreQueue {
    batch: Batch,
    /// Core is waiting for Store to apply an entry.
    waits_for_applied: bool,
    /// Core needs subticks.
    needs_subticks: bool,
    /// See [`Consumer::deadline`].
    deadline: Option<Instant>,
    /// The time at which the core thread wakes up, while it sleeps.
    sleeps_until: Option<Instant>,
}

impl Queue for CoreQueue {
    /// An applied position alone does not justify a round, unless Core is waiting for it.
    fn has_work(&self) -> bool {
        let batch = &self.batch;
        !batch.messages.is_empty()
            || !batch.requests.is_empty()
            || batch.reports.iter().any(|input| self.waits_for_applied || !is_position(input))
    }
}

/// Whether the input only reports an applied position, without a change of the membership.
fn is_position(input: &Input) -> bool {
    matches!(input, Input::Applied(applied) if applied.changes.is_empty())
}

/// The reason why [`Inbox::wait`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wakeup {
    /// The core thread now owns Core, and must call [`Inbox::run`].
    HandedOver,
    /// The deadline has passed.
    Deadline,
    /// The inbox is closed.
    Closed,
}

/// Whether `more` bytes fit into a queue. An empty queue accepts an item of any size.
fn fits(queued: usize, more: usize, bytes_max: usize) -> bool {
    queued == 0 || more == 0 || queued + more <= bytes_max
}

/// Acquires Core if it is idle and has work. A closed inbox is not drained.
fn try_acquire(queue: &mut Guard<'_, CoreQueue>) -> bool {
    !queue.is_closed() && queue.try_acquire_for_work()
}

/// Queues input for Core and runs it.
pub struct Inbox {
    combiner: Combiner<CoreQueue, Box<dyn Consumer>>,
}

impl Default for Inbox {
    fn default() -> Inbox {
        Inbox { combiner: Combiner::new(None) }
    }
}

impl Inbox {
    /// Starts processing input, including any that is already queued.
    pub fn open(&self, consumer: Box<dyn Consumer>) {
        *self.combiner.component() = Some(consumer);
        self.run_if_needed();
    }

    /// Queues a report.
    pub fn report(&self, input: Input) {
        self.put(|batch| batch.reports.push(input));
    }

    /// Queues a report, but never runs Core on the calling thread.
    pub fn report_without_running(&self, input: Input) {
        let mut queue = self.combiner.lock();
        queue.batch.reports.push(input);
        if try_acquire(&mut queue) {
            queue.hand_over();
        }
    }

    /// Reports that Store has applied a batch. Unless Core is waiting for it or the membership has changed, it is
    /// processed with the next input or tick.
    pub fn applied(&self, applied: Applied) {
        self.report(Input::Applied(applied));
    }

    /// Queues a message from a peer.
    pub fn message(&self, message: Message) {
        let is_droppable = matches!(message.kind, MessageKind::App | MessageKind::Prop);
        let bytes = message.entries.iter().map(|entry| entry.data.len()).sum();

        self.put(|batch| {
            let has_space = batch.messages.len() < limits::MESSAGES_MAX
                && fits(batch.message_bytes, bytes, limits::MESSAGE_BYTES_MAX);
            if !is_droppable || has_space {
                batch.message_bytes += bytes;
                batch.messages.push(message);
            }
        });
    }

    /// Queues a proposal.
    ///
    /// # Errors
    /// If the request queue is full.
    pub fn propose(&self, proposal: Proposal) -> Result<(), Full> {
        self.request(Input::Propose(proposal))
    }

    /// Queues any request.
    ///
    /// # Errors
    /// If the request queue is full.
    pub fn request(&self, input: Input) -> Result<(), Full> {
        let bytes = match &input {
            Input::Propose(proposal) => proposal.data.len(),
            _ => 0,
        };

        self.put(|batch| {
            let has_space = batch.requests.len() < limits::PROPOSALS_MAX
                && fits(batch.request_bytes, bytes, ENTRIES.scale(limits::PROPOSAL_BYTES_MAX));
            if !has_space {
                return Err(Full);
            }

            batch.request_bytes += bytes;
            batch.requests.push(input);
            Ok(())
        })
    }

    /// Runs `work`, then runs Core on all input that it has queued, as one batch.
    pub fn gather<R>(&self, work: impl FnOnce() -> R) -> R {
        let outermost = !GATHERING.replace(true);
        let done = work();

        if outermost {
            GATHERING.set(false);
            self.run_if_needed();
        }
        done
    }

    /// Stops processing input and wakes the core thread.
    pub fn close(&self) {
        self.combiner.lock().close();
    }

    /// Blocks the core thread until it must run Core, `deadline` passes or the inbox is closed.
    pub fn wait(&self, deadline: Instant) -> Wakeup {
        let mut queue = self.combiner.lock();
        loop {
            if queue.is_closed() {
                return Wakeup::Closed;
            }
            if queue.accept_hand_over() {
                return Wakeup::HandedOver;
            }

            let now = Instant::now();
            // Another owner sets the deadline again after its round, if Core still has one.
            if queue.deadline.take_if(|due| *due <= now).is_some() && queue.try_acquire() {
                return Wakeup::HandedOver;
            }
            if deadline <= now {
                return Wakeup::Deadline;
            }

            let until = queue.deadline.map_or(deadline, |due| due.min(deadline));
            queue.sleeps_until = Some(until);
            queue = queue.wait_timeout(until - now);
            queue.sleeps_until = None;
        }
    }

    /// Whether Core needs subticks. When it begins to, [`Inbox::wait`] returns.
    pub fn needs_subticks(&self) -> bool {
        self.combiner.lock().needs_subticks
    }

    /// Raft's full status. Waits for the running rounds, and briefly delays the next one.
    pub fn raft_status(&self) -> Option<raft::Status> {
        self.combiner.component().as_ref().map(|consumer| consumer.raft_status())
    }

    /// Drops Core, which shuts down Log and Store.
    pub fn shut_down(&self) {
        let consumer = self.combiner.component().take();
        drop(consumer);
    }

    fn put<R>(&self, put: impl FnOnce(&mut Batch) -> R) -> R {
        let mut queue = self.combiner.lock();
        let result = put(&mut queue.batch);
        let acquired = !GATHERING.get() && try_acquire(&mut queue);
        drop(queue);

        if acquired {
            self.run();
        }
        result
    }

    fn run_if_needed(&self) {
        let acquired = try_acquire(&mut self.combiner.lock());
        if acquired {
            self.run();
        }
    }

    /// Runs a few rounds of Core, which the caller must own. Then releases Core, or hands it over if work is left.
    ///
    /// Responses are written to clients only after that, because polling their connections may re-enter the inbox.
    pub fn run(&self) {
        let _panics = os::threads::PanicGuard;
        inline_poll::with_deferred_polls(|| self.run_rounds());
    }

    fn run_rounds(&self) {
        let mut consumer = self.combiner.component();
        let Some(consumer) = consumer.as_mut() else {
            // The inbox is not open yet, or has shut down. The component stays locked during the release, so that a
            // concurrent `open` finds Core idle and processes the queue.
            return self.combiner.lock().release();
        };

        for _ in 0..INLINE_ROUNDS_MAX {
            std::mem::swap(consumer.batch(), &mut self.combiner.lock().batch);
            let is_running = consumer.round();

            let mut queue = self.combiner.lock();
            if !is_running {
                queue.close();
            }
            queue.waits_for_applied = consumer.waits_for_applied();

            queue.deadline = consumer.deadline();
            // The core thread would otherwise sleep beyond the new deadline.
            if queue.deadline.is_some_and(|due| queue.sleeps_until.take_if(|until| due < *until).is_some()) {
                queue.wake();
            }

            let had_subticks = std::mem::replace(&mut queue.needs_subticks, consumer.needs_subticks());
            if queue.needs_subticks && !had_subticks && !queue.is_closed() {
                // This wakes the core thread, which is waiting for the next tick.
                return queue.hand_over();
            }

            if queue.is_closed() || !queue.has_work() {
                return queue.release();
            }
        }

        self.combiner.lock().hand_over();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use member::ids::{Index, MemberId, Term};
    use raft::{Entry, EntryKind};
    use std::sync::{Arc, mpsc};

    fn proposal(id: u64, data: &Bytes) -> Proposal {
        Proposal { id, data: data.clone(), only_in: None }
    }

    /// The inbox has no Core, so all input stays queued.
    #[test]
    fn requests_are_bounded_by_count_and_by_bytes() {
        let inbox = Inbox::default();
        let large = Bytes::from(vec![0; 1 << 20]);
        for id in 0..64 {
            assert_eq!(inbox.propose(proposal(id, &large)), Ok(()));
        }
        assert_eq!(inbox.propose(proposal(64, &large)), Err(Full), "64 MiB are queued");
        assert_eq!(inbox.request(Input::Read(65)), Ok(()), "a read has no bytes");
        for id in 65..limits::PROPOSALS_MAX as u64 {
            assert_eq!(inbox.request(Input::Read(id)), Ok(()));
        }
        assert_eq!(inbox.request(Input::Read(u64::MAX)), Err(Full), "too many requests are queued");

        let larger = Bytes::from(vec![0; limits::PROPOSAL_BYTES_MAX + 1]);
        assert_eq!(Inbox::default().propose(proposal(1, &larger)), Ok(()), "an empty queue accepts any size");
    }

    #[test]
    fn messages_except_votes_and_heartbeats_are_bounded_by_count_and_by_bytes() {
        let large = Bytes::from(vec![0; 1 << 20]);
        let entry = Entry { index: Index(1), term: Term(1), kind: EntryKind::Normal, data: large };
        let append = Message { entries: vec![entry], ..Message::new(MessageKind::App, MemberId(2)) };
        let inbox = Inbox::default();
        for _ in 0..100 {
            inbox.message(append.clone());
        }
        assert_eq!(inbox.combiner.lock().batch.messages.len(), limits::MESSAGE_BYTES_MAX >> 20);
        inbox.message(Message::new(MessageKind::Vote, MemberId(2)));
        assert_eq!(inbox.combiner.lock().batch.messages.len(), (limits::MESSAGE_BYTES_MAX >> 20) + 1);
    }

    /// Passes the number of reports in each round to a closure. The flag says whether it needs subticks. The deadline
    /// is reported once.
    struct FakeCore<F>(Batch, F, bool, Cell<Option<Instant>>);

    impl<F: FnMut(usize) -> bool + Send> Consumer for FakeCore<F> {
        fn batch(&mut self) -> &mut Batch {
            &mut self.0
        }

        fn round(&mut self) -> bool {
            (self.1)(std::mem::take(&mut self.0).reports.len())
        }

        fn deadline(&self) -> Option<Instant> {
            self.3.take()
        }

        fn waits_for_applied(&self) -> bool {
            false
        }

        fn needs_subticks(&self) -> bool {
            self.2
        }

        fn raft_status(&self) -> raft::Status {
            unreachable!("no test reads the status")
        }
    }

    #[test]
    fn the_core_thread_is_woken_once_when_core_needs_subticks() {
        let inbox = Inbox::default();
        inbox.open(Box::new(FakeCore(Batch::default(), |_| true, true, None.into())));
        assert!(!inbox.needs_subticks());
        inbox.report(Input::Down(MemberId(2)));
        assert_eq!(inbox.wait(Instant::now()), Wakeup::HandedOver);
        inbox.run();
        assert!(inbox.needs_subticks());
        assert_eq!(inbox.wait(Instant::now()), Wakeup::Deadline);
    }

    #[test]
    fn the_core_thread_runs_a_round_at_the_deadline_of_core() {
        let inbox = Inbox::default();
        let soon = |millis| Instant::now() + std::time::Duration::from_millis(millis);
        inbox.open(Box::new(FakeCore(Batch::default(), |_| true, false, Some(soon(1)).into())));
        inbox.combiner.lock().sleeps_until = Some(soon(60_000));
        inbox.report(Input::Tick);
        assert_eq!(inbox.combiner.lock().sleeps_until, None, "a longer sleep is interrupted");
        assert_eq!(inbox.wait(soon(60_000)), Wakeup::HandedOver);
        inbox.run();
        assert_eq!(inbox.wait(Instant::now()), Wakeup::Deadline);
    }

    #[test]
    fn input_runs_inline_until_a_round_fails() {
        let inbox = Inbox::default();
        let (sender, rounds) = mpsc::channel();
        inbox.report(Input::Tick);
        inbox.open(Box::new(FakeCore(Batch::default(), move |count| sender.send(count).is_ok(), false, None.into())));
        inbox.gather(|| (0..3).for_each(|_| inbox.report(Input::Tick)));
        inbox.report(Input::Tick);
        assert_eq!(rounds.try_iter().collect::<Vec<_>>(), [1, 3, 1]);
        assert_eq!(inbox.wait(Instant::now()), Wakeup::Deadline);
        drop(rounds);
        inbox.report(Input::Tick);
        assert_eq!(inbox.wait(Instant::now()), Wakeup::Closed);
    }

    #[test]
    fn continuous_input_is_handed_over_to_the_core_thread() {
        let inbox = Arc::new(Inbox::default());
        let (sender, rounds) = mpsc::channel();
        let producer = inbox.clone();
        inbox.open(Box::new(FakeCore(
            Batch::default(),
            move |count| {
                producer.report(Input::Tick);
                sender.send(count).is_ok()
            },
            false,
            None.into(),
        )));
        inbox.report(Input::Tick);
        assert_eq!(rounds.try_iter().count(), INLINE_ROUNDS_MAX);
        inbox.report(Input::Tick);
        assert_eq!(rounds.try_iter().count(), 0, "Core is reserved for the core thread");
        assert_eq!(inbox.wait(Instant::now()), Wakeup::HandedOver);
        inbox.run();
        assert_eq!(rounds.try_recv(), Ok(2));
        inbox.shut_down();
    }
}
