//! Checks the GitHub workflows, and the scripts that they call.

use crate::{go, shell};
use anyhow::{Context, Result};
use std::process::Command;

/// Runs shellcheck, and the version of actionlint that `.github/actionlint/go.mod` pins.
pub fn lint() -> Result<()> {
    go::require()?;
    // Without shellcheck, actionlint silently skips the commands in the workflows.
    shell::require("shellcheck", "shellcheck")?;
    let mut shellcheck = Command::new("shellcheck");
    shellcheck.args([".ci/run", ".github/install-rust"]).current_dir(shell::root());
    shell::run(shellcheck)?;

    let github = shell::root().join(".github");
    let mut actionlint = go::command(&github.join("actionlint"), "tool");
    // etcd 3.7 is built with this setting, so both share the compiled standard library.
    actionlint.arg("actionlint").env("CGO_ENABLED", "0");
    // actionlint finds the files by itself only in a git repository.
    for entry in std::fs::read_dir(github.join("workflows")).context("cannot read .github/workflows")? {
        actionlint.arg(entry?.path());
    }
    shell::run(actionlint)
}
