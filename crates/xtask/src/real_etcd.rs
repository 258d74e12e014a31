//! The real etcd that tests and benchmarks compare with, in two releases.
//!
//! 3.5.1 comes from PyPI as a binary, 3.7.4 is built from Go's module proxy.

mod built;
mod distro;

use anyhow::{Context, Result, bail};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The programs of a release.
const PROGRAMS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

/// The directory with etcd 3.5.1. It is fetched once.
pub fn fetch_3_5() -> Result<PathBuf> {
    distro::fetch()
}

/// The directory with etcd 3.7.4. It is built once, which takes a minute.
///
/// Without a suitable `go`, prints that `skipped` is skipped and returns None. With `CI=true` that is an error.
pub fn build_3_7(skipped: &str) -> Result<Option<PathBuf>> {
    built::build(skipped)
}

fn is_complete(bin: &Path) -> bool {
    PROGRAMS.iter().all(|name| bin.join(name).is_file())
}

/// Copies a program into `bin`. The final rename prevents a partial copy from being used.
fn install(from: &Path, bin: &Path, name: &str) -> Result<()> {
    if !from.is_file() {
        bail!("cannot find {name} at {}", from.display());
    }
    fs::create_dir_all(bin)?;
    let part = bin.join(format!("{name}.part"));
    fs::copy(from, &part).with_context(|| format!("cannot copy {}", from.display()))?;
    fs::set_permissions(&part, fs::Permissions::from_mode(0o755))?;
    fs::rename(&part, bin.join(name))?;
    Ok(())
}
