//! Adds up the bytes that all connections have queued, without a lock. It admits and refuses nothing.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The sum of its [`Tallied`] parts.
#[derive(Debug, Default)]
pub struct Tally(AtomicUsize);

impl Tally {
    /// A sum of zero.
    pub const fn new() -> Tally {
        Tally(AtomicUsize::new(0))
    }

    /// The sum.
    pub fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Counts `bytes` until the result is dropped.
    pub fn count(&'static self, bytes: usize) -> Tallied {
        let mut part = Tallied { of: self, bytes: 0 };
        part.set(bytes);
        part
    }
}

/// A part of a [`Tally`].
#[derive(Debug)]
pub struct Tallied {
    of: &'static Tally,
    bytes: usize,
}

impl Tallied {
    /// Its size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes its size.
    pub fn set(&mut self, bytes: usize) {
        if bytes != self.bytes {
            // The addition wraps around if the part shrinks.
            self.of.0.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::Relaxed);
            self.bytes = bytes;
        }
    }
}

impl Drop for Tallied {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_add_up_and_are_released() {
        static TALLY: Tally = Tally::new();
        let (first, mut second) = (TALLY.count(6), TALLY.count(4));
        second.set(3);
        assert_eq!(TALLY.bytes(), 9);
        drop(first);
        assert_eq!(TALLY.bytes(), 3);
    }
}
