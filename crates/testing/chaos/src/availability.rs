//! The availability table: each fault hits a cluster of Quorate and one of etcd, at the same time and by the same means.

mod measure;
mod probes;
mod proxies;
mod table;
mod unread;

pub use measure::measure;

use crate::arguments::Arguments;
use crate::findings::Findings;
use crate::rows::{self, Row};
use crate::runner;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use table::Measurement;

/// Measures the selected rows, and prints the table and its findings.
pub fn compare(arguments: &Arguments, real_etcd: &Path) -> Result<ExitCode> {
    let own = runner::prepare(arguments)?;
    let rows = if arguments.rows.is_empty() { &rows::ROWS[..] } else { &arguments.rows };
    let mut findings = Findings::default();
    println!("{}", table::HEADER);
    for row in rows {
        let directory = own.join(row.name);
        let measured = std::thread::scope(|scope| {
            let etcd = scope.spawn(|| run(row, real_etcd, &directory.join("etcd")));
            (run(row, &arguments.etcd, &directory.join("quorate")), etcd.join().expect("the thread does not panic"))
        });
        match measured {
            (Ok(ours), Ok(etcd)) => {
                println!("{}", table::line(row, &ours, &etcd));
                findings.add(table::judge(row, &ours, &etcd));
            }
            (Err(error), _) => findings.violations.push(format!("{}: Quorate: {error:#}", row.name)),
            (_, Err(error)) => findings.inconclusive.push(format!("{}: etcd: {error:#}", row.name)),
        }
    }
    println!();
    runner::report(arguments, &own, &findings)
}

/// Runs [`measure()`] in new namespaces.
fn run(row: &Row, program: &Path, directory: &Path) -> Result<Measurement> {
    fs::create_dir_all(directory)?;
    let code = runner::wait(runner::child(program, directory)?.args(["--measure", row.name]))?;
    ensure!(code == runner::SUCCESS, "the measurement failed");
    serde_json::from_slice(&fs::read(directory.join(measure::RESULT_FILE))?).context("cannot parse the measurement")
}
