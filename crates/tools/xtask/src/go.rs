//! Runs `go` with project-local caches.

use crate::shell;
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// Fails unless an installed `go` accepts our modules.
pub fn require() -> Result<()> {
    let module = shell::root().join("compat").join("etcd-3.7");
    let listed = command(&module, "list").arg("-m").output();
    ensure!(
        listed.is_ok_and(|listed| listed.status.success()),
        "Go 1.26 or later is missing. Install it from https://go.dev/dl, or with `conda install -c conda-forge go`"
    );
    Ok(())
}

/// `go SUBCOMMAND` in this directory, using the versions pinned by the module's lock file.
pub fn command(directory: &Path, subcommand: &str) -> Command {
    let cache = shell::root().join(".cache").join("clients").join("go");
    let mut command = Command::new("go");
    command.current_dir(directory).arg(subcommand);
    command.env("GOMODCACHE", cache.join("mod")).env("GOCACHE", cache.join("build"));
    // Keep the cache deletable, and download no other toolchain.
    command.env("GOFLAGS", "-mod=readonly -modcacherw").env("GOTOOLCHAIN", "local").env("GOWORK", "off");
    command
}
