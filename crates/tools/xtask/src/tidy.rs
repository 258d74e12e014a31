//! Checks crate dependencies, import cycles, file sizes and references in the docs.

use crate::arguments::Arguments;
use crate::{imports, pages, rules, shell};
use anyhow::{Context, Result, bail};
use clap::CommandFactory;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The workspace crates that each crate may depend on, lowest layer first.
const LAYERS: &[(&str, &str)] = &[
    ("os", ""),
    ("syntax", ""),
    ("v2keys", "syntax"),
    ("srv", ""),
    ("http2", ""),
    ("socket", ""),
    ("tls", "socket"),
    ("raft", ""),
    ("proto", ""),
    ("bolt", ""),
    ("inspect", "proto syntax"),
    ("k8s", ""),
    ("disk", "os"),
    ("store", "disk proto bolt"),
    ("member", "raft store disk proto bolt"),
    ("offline", "inspect member store raft disk proto bolt v2keys syntax os"),
    ("telemetry", "os syntax proto"),
    ("fair", "telemetry"),
    ("net", "telemetry os syntax tls socket srv"),
    ("traces", "net telemetry syntax tls"),
    ("auth", "fair telemetry os tls store"),
    ("grpc", "net http2 proto"),
    ("gateway", "net os proto"),
    ("config", "auth traces telemetry os syntax tls"),
    ("peer", "grpc net telemetry os syntax tls socket member store raft proto"),
    ("node", "peer auth fair traces net offline telemetry os v2keys syntax member store raft disk proto"),
    ("v2", "node peer fair net telemetry os v2keys syntax member store raft proto"),
    (
        "api",
        "inspect k8s v2 node gateway grpc auth fair traces net telemetry os syntax tls member store raft disk proto",
    ),
    ("client", "os proto syntax tls socket"),
    ("proxy", "client grpc fair net telemetry os tls socket proto"),
    ("archive", "client offline store bolt proto"),
    ("etcdctl", "archive inspect k8s client offline v2keys syntax proto tls srv"),
    (
        "etcd",
        "api v2 config node peer traces net telemetry etcdctl offline os syntax tls socket member store disk proto client srv proxy grpc",
    ),
    ("sim", "member store raft disk proto"),
    ("testkit", "client proto tls"),
    ("e2e", ""),
    ("bench", "http2 client proto tls socket syntax testkit"),
    ("compat", "client proto testkit"),
    ("chaos", "client proto sim testkit"),
    ("soak", "client proto testkit"),
    ("migrate", "client proto testkit"),
    (
        "fuzz",
        "archive etcd config peer gateway auth fair net member store raft disk bolt proto http2 k8s syntax tls testkit",
    ),
    ("packager", "config etcdctl"),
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
    let crates = shell::crates()?;
    clippy_files(&crates, &mut problems);
    sizes(&mut problems)?;
    imports::check(&crates, &mut problems)?;
    rules::check(&mut problems)?;
    pages::check(&Arguments::command(), &mut problems)?;
    if !problems.is_empty() {
        bail!("not tidy:\n  {}", problems.join("\n  "));
    }
    Ok(())
}

fn dependencies(problems: &mut Vec<String>) -> Result<()> {
    let output = shell::cargo(&["metadata", "--format-version", "1", "--no-deps"]).output()?;
    let metadata: Value =
        serde_json::from_slice(&output.stdout).context("cannot parse the output of cargo metadata")?;
    let layers: BTreeMap<&str, BTreeSet<&str>> =
        LAYERS.iter().map(|(name, allowed)| (*name, allowed.split_whitespace().collect())).collect();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let name = package["name"].as_str().unwrap_or_default();
        let Some(allowed) = layers.get(name) else {
            problems.push(format!("crate {name} is not listed in crates/tools/xtask/src/tidy.rs"));
            continue;
        };
        for target in package["targets"].as_array().into_iter().flatten() {
            if name == "e2e" && target["test"] == true {
                problems.push(format!("crate e2e: {} starts servers, so it needs `test = false`", target["name"]));
            }
        }
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let on = dependency["name"].as_str().unwrap_or_default();
            let shipped = dependency["kind"].is_null();
            if shipped && layers.contains_key(on) && !allowed.contains(on) {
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
        if path.is_dir() {
            rust_files(&path, found)?;
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            found.push(path);
        }
    }
    Ok(())
}
