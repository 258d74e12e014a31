//! Limits the memory that the calls of all connections use for one purpose. Nothing waits for it.

use std::sync::atomic::{AtomicUsize, Ordering};

/// A number of bytes that all calls share.
pub(crate) struct Allowance {
    used: AtomicUsize,
    bytes_max: usize,
}

impl Allowance {
    pub const fn new(bytes_max: usize) -> Allowance {
        Allowance { used: AtomicUsize::new(0), bytes_max }
    }

    /// A share of zero bytes.
    pub fn share(&'static self) -> Share {
        Share { of: self, bytes: 0 }
    }
}

/// The bytes that one call holds. They are released on drop.
pub(crate) struct Share {
    of: &'static Allowance,
    bytes: usize,
}

impl Share {
    /// Records that the call holds `bytes`. Returns false if it holds any and the allowance is exceeded.
    pub fn set(&mut self, bytes: usize) -> bool {
        if bytes != self.bytes {
            self.of.used.fetch_add(bytes, Ordering::Relaxed);
            self.of.used.fetch_sub(std::mem::replace(&mut self.bytes, bytes), Ordering::Relaxed);
        }
        bytes == 0 || self.of.used.load(Ordering::Relaxed) <= self.of.bytes_max
    }
}

impl Drop for Share {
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
