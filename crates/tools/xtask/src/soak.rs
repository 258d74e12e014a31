//! `cargo x soak`: a long run under a steady load. No check includes it.

use crate::build::Profile;
use anyhow::{Context, Result};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Replaces this process with `chaos soak`, so that signals reach it. It builds the server unless
/// `QUORATE_BIN` is set.
pub fn run(minutes: Option<u32>, rate: Option<u32>) -> Result<()> {
    let mut soak = Command::new(Profile::Optimised.programs(&["chaos"])?.join("chaos"));
    soak.arg("soak");
    soak.args(minutes.map(|minutes| format!("--minutes={minutes}")));
    soak.args(rate.map(|rate| format!("--rate={rate}")));
    Err(soak.exec()).context("cannot start chaos")
}
