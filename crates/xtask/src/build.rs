//! Compiling for the check: every crate once, however many steps use it.
//!
//! Cargo compiles a crate again for another profile, and where other packages are chosen, because their features add up
//! differently. So all steps choose the whole workspace, with the same features, in one profile.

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
        // All these tests need 3.7.4, which Go builds.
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
