//! Releases of etcd that are built from the modules that `compat/etcd-RELEASE` names.

use super::programs::{PROGRAMS, install, is_complete};
use crate::{go, shell};
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Builds a release such as `3.7` once, in `.cache/etcd-3.7`, and returns the directory with the binaries.
pub fn build(release: &str) -> Result<PathBuf> {
    let folder = format!("etcd-{release}");
    let module = shell::root().join("compat").join(&folder);
    let cache = shell::root().join(".cache").join(&folder);
    let (bin, stamp) = (cache.join("bin"), cache.join("made-from"));
    let sums = fs::read_to_string(module.join("go.sum")).context("the module of the real etcd")?;
    if is_complete(&bin) && fs::read_to_string(&stamp).is_ok_and(|text| text == sums) {
        return Ok(bin);
    }
    go::require()?;
    let built = cache.join("built");
    fs::create_dir_all(&built).with_context(|| format!("cannot create {}", built.display()))?;
    println!("building the real etcd {release}, once");
    let mut build = go::command(&module, "build");
    build.arg("-o").arg(&built).arg("tool").env("CGO_ENABLED", "0");
    shell::run(build).with_context(|| format!("the real etcd {release} is built from Go's module proxy"))?;
    for name in PROGRAMS {
        // Go names the program after its package.
        let package = if name == "etcd" { "server" } else { name };
        install(&built.join(package), &bin, name)?;
    }
    fs::remove_dir_all(&built)?;
    fs::write(&stamp, sums)?;
    Ok(bin)
}
