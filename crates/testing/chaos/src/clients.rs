//! The table of clients: what a sick member costs each client library, with Quorate and with etcd.
//!
//! ```text
//!   cluster   three members with a password, and the fault of a column
//!   driver    the process of one library, and the record of its answers
//!   measure   the timeline of one column for one server program
//!   count     a driver's record ─▶ failed calls, stale reads, lost leases, broken watches
//!   table     formats the counts, and compares them with etcd's
//! ```

mod cluster;
mod count;
mod driver;
mod measure;
mod table;

pub use measure::measure;

use crate::arguments::Arguments;
use crate::columns::Column;
use crate::findings::{Findings, INCONCLUSIVE};
use crate::runner;
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use count::Counts;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

/// Measures the selected columns, and prints the table and its findings.
pub fn compare(arguments: &Arguments, real_etcd: &Path) -> Result<ExitCode> {
    let own = runner::prepare(arguments)?;
    let columns = if arguments.columns.is_empty() { Column::value_variants() } else { &arguments.columns };
    let (mut findings, mut measured) = (Findings::default(), Vec::new());
    for &column in columns {
        let (name, directory) = (column.name(), own.join(column.name()));
        eprintln!("measuring {name}");
        let results = std::thread::scope(|scope| {
            let etcd = scope.spawn(|| run(arguments, column, real_etcd, &directory.join("etcd")));
            let ours = run(arguments, column, &arguments.etcd, &directory.join("quorate"));
            (ours, etcd.join().expect("the thread does not panic"))
        });
        match results {
            (Ok(Some(ours)), Ok(Some(etcd))) => measured.push(table::Measured { column, ours, etcd }),
            (Err(error), _) => findings.violations.push(format!("{name}: Quorate: {error:#}")),
            (_, Err(error)) => findings.inconclusive.push(format!("{name}: etcd: {error:#}")),
            _ => findings.inconclusive.push(format!("{name}: the measurement is inconclusive")),
        }
    }
    let clients: Vec<&str> = arguments.drivers.iter().map(|driver| driver.name.as_str()).collect();
    println!("{}", table::format(&clients, &measured, arguments.tls));
    findings.violations.extend(measured.iter().flat_map(|measured| measured.violations(&clients)));
    runner::report(arguments, &own, &findings)
}

/// Runs [`measure()`] in new namespaces. Returns the counts of each driver, or `None` if the run is inconclusive.
fn run(arguments: &Arguments, column: Column, program: &Path, directory: &Path) -> Result<Option<Vec<Counts>>> {
    fs::create_dir_all(directory)?;
    let mut child = runner::child(program, directory)?;
    child.args(["--measure-column", &column.name()]).args(arguments.tls.then_some("--tls"));
    for driver in &arguments.drivers {
        child.arg("--driver").arg(serde_json::to_string(driver)?);
    }
    let code = runner::wait(&mut child)?;
    if code == INCONCLUSIVE {
        return Ok(None);
    }
    ensure!(code == runner::SUCCESS, "the measurement failed");
    serde_json::from_slice(&fs::read(directory.join(measure::RESULT_FILE))?).context("cannot parse the measurement")
}
