//! The cached programs of one etcd release.

use anyhow::{Context, Result, bail};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The programs of a release.
pub const PROGRAMS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

pub fn is_complete(bin: &Path) -> bool {
    PROGRAMS.iter().all(|name| bin.join(name).is_file())
}

/// Copies a program into `bin`. The final rename prevents a partial copy from being used.
pub fn install(from: &Path, bin: &Path, name: &str) -> Result<()> {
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
