//! Builds each crate once for `cargo t` and for all steps of the check.
//!
//! Cargo rebuilds a crate when another selection of packages changes its unified features. Commands therefore select
//! the whole workspace, and then targets.

use crate::shell;
use anyhow::Result;
use std::path::PathBuf;

/// Two selections that together cover all programs and tests. `--tests` omits those with `test = false`, and makes
/// cargo ignore `--test`.
pub const ALL_TARGETS: [&[&str]; 2] = [&["--bins", "--examples", "--tests"], &["--test", "*"]];

/// Builds the programs with these names and returns the directory that holds them.
pub fn programs(names: &[&str]) -> Result<PathBuf> {
    // With examples, cargo enables the features of dev-dependencies, as it does for tests.
    let mut build = shell::cargo(&["build", "-q", "--workspace", "--examples"]);
    for name in names {
        build.args(["--bin", name]);
    }
    shell::run(build)?;
    Ok(shell::target().join("debug"))
}
