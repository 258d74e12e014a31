//! HTTP between members: arbitrary requests to the peer port, and arbitrary responses to this member's requests.
//! Nothing may panic, hang, or allocate memory for a length that is only announced. Errors have a message. Raft
//! survives all delivered messages, and a complete snapshot is installed or refused.

mod entry_point;
mod raft_node;
mod requests;
mod responses;
mod seeds;
mod stub;
mod timeout;

pub use seeds::seeds;

use entry_point::{ENTRY_POINTS, EntryPoint};
use std::cell::Cell;
use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::runtime::{Builder, Runtime};

/// Limit on the growth of the peak address space during one input. It leaves headroom for threads and other targets.
const ADDRESS_SPACE_MAX: u64 = 8 << 30;
/// The name of the runtime's threads.
const THREAD_NAME: &str = "peers";

thread_local! {
    static RUNTIME: Runtime = Builder::new_current_thread()
        .enable_all()
        .thread_name(THREAD_NAME)
        .build()
        .expect("cannot build a runtime");
    /// Whether this thread is running an input.
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
}

/// Counts panics, including those of detached tasks and threads.
static PANICS: AtomicU64 = AtomicU64::new(0);

/// Runs an input: the number of an entry point, followed by its bytes.
pub fn peer_requests(bytes: &[u8]) {
    let Some((&number, bytes)) = bytes.split_first() else { return };
    count_panics();
    let (panics, address_space) = (PANICS.load(Ordering::Relaxed), address_space());
    IS_RUNNING.set(true);
    let entry_point = ENTRY_POINTS[usize::from(number) % ENTRY_POINTS.len()];
    RUNTIME.with(|runtime| runtime.block_on(feed(entry_point, bytes)));
    IS_RUNNING.set(false);
    assert_eq!(PANICS.load(Ordering::Relaxed), panics, "a task has panicked: {entry_point:?}");
    let more = self::address_space().saturating_sub(address_space);
    assert!(more < ADDRESS_SPACE_MAX, "the peak address space grew by {more} bytes: {entry_point:?}");
}

async fn feed(entry_point: EntryPoint, bytes: &[u8]) {
    match entry_point {
        EntryPoint::Connection => requests::connection(bytes).await,
        EntryPoint::Request(method, path) => requests::connection(&requests::valid(method, path, bytes)).await,
        EntryPoint::Response(request) => responses::exchange(request, bytes).await,
        EntryPoint::Body(request) => responses::exchange(request, &responses::valid(bytes)).await,
    }
}

fn count_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if IS_RUNNING.get() || std::thread::current().name() == Some(THREAD_NAME) {
                PANICS.fetch_add(1, Ordering::Relaxed);
            }
            previous_hook(panic);
        }));
    });
}

/// The peak address space of this process in bytes, or 0 if unknown.
fn address_space() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmPeak:"));
    let kilobytes = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kilobytes.unwrap_or(0) * 1_024
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untouched_allocations_are_detected() {
        let before = address_space();
        let oversized: Vec<u8> = Vec::with_capacity(16 << 30);
        assert!(oversized.is_empty() && address_space() - before > ADDRESS_SPACE_MAX, "{before}");
    }
}
