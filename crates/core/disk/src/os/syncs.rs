//! The syncs of one open file, by its owner and in the background.

use parking_lot::Mutex;
use std::fs::File;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::directory::not_synced;

/// A file is synced in the background when it has this many unsynced bytes and is written again.
pub(super) const UNSYNCED_BYTES_MAX: u64 = 2 << 20;

#[derive(Debug, Default)]
pub(super) struct Syncs {
    /// Locked during a sync. Linux reports lost pages to only one call, so later syncs repeat its error.
    running: Mutex<()>,
    error: OnceLock<(io::ErrorKind, String)>,
    /// The bytes that were written since the last sync began.
    unsynced_bytes: AtomicU64,
    /// Whether a sync is queued for the background.
    is_queued: AtomicBool,
}

impl Syncs {
    /// Fails if a sync has failed.
    pub fn check(&self) -> io::Result<()> {
        self.error.get().map_or(Ok(()), |(kind, message)| Err(io::Error::new(*kind, message.clone())))
    }

    /// Syncs `file`, unless an earlier sync has failed or `is_allowed` fails.
    pub fn run(&self, file: &File, is_allowed: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let _running = self.running.lock();
        self.check().and_then(|()| is_allowed())?;
        self.unsynced_bytes.store(0, Ordering::Relaxed);
        file.sync_data().map_err(not_synced).inspect_err(|error| {
            self.error.get_or_init(|| (error.kind(), error.to_string()));
        })
    }

    /// Counts a write. Returns true if a sync should be queued.
    pub fn record_write(&self, bytes: usize) -> bool {
        // Only earlier writes count, because the owner may sync this one itself.
        self.unsynced_bytes.fetch_add(bytes as u64, Ordering::Relaxed) >= UNSYNCED_BYTES_MAX
            && !self.is_queued.swap(true, Ordering::Relaxed)
    }

    /// Takes the queued sync. Returns whether it is still needed.
    pub fn dequeue(&self) -> bool {
        self.is_queued.store(false, Ordering::Relaxed);
        self.unsynced_bytes.load(Ordering::Relaxed) >= UNSYNCED_BYTES_MAX
    }
}
