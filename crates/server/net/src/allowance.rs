//! Limits the memory that the calls of all connections use for one purpose. Nothing waits for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A connection may hold this much in its [`FairShare`]s even above the limit.
const EXEMPT_BYTES: usize = 64 << 10;

tokio::task_local! {
    static HOLDER: Holder;
}

/// Whether a connection may hold `held_bytes` while all connections together hold `used_bytes`.
///
/// The last eighth of a limit is a reserve. A connection may use it only while eight times its own bytes stay free, so
/// the reserve goes to those that hold least.
pub fn leaves_reserve(held_bytes: usize, used_bytes: usize, bytes_max: usize) -> bool {
    used_bytes + held_bytes.saturating_mul(8).min(bytes_max / 8) <= bytes_max
}

/// A number of bytes that all calls share.
#[derive(Debug)]
pub struct Allowance {
    used: AtomicUsize,
    bytes_max: usize,
}

impl Allowance {
    /// An allowance of which nothing is used.
    pub const fn new(bytes_max: usize) -> Allowance {
        Allowance { used: AtomicUsize::new(0), bytes_max }
    }

    /// The sum of all shares.
    pub fn used_bytes(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// A share of zero bytes.
    pub fn share(&'static self) -> Share {
        Share { of: self, bytes: 0 }
    }

    /// A share of zero bytes for the current [`Holder`]. Without one, the share counts as a connection of its own.
    pub fn fair_share(&'static self) -> FairShare {
        FairShare { share: self.share(), holder: HOLDER.try_with(Holder::clone).unwrap_or_default() }
    }
}

/// The bytes that one call holds. They are released on drop.
#[derive(Debug)]
pub struct Share {
    of: &'static Allowance,
    bytes: usize,
}

impl Share {
    /// The bytes that the call holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records that the call holds `bytes`. Returns false if it holds any and the allowance is exceeded.
    pub fn set(&mut self, bytes: usize) -> bool {
        if bytes != self.bytes {
            // The addition wraps around if the share shrinks.
            self.of.used.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::Relaxed);
            self.bytes = bytes;
        }
        bytes == 0 || self.of.used_bytes() <= self.of.bytes_max
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The sum of the [`FairShare`]s of a connection that has concurrent requests.
#[derive(Clone, Debug, Default)]
pub struct Holder(Arc<AtomicUsize>);

impl Holder {
    /// Runs a request of this connection.
    pub fn scope<F: Future>(self, request: F) -> impl Future<Output = F::Output> {
        HOLDER.scope(self, request)
    }
}

/// A [`Share`] that leaves a reserve for connections that hold little.
#[derive(Debug)]
pub struct FairShare {
    share: Share,
    holder: Holder,
}

impl FairShare {
    /// Records that the call holds `bytes`. Returns false if that is an increase which [`leaves_reserve`] does not allow.
    pub fn set(&mut self, bytes: usize) -> bool {
        let Share { of, bytes: before } = self.share;
        let change = bytes.wrapping_sub(before);
        let held = self.holder.0.fetch_add(change, Ordering::Relaxed).wrapping_add(change);
        self.share.set(bytes);
        bytes <= before || held <= EXEMPT_BYTES || leaves_reserve(held, of.used_bytes(), of.bytes_max)
    }
}

impl Drop for FairShare {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_add_up_and_are_released() {
        static ALLOWANCE: Allowance = Allowance::new(10);
        let (mut first, mut second) = (ALLOWANCE.share(), ALLOWANCE.share());
        assert!(first.set(6) && second.set(4));
        assert!(!second.set(5));
        assert!(ALLOWANCE.share().set(0), "a call that holds nothing is not affected");
        drop(first);
        assert!(second.set(10));
    }
}
