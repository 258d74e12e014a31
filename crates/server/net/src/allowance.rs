//! Limits the memory that the calls of all connections use for one purpose. Nothing waits for it.

use std::sync::atomic::{AtomicUsize, Ordering};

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
