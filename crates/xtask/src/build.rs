//! Builds each crate once for all steps of the check.
//!
//! Cargo rebuilds a crate when the profile changes, or when another package selection changes its unified features. All
//! steps therefore select the whole workspace, with the same features and profile.

use crate::{go, shell};
use anyhow::Result;
use std::path::PathBuf;
use std::process::Command;

/// Optimised, with assertions.
const PROFILE: &str = "checked";

/// `cargo VERB` for the whole workspace.
pub fn cargo(verb: &str) -> Command {
    let mut command = shell::cargo(&[verb, "-q", "--workspace", "--profile", PROFILE]);
    command.args(["--features", "bolt/real-etcd,store/real-etcd,etcd/real-etcd"]);
    if go::is_installed() {
        // These tests need etcd 3.7.4, which requires Go to build.
        command.args(["--features", "etcdctl/real-etcd"]);
    }
    command
}

/// Builds the programs with these names and returns the directory that holds them.
pub fn programs(names: &[&str]) -> Result<PathBuf> {
    let mut build = cargo("build");
    // There are no examples, but asking for them makes cargo add the features of dev-dependencies, as it does for tests.
    build.arg("--examples");
    for name in names {
        build.args(["--bin", name]);
    }
    shell::run(build)?;
    Ok(shell::target().join(PROFILE))
}

/// Builds all programs and all tests.
pub fn all() -> Result<()> {
    let mut build = cargo("build");
    build.args(["--bins", "--tests"]);
    shell::run(build)
}
