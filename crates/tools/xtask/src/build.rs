//! Builds each crate once for all steps of the check.
//!
//! Cargo rebuilds a crate when another selection of packages changes its unified features. Commands therefore select
//! the whole workspace, and then targets.

use crate::shell;
use anyhow::Result;
use std::path::PathBuf;

/// Makes later builds take the least time from an empty directory, unless `CARGO_INCREMENTAL` is set.
///
/// Without incremental state, and with one unit of code for each crate, a build takes a third less processor time.
/// Cargo keeps both kinds of build, and they share the dependencies.
pub fn for_one_run() {
    if std::env::var_os("CARGO_INCREMENTAL").is_none() {
        shell::set_for_cargo(&[("CARGO_INCREMENTAL", "0"), ("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1")]);
    }
}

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
