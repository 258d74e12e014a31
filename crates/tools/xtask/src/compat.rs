//! `cargo x compat`: compares Quorate's behaviour with the real etcd.

use crate::build::Profile;
use crate::{clients, real_etcd, shell};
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
}

/// The default number of seeds against 3.5.1: one per kind of lane. 3.7 runs all seeds, which cover every combination
/// of a range's options.
const SEEDS_3_5: &str = "8";
/// The number of seeds through the proxies.
const SEEDS_PROXIES: &str = "6";

/// Runs the differential suite. Without a seed or release, also runs the third-party clients.
pub fn compat(options: Options, release: Option<&str>) -> Result<()> {
    differential(options, release)?;
    if options.seed.is_none() && release.is_none() { clients::run(None) } else { Ok(()) }
}

/// Sends the same requests to Quorate and to one release of the real etcd, or else to both.
pub fn differential(options: Options, release: Option<&str>) -> Result<()> {
    match release {
        Some("3.7") => run_suite(&real_etcd::build_3_7()?, &[], options),
        Some("3.5") => run_suite(&real_etcd::fetch_3_5()?, &["--seeds", SEEDS_3_5], options),
        Some(other) => anyhow::bail!("the suite does not run against etcd {other}; choose 3.5 or 3.7"),
        None => differential(options, Some("3.7")).and_then(|()| differential(options, Some("3.5"))),
    }
}

/// Compares Quorate's gRPC proxy with a member of etcd 3.7, and with its proxy.
pub fn proxies(options: Options) -> Result<()> {
    let real = real_etcd::build_3_7()?;
    ["ours", "both"]
        .into_iter()
        .try_for_each(|sides| run_suite(&real, &["--seeds", SEEDS_PROXIES, "--proxy", sides], options))
}

fn run_suite(real: &Path, arguments: &[&str], options: Options) -> Result<()> {
    let bin = Profile::Dev.programs(&["etcd", "compat"])?;
    let mut suite = Command::new(bin.join("compat"));
    suite.arg("--ours").arg(bin.join("etcd")).arg("--real").arg(real.join("etcd")).args(arguments);
    for (name, value) in [("--seed", options.seed), ("--minutes", options.minutes)] {
        if let Some(value) = value {
            suite.args([name, &value.to_string()]);
        }
    }
    shell::run(suite).context("the differential suite failed")
}
