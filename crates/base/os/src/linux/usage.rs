//! Reads the process's use of resources from `/proc`.

use crate::usage::Usage;
use std::fs;

/// Clock ticks per second in `/proc`, a constant of the Linux ABI (USER_HZ).
const TICKS: f64 = 100.0;

/// The current use of resources. Values are missing if `/proc` is not mounted.
pub fn usage() -> Usage {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let times = times(&read("/proc/self/stat"));
    let (status, limits, network) =
        (read("/proc/self/status"), read("/proc/self/limits"), read("/proc/self/net/netstat"));
    Usage {
        cpu_seconds: times.map(|(used, _)| used / TICKS),
        start_seconds: times.zip(boot_seconds(&read("/proc/stat"))).map(|((_, started), boot)| boot + started / TICKS),
        resident_bytes: kilobytes(&status, "VmRSS:"),
        anonymous_bytes: kilobytes(&status, "RssAnon:"),
        stack_bytes: kilobytes(&status, "VmStk:"),
        virtual_bytes: kilobytes(&status, "VmSize:"),
        virtual_bytes_max: limit(&limits, "Max address space"),
        open_files_max: limit(&limits, "Max open files"),
        received_bytes: ip_counter(&network, "InOctets"),
        sent_bytes: ip_counter(&network, "OutOctets"),
    }
}

/// Ticks of CPU used, and ticks from boot to the start of the process.
fn times(stat: &str) -> Option<(f64, f64)> {
    // The second field, the name, is in parentheses and may contain anything.
    let (_, rest) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    let ticks = |field: usize| fields.get(field - 3)?.parse::<f64>().ok();
    Some((ticks(14)? + ticks(15)?, ticks(22)?))
}

/// The machine's boot time, in seconds since the Unix epoch.
fn boot_seconds(stat: &str) -> Option<f64> {
    stat.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

/// A line such as `VmRSS:   1234 kB`, in bytes.
fn kilobytes(status: &str, name: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    let number: f64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(number * 1024.0)
}

/// Reads a counter from the two `IpExt:` lines: names, then values.
fn ip_counter(netstat: &str, name: &str) -> Option<f64> {
    let mut lines = netstat.lines().filter_map(|line| line.strip_prefix("IpExt:"));
    let (names, numbers) = (lines.next()?, lines.next()?);
    let column = names.split_whitespace().position(|known| known == name)?;
    numbers.split_whitespace().nth(column)?.parse().ok()
}

/// The soft limit with this name. `unlimited` is `u64::MAX`, as in Prometheus' Go client.
fn limit(limits: &str, name: &str) -> Option<f64> {
    let line = limits.lines().find_map(|line| line.strip_prefix(name))?;
    match line.split_whitespace().next()? {
        "unlimited" => Some(u64::MAX as f64),
        number => number.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_files_are_parsed() {
        let stat = "77 (a) b) S 1 77 77 0 -1 4194560 1 2 3 4 150 50 0 0 20 0 9 0 1000 1 2";
        assert_eq!(times(stat), Some((200.0, 1000.0)));
        assert_eq!(times("nonsense"), None);
        assert_eq!(boot_seconds("cpu 1\nbtime 1700000000\n"), Some(1_700_000_000.0));
        assert_eq!(kilobytes("Name: x\nVmRSS:\t  12 kB\n", "VmRSS:"), Some(12_288.0));
        let network = "TcpExt: A\nTcpExt: 1\nIpExt: InNoRoutes InOctets OutOctets\nIpExt: 0 12 34\n";
        assert_eq!((ip_counter(network, "InOctets"), ip_counter(network, "OutOctets")), (Some(12.0), Some(34.0)));
        assert_eq!(ip_counter("IpExt: InOctets\n", "InOctets"), None);
        let limits = "Limit  Soft Limit\nMax open files            1024                 4096                 files\n\
                      Max address space         unlimited            unlimited            bytes\n";
        assert_eq!(limit(limits, "Max open files"), Some(1024.0));
        assert_eq!(limit(limits, "Max address space"), Some(u64::MAX as f64));
        assert_eq!(limit(limits, "Max cpu time"), None);
    }
}
