//! Reads statistics of the machine and of processes from `/proc`.
//!
//! They are absent on systems other than Linux.

use std::fs;
use std::path::Path;

use serde::Serialize;

/// The unit of CPU time in `/proc` (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// The machine on which a comparison ran.
#[derive(Clone, Debug, Serialize)]
pub struct Machine {
    pub cores: usize,
    pub processor: Option<String>,
    pub kernel: Option<String>,
    pub memory_bytes: Option<u64>,
    /// The file system type of the data directory.
    pub file_system: Option<String>,
}

impl Machine {
    /// This machine, with data in this directory.
    pub fn here(directory: &Path) -> Self {
        let read = |path: &str| fs::read_to_string(path).ok();
        Self {
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            processor: read("/proc/cpuinfo").and_then(|text| field(&text, "model name")),
            kernel: read("/proc/sys/kernel/osrelease").map(|text| text.trim().to_owned()),
            memory_bytes: read("/proc/meminfo").and_then(|text| kilobytes(&text, "MemTotal")),
            file_system: read("/proc/self/mounts").and_then(|text| file_system(&text, directory)),
        }
    }
}

/// Resident bytes of a process.
pub fn resident_bytes(pid: u32) -> Option<u64> {
    kilobytes(&fs::read_to_string(format!("/proc/{pid}/status")).ok()?, "VmRSS")
}

/// The highest number of resident bytes that a process has had.
pub fn peak_bytes(pid: u32) -> Option<u64> {
    kilobytes(&fs::read_to_string(format!("/proc/{pid}/status")).ok()?, "VmHWM")
}

/// The bytes that a process has written to disk, including those still in the page cache.
pub fn written_bytes(pid: u32) -> Option<u64> {
    field(&fs::read_to_string(format!("/proc/{pid}/io")).ok()?, "write_bytes")?.parse().ok()
}

/// The CPU time of a process in seconds, with a resolution of 10 ms.
pub fn process_seconds(pid: u32) -> Option<f64> {
    process_ticks(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// A thread, and its CPU time.
#[derive(Clone, Debug)]
pub struct Thread {
    pub id: u32,
    pub name: String,
    pub seconds: f64,
}

/// The threads that a process has now.
pub fn threads(pid: u32) -> Vec<Thread> {
    let thread = |entry: fs::DirEntry| {
        let read = |name| fs::read_to_string(entry.path().join(name)).ok();
        // `schedstat` counts nanoseconds, but not every kernel has it.
        let nanoseconds = read("schedstat").and_then(|text| text.split(' ').next()?.parse::<f64>().ok());
        let seconds = nanoseconds.map(|it| it / 1e9).or_else(|| process_ticks(&read("stat")?))?;
        Some(Thread { id: entry.file_name().to_str()?.parse().ok()?, name: read("comm")?.trim().to_owned(), seconds })
    };
    fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten().filter_map(thread).collect()
}

/// The CPU time of the whole machine, in seconds.
pub fn busy_seconds() -> Option<f64> {
    busy_ticks(&fs::read_to_string("/proc/stat").ok()?)
}

/// The value in a line of the form `Name:   value`.
fn field(text: &str, name: &str) -> Option<String> {
    text.lines().find_map(|line| {
        let (found, value) = line.split_once(':')?;
        (found.trim() == name).then(|| value.trim().to_owned())
    })
}

fn kilobytes(text: &str, name: &str) -> Option<u64> {
    let value = field(text, name)?;
    Some(value.strip_suffix(" kB")?.trim().parse::<u64>().ok()? * 1024)
}

fn process_ticks(stat: &str) -> Option<f64> {
    // The second field is the command in parentheses, and may hold anything.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_ascii_whitespace().skip(11);
    let (user, system): (f64, f64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((user + system) / TICKS_PER_SECOND)
}

fn busy_ticks(stat: &str) -> Option<f64> {
    let first = stat.lines().next()?.strip_prefix("cpu ")?;
    let ticks: Vec<f64> = first.split_ascii_whitespace().map_while(|field| field.parse().ok()).collect();
    // user, nice, system, [idle, iowait,] irq, softirq, steal.
    let busy = [0, 1, 2, 5, 6, 7].iter().filter_map(|index| ticks.get(*index));
    Some(busy.sum::<f64>() / TICKS_PER_SECOND)
}

/// The type of the deepest mount that contains the directory.
fn file_system(mounts: &str, directory: &Path) -> Option<String> {
    let directory = directory.canonicalize().ok()?;
    let mount = |line: &str| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        let (mount_point, kind) = (fields.next()?.to_owned(), fields.next()?.to_owned());
        directory.starts_with(&mount_point).then_some((mount_point.len(), kind))
    };
    mounts.lines().filter_map(mount).max_by_key(|(length, _)| *length).map(|(_, kind)| kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_files() {
        let status = "Name:\tetcd\nVmHWM:\t  200 kB\nVmRSS:\t  120 kB\n";
        assert_eq!(kilobytes(status, "VmRSS"), Some(120 * 1024));
        assert_eq!(kilobytes(status, "VmSwap"), None);
        let stat = "12 (a) b (c) S 1 12 12 0 -1 4194560 1 0 0 0 150 50 0 0 20 0 9 0 100 1 2";
        assert_eq!(process_ticks(stat), Some(2.0));
        assert_eq!(process_ticks("12 (a) S 1"), None);
        assert_eq!(busy_ticks("cpu  100 0 100 900 50 0 10 0 0 0\ncpu0 1\n"), Some(2.1));
        let mounts = "a / ext4 rw 0 0\nb /proc proc rw 0 0\n";
        assert_eq!(file_system(mounts, Path::new("/proc")).as_deref(), Some("proc"));
        assert_eq!(file_system(mounts, Path::new("/")).as_deref(), Some("ext4"));
    }

    #[test]
    fn reads_the_statistics_of_this_process() {
        let pid = std::process::id();
        assert!(resident_bytes(pid).unwrap() > 0);
        assert!(process_seconds(pid).is_some());
        assert!(threads(pid).iter().any(|thread| thread.id == pid && thread.name.starts_with("bench")));
        assert!(written_bytes(pid).is_some());
        assert!(busy_seconds().unwrap() > 0.0);
        assert!(Machine::here(Path::new(".")).cores > 0);
    }
}
