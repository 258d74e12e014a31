//! Counts the memory of open calls and unfinished requests, over all connections of the process.
//!
//! Above the limit, connections that hold much are refused more. Small requests on other connections still succeed.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The limit on the total. Unread responses count too when a call begins.
pub const BYTES_MAX: usize = 512 << 20;
/// The unfinished bytes, the unread bytes and the number of calls that a connection may have even above the limit.
pub const EXEMPT_BYTES: usize = 64 << 10;
pub const EXEMPT_CALLS: usize = 16;
/// The error text of a refusal.
pub const EXHAUSTED: &str = "etcdserver: too much memory is held by open calls and unfinished requests";

static TOTAL_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The sum of all shares.
pub fn total_bytes() -> usize {
    TOTAL_BYTES.load(Ordering::Relaxed)
}

/// A part of the total. It is subtracted on drop.
#[derive(Debug, Default)]
pub struct Share(usize);

impl Share {
    pub fn bytes(&self) -> usize {
        self.0
    }

    pub fn set(&mut self, bytes: usize) {
        if bytes != self.0 {
            // The addition wraps around if the share shrinks.
            TOTAL_BYTES.fetch_add(bytes.wrapping_sub(self.0), Ordering::Relaxed);
            self.0 = bytes;
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}
