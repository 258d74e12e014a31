//! The memory limit of a container or a systemd unit.

use std::fs;
use std::path::Path;

/// Version 1 of cgroups shows a number near 2^63 for no limit.
const UNLIMITED_BYTES: u64 = 1 << 62;

/// The lowest memory limit of the process's cgroup and its visible ancestors, in bytes.
pub fn memory_limit() -> Option<u64> {
    lowest_limit(&fs::read_to_string("/proc/self/cgroup").ok()?, |path| fs::read_to_string(path).ok())
}

/// A container without a cgroup namespace sees the host's path, but has its own cgroup at the mount point. That is the
/// last ancestor.
fn lowest_limit(cgroups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let of_hierarchy = |line: &str| {
        let (mount, names, path): (_, &[&str], _) = match line.split_once(':')?.1.split_once(":/")? {
            // Above `memory.high`, the kernel slows the process down so much that it loses its peers.
            ("", path) => ("/sys/fs/cgroup", &["memory.max", "memory.high"], path),
            ("memory", path) => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"], path),
            _ => return None,
        };
        let directories = Path::new(path).ancestors().map(|cgroup| Path::new(mount).join(cgroup));
        let files = directories.flat_map(|directory| names.iter().map(move |name| directory.join(name)));
        files.filter_map(|file| read(&file)?.trim().parse::<u64>().ok()).min()
    };
    cgroups.lines().filter_map(of_hierarchy).min().filter(|bytes| *bytes < UNLIMITED_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(cgroups: &str, files: &[(&str, &str)]) -> Option<u64> {
        lowest_limit(cgroups, |path| {
            let (_, content) = files.iter().find(|(name, _)| Path::new("/sys/fs/cgroup").join(name) == path)?;
            Some(format!("{content}\n"))
        })
    }

    #[test]
    fn the_lowest_limit_of_all_ancestors_counts() {
        assert_eq!(limit("0::/\n", &[("memory.max", "512"), ("memory.high", "max")]), Some(512));
        assert_eq!(limit("0::/a/b:c\n", &[("a/b:c/memory.max", "512"), ("a/memory.high", "256")]), Some(256));
        assert_eq!(limit("4:memory:/docker/1\n1:cpu:/\n0::/\n", &[("memory/memory.limit_in_bytes", "9")]), Some(9));
    }

    #[test]
    fn both_versions_can_be_unlimited() {
        assert_eq!(limit("0::/a\n", &[("a/memory.max", "max"), ("b/memory.max", "1")]), None);
        assert_eq!(limit("4:memory:/\n", &[("memory/memory.limit_in_bytes", "9223372036854771712")]), None);
    }
}
