//! What is packed.

use crate::tool;
use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use std::path::PathBuf;
use std::process::Command;

/// Quorate's version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The build for one platform.
pub struct Release {
    /// Rust's name of the platform.
    pub target: String,
    /// The name of the architecture in Debian and in images.
    pub architecture: &'static str,
    /// The directory of the build.
    pub directory: PathBuf,
    /// `SOURCE_DATE_EPOCH`, or else the time of the commit. Outside a repository, the current time.
    pub time: Timestamp,
}

impl Release {
    /// Describes the build in `directory`.
    pub fn new(target: String, directory: PathBuf) -> Result<Release> {
        let architecture = match target.as_str() {
            "x86_64-unknown-linux-gnu" => "amd64",
            "aarch64-unknown-linux-gnu" => "arm64",
            _ => bail!("there is no package for {target}"),
        };
        let commit_time = || tool::output(Command::new("git").args(["log", "-1", "--format=%ct"]));
        let time = match std::env::var("SOURCE_DATE_EPOCH").or_else(|_| commit_time()) {
            Ok(seconds) => Timestamp::from_second(
                seconds.trim().parse().context("SOURCE_DATE_EPOCH must be a number of seconds")?,
            )?,
            Err(_) => Timestamp::now(),
        };
        Ok(Release { target, architecture, directory, time })
    }

    /// The content of `etcd`.
    pub fn program(&self) -> Result<Vec<u8>> {
        let path = self.directory.join("etcd");
        std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))
    }
}
