//! Checks the format, lints and types of the programs for API version 2 and Patroni, of the drivers, of the
//! newer Go programs, and of `.ci/book.py`. It changes no file.

use super::{prepare, require_python};
use crate::{console, go, kubernetes_storage, shell};
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// Runs gofmt and `go vet`, ruff and mypy, TypeScript and Biome, and rustfmt. javac lints its driver when it builds it.
pub fn lint() -> Result<()> {
    go::require()?;
    require_python()?;
    lint_go(&prepare::source("go-v2"))?;
    ["driver", "load", "reconnect"].iter().try_for_each(|name| lint_go(&prepare::source("go").join(name)))?;
    // Its own step runs `go vet`, which must first compile Kubernetes.
    check_go_format(&kubernetes_storage::source())?;
    ["python-v2", "patroni", "drivers"].iter().try_for_each(|name| lint_python(&prepare::source(name)))?;
    lint_python(&shell::root().join(".ci"))?;
    lint_node(&prepare::source("drivers"))?;
    let mut format = Command::new("rustfmt");
    format.args(["--check", "--edition", "2024"]).arg(prepare::source("rust").join("src/bin/driver.rs"));
    shell::run(format)
}

/// Uses the tools and settings of the console, and the types of the installed client.
fn lint_node(folder: &Path) -> Result<()> {
    console::install()?;
    let script = folder.join("driver.js");
    prepare::node_script(&prepare::cache(), &script)?;
    let console = shell::root().join("console");
    let tool = |name: &str| Command::new(console.join("node_modules").join(".bin").join(name));
    let (mut types, mut biome) = (tool("tsc"), tool("biome"));
    types.arg("--project").arg(folder);
    biome.arg("ci").arg(script).current_dir(&console);
    shell::run(types).and_then(|()| shell::run(biome))
}

fn check_go_format(folder: &Path) -> Result<()> {
    let mut format = Command::new("gofmt");
    format.arg("-l").arg(folder);
    let unformatted = shell::stdout(format)?;
    ensure!(unformatted.is_empty(), "these files need `gofmt -w`:\n{unformatted}");
    Ok(())
}

fn lint_go(folder: &Path) -> Result<()> {
    check_go_format(folder)?;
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
