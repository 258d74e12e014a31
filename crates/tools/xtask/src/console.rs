//! Checks the web console with the tools that `console/package.json` names.

use crate::build::Profile;
use crate::shell;
use anyhow::Result;
use std::process::Command;

/// Checks types, lints and format. It changes no file of the project.
pub fn lint() -> Result<()> {
    install()?;
    shell::run(npm(&["run", "--silent", "lint"]))
}

/// Drives Chromium through the pages.
pub fn test() -> Result<()> {
    shell::require("chromium", "chromium")?;
    install()?;
    let mut test = npm(&["test", "--silent"]);
    test.env("QUORATE_BIN", Profile::Dev.programs(&["etcd", "etcdctl"])?);
    shell::run(test)
}

/// Installs the tools into `console/node_modules`.
pub fn install() -> Result<()> {
    require_node()?;
    // No package in the lock file needs its install script.
    shell::run(npm(&["ci", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund", "--silent"]))
}

/// Fails unless Node.js and npm are installed.
pub fn require_node() -> Result<()> {
    shell::require("node", "nodejs (if Debian's is older than 26, take conda-forge's)")?;
    shell::require("npm", "npm")
}

fn npm(arguments: &[&str]) -> Command {
    let mut npm = Command::new("npm");
    npm.args(arguments).current_dir(shell::root().join("console"));
    npm
}
