//! Builds programs for the steps of the check, with the features of the tests, so that both share their libraries.

use crate::shell;
use anyhow::Result;
use std::path::PathBuf;
use std::process::Command;

/// How the code under test is compiled. Both profiles keep the overflow checks.
#[derive(Clone, Copy)]
pub enum Profile {
    /// The build of `cargo test`.
    Dev,
    /// For sustained load, and for bounds on time or memory.
    Optimised,
}

impl Profile {
    /// A command of cargo that builds with this profile.
    pub fn cargo(self, arguments: &[&str]) -> Command {
        let mut cargo = shell::cargo(arguments);
        if let Profile::Optimised = self {
            cargo.arg("--profile=optimised");
        }
        cargo
    }

    /// The directory that holds its programs.
    fn directory(self) -> PathBuf {
        shell::target().join(match self {
            Profile::Dev => "debug",
            Profile::Optimised => "optimised",
        })
    }

    /// Builds the programs with these names and returns the directory that holds them.
    pub fn programs(self, names: &[&str]) -> Result<PathBuf> {
        let mut build = self.cargo(&["build", "-q", "--workspace", "--features=tokio/test-util"]);
        build.args(names.iter().flat_map(|name| ["--bin", name]));
        shell::run(build)?;
        Ok(self.directory())
    }
}
