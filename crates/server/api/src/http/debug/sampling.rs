//! CPU sampling: records the stacks of running threads 100 times per second.
//!
//! The kernel sends SIGPROF to a running thread. The handler of the crate `pprof` records the stack without allocating
//! or blocking.
//!
//! - Stacks are walked with unwind tables, which every build has, not with frame pointers.
//! - Interrupted system calls are restarted by the kernel or by the calling library.
//! - Samples are skipped where unwinding is unsafe: in the unwinder itself and in the vDSO.
//! - Nothing is allocated before the first profile. Afterwards the process keeps about 200 MB of sample memory. One
//!   thread takes all profiles, because the allocator would keep that much per thread.

use parking_lot::Mutex;
use pprof::ProfilerGuardBuilder;
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, UNIX_EPOCH};

/// Samples per second, as in Go.
pub(super) const HERTZ: i32 = 100;
/// Libraries in which samples are skipped.
const BLOCKLIST: [&str; 2] = ["libgcc", "vdso"];
/// The signal handler. Its frame is followed by the signal trampoline and then by the interrupted function.
const HANDLER: &str = "perf_signal_handler";

/// A profile request: the duration, a channel that closes when the client disconnects, and a channel for the result.
type Job = (Duration, Receiver<()>, SyncSender<Result<Samples, String>>);

/// The thread that takes profiles. Locked while it takes one.
static SAMPLER: LazyLock<Mutex<SyncSender<Job>>> = LazyLock::new(|| {
    let (sampler, jobs) = sync_channel::<Job>(1);
    // If the thread cannot start, the receiver is dropped and every profile fails.
    let _ = std::thread::Builder::new().name("profiles".to_owned()).spawn(move || {
        for (duration, client, samples) in jobs {
            let _ = samples.send(take(duration, &client));
        }
    });
    Mutex::new(sampler)
});

/// A function and source location.
pub(super) struct Symbol {
    pub function: String,
    pub file: String,
    pub line: u32,
}

/// A stack, innermost address first, and its number of samples.
pub(super) struct Stack {
    pub addresses: Vec<u64>,
    pub thread: String,
    pub count: i64,
}

/// The result of sampling.
pub(super) struct Samples {
    /// The symbols of each address, innermost inlined function first.
    pub symbols: BTreeMap<u64, Vec<Symbol>>,
    pub stacks: Vec<Stack>,
    pub began_nanos: i64,
    pub duration_nanos: i64,
}

/// Samples for this long, or until the other end of `client` is dropped.
///
/// # Errors
/// If another profile is running, the profiler cannot start, or the client disconnects.
pub(super) fn sample(duration: Duration, client: Receiver<()>) -> Result<Samples, String> {
    let Some(sampler) = SAMPLER.try_lock() else { return Err("cpu profiling already in use".to_owned()) };
    let (samples, taken) = sync_channel(1);
    let no_thread = || "cannot start a thread".to_owned();
    sampler.send((duration, client, samples)).map_err(|_| no_thread())?;
    taken.recv().map_err(|_| no_thread())?
}

fn take(duration: Duration, client: &Receiver<()>) -> Result<Samples, String> {
    let profiler = ProfilerGuardBuilder::default().frequency(HERTZ).blocklist(&BLOCKLIST).build();
    let profiler = profiler.map_err(|error| error.to_string())?;
    if client.recv_timeout(duration) != Err(RecvTimeoutError::Timeout) {
        return Err("the client disconnected".to_owned());
    }
    let report = profiler.report().build_unresolved().map_err(|error| error.to_string())?;
    // Symbolization is slow and should not appear in the profile.
    drop(profiler);
    let mut symbols = BTreeMap::new();
    let mut stacks = Vec::new();
    for (stack, count) in report.data {
        let mut addresses = Vec::new();
        let mut frames = stack.frames.iter().map(|frame| frame.ip().addr());
        // The interrupted frame's address is the next instruction to run. All other frames have return addresses, which
        // point after their call.
        let mut is_interrupted = false;
        while let Some(address) = frames.next() {
            // Some stacks end with a null address.
            if address == 0 {
                continue;
            }
            let found = symbols.entry(address as u64).or_insert_with(|| look_up(address + usize::from(is_interrupted)));
            is_interrupted = false;
            if found.iter().any(|symbol| symbol.function == HANDLER) {
                addresses.clear();
                frames.next();
                is_interrupted = true;
            } else {
                addresses.push(address as u64);
            }
        }
        let name = &stack.thread_name[..stack.thread_name_length];
        stacks.push(Stack { addresses, thread: String::from_utf8_lossy(name).into_owned(), count: count as i64 });
    }
    // The cache covers the whole program and is not needed until the next profile.
    backtrace::clear_symbol_cache();
    let began = report.timing.start_time.duration_since(UNIX_EPOCH).unwrap_or_default();
    let nanos = |duration: Duration| i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX);
    Ok(Samples { symbols, stacks, began_nanos: nanos(began), duration_nanos: nanos(report.timing.duration) })
}

/// The symbols of the instruction before this address.
fn look_up(address: usize) -> Vec<Symbol> {
    let mut symbols = Vec::new();
    backtrace::resolve(std::ptr::without_provenance_mut(address), |symbol| {
        let file = symbol.filename().map(|file| file.display().to_string()).unwrap_or_default();
        // Omit the name's hash suffix.
        let name = symbol.name().map_or_else(|| "unknown".to_owned(), |name| format!("{name:#}"));
        symbols.push(Symbol { function: with_file(name, &file), file, line: symbol.lineno().unwrap_or(0) });
    });
    symbols
}

/// Appends the file to an unqualified name such as `poll`. The build keeps no full path for some functions.
fn with_file(name: String, file: &str) -> String {
    if name.contains("::") || name == HANDLER || file.is_empty() {
        return name;
    }
    let start = file.rmatch_indices('/').nth(2).map_or(0, |(slash, _)| slash + 1);
    format!("{name} ({})", &file[start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_name_gets_its_file() {
        let named = |name: &str, file| with_file(name.to_owned(), file);
        assert_eq!(named("poll", "/a/tokio/src/task/core.rs"), "poll (src/task/core.rs)");
        assert_eq!(named("poll", "core.rs"), "poll (core.rs)");
        assert_eq!(named("etcd::poll", "/a/b/core.rs"), "etcd::poll");
        assert_eq!(named("malloc", ""), "malloc");
    }
}
