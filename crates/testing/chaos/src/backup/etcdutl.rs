//! Runs `etcdutl`, which is the program under test started under that name.

use anyhow::{Context, Result, bail};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// The parameters of a restore: the new member and its revision bump.
#[derive(Debug)]
pub struct Restore<'a> {
    /// The snapshot.
    pub image: &'a Path,
    /// The data directory, which does not exist yet.
    pub data_dir: &'a Path,
    /// The name of the only member of the new cluster.
    pub name: &'a str,
    /// Its peer URL.
    pub peer_url: &'a str,
    /// The value of `--bump-revision`. With 0, revisions continue from the snapshot's revision.
    pub bump: i64,
}

/// The revision of a snapshot.
pub fn revision(program: &Path, image: &Path) -> Result<i64> {
    let image = image.display().to_string();
    let out = run(program, &["snapshot", "status", &image, "--write-out", "json"])?;
    let status: serde_json::Value = serde_json::from_str(&out).with_context(|| format!("no JSON: {out}"))?;
    status["revision"].as_i64().with_context(|| format!("there is no revision in {out}"))
}

/// Creates the data directory.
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
        bail!("etcdutl {} exited with {}: {}", arguments.join(" "), output.status, stderr.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
