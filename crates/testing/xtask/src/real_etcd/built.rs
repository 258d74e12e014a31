//! etcd 3.7.4, built from the modules that `compat/etcd-3.7` names.

use super::programs::{PROGRAMS, install, is_complete};
use crate::{go, shell};
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Builds etcd once, in `.cache/etcd-3.7`, and returns the directory with the binaries.
pub fn build() -> Result<PathBuf> {
    let module = shell::root().join("compat").join("etcd-3.7");
    let cache = shell::root().join(".cache").join("etcd-3.7");
    let (bin, stamp) = (cache.join("bin"), cache.join("made-from"));
    let sums = fs::read_to_string(module.join("go.sum")).context("the module of the real etcd")?;
    if is_complete(&bin) && fs::read_to_string(&stamp).is_ok_and(|text| text == sums) {
        return Ok(bin);
    }
    go::require()?;
    let built = cache.join("built");
    fs::create_dir_all(&built).with_context(|| format!("cannot create {}", built.display()))?;
    println!("building the real etcd 3.7.4, once");
    let mut build = go::command(&module, "build");
    build.arg("-o").arg(&built).arg("tool").env("CGO_ENABLED", "0");
    shell::run(build).context("the real etcd 3.7.4 is built from Go's module proxy")?;
    for name in PROGRAMS {
        // Go names the program after its package.
        let package = if name == "etcd" { "server" } else { name };
        install(&built.join(package), &bin, name)?;
    }
    fs::remove_dir_all(&built)?;
    fs::write(&stamp, sums)?;
    Ok(bin)
}
