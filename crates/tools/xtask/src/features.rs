//! Checks that the playground and all tiers of tests share one build.
//!
//! Cargo unifies the features of the packages that a command selects. If a test turns on one more, cargo compiles that
//! dependency again, with all that uses it.

use crate::shell;
use anyhow::Result;
use std::collections::BTreeSet;

/// Adds each problem to `problems`.
pub fn check(problems: &mut Vec<String>) -> Result<()> {
    let playground = packages(&["--edges=no-dev", "--features=tokio/test-util"])?;
    let tests = packages(&[])?;
    let workspace = packages(&["--workspace"])?;
    for package in (&playground | &tests).difference(&workspace) {
        problems.push(format!(
            "{package} has more features in a test or a tool: add them to [dependencies] of the crate e2e"
        ));
    }

    let release = packages(&["--edges=no-dev"])?;
    if release.iter().any(|package| package.starts_with("tokio ") && package.contains("test-util")) {
        problems.push("a release has tokio's feature test-util: move it to [dev-dependencies]".to_owned());
    }
    Ok(())
}

/// The name, version and features of each package that this selection builds.
fn packages(selection: &[&str]) -> Result<BTreeSet<String>> {
    let mut tree = shell::cargo(&["tree", "--prefix=none", "--color=never", "--format={p} [{f}]"]);
    tree.args(selection);
    Ok(shell::stdout(tree)?.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}
