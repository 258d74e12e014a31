//! Keeps a purge of Debian's etcd-server from deleting what now belongs to Quorate.
//!
//! That purge deletes `/var/lib/etcd`, the user `etcd` and `/etc/default/etcd`, and disables the unit. It can come years
//! after the package was removed. Quorate's own package does the same in `deploy/debian/preinst`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::work::run;
use crate::error::Result;

/// Reduces the purge to the links of the init script. Installing etcd-server again restores its script.
const GUARD: &str = r#"[ "$1" != purge ] || exec update-rc.d -f etcd remove # quorate"#;

/// The path and the text of the package's script, if it lacks the guard.
fn unguarded_script() -> Option<(PathBuf, String)> {
    let path = run(Command::new("dpkg-query").args(["--control-path", "etcd-server", "postrm"])).ok()?;
    let path = PathBuf::from(path.trim_end());
    let text = fs::read_to_string(&path).ok()?;
    (!text.contains(GUARD)).then_some((path, text))
}

pub fn is_exposed() -> bool {
    unguarded_script().is_some()
}

pub fn protect() -> Result<()> {
    let Some((path, text)) = unguarded_script() else { return Ok(()) };

    // dpkg itself deletes a package's files of settings, unless another package has diverted them.
    let divert = |arguments: &[&str]| run(Command::new("dpkg-divert").args(arguments).arg("/etc/default/etcd"));
    if divert(&["--listpackage"])?.trim().is_empty() {
        divert(&["--package", "quorate", "--no-rename", "--add"])?;
    }

    // The guard comes last, because only it shows a later run that this step is done.
    let (interpreter, rest) = text.split_once('\n').unwrap_or((&text, ""));
    tls::replace_files(&[(&path, &format!("{interpreter}\n{GUARD}\n{rest}"), 0o755)])?;
    Ok(())
}
