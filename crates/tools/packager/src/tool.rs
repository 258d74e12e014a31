//! Runs other programs.

use anyhow::{Context, Result, ensure};
use std::process::Command;

/// The stdout of a command that must succeed.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} exited with {}\n{errors}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
