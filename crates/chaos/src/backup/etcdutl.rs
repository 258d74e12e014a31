//! `etcdutl`: the program under test acts as such when it is started by that name.

use anyhow::{Context, Result, bail};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// The new member, and by how much its revision rises above that of the snapshot.
#[derive(Debug)]
pub struct Restore<'a> {
    /// The snapshot.
    pub image: &'a Path,
    /// Does not exist yet.
    pub data_dir: &'a Path,
    /// The name of the only member of the new cluster.
    pub name: &'a str,
    /// Its URL for other members.
    pub peer_url: &'a str,
    /// For `--bump-revision`; 0: the revisions continue where the snapshot ends.
    pub bump: i64,
}

/// The revision of a snapshot.
pub fn revision(program: &Path, image: &Path) -> Result<i64> {
    let image = image.display().to_string();
    let out = run(program, &["snapshot", "status", &image, "--write-out", "json"])?;
    let status: serde_json::Value = serde_json::from_str(&out).with_context(|| format!("no JSON: {out}"))?;
    status["revision"].as_i64().with_context(|| format!("there is no revision in {out}"))
}

/// Makes the data directory.
pub fn restore(program: &Path, restore: &Restore) -> Result<()> {
    let Restore { image, data_dir, name, peer_url, bump } = restore;
    let (image, data_dir) = (image.display().to_string(), data_dir.display().to_string());
    let (cluster, bump) = (format!("{name}={peer_url}"), format!("--bump-revision={bump}"));
    let mut arguments = vec!["snapshot", "restore", &image, "--data-dir", &data_dir, "--name", name];
    arguments.extend(["--initial-cluster", &cluster, "--initial-advertise-peer-urls", peer_url]);
    if restore.bump > 0 {
        arguments.extend([&bump, "--mark-compacted"]);
    }
    run(program, &arguments).map(drop)
}

/// Runs `etcdutl` and returns its stdout.
fn run(program: &Path, arguments: &[&str]) -> Result<String> {
    let output = Command::new(program).arg0("etcdutl").args(arguments).output();
    let output = output.with_context(|| format!("cannot start {}", program.display()))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!("etcdutl {} ended with {}: {}", arguments.join(" "), output.status, stderr.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
