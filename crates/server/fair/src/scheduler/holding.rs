//! Memory that grows while it is in use, such as a buffer for data that arrives. Nothing can wait for it.

use super::{Pool, Scheduler};
use crate::flow::{Flow, describe};
use crate::queue::Order;
use parking_lot::Mutex;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;

/// A connection can send a request of this size even when the reserve is used up.
pub const EXEMPT_BYTES: usize = 64 << 10;

/// The minimum interval between warnings about one resource.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A number of bytes that a flow holds. They are released on drop.
#[derive(Debug)]
pub struct Holding {
    scheduler: Scheduler,
    flow: Flow,
    bytes: usize,
    /// The part of `bytes` that is from the reserve.
    reserved: usize,
    bytes_max: usize,
    /// It can always grow while its flow holds no more than this.
    exempt_bytes: usize,
}

impl Scheduler {
    /// A holding of zero bytes.
    pub fn holding(&self, flow: Flow) -> Holding {
        Holding { scheduler: self.clone(), flow, bytes: 0, reserved: 0, bytes_max: usize::MAX, exempt_bytes: 0 }
    }

    /// Like [`Scheduler::holding`], for memory that is kept for long. It can grow to only half the shared capacity.
    pub fn lasting_holding(&self, flow: Flow) -> Holding {
        let mut holding = self.holding(flow);
        holding.bytes_max = self.lock().limits.shared / 2;
        holding
    }
}

impl Holding {
    pub(crate) fn with_exemption(mut self) -> Holding {
        self.exempt_bytes = EXEMPT_BYTES;
        self
    }

    /// The bytes that it holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Holds `bytes`, unless that is an increase which does not fit. A refusal is logged, and reported like a delay.
    #[must_use]
    pub fn try_set(&mut self, bytes: usize) -> bool {
        bytes == self.bytes || self.resize(bytes, true)
    }

    /// Holds `bytes`, even above the capacity. This is for memory that is already in use.
    pub fn set(&mut self, bytes: usize) {
        if bytes != self.bytes {
            self.resize(bytes, false);
        }
    }

    fn resize(&mut self, bytes: usize, may_refuse: bool) -> bool {
        let mut state = self.scheduler.lock();
        let (lane, change) = (state.lane(&self.flow, 0), bytes.abs_diff(self.bytes));
        if bytes > self.bytes {
            let pool = state.pool_for(lane, change, Order::InTurn).filter(|_| bytes <= self.bytes_max);
            if pool.is_none() && may_refuse && state.held_by(lane) + change > self.exempt_bytes {
                state.refuse(&self.flow, Instant::now());
                let resource = state.resource;
                drop(state);

                log_refusal(resource, &self.flow);
                return false;
            }
            state.add(lane, change, pool.unwrap_or(Pool::Shared));
            self.reserved += if pool == Some(Pool::Reserve) { change } else { 0 };
        } else {
            let reserved = change.min(self.reserved);
            self.reserved -= reserved;
            let parts = [(reserved, Pool::Reserve), (change - reserved, Pool::Shared)];
            parts.into_iter().filter(|(cost, _)| *cost > 0).for_each(|(cost, pool)| state.release(lane, cost, pool));
            self.scheduler.dispatch(state, Some(lane));
        }
        self.bytes = bytes;
        true
    }
}

fn log_refusal(resource: &'static str, flow: &Flow) {
    static THROTTLE: LazyLock<Mutex<Throttle>> = LazyLock::new(|| Mutex::new(Throttle::new(WARNING_INTERVAL)));
    let Some(suppressed) = THROTTLE.lock().due(resource, Instant::now()) else { return };

    tracing::warn!(
        share = resource,
        client = describe(flow.address()),
        "suppressed-lines" = suppressed,
        "a share of the memory is used up; requests are refused or delayed. Reduce the load, or raise the memory limit"
    );
}

impl Drop for Holding {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheduler::{Limits, REFUSALS_SHOWN_FOR};

    const MIB: usize = 1 << 20;

    fn scheduler() -> Scheduler {
        Scheduler::new("test", Limits { shared: 64 * MIB, reserve: 16 * MIB, guarantee: 4 * MIB, ..Limits::default() })
    }

    fn filled(mut holding: Holding) -> Holding {
        while holding.try_set(holding.bytes() + EXEMPT_BYTES) {}
        holding
    }

    #[test]
    fn each_further_connection_gets_less_and_another_user_still_gets_a_part() {
        let scheduler = scheduler();
        let fill = |user| filled(scheduler.holding(Flow::default().with_user(user)));
        let mut holdings: Vec<_> = (0..60).map(|_| fill("ann")).collect();
        assert!(holdings.is_sorted_by(|one, next| one.bytes() >= next.bytes()));
        assert_eq!((holdings[0].bytes(), holdings[1].bytes() / MIB, holdings[59].bytes()), (64 * MIB, 1, 0));
        let exempt = scheduler.holding(Flow::default().with_user("ann")).with_exemption();
        assert_eq!(filled(exempt).bytes(), EXEMPT_BYTES);
        assert_eq!(fill("bob").bytes(), MIB / 2);
        holdings[1].set(100 * MIB);
        assert!(holdings[1].try_set(99 * MIB), "a decrease is never refused");
        assert_eq!(scheduler.used(), holdings.iter().map(Holding::bytes).sum::<usize>());
        drop(holdings);
        assert_eq!(scheduler.used(), 0);
    }

    #[test]
    fn a_lasting_holding_leaves_half_and_its_refusals_are_shown_for_a_while() {
        let scheduler = scheduler();
        let mut holding = filled(scheduler.lasting_holding(Flow::default().with_user("ann")));
        assert_eq!((holding.try_set(33 * MIB), holding.bytes()), (false, 32 * MIB));
        let shown = || scheduler.backlogs().iter().map(|it| format!("{} {}", it.flow, it.requests)).collect::<Vec<_>>();
        assert_eq!(shown(), ["unix ann 2"]);
        scheduler.lock().refuse(&Flow::default(), Instant::now() + 2 * REFUSALS_SHOWN_FOR);
        assert_eq!(shown(), ["unix 1"]);
    }
}
