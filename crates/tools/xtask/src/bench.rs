//! Builds the programs that a suite of `bench` needs, unless the arguments name them, and runs the suite.

use crate::build::Profile;
use crate::{dist, go, real_etcd, shell, tools};
use anyhow::{Result, ensure};
use std::path::PathBuf;
use std::process::Command;

/// Benchmarks Quorate and the real etcd under the same load.
pub fn run(arguments: &[String]) -> Result<()> {
    let (suite, rest) = match arguments.split_first() {
        Some((first, rest))
            if ["apiserver", "clients", "kubernetes", "replicas", "zones"].contains(&first.as_str()) =>
        {
            (first.as_str(), rest)
        }
        _ => ("compare", arguments),
    };
    let lacks = |flag: &str| !rest.iter().any(|word| word.split('=').next() == Some(flag));
    ensure!(
        lacks("--write") || (lacks("--ours") && lacks("--real")),
        "--write publishes the figures of this commit and of etcd; remove --ours and --real"
    );
    // In the suite `clients`, other programs send the load, so the speed of `bench` does not matter.
    let bin = if suite == "clients" { Profile::Dev.programs(&["bench"])? } else { optimised_bench()? };
    let mut command = Command::new(bin.join("bench"));
    command.arg(suite).args(rest).current_dir(shell::root());
    if lacks("--ours") {
        command.arg("--ours").arg(shipped()?);
    }
    if lacks("--real") {
        command.arg("--real").arg(real_etcd::build_3_7()?.join("etcd"));
    }
    if suite == "compare" {
        command.arg("--real-v2").arg(real_etcd::fetch_3_5()?.join("etcd"));
    } else if suite == "clients" {
        command.arg("--go-load").arg(go::build("clients/go", "./load", "load")?);
        command.arg("--benchmark").arg(go::build("etcd-benchmark", "tool", "benchmark")?);
    } else if matches!(suite, "apiserver" | "zones") && lacks("--api-server") {
        command.arg("--api-server").arg(tools::api_server()?);
    }
    shell::run(command)
}

fn optimised_bench() -> Result<PathBuf> {
    shell::run(shell::cargo(&["build", "--workspace", "--profile", "dist", "--bin", "bench"]))?;
    Ok(shell::target().join("dist"))
}

/// The program of `cargo x dist`, with the `etcdutl` beside it that restores snapshots.
fn shipped() -> Result<PathBuf> {
    let (_, directory) = dist::build(None)?;
    if !directory.join("etcdutl").exists() {
        std::os::unix::fs::symlink("etcd", directory.join("etcdutl"))?;
    }
    Ok(directory.join("etcd"))
}
