//! Detects the etcd release that Quorate is compared with.

use anyhow::{Context, Result, bail};
use std::path::Path;
use testkit::Release;

/// Asks a program for its version. Any 3.5 is treated as 3.5.1.
pub fn of(program: &Path) -> Result<Release> {
    let output = testkit::command::new(program).arg("--version").output();
    let output = output.with_context(|| format!("cannot start {}", program.display()))?;
    parse(&String::from_utf8_lossy(&output.stdout))
}

fn parse(output: &str) -> Result<Release> {
    let version = output.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    match version.context("the real etcd printed no version")?.trim() {
        version if version.starts_with("3.5.") => Ok(Release::V3_5_1),
        version if version.starts_with("3.7.") => Ok(Release::V3_7),
        version => bail!("unsupported etcd version {version}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_is_parsed_from_the_version_output() {
        assert_eq!(parse("etcd Version: 3.7.4\nGit SHA: Not provided\n").unwrap(), Release::V3_7);
        assert_eq!(parse("etcd Version: 3.5.1\n").unwrap(), Release::V3_5_1);
        assert!(parse("etcd Version: 3.4.9").unwrap_err().to_string().contains("3.4.9"));
        assert!(parse("something else").is_err());
    }
}
