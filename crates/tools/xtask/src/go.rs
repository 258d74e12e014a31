//! Runs `go` with project-local caches.

use crate::shell;
use anyhow::{Result, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Fails unless an installed `go` accepts our modules.
pub fn require() -> Result<()> {
    let module = shell::root().join("compat").join("etcd-3.7");
    let listed = command(&module, "list").arg("-m").output();
    ensure!(
        listed.is_ok_and(|listed| listed.status.success()),
        "Go 1.27 or later is missing. Install it from https://go.dev/dl, or with `conda install -c conda-forge go`"
    );
    Ok(())
}

/// Builds a package of a module below `compat` into a program with this name.
pub fn build(module: &str, package: &str, name: &str) -> Result<PathBuf> {
    require()?;
    let program = cache().join("bin").join(name);
    let mut build = command(&shell::root().join("compat").join(module), "build");
    // etcd 3.7 is built with this setting, so both share the compiled libraries.
    build.env("CGO_ENABLED", "0").arg("-o").arg(&program).arg(package);
    shell::run(build).map(|()| program)
}

fn cache() -> PathBuf {
    shell::root().join(".cache").join("clients").join("go")
}

/// `go SUBCOMMAND` in this directory, using the versions pinned by the module's lock file.
pub fn command(directory: &Path, subcommand: &str) -> Command {
    let cache = cache();
    let mut command = Command::new("go");
    command.current_dir(directory).arg(subcommand);
    command.env("GOMODCACHE", cache.join("mod")).env("GOCACHE", cache.join("build"));
    // Keep the cache deletable, and download no other toolchain.
    command.env("GOFLAGS", "-mod=readonly -modcacherw").env("GOTOOLCHAIN", "local").env("GOWORK", "off");
    command
}
