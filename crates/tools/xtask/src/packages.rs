//! Packages the libraries, and uses them from a project outside the checkout. Nothing is uploaded.
//!
//! Inside the workspace, a crate can compile only because it reads a file of its neighbour, or because another crate
//! enables a feature for it. Its users have neither.

use crate::shell;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

const LIBRARIES: [&str; 2] = ["quorate", "quorate-client"];
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// How many packages a program may have to compile in order to embed a member.
const PACKAGES_MAX: usize = 290;
/// How long an example may take to print its first line.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the examples from the packages, and from the current commit as a git dependency.
pub fn check() -> Result<()> {
    let outside = std::env::temp_dir().join(format!("quorate-packages-{}", std::process::id()));
    let (packed, cloned) = (outside.join("packed"), outside.join("cloned"));
    let unpacked = |name: &str| outside.join(format!("{name}-{VERSION}"));
    fs::create_dir(&outside).with_context(|| format!("cannot create {}", outside.display()))?;

    let mut patches = String::from("[patch.crates-io]\n");
    for name in package(&outside)? {
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(target().join(format!("package/{name}-{VERSION}.crate"))).current_dir(&outside);
        shell::run(tar)?;
        patches += &format!("{name} = {{ path = {:?} }}\n", unpacked(&name));
    }
    create_project(&packed, &format!("{VERSION:?}"), &patches, &LIBRARIES.map(unpacked))?;
    count_packages(&packed)?;
    run_examples(&packed)?;

    let mut git = Command::new("git");
    git.args(["rev-parse", "HEAD"]).current_dir(shell::root());
    let commit = shell::stdout(git)?;
    let source = format!("{{ git = \"file://{}\", rev = {:?} }}", shell::root().display(), commit.trim());
    create_project(&cloned, &source, "", &LIBRARIES.map(unpacked))?;
    run_examples(&cloned)?;
    Ok(fs::remove_dir_all(outside)?)
}

/// The profiles of the workspace do not apply to these builds, so they share nothing with the others.
fn target() -> PathBuf {
    shell::target().join("packages")
}

fn cargo(directory: &Path, arguments: &[&str]) -> Command {
    let mut cargo = shell::cargo(arguments);
    cargo.current_dir(directory).env("CARGO_TARGET_DIR", target()).env("CARGO_PROFILE_DEV_DEBUG", "false");
    cargo
}

/// Packages all crates that may be published, which also builds each from its package. Returns their names.
fn package(outside: &Path) -> Result<Vec<String>> {
    let metadata = shell::metadata()?;
    let public = metadata["packages"].as_array().into_iter().flatten().filter(|package| package["publish"].is_null());
    let names: Vec<String> = public.filter_map(|package| Some(package["name"].as_str()?.to_owned())).collect();
    let mut package = cargo(&shell::root(), &["package", "-q", "--locked", "--allow-dirty"]);
    // Cargo serves the packages from a registry in the target directory, and caches each version for good. Under a new
    // path it is a new registry, so the crates of an earlier run are not used.
    fs::create_dir_all(target())?;
    std::os::unix::fs::symlink(target(), outside.join("target"))?;
    package.env("CARGO_TARGET_DIR", outside.join("target"));
    package.args(names.iter().flat_map(|name| ["--package", name]));
    shell::run(package).map(|()| names)
}

/// Creates a project whose programs are the examples of `libraries`, and which takes both libraries from `source`.
fn create_project(directory: &Path, source: &str, patches: &str, libraries: &[PathBuf]) -> Result<()> {
    let programs = directory.join("src/bin");
    fs::create_dir_all(&programs)?;
    for library in libraries {
        for example in fs::read_dir(library.join("examples"))? {
            let example = example?;
            fs::copy(example.path(), programs.join(example.file_name()))?;
        }
    }
    let manifest = format!(
        "[package]\nname = \"outside\"\nedition = \"2024\"\n\n[dependencies]\nquorate = {source}\n\
         quorate-client = {source}\nfutures-util = {{ version = \"0.3\", default-features = false }}\ntempfile = \"3\"\n\
         tokio = {{ version = \"1\", features = [\"macros\", \"rt-multi-thread\", \"signal\", \"time\"] }}\n\n{patches}"
    );
    fs::write(directory.join("Cargo.toml"), manifest)?;
    // With the project's versions, a new release of a dependency cannot change the result.
    fs::copy(shell::root().join("Cargo.lock"), directory.join("Cargo.lock"))?;
    Ok(())
}

fn count_packages(project: &Path) -> Result<()> {
    let tree =
        shell::stdout(cargo(project, &["tree", "-q", "-p", "quorate", "-e", "normal,build", "--prefix", "none"]))?;
    let count = tree.lines().filter_map(|line| line.split(" (").next()).collect::<BTreeSet<_>>().len();
    println!("Embedding a member compiles {count} packages.");
    ensure!(count <= PACKAGES_MAX, "the limit is {PACKAGES_MAX}; `cargo tree -p quorate` lists them");
    Ok(())
}

fn run_examples(project: &Path) -> Result<()> {
    shell::run(cargo(project, &["build", "-q"]))?;
    let program = |name: &str| Command::new(target().join("debug").join(name));
    shell::run(program("embedded_cluster"))?;
    let (_member, url) = first_line(program("member").arg(project.join("data")))?;
    let (_, copy) = first_line(program("configuration").arg(&url))?;
    ensure!(copy == "{}", "the example `configuration` finds {copy} in a new cluster");
    let (_, leader) = first_line(program("election").args([&url, "alice"]))?;
    ensure!(leader.starts_with("alice leads"), "the example `election` prints {leader:?}");
    Ok(())
}

/// A process that is killed when this is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn first_line(command: &mut Command) -> Result<(Running, String)> {
    let mut running = Running(command.stdout(Stdio::piped()).spawn()?);
    let (output, (lines, received)) = (running.0.stdout.take().context("stdout is piped")?, mpsc::channel());
    std::thread::spawn(move || BufReader::new(output).lines().try_for_each(|line| lines.send(line)));
    let line = received.recv_timeout(OUTPUT_TIMEOUT).with_context(|| format!("{command:?} has printed nothing"))?;
    Ok((running, line?))
}
