//! `cargo x compat`: compares Quorate's behaviour with the real etcd.

use crate::{build, clients, real_etcd, shell};
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;

/// The options of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The seed of the differential suite to replay.
    pub seed: Option<u64>,
    /// How long the differential suite runs against each release.
    pub minutes: Option<u64>,
    /// Only this release of the real etcd.
    pub release: Option<Release>,
}

/// The etcd releases that Quorate is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Release {
    /// etcd 3.5.1
    #[value(name = "3.5")]
    V3_5,
    /// etcd 3.7.4
    #[value(name = "3.7")]
    V3_7,
}

/// The default number of seeds against 3.5.1: one per kind of lane. 3.7.4 runs all seeds, which cover every combination
/// of a range's options.
const SEEDS_3_5: &str = "8";
/// The number of seeds through the proxies.
const SEEDS_PROXIES: &str = "6";

/// Runs the differential suite. Without a seed or release, also runs the third-party clients.
pub fn compat(options: Options) -> Result<()> {
    differential(options)?;
    if options.seed.is_none() && options.release.is_none() { clients::run(None) } else { Ok(()) }
}

/// Sends the same requests to Quorate and to each release of the real etcd.
pub fn differential(options: Options) -> Result<()> {
    for release in options.release.map_or(vec![Release::V3_7, Release::V3_5], |only| vec![only]) {
        let (real, seeds): (_, &[&str]) = match release {
            Release::V3_5 => (real_etcd::fetch_3_5()?, &["--seeds", SEEDS_3_5]),
            Release::V3_7 => (real_etcd::build_3_7()?, &[]),
        };
        run_suite(&real, seeds, options)?;
    }
    Ok(())
}

/// Compares Quorate's gRPC proxy with a member of etcd 3.7, and with its proxy.
pub fn proxies(options: Options) -> Result<()> {
    let real = real_etcd::build_3_7()?;
    ["ours", "both"]
        .into_iter()
        .try_for_each(|sides| run_suite(&real, &["--seeds", SEEDS_PROXIES, "--proxy", sides], options))
}

fn run_suite(real: &Path, arguments: &[&str], options: Options) -> Result<()> {
    let bin = build::programs(&["etcd", "compat"])?;
    let mut suite = Command::new(bin.join("compat"));
    suite.arg("--ours").arg(bin.join("etcd")).arg("--real").arg(real.join("etcd")).args(arguments);
    for (name, value) in [("--seed", options.seed), ("--minutes", options.minutes)] {
        if let Some(value) = value {
            suite.args([name, &value.to_string()]);
        }
    }
    shell::run(suite).context("the differential suite failed")
}
