//! Checks the format, lints and types of the programs for API version 2 and Patroni. It changes no file.

use super::{prepare, require_python};
use crate::{go, shell};
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// Runs gofmt and `go vet` on `go-v2`, and ruff and mypy on `python-v2` and `patroni`.
pub fn lint() -> Result<()> {
    go::require()?;
    require_python()?;
    lint_go(&prepare::source("go-v2"))?;
    ["python-v2", "patroni"].iter().try_for_each(|name| lint_python(&prepare::source(name)))
}

fn lint_go(folder: &Path) -> Result<()> {
    let mut format = Command::new("gofmt");
    format.arg("-l").arg(folder);
    let unformatted = prepare::stdout_of(format)?;
    ensure!(unformatted.is_empty(), "these files need `gofmt -w`:\n{unformatted}");
    let mut vet = go::command(folder, "vet");
    // etcd 3.7 is built with this setting, so both share the compiled standard library.
    vet.env("CGO_ENABLED", "0");
    shell::run(vet)
}

fn lint_python(folder: &Path) -> Result<()> {
    let cache = prepare::cache();
    for tool in [&["ruff", "check", "--quiet"][..], &["ruff", "format", "--check", "--quiet"], &["mypy", "."]] {
        let mut python = prepare::interpreter(&cache, "lint")?;
        python.arg("-m").args(tool).current_dir(folder);
        python.env("RUFF_NO_CACHE", "true").env("MYPY_CACHE_DIR", cache.join("lint").join("mypy"));
        shell::run(python)?;
    }
    Ok(())
}
