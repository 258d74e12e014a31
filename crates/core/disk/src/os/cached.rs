//! Reads that must not wait for the device, on threads that serve many clients.

use std::cell::Cell;
use std::io;

thread_local! {
    /// `Some` during [`if_cached`]: whether a read was refused.
    static HAS_MISSED: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs `work`, and fails each of its reads from an [`OsDisk`](super::OsDisk) that would wait for the device. Returns
/// `None` after such a read. The caller then repeats the work on a thread that may wait, so it must have no effects.
///
/// If the file system cannot tell what is cached, the reads wait.
pub fn if_cached<T>(work: impl FnOnce() -> T) -> Option<T> {
    /// Restores the state, also after a panic.
    struct Restore(Option<bool>);
    impl Drop for Restore {
        fn drop(&mut self) {
            HAS_MISSED.set(self.0);
        }
    }
    let _restore = Restore(HAS_MISSED.replace(Some(false)));
    let outcome = work();
    (HAS_MISSED.get() == Some(false)).then_some(outcome)
}

/// Whether this thread is within [`if_cached`].
pub(super) fn is_required() -> bool {
    HAS_MISSED.get().is_some()
}

/// Checks the result of reading `len` bytes from the page cache. Returns false if an ordinary read must follow.
pub(super) fn check(read: io::Result<usize>, len: usize) -> io::Result<bool> {
    match read {
        Ok(count) if count == len => Ok(true),
        // The ordinary read reports a real error.
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Ok(false),
        _ => {
            HAS_MISSED.set(Some(true));
            Err(io::ErrorKind::WouldBlock.into())
        }
    }
}
