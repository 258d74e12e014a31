//! Runs each target of `crates/testing/fuzz` under libFuzzer, one at a time.
//!
//! Seeds and new inputs are kept in `.cache/fuzz/corpus`. Failing inputs are written to `.cache/fuzz/found`. Add them
//! to `crates/testing/fuzz/corpus` together with the fix.

use crate::build::Profile;
use crate::shell;
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// Edge coverage with inline counters and comparison tracing. LLVM options make this available on stable rustc.
const COVERAGE: &str = "--cfg fuzzing -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares -Ccodegen-units=1";
/// Longest input that is tried, in bytes.
const BYTES_MAX: u32 = 16_384;
/// Seconds after which one input counts as an endless loop.
const TIMEOUT_SECONDS: u32 = 20;

/// Runs all targets, or those whose name contains `only`, for `minutes` in total.
pub fn run(minutes: u64, only: Option<&str>) -> Result<()> {
    let mut seeds = Command::new(Profile::Dev.programs(&["fuzz"])?.join("fuzz"));
    let written =
        seeds.arg(shell::root().join(".cache").join("fuzz").join("corpus")).stderr(Stdio::inherit()).output()?;
    ensure!(written.status.success(), "cannot write the seeds");
    let names: Vec<String> = String::from_utf8_lossy(&written.stdout).lines().map(str::to_owned).collect();
    let chosen: Vec<&String> = names.iter().filter(|name| only.is_none_or(|part| name.contains(part))).collect();
    if chosen.is_empty() {
        bail!("no target matches; available: {}", names.join(", "));
    }
    let target_dir = shell::target().join("fuzz");
    let target = host()?;
    let mut build = shell::cargo(&["build", "-q", "--release", "--target", &target]);
    build.arg("--manifest-path").arg(shell::root().join("fuzz").join("Cargo.toml"));
    build.env("CARGO_TARGET_DIR", &target_dir).env("RUSTFLAGS", COVERAGE);
    shell::run(build)?;
    let program = target_dir.join(target).join("release").join("quorate-fuzz");
    let seconds = (minutes * 60 / chosen.len() as u64).max(1);
    let mut failed = Vec::new();
    for name in &chosen {
        println!("── {name}, {seconds} s");
        if !run_target(&program, name, seconds)? {
            failed.push(name.as_str());
        }
    }
    println!("fuzzing: {} passed, {} failed", chosen.len() - failed.len(), failed.len());
    if !failed.is_empty() {
        bail!("failing inputs are in .cache/fuzz/found: {}", failed.join(", "));
    }
    Ok(())
}

/// Runs one target. Returns whether it passed.
fn run_target(program: &Path, name: &str, seconds: u64) -> Result<bool> {
    let cache = shell::root().join(".cache").join("fuzz");
    let (corpus, found) = (cache.join("corpus").join(name), cache.join("found"));
    let kept = shell::root().join("crates/testing/fuzz/corpus").join(name);
    for folder in [&corpus, &found] {
        fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    }
    let mut command = Command::new(program);
    command
        .env("QUORATE_FUZZ_TARGET", name)
        .arg(&corpus)
        .args(kept.is_dir().then_some(kept))
        .arg(format!("-max_total_time={seconds}"))
        .arg(format!("-max_len={BYTES_MAX}"))
        .arg(format!("-timeout={TIMEOUT_SECONDS}"))
        .arg(format!("-artifact_prefix={}/{name}-", found.display()))
        .args(["-print_final_stats=1", "-verbosity=0"]);
    let status = command.status().with_context(|| format!("cannot start {}", program.display()))?;
    Ok(status.success())
}

/// The host triple. With an explicit `--target`, `RUSTFLAGS` do not apply to build scripts.
fn host() -> Result<String> {
    let output = Command::new("rustc").arg("-vV").output().context("cannot get the host triple from rustc")?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let host = text.lines().find_map(|line| line.strip_prefix("host: ").map(str::to_owned));
    host.context("rustc -vV printed no host triple")
}
