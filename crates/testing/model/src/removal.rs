//! Removes each safety condition from a copy of the sources, and expects that a check then fails.

use std::io;
use std::path::Path;
use std::process::{Command, Output};

use model::{CONDITIONS, Condition};

/// Returns whether every condition whose rule contains `filter` is needed. `root` is the workspace.
pub fn all_are_needed(root: &Path, filter: &str) -> io::Result<bool> {
    let copy = root.join("target/model");
    std::fs::create_dir_all(&copy)?;
    if copy.join("crates").exists() {
        std::fs::remove_dir_all(copy.join("crates"))?;
    }
    succeed(Command::new("cp").args(["-R", "Cargo.toml", "Cargo.lock", "crates"]).arg(&copy).current_dir(root))?;

    let mut are_needed = true;
    for condition in CONDITIONS.iter().filter(|condition| condition.rule.contains(filter)) {
        let search = search_without(&copy, condition)?;
        let (name, expected) = condition.failure;
        match search.status.success() {
            true => println!("{expected:?} in {name}, unless {}", condition.rule),
            false => println!("NO {expected:?} in {name} without the condition that {}", condition.rule),
        }

        // The steps are of interest only to someone who has asked for these conditions.
        if !filter.is_empty() {
            println!("{}", String::from_utf8_lossy(&search.stdout));
        }
        are_needed &= search.status.success();
    }
    Ok(are_needed)
}

fn search_without(copy: &Path, condition: &Condition) -> io::Result<Output> {
    let file = copy.join("crates").join(condition.file);
    let source = std::fs::read_to_string(&file)?;

    std::fs::write(&file, source.replacen(condition.edit.0, condition.edit.1, 1))?;
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "-q", "--package=model", "--profile=explorer", "--target-dir=target"]).current_dir(copy);
    let built = succeed(cargo.env("RUSTFLAGS", "--cap-lints=allow").env("CARGO_INCREMENTAL", "1"));
    std::fs::write(&file, source)?;
    built?;

    Command::new(copy.join("target/explorer/model")).args(["find", condition.rule]).env("RUST_BACKTRACE", "0").output()
}

fn succeed(command: &mut Command) -> io::Result<()> {
    if command.status()?.success() { Ok(()) } else { Err(io::Error::other(format!("{command:?} has failed"))) }
}
