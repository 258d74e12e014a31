//! Process metrics (`process_*`, `os_fd_*`). Those that the system does not provide are omitted.

use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{Counter, Gauge};

/// The process metric families. Each has a single value.
pub(super) fn families() -> Vec<MetricFamily> {
    let usage = os::usage();
    let (open, open_max) = (os::open_files().map(|count| count as f64), usage.open_files_max);
    let mut families = Vec::new();
    let counters = [
        ("process_cpu_seconds_total", "Total user and system CPU time spent in seconds.", usage.cpu_seconds),
        (
            "process_network_receive_bytes_total",
            "Number of bytes received by the process over the network.",
            usage.received_bytes,
        ),
        (
            "process_network_transmit_bytes_total",
            "Number of bytes sent by the process over the network.",
            usage.sent_bytes,
        ),
    ];
    for (name, help, value) in counters {
        let Some(value) = value else { continue };
        let counter = Counter::new(name, help).expect("the name is valid");
        counter.inc_by(value);
        families.extend(counter.collect());
    }
    let gauges = [
        ("process_start_time_seconds", "Start time of the process since unix epoch in seconds.", usage.start_seconds),
        ("process_resident_memory_bytes", "Resident memory size in bytes.", usage.resident_bytes),
        ("process_virtual_memory_bytes", "Virtual memory size in bytes.", usage.virtual_bytes),
        (
            "process_virtual_memory_max_bytes",
            "Maximum amount of virtual memory available in bytes.",
            usage.virtual_bytes_max,
        ),
        ("process_open_fds", "Number of open file descriptors.", open),
        ("process_max_fds", "Maximum number of open file descriptors.", open_max),
        ("os_fd_used", "The number of used file descriptors.", open),
        ("os_fd_limit", "The file descriptor limit.", open_max),
    ];
    for (name, help, value) in gauges {
        let Some(value) = value else { continue };
        let gauge = Gauge::new(name, help).expect("the name is valid");
        gauge.set(value);
        families.extend(gauge.collect());
    }
    families
}
