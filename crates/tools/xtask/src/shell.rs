//! Runs other programs and shows their output.

use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Command, ExitStatus};

/// The root of the project.
pub fn root() -> PathBuf {
    let own = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    own.ancestors().nth(3).map(PathBuf::from).expect("xtask is three folders below the root")
}

/// The directory of each crate, by the crate's name.
pub fn crates() -> Result<BTreeMap<String, PathBuf>> {
    let (mut crates, mut groups) = (BTreeMap::new(), vec![root().join("crates")]);
    while let Some(group) = groups.pop() {
        for entry in std::fs::read_dir(&group).with_context(|| format!("cannot read {}", group.display()))? {
            let (name, path) = entry.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path()))?;
            if path.join("Cargo.toml").is_file() {
                crates.insert(name, path);
            } else if path.is_dir() {
                groups.push(path);
            }
        }
    }
    Ok(crates)
}

/// Cargo's target directory.
pub fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), Into::into)
}

/// `cargo` with these arguments, run in the project root.
pub fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments).current_dir(root());
    command
}

/// Cargo's description of the workspace's own packages.
pub fn metadata() -> Result<serde_json::Value> {
    let output = cargo(&["metadata", "--format-version", "1", "--no-deps"]).output()?;
    serde_json::from_slice(&output.stdout).context("cannot parse the output of cargo metadata")
}

/// Runs a command to completion. A non-zero exit code is an error that includes the command line.
pub fn run(mut command: Command) -> Result<()> {
    let command_line = format!("{command:?}");
    let status = command.status().with_context(|| format!("cannot start {command_line}"))?;
    if !status.success() {
        bail!("{command_line} exited with {status}");
    }
    Ok(())
}

/// Runs a command and returns its stdout.
pub fn stdout(mut command: Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    if !output.status.success() {
        let message = [output.stdout, output.stderr].concat();
        bail!("{command:?} exited with {}: {}", output.status, String::from_utf8_lossy(&message));
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// The output and exit status of a command.
pub struct Captured {
    /// The exit status.
    pub status: ExitStatus,
    /// Its stdout and stderr, interleaved.
    pub output: String,
}

/// Runs a command to completion, printing its output as it arrives and also capturing it.
pub fn capture(mut command: Command) -> Result<Captured> {
    let command_line = format!("{command:?}");
    let (mut reader, writer) = std::io::pipe()?;
    command.stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn().with_context(|| format!("cannot start {command_line}"))?;
    // Close the command's copy of the write end, or EOF never arrives.
    drop(command);
    let (mut output, mut piece) = (Vec::new(), [0; 4096]);
    loop {
        let read = reader.read(&mut piece)?;
        if read == 0 {
            break;
        }
        let mut out = std::io::stdout().lock();
        out.write_all(&piece[..read])?;
        out.flush()?;
        output.extend_from_slice(&piece[..read]);
    }
    Ok(Captured { status: child.wait()?, output: String::from_utf8_lossy(&output).into_owned() })
}

/// Fails unless a program of this name is in `PATH`. The error names its Debian package.
pub fn require(tool: &str, package: &str) -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    if !std::env::split_paths(&path).any(|folder: PathBuf| folder.join(tool).is_file()) {
        bail!("{tool} is missing: apt-get install {package}");
    }
    Ok(())
}
