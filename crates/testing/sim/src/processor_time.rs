//! Measures the runs of the command line.

/// Returns the user and system CPU time of this process, if available.
pub fn processor_seconds() -> Option<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The process name may contain any character. After it, utime and stime are the 12th and 13th fields.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks: u64 = fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?;
    // Linux reports 100 ticks per second to user space, regardless of its internal rate.
    Some(ticks as f64 / 100.0)
}
