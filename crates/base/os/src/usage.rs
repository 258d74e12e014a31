//! The process's use of resources.

use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// The current limit on open files. 2^20 stands for no limit.
pub fn open_files_limit() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(1 << 20)
}

/// The processor time of this process. For other running threads, it can lag by one tick of the scheduler.
pub fn processor_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

/// The numbers that Prometheus' Go client reports about a process. `None` means that the system does not tell.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// User and system time.
    pub cpu_seconds: Option<f64>,
    /// The start of the process, since the Unix epoch.
    pub start_seconds: Option<f64>,
    /// The memory in RAM.
    pub resident_bytes: Option<f64>,
    /// The part of it that belongs to no file.
    pub anonymous_bytes: Option<f64>,
    /// The stack of the main thread.
    pub stack_bytes: Option<f64>,
    /// The size of the address space.
    pub virtual_bytes: Option<f64>,
    /// The soft limit of the address space.
    pub virtual_bytes_max: Option<f64>,
    /// The soft limit of open files.
    pub open_files_max: Option<f64>,
    /// Received by the whole network namespace.
    pub received_bytes: Option<f64>,
    /// Sent by the whole network namespace.
    pub sent_bytes: Option<f64>,
}
