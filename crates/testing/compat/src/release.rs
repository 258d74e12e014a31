//! The etcd releases that Quorate is compared with.

use anyhow::{Context, Result, bail};
use std::fmt;
use std::path::Path;

/// A release of the real etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// 3.5.1.
    V3_5,
    /// 3.7.4.
    V3_7,
}

impl Release {
    /// Asks a program for its version.
    pub fn of(program: &Path) -> Result<Release> {
        let output = testkit::command::new(program).arg("--version").output();
        let output = output.with_context(|| format!("cannot start {}", program.display()))?;
        Release::parse(&String::from_utf8_lossy(&output.stdout))
    }

    fn parse(output: &str) -> Result<Release> {
        let version = output.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        match version.context("the real etcd printed no version")?.trim() {
            version if version.starts_with("3.5.") => Ok(Release::V3_5),
            version if version.starts_with("3.7.") => Ok(Release::V3_7),
            version => bail!("unsupported etcd version {version}"),
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Release::V3_5 => "3.5",
            Release::V3_7 => "3.7",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_is_parsed_from_the_version_output() {
        assert_eq!(Release::parse("etcd Version: 3.7.4\nGit SHA: Not provided\n").unwrap(), Release::V3_7);
        assert_eq!(Release::parse("etcd Version: 3.5.1\n").unwrap(), Release::V3_5);
        assert!(Release::parse("etcd Version: 3.4.9").unwrap_err().to_string().contains("3.4.9"));
        assert!(Release::parse("something else").is_err());
    }
}
