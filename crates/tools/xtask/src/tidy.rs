//! Checks crate dependencies, import cycles, file sizes and references in the docs.

use crate::arguments::Arguments;
use crate::{features, imports, pages, reference, rules, shell};
use anyhow::{Result, bail};
use clap::CommandFactory;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The folders in `crates`, lowest layer first. A crate may depend only on its own layer and on lower ones.
const LAYERS: [&str; 11] =
    ["base", "core", "data", "quorate-client", "server", "quorate", "admin", "cli", "etcd", "testing", "tools"];

/// The crates outside `base` that each crate may depend on. Crates are named by their folders.
const ALLOWED: &[(&str, &str)] = &[
    ("raft", ""),
    ("proto", ""),
    ("bolt", ""),
    ("disk", ""),
    ("store", "disk proto bolt"),
    ("member", "raft store disk proto bolt"),
    ("inspect", "proto"),
    ("offline", "inspect member store raft disk proto bolt"),
    ("quorate-client", "proto"),
    ("telemetry", "proto"),
    ("fair", "telemetry"),
    ("net", "telemetry"),
    ("traces", "net telemetry"),
    ("auth", "fair telemetry store"),
    ("grpc", "fair net proto"),
    ("gateway", "fair net proto"),
    ("config", "auth fair traces telemetry"),
    ("peer", "grpc fair net telemetry member store raft proto"),
    ("node", "peer auth fair traces net offline telemetry member store raft disk proto"),
    ("v2", "node peer fair net telemetry member store raft proto"),
    (
        "api",
        "changes quorate-client inspect v2 node gateway grpc auth fair traces net telemetry member store raft disk proto",
    ),
    ("changes", "inspect quorate-client proto"),
    ("proxy", "quorate-client grpc fair net telemetry proto"),
    ("quorate", "api v2 config node peer fair net telemetry quorate-client offline member store disk proto"),
    ("archive", "quorate-client offline store bolt proto"),
    ("past", "changes archive quorate-client proto"),
    ("provision", "archive inspect offline quorate-client proto"),
    ("rollout", "provision archive config peer net telemetry inspect offline member quorate-client proto"),
    ("cmdline", "inspect quorate-client proto"),
    ("etcdutl", "cmdline rollout provision past changes archive inspect quorate-client offline"),
    ("etcdctl", "etcdutl cmdline config past provision changes archive inspect offline quorate-client proto"),
    (
        "etcd",
        "quorate api config node traces net telemetry etcdctl etcdutl cmdline quorate-client member disk proxy grpc \
         archive provision",
    ),
    ("sim", "member store raft disk proto"),
    ("model", "raft"),
    ("testkit", "quorate-client proto"),
    ("e2e", ""),
    ("scenarios", ""),
    ("bench", "quorate-client proto testkit"),
    ("compat", "quorate-client proto testkit"),
    ("chaos", "quorate-client proto sim testkit"),
    ("fuzz", "archive etcd config peer gateway auth fair net member store raft disk bolt proto testkit"),
    ("packager", "syntax"),
    ("protogen", ""),
    ("xtask", ""),
];

/// Crates that must be deterministic, and the dependencies that they must not have.
const PURE: [&str; 7] = ["raft", "disk", "proto", "bolt", "store", "member", "sim"];
const IMPURE: [&str; 9] = ["tokio", "hyper", "h2", "tonic", "mio", "socket2", "rand", "getrandom", "arc-swap"];

/// Longer files must be split.
const LINES_MAX: usize = 800;
/// How many files may be longer than `LINES_MANY`.
const LONG_FILES_MAX: usize = 12;
const LINES_MANY: usize = 600;
/// Half of all files must be at most this long.
const MEDIAN_MAX: usize = 250;

/// Strings that no file may contain, with advice.
const FORBIDDEN: [(&str, &str); 4] = [
    ("todo!(", "finish it"),
    ("unimplemented!(", "finish it"),
    ("#[ignore", "fix the test or delete it"),
    ("#[path", "move shared test code to the crate testkit"),
];

/// Runs all checks and reports every problem.
pub fn tidy() -> Result<()> {
    let mut problems = Vec::new();
    dependencies(&mut problems)?;
    features::check(&mut problems)?;
    let crates = shell::crates()?;
    clippy_files(&crates, &mut problems);
    sizes(&mut problems)?;
    imports::check(&crates, &mut problems)?;
    rules::check(&mut problems)?;
    reference::check(&mut problems)?;
    pages::check(&Arguments::command(), &mut problems)?;
    if !problems.is_empty() {
        bail!("not tidy:\n  {}", problems.join("\n  "));
    }
    Ok(())
}

/// Where a crate is in the folder `crates`.
struct Place<'a> {
    /// The name of its own folder.
    name: &'a str,
    /// The position in [`LAYERS`].
    layer: usize,
}

impl Place<'_> {
    fn of(package: &Value) -> Option<Place<'_>> {
        let directory = Path::new(package["manifest_path"].as_str()?).parent()?;
        let group = directory.strip_prefix(shell::root().join("crates")).ok()?.iter().next()?;
        Some(Place { name: directory.file_name()?.to_str()?, layer: LAYERS.iter().position(|layer| group == *layer)? })
    }
}

fn dependencies(problems: &mut Vec<String>) -> Result<()> {
    let metadata = shell::metadata()?;
    let packages = || metadata["packages"].as_array().into_iter().flatten();
    let places: BTreeMap<&str, Place> =
        packages().filter_map(|package| Some((package["name"].as_str()?, Place::of(package)?))).collect();
    for package in packages() {
        let Some(own) = package["name"].as_str().and_then(|name| places.get(name)) else {
            problems.push(format!("crate {} is in none of the folders {LAYERS:?}", package["name"]));
            continue;
        };
        let name = own.name;
        let allowed = ALLOWED.iter().find(|(listed, _)| *listed == name).map_or("", |(_, allowed)| allowed);
        for target in package["targets"].as_array().into_iter().flatten() {
            if name == "e2e" && target["test"] == true && target["name"] != "essentials" {
                problems.push(format!(
                    "crate e2e: {} would slow down `cargo test`, so it needs `test = false`",
                    target["name"]
                ));
            }
            if target["kind"][0] == "lib" {
                doctests(name, target, problems)?;
            }
        }
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let on = dependency["name"].as_str().unwrap_or_default();
            let shipped = dependency["kind"].is_null();
            let is_allowed = |other: &Place| {
                other.layer == 0 || other.layer <= own.layer && allowed.split(' ').any(|name| name == other.name)
            };
            if shipped && !places.get(on).is_none_or(is_allowed) {
                problems.push(format!("crate {name} must not depend on {on}"));
            }
            if shipped && PURE.contains(&name) && IMPURE.contains(&on) {
                problems.push(format!("crate {name} is pure and must not depend on {on}"));
            }
            if dependency["source"].as_str().is_some_and(|source| source.starts_with("git+")) {
                problems.push(format!("crate {name}: {on} comes from a git repository"));
            }
        }
    }
    Ok(())
}

/// Looking for doctests takes a second for each crate, but a crate that does not look would skip a new one silently.
fn doctests(name: &str, library: &Value, problems: &mut Vec<String>) -> Result<()> {
    let (mut files, mut has_doctest) = (Vec::new(), false);
    rust_files(&Path::new(library["src_path"].as_str().unwrap_or_default()).with_file_name(""), &mut files)?;
    for file in files {
        has_doctest |= has_rust_block(&fs::read_to_string(file)?);
    }
    if library["doctest"] != has_doctest {
        problems.push(format!("crate {name} needs `doctest = {has_doctest}` under [lib]"));
    }
    Ok(())
}

/// Whether the documentation in a source file has a block of Rust code, or includes a page that may have one.
fn has_rust_block(source: &str) -> bool {
    let comments =
        source.lines().map(str::trim).filter_map(|line| line.strip_prefix("//!").or(line.strip_prefix("///")));
    let mut languages = comments.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
    source.contains("#[cfg(doctest)]") || languages.any(|language| !matches!(language, "text" | "sh" | "json" | "yaml"))
}

/// Each pure crate needs a `clippy.toml` with its forbidden functions, in its own folder or in that of its group.
fn clippy_files(crates: &BTreeMap<String, PathBuf>, problems: &mut Vec<String>) {
    let has_file = |directory: &Path| directory.join("clippy.toml").is_file();
    for name in PURE {
        if !crates.get(name).is_some_and(|directory| directory.ancestors().take(2).any(has_file)) {
            problems.push(format!("crate {name} has no clippy.toml: the pure crates name what they must not call"));
        }
    }
}

fn sizes(problems: &mut Vec<String>) -> Result<()> {
    let mut files = Vec::new();
    rust_files(&shell::root().join("crates"), &mut files)?;
    let mut lengths = Vec::new();
    for path in files {
        let text = fs::read_to_string(&path)?;
        let name = path.strip_prefix(shell::root()).unwrap_or(&path).display().to_string();
        let lines = text.lines().count();
        lengths.push(lines);
        if lines > LINES_MAX {
            problems.push(format!("{name} has {lines} lines; {LINES_MAX} is the limit: split it"));
        }
        if name != "crates/tools/xtask/src/tidy.rs" {
            for (word, advice) in FORBIDDEN {
                if text.contains(word) {
                    problems.push(format!("{name} contains {word}: {advice}"));
                }
            }
        }
    }
    lengths.sort_unstable();
    let long = lengths.iter().filter(|&&lines| lines > LINES_MANY).count();
    if long > LONG_FILES_MAX {
        problems.push(format!("{long} files have more than {LINES_MANY} lines; {LONG_FILES_MAX} is the limit"));
    }
    let median = lengths.get(lengths.len() / 2).copied().unwrap_or_default();
    if median > MEDIAN_MAX {
        problems.push(format!("half of all files have more than {median} lines; {MEDIAN_MAX} is the limit"));
    }
    Ok(())
}

fn rust_files(folder: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() && !path.ends_with("generated") {
            rust_files(&path, found)?;
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            found.push(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_text_block_is_no_doctest() {
        let text = "//! ```text\n//! a diagram\n//! ```\n";
        assert!(!has_rust_block(text));
        assert!(has_rust_block(&format!("{text}    /// ```no_run\n    /// run();\n    /// ```\n")));
        assert!(has_rust_block("/// ```\n/// run();\n/// ```\n"));
    }
}
