//! Collects the licences of everything that is shipped with Quorate's own code. cargo-deny decides which are allowed.

use crate::release::{Release, VERSION};
use crate::tool;
use anyhow::{Context, Result};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Quorate's licence.
pub const OWN: &str = include_str!("../../../../LICENSE");

/// Where Debian, Fedora and Arch Linux keep the licence of glibc.
const LGPL: [&str; 3] = [
    "/usr/share/common-licenses/LGPL-2.1",
    "/usr/share/licenses/glibc/COPYING.LIB",
    "/usr/share/licenses/spdx/LGPL-2.1-or-later.txt",
];

/// How the names of a crate's licence files begin.
const PREFIXES: [&str; 5] = ["COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE"];

/// The crate that provides the CA certificates of the image.
const CERTIFICATES: &str = "webpki-root-certs";

/// The text of `THIRD-PARTY-LICENSES`. Each distinct file appears once, after the names of the crates that have it.
pub fn collect(release: &Release) -> Result<String> {
    let (glibc, glibc_text) = glibc(release)?;
    let mut texts = BTreeMap::from([(glibc_text, vec![format!("{glibc} (LGPL-2.1-or-later)")])]);
    for package in shipped_crates(release)? {
        let field = |name| package[name].as_str().unwrap_or_default();
        for text in texts_of(&package)? {
            texts.entry(text).or_default().push(format!(
                "{} {} ({})",
                field("name"),
                field("version"),
                field("license")
            ));
        }
    }
    let mut sections: Vec<String> =
        texts.iter().map(|(text, users)| format!("{}\n{}\n\n{text}\n", "=".repeat(79), users.join("\n"))).collect();
    sections.sort();
    Ok(format!(
        "Third-party software in Quorate {VERSION}

The program contains the Rust crates that are listed below. The source of each is on crates.io, under the name and
version given. Only the image has the CA certificates of {CERTIFICATES}.

The program also contains Rust's standard library (MIT OR Apache-2.0), the runtime of GCC (GPL-3.0-or-later WITH
GCC-exception-3.1) and {glibc}. The distribution on which it was built provides the source of that version.
To link the program with another glibc, run `cargo x dist` in Quorate's source on a machine that has it.

The names and numbers of the fields of Kubernetes objects are from the Go modules of Kubernetes (Apache-2.0, copyright
The Kubernetes Authors).

{}",
        sections.concat()
    ))
}

/// The version of glibc, and its licence. Debian provides the exact version, and the notices of glibc's parts.
fn glibc(release: &Release) -> Result<(String, String)> {
    let is_native = release.target.starts_with(std::env::consts::ARCH);
    let package = if is_native { "libc6-dev".to_owned() } else { format!("libc6-dev-{}-cross", release.architecture) };
    let version = tool::output(Command::new("dpkg-query").args(["-W", "-f", "glibc ${Version}\n", &package]))
        .or_else(|_| tool::output(Command::new("getconf").arg("GNU_LIBC_VERSION")))?;
    let lgpl = LGPL.iter().find_map(|path| fs::read_to_string(path).ok());
    let lgpl =
        lgpl.with_context(|| format!("the licence of glibc is in none of {LGPL:?}; use deploy/Containerfile"))?;
    let notices = fs::read_to_string("/usr/share/doc/libc6/copyright").unwrap_or_default();
    Ok((version.lines().next().unwrap_or_default().to_owned(), format!("{notices}\n{lgpl}")))
}

/// The descriptions of `cargo metadata` for the crates that are linked into the program, except the project's own.
fn shipped_crates(release: &Release) -> Result<Vec<Value>> {
    let cargo = |line: &str| tool::output(Command::new(env!("CARGO")).args(line.split(' ')).arg("--locked"));
    let target = &release.target;
    let tree = cargo(&format!("tree --package etcd --target {target} --edges normal,no-proc-macro --prefix none"))?;
    // A line is `NAME vVERSION`, and possibly a remark.
    let linked: BTreeSet<&str> = tree.lines().filter_map(|line| line.split(" (").next()).collect();
    let mut metadata: Value =
        serde_json::from_str(&cargo(&format!("metadata --format-version 1 --filter-platform {target}"))?)?;
    let mut packages: Vec<Value> = serde_json::from_value(metadata["packages"].take())?;
    packages.retain(|package| {
        let [name, version] = ["name", "version"].map(|field| package[field].as_str().unwrap_or_default());
        !package["source"].is_null() && (name == CERTIFICATES || linked.contains(format!("{name} v{version}").as_str()))
    });
    Ok(packages)
}

/// The licence files of a crate, or else a note with its authors.
fn texts_of(package: &Value) -> Result<Vec<String>> {
    let manifest = Path::new(package["manifest_path"].as_str().context("a crate has no manifest")?);
    let mut texts = Vec::new();
    for entry in fs::read_dir(manifest.with_file_name(""))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && entry.path().is_file() {
            texts.push(String::from_utf8_lossy(&fs::read(entry.path())?).into_owned());
        }
    }
    if texts.is_empty() {
        let authors: Vec<String> = serde_json::from_value(package["authors"].clone())?;
        let note = "Published without a licence file. The text of the licence is that of the other crates that use it.";
        texts.push(format!("Copyright {}\n{note}\n", authors.join(", ")));
    }
    Ok(texts)
}
