//! Grants parts of a capacity. Requests wait only while it is exhausted.
//!
//! A grant cannot be taken back, so a fair order alone would leave a new client waiting for those that hold everything.
//! A second capacity is therefore reserved for the cheap requests of flows that hold little.

mod holding;
#[cfg(test)]
mod tests;

pub use holding::{EXEMPT_BYTES, Holding};

use crate::flow::Flow;
use crate::metrics::Delays;
use crate::queue::{FairQueue, Lane, Order, Ticket};
use foldhash::HashMap;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::fmt;
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// A flow must leave this multiple of what it holds free in the reserve, so its end goes to those that hold least.
const FREE_FACTOR: usize = 8;
/// A refused group is in the backlogs for this long, and so many groups are.
const REFUSALS_SHOWN_FOR: Duration = Duration::from_secs(10);
const REFUSED_GROUPS_MAX: usize = 64;

/// The capacity of a [`Scheduler`], in the unit of its costs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    /// Any flow can use all of this. A request that costs more is granted when nothing of it is used.
    pub shared: usize,
    /// Further capacity for flows that hold little. Its last quarter is for groups that hold little of it.
    pub reserve: usize,
    /// A flow can use the reserve while its cheap requests hold less than this.
    pub guarantee: usize,
    /// The highest cost of a cheap request. Only these can use the reserve.
    pub cheap: usize,
    /// Whether every second turn of a group goes to a new request. Under lasting overload the oldest one is always about
    /// to time out, so serving in order of arrival would complete no slow work in time.
    pub alternates: bool,
}

/// A weighted semaphore with a fair queue. Clones share the capacity.
#[derive(Clone)]
pub struct Scheduler(Arc<Mutex<State>>);

/// The requests of one flow that wait for a resource, or were recently refused it.
#[derive(Clone, Debug)]
pub struct Backlog {
    /// The name of the scheduler.
    pub resource: &'static str,
    /// The origin of the requests.
    pub flow: Flow,
    /// Their number.
    pub requests: usize,
    /// How long the oldest has waited, or how long the refusals have lasted.
    pub waited: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pool {
    Shared,
    Reserve,
}

struct Waiter {
    flow: Flow,
    since: Instant,
    sender: oneshot::Sender<Grant>,
}

struct State {
    resource: &'static str,
    limits: Limits,
    shared_used: usize,
    reserve_used: usize,
    /// What each lane holds of both pools, and each group of the reserve. No value is zero.
    held: HashMap<Lane, usize>,
    reserved: HashMap<u64, usize>,
    queue: FairQueue<Waiter>,
    /// The queued requests that wait only because the reserve is full, by sequence number.
    entitled: BTreeMap<u64, Ticket>,
    delays: Delays,
    /// By group, with the time of its latest refusal.
    refused: HashMap<u64, (Backlog, Instant)>,
    /// The connection of the latest request, and whether it has changed.
    latest: Option<u64>,
    is_contended: bool,
}

impl State {
    /// Takes capacity if there is enough, or if the request is in turn and nothing shared is used.
    fn take(&mut self, lane: Lane, cost: usize, order: Order) -> Option<Pool> {
        let is_alone = order == Order::InTurn && self.shared_used == 0;
        let pool = if is_alone { Pool::Shared } else { self.pool_for(lane, cost, order)? };
        self.add(lane, cost, pool);
        Some(pool)
    }

    /// The rule of admission. A request that is out of turn can only use the reserve.
    fn pool_for(&self, lane: Lane, cost: usize, order: Order) -> Option<Pool> {
        let Limits { shared, reserve, guarantee, .. } = self.limits;
        if order == Order::InTurn && self.shared_used.saturating_add(cost) <= shared {
            return Some(Pool::Shared);
        }
        let withheld = || if self.reserved.get(&lane.group).unwrap_or(&0) < &guarantee { 0 } else { reserve / 4 };
        (self.is_entitled(lane) && self.reserve_used + cost + FREE_FACTOR * self.held_by(lane) + withheld() <= reserve)
            .then_some(Pool::Reserve)
    }

    fn is_entitled(&self, lane: Lane) -> bool {
        !lane.is_costly && self.held_by(lane) < self.limits.guarantee
    }

    fn held_by(&self, lane: Lane) -> usize {
        self.held.get(&lane).copied().unwrap_or(0)
    }

    fn add(&mut self, lane: Lane, cost: usize, pool: Pool) {
        *self.held.entry(lane).or_default() += cost;
        match pool {
            Pool::Shared => self.shared_used += cost,
            Pool::Reserve => {
                self.reserve_used += cost;
                *self.reserved.entry(lane.group).or_default() += cost;
            }
        }
    }

    fn refuse(&mut self, flow: &Flow, now: Instant) {
        self.delays.count(flow.address(), now);
        self.refused.retain(|_, (_, latest)| now - *latest < REFUSALS_SHOWN_FOR);
        if let Some((backlog, latest)) = self.refused.get_mut(&flow.ids().0) {
            backlog.requests += 1;
            backlog.waited += now - std::mem::replace(latest, now);
        } else if self.refused.len() < REFUSED_GROUPS_MAX {
            let backlog = Backlog { resource: self.resource, flow: flow.clone(), requests: 1, waited: Duration::ZERO };
            self.refused.insert(flow.ids().0, (backlog, now));
        }
    }

    fn release(&mut self, lane: Lane, cost: usize, pool: Pool) {
        subtract(&mut self.held, lane, cost);
        match pool {
            Pool::Shared => self.shared_used -= cost,
            Pool::Reserve => {
                self.reserve_used -= cost;
                subtract(&mut self.reserved, lane.group, cost);
            }
        }
    }

    /// Takes capacity for a request that has just arrived. It never passes an older one of its lane.
    fn take_new(&mut self, lane: Lane, cost: usize) -> Option<Pool> {
        self.is_contended |= self.latest.replace(lane.connection).is_some_and(|latest| latest != lane.connection);
        let order = if self.queue.next().is_none() { Order::InTurn } else { Order::OutOfTurn };
        if order == Order::InTurn || self.queue.first_of(lane).is_none() { self.take(lane, cost, order) } else { None }
    }

    fn take_queued(&mut self, ticket: Ticket, order: Order) -> Option<(Ticket, Pool, Waiter)> {
        let pool = self.take(ticket.lane, ticket.cost, order)?;
        Some((ticket, pool, self.dequeue(ticket, order).expect("the ticket is from the queue")))
    }

    fn dequeue(&mut self, ticket: Ticket, order: Order) -> Option<Waiter> {
        self.entitled.remove(&ticket.sequence);
        self.queue.remove(ticket, order)
    }

    /// Updates `entitled` after a change of a lane. Returns its first request if that is entitled.
    fn review(&mut self, lane: Lane) -> Option<Ticket> {
        let first = self.is_entitled(lane).then(|| self.queue.first_of(lane))??;
        self.entitled.insert(first.sequence, first);
        Some(first)
    }

    /// Takes capacity for a queued request, if one fits.
    fn take_next(&mut self, changed: Option<Lane>) -> Option<(Ticket, Pool, Waiter)> {
        let taken = self.take_queued(self.queue.next()?, Order::InTurn).or_else(|| {
            let own = changed.and_then(|lane| self.review(lane));
            let oldest = self.entitled.values().next().copied();
            oldest.into_iter().chain(own).find_map(|ticket| self.take_queued(ticket, Order::OutOfTurn))
        })?;
        self.review(taken.0.lane);
        Some(taken)
    }

    fn lane(&self, flow: &Flow, cost: usize) -> Lane {
        let (group, connection) = flow.ids();
        Lane { group, connection, is_costly: cost > self.limits.cheap }
    }
}

fn subtract<K: Eq + Hash>(sums: &mut HashMap<K, usize>, key: K, amount: usize) {
    let Entry::Occupied(mut sum) = sums.entry(key) else { unreachable!("a grant is part of a sum") };
    *sum.get_mut() -= amount;
    if *sum.get() == 0 {
        sum.remove();
    }
}

impl Scheduler {
    /// `resource` is its name in metrics and reports.
    pub fn new(resource: &'static str, limits: Limits) -> Scheduler {
        let (held, reserved, entitled, refused) = Default::default();
        let (queue, delays) = (FairQueue::new(limits.shared, limits.alternates), Delays::new(resource));
        let state = State {
            resource,
            limits,
            shared_used: 0,
            reserve_used: 0,
            held,
            reserved,
            queue,
            entitled,
            delays,
            refused,
            latest: None,
            is_contended: false,
        };
        Scheduler(Arc::new(Mutex::new(state)))
    }

    /// Grants `cost` if that needs no wait. Every request costs at least 1.
    pub fn try_acquire(&self, flow: &Flow, cost: usize) -> Option<Grant> {
        let (mut state, cost) = (self.lock(), cost.max(1));
        let lane = state.lane(flow, cost);
        let pool = state.take_new(lane, cost)?;
        Some(Grant { scheduler: self.clone(), lane, cost, pool })
    }

    /// Waits until `cost` is granted. Dropping the future withdraws the request.
    ///
    /// The queue has no limit of its own: each request in it belongs to a call, and the memory of calls is limited. A
    /// caller that holds a grant must not wait for another of the same scheduler.
    pub async fn acquire(&self, flow: &Flow, cost: usize) -> Grant {
        let mut queued = {
            let (mut state, cost) = (self.lock(), cost.max(1));
            let lane = state.lane(flow, cost);
            if let Some(pool) = state.take_new(lane, cost) {
                return Grant { scheduler: self.clone(), lane, cost, pool };
            }
            let ((sender, receiver), since) = (oneshot::channel(), Instant::now());
            state.delays.count(flow.address(), since);
            let ticket = state.queue.push(lane, cost, Waiter { flow: flow.clone(), since, sender });
            // It may be due before a costly request that does not fit.
            self.dispatch(state, Some(lane));
            Queued { scheduler: self, ticket, receiver }
        };
        (&mut queued.receiver).await.expect("a waiter leaves the queue with a grant")
    }

    /// Changes [`Limits::shared`].
    pub fn set_shared(&self, shared: usize) {
        let mut state = self.lock();
        state.limits.shared = shared;
        self.dispatch(state, None);
    }

    /// Whether a request has followed that of another connection since the last call.
    pub fn take_contended(&self) -> bool {
        std::mem::take(&mut self.lock().is_contended)
    }

    /// The sum of all grants.
    pub fn used(&self) -> usize {
        let state = self.lock();
        state.shared_used + state.reserve_used
    }

    /// The requests that are waiting, or were recently refused. A flow may have two entries.
    pub fn backlogs(&self) -> Vec<Backlog> {
        let (state, now) = (self.lock(), Instant::now());
        let lanes = state.queue.lanes().map(|((_, oldest), requests)| Backlog {
            resource: state.resource,
            flow: oldest.flow.clone(),
            requests,
            waited: now - oldest.since,
        });
        let refused = state.refused.values().filter(|(_, latest)| now - *latest < REFUSALS_SHOWN_FOR);
        lanes.chain(refused.map(|(backlog, _)| backlog.clone())).collect()
    }

    /// Grants the waiting requests that fit. The lane that has `changed` may be entitled to the reserve again.
    fn dispatch(&self, mut state: MutexGuard<'_, State>, changed: Option<Lane>) {
        let granted: Vec<_> = std::iter::from_fn(|| state.take_next(changed)).collect();
        // A grant for a request that has just been cancelled is dropped, which takes the lock.
        drop(state);
        for (Ticket { lane, cost, .. }, pool, waiter) in granted {
            drop(waiter.sender.send(Grant { scheduler: self.clone(), lane, cost, pool }));
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Scheduler").finish_non_exhaustive()
    }
}

/// Removes a request from the queue when it is cancelled.
struct Queued<'a> {
    scheduler: &'a Scheduler,
    ticket: Ticket,
    receiver: oneshot::Receiver<Grant>,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        if !self.receiver.is_terminated() {
            let mut state = self.scheduler.lock();
            let _waiter = state.dequeue(self.ticket, Order::OutOfTurn);
            self.scheduler.dispatch(state, Some(self.ticket.lane));
        }
    }
}

/// A part of a capacity. It is released on drop, so it must be owned by the work, which may outlast its call.
#[derive(Debug)]
#[must_use]
pub struct Grant {
    scheduler: Scheduler,
    lane: Lane,
    cost: usize,
    pool: Pool,
}

impl Grant {
    /// What it holds.
    pub fn cost(&self) -> usize {
        self.cost
    }

    /// Releases all but `cost`.
    pub fn shrink(&mut self, cost: usize) {
        self.release(self.cost.saturating_sub(cost.max(1)));
    }

    /// Whether another connection waits although it holds nothing. One that holds a grant proceeds when it is done with
    /// that, so paused connections do not count against each other.
    pub fn delays_others(&self) -> bool {
        let state = self.scheduler.lock();
        let is_starved = |lane: &Lane| lane.connection != self.lane.connection && !state.held.contains_key(lane);
        state.queue.lanes().any(|((ticket, _), _)| is_starved(&ticket.lane))
    }

    fn release(&mut self, cost: usize) {
        self.cost -= cost;
        let mut state = self.scheduler.lock();
        state.release(self.lane, cost, self.pool);
        self.scheduler.dispatch(state, Some(self.lane));
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.release(self.cost);
    }
}
