//! The tools, libraries and devices that faults need. No kind of fault is skipped for lack of one.

use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};

/// Programs and their Debian packages.
const TOOLS: [(&str, &str); 6] = [
    ("unshare", "util-linux"),
    ("nsenter", "util-linux"),
    ("mount", "mount"),
    ("ip", "iproute2"),
    ("mkfs.ext4", "e2fsprogs"),
    ("xfs_io", "xfsprogs"),
];

/// The library directories of Debian and other distributions.
const LIBRARIES: [&str; 4] = ["/usr/lib/x86_64-linux-gnu", "/usr/lib/aarch64-linux-gnu", "/usr/lib64", "/usr/lib"];

/// Fails if something is missing, and names the remedy.
pub fn check() -> Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "fault injection needs root, for namespaces and loop devices");
    for (device, module) in [("/dev/net/tun", "tun"), ("/dev/loop-control", "loop")] {
        ensure!(Path::new(device).exists(), "{device} is missing: modprobe {module}");
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    for (tool, package) in TOOLS {
        let is_installed = std::env::split_paths(&path).any(|folder| folder.join(tool).is_file());
        ensure!(is_installed, "{tool} is missing: apt-get install {package}");
    }
    clock_library()?;
    no_sync_library()?;
    Ok(())
}

/// The library that moves wall clocks, in its thread-safe variant.
pub fn clock_library() -> Result<PathBuf> {
    library("faketime/libfaketimeMT.so.1", "libfaketime")
}

/// The library that disables syncs, for `--self-test`.
pub fn no_sync_library() -> Result<PathBuf> {
    library("libeatmydata.so", "libeatmydata1")
}

fn library(name: &str, package: &str) -> Result<PathBuf> {
    let found = LIBRARIES.iter().map(|directory| Path::new(directory).join(name)).find(|path| path.is_file());
    found.with_context(|| format!("{name} is missing: apt-get install {package}"))
}
