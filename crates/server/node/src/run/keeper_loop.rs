//! The keeper thread: passes input from other threads to the lease driver and executes its effects.
//! `member/src/keeper/driver.rs` decides the effects and their order.

use super::fail::Fatal;
use super::inbox::Inbox;
use member::core::Proposal;
use member::ids::{RequestId, Term};
use member::keeper::clock::Clock;
use member::keeper::driver::{Effect, LeaseDriver, Notice, Renewed, leases_of};
use member::keeper::{Millis, NotLeading, Remaining};
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use store::{LeaseChange, LeaseId};
use tokio::sync::oneshot;

type View = store::View;

/// An input for the lease driver.
pub enum KeeperInput {
    /// The term in which this member is the leader, or `None` if it is not, and the extension of all leases.
    Leads(Option<Term>, Millis),
    /// A notice of Core.
    Notice(Notice),
    /// Lease changes that Store has applied.
    Leases(Vec<LeaseChange>),
    /// A snapshot has replaced Store's state.
    Reset(View),
    /// Core has rejected a proposal of the driver.
    Rejected(RequestId),
    /// Renews leases. The results have the same order.
    KeepAlive(Vec<LeaseId>, oneshot::Sender<Vec<Renewed>>),
    /// Requests the remaining time of a lease.
    Remaining(LeaseId, oneshot::Sender<Result<Option<Remaining>, NotLeading>>),
    /// Lists all leases. The grant limits the lists that are ahead of a renewal.
    List(oneshot::Sender<Vec<LeaseId>>, fair::Grant),
}

/// A batch of renewals. It is answered with the last of them.
struct Renewals {
    results: RefCell<Vec<Renewed>>,
    reply_to: oneshot::Sender<Vec<Renewed>>,
}

/// A renewal, as its batch and its position there.
type Waiter = (Rc<Renewals>, usize);

/// The dependencies and settings of the keeper thread.
pub struct Context {
    pub inbox: Arc<Inbox>,
    pub fatal: Fatal,
    pub next_id: Arc<dyn Fn() -> RequestId + Send + Sync>,
    /// A proposal without an outcome is retried after this time.
    pub retry: Duration,
    /// The interval between checkpoints of a lease. `None` disables checkpoints.
    pub checkpoint_interval: Option<Duration>,
}

/// The interval between scans for expired leases (etcd: 500 ms).
const SCAN_INTERVAL: Duration = Duration::from_millis(200);

/// Runs until all senders of `inputs` are dropped, or the member halts.
pub fn drive(view: View, inputs: Receiver<KeeperInput>, context: Context) {
    let started = Instant::now();
    let mut driver = LeaseDriver::new(context.checkpoint_interval.map(millis), millis(context.retry));
    driver.reset(leases_of(&view), 0);
    drop(view);
    let mut clock = Clock::new(0);
    let mut counted = crate::metrics::Counted::default();
    let mut next_scan = started + SCAN_INTERVAL;
    loop {
        let received = inputs.recv_timeout(next_scan.saturating_duration_since(Instant::now()));
        let now = Instant::now();
        let now_ms = clock.read(millis(now.duration_since(started)), driver.pace());
        match received {
            _ if context.fatal.is_halted() => return,
            Ok(input) => process(&mut driver, input, now_ms),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        if now >= next_scan || driver.needs_poll() {
            next_scan = now + SCAN_INTERVAL;
            crate::metrics::proposals_failed(driver.poll(now_ms));
            crate::metrics::keeper(driver.stats(), &mut counted);
        }
        execute(&mut driver, &context, now_ms);
    }
}

fn process(driver: &mut LeaseDriver<Waiter>, input: KeeperInput, now: Millis) {
    match input {
        KeeperInput::Leads(term, extend) => driver.set_leader_term(term, extend, now),
        KeeperInput::Notice(notice) => driver.notify(notice, now),
        KeeperInput::Leases(changes) => changes.into_iter().for_each(|change| driver.changed(change, now)),
        KeeperInput::Reset(view) => driver.reset(leases_of(&view), now),
        KeeperInput::Rejected(id) => drop(driver.rejected(id)),
        KeeperInput::KeepAlive(ids, reply_to) => {
            let batch = Rc::new(Renewals { results: RefCell::new(vec![Err(NotLeading); ids.len()]), reply_to });
            for (position, (id, batch)) in ids.iter().zip(std::iter::repeat_n(batch, ids.len())).enumerate() {
                driver.keep_alive(*id, (batch, position), now);
            }
        }
        // The client may have disconnected.
        KeeperInput::Remaining(id, reply_to) => drop(reply_to.send(driver.remaining(id, now))),
        KeeperInput::List(reply_to, _grant) => drop(reply_to.send(driver.leases())),
    }
}

fn execute(driver: &mut LeaseDriver<Waiter>, context: &Context, now: Millis) {
    while let Some(effect) = driver.next_effect() {
        match effect {
            Effect::Answer((batch, position), answer) => {
                batch.results.borrow_mut()[position] = answer;
                if let Some(Renewals { results, reply_to }) = Rc::into_inner(batch) {
                    drop(reply_to.send(results.into_inner()));
                }
            }
            Effect::Propose(purpose, request, term) => {
                let id = (context.next_id)();
                driver.proposed(id, purpose, now);
                if context.inbox.propose(Proposal::new(id, *request, Some(term))).is_err() {
                    driver.rejected(id);
                }
            }
        }
    }
}

fn millis(duration: Duration) -> Millis {
    duration.as_millis() as Millis
}
