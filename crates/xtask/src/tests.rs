//! The step "tests": all tests of the workspace, with both releases of the real etcd available.

mod report;

use crate::outcome::{Outcome, rerun_if_inconclusive};
use crate::{build, real_etcd, shell};
use anyhow::Result;
use report::Target;
use std::path::PathBuf;
use std::process::Command;

/// The directories of the real etcd.
struct Real {
    v3_5: PathBuf,
    /// `None` if etcd 3.7 could not be built.
    v3_7: Option<PathBuf>,
}

/// Runs all tests. If all failures are timeouts, those tests are rerun one by one.
pub fn run() -> Result<()> {
    let v3_7 = real_etcd::build_3_7("the tests that compare with etcd 3.7.4")?;
    let real = Real { v3_5: real_etcd::fetch_3_5()?, v3_7 };
    let captured = shell::capture(command(&real))?;
    if captured.status.success() {
        return Ok(());
    }
    let failed = report::read(&captured.output);
    rerun_if_inconclusive("tests", report::outcome(&failed), || {
        for target in &failed {
            let mut alone = command(&real);
            alone.args(&target.selector).arg("--");
            if !target.tests.is_empty() {
                alone.args(["--exact", "--test-threads=1"]).args(target.tests.iter().map(|test| &test.name));
            }
            let captured = shell::capture(alone)?;
            if !captured.status.success() {
                return Ok(Outcome::Failed(Target::names(&report::read(&captured.output))));
            }
        }
        Ok(Outcome::Passed)
    })
}

fn command(real: &Real) -> Command {
    let mut command = build::cargo("test");
    command.arg("--no-fail-fast").env("QUORATE_ETCD_BIN", &real.v3_5);
    // Tests with real processes mostly wait for elections and lease expiry, so run two per core.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    command.env("RUST_TEST_THREADS", (2 * cores).to_string());
    if let Some(v3_7) = &real.v3_7 {
        command.env("QUORATE_ETCD_37_BIN", v3_7);
    }
    command
}
