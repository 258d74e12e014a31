//! Detects the tools and libraries that some faults need.

use std::path::{Path, PathBuf};

/// What this machine can do.
#[derive(Clone, Debug, Default)]
pub struct Capabilities {
    /// Loop devices with a file system that can be shut down.
    pub power: bool,
    /// The library that moves wall clocks.
    pub clock: Option<PathBuf>,
    /// A library that disables syncs, for `--guard`.
    pub no_sync: Option<PathBuf>,
    /// Whether membership changes are enabled.
    pub operators: bool,
}

/// Detects the machine's capabilities, and describes the missing ones. `operators` enables membership changes.
pub fn capabilities(operators: bool) -> (Capabilities, Vec<String>) {
    let mut skipped = Vec::new();
    let mut skip = |what: &str, package: &str| skipped.push(format!("{what}: {package} is missing"));
    let loops = Path::new("/dev/loop-control").exists() && rustix::process::geteuid().is_root();
    let power = loops && is_installed("mkfs.ext4") && is_installed("xfs_io");
    if !loops {
        skip("loss of power", "a loop device (and root)");
    } else if !power {
        skip("loss of power", "mkfs.ext4 (package e2fsprogs) or xfs_io (package xfsprogs)");
    }
    // The thread-safe variant of the library.
    let clock = find_library("faketime/libfaketimeMT.so.1");
    if clock.is_none() {
        skip("jumps of wall clocks", "libfaketime (package faketime)");
    }
    (Capabilities { power, clock, no_sync: find_library("libeatmydata.so"), operators }, skipped)
}

/// The library directories of Debian and other distributions.
const LIBRARIES: [&str; 4] = ["/usr/lib/x86_64-linux-gnu", "/usr/lib/aarch64-linux-gnu", "/usr/lib64", "/usr/lib"];

/// Finds a library in `LD_LIBRARY_PATH` or the system directories.
fn find_library(name: &str) -> Option<PathBuf> {
    let configured = std::env::var_os("LD_LIBRARY_PATH").unwrap_or_default();
    let directories = std::env::split_paths(&configured).chain(LIBRARIES.iter().map(PathBuf::from));
    directories
        .filter(|directory| directory.is_absolute())
        .map(|directory| directory.join(name))
        .find(|path| path.is_file())
}

/// Whether a program of this name is in `PATH`.
pub fn is_installed(tool: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(tool).is_file())
}
