//! Runs the storage tests of `k8s.io/apiserver` against Quorate and against etcd.
//!
//! The module's own tests call all tests that it exports, through its etcd3 store and its cacher. They get their server
//! from one package. In a copy of the module, `compat/kubernetes` replaces that package with one that starts a program.

use crate::build::Profile;
use crate::{go, real_etcd, shell};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const MODULE: &str = "k8s.io/apiserver@v0.38.0";

const REPLACED: &str = "pkg/storage/etcd3/testserver";
const TESTED: [&str; 3] = ["./pkg/storage/etcd3", "./pkg/storage/cacher", "./pkg/storage/cacher/delegator"];

/// The step of the check.
pub fn check() -> Result<()> {
    let ours = Profile::Dev.programs(&["etcd"])?;
    let real = real_etcd::build_3_7()?;
    let module = copy_module()?;

    let mut vet = go(&module, "vet");
    vet.arg(format!("./{REPLACED}"));
    shell::run(vet)?;

    for directory in [ours, real] {
        let program = directory.join("etcd");
        println!("the storage tests of {MODULE} with {}", program.display());

        let mut test = go(&module, "test");
        test.args(["-count=1", "-vet=off", "-timeout=30m"]).args(TESTED).env("STORAGE_PROGRAM", program);
        shell::run(test)?;
    }
    Ok(())
}

/// The package that replaces the module's.
pub fn source() -> PathBuf {
    shell::root().join("compat").join("kubernetes")
}

fn copy_module() -> Result<PathBuf> {
    let cache = shell::root().join(".cache");
    let mut download = go(&cache, "mod");
    download.args(["download", "-json", MODULE]);
    let downloaded: serde_json::Value = serde_json::from_str(&shell::stdout(download)?)?;
    let original = downloaded["Dir"].as_str().context("go names no directory of the module")?;

    let module = cache.join("kubernetes-storage");
    if module.exists() {
        fs::remove_dir_all(&module)?;
    }
    copy(Path::new(original), &module)?;

    fs::remove_dir_all(module.join(REPLACED))?;
    copy(&source(), &module.join(REPLACED))?;
    Ok(module)
}

fn copy(directory: &Path, target: &Path) -> Result<()> {
    let mut copy = Command::new("cp");
    copy.arg("-R").arg(directory).arg(target);
    shell::run(copy)
}

fn go(directory: &Path, subcommand: &str) -> Command {
    let mut command = go::command(directory, subcommand);
    command.env("CGO_ENABLED", "0");
    command
}
