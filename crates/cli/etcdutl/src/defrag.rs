//! `defrag`

use std::path::Path;
use std::time::Instant;

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::log;
use cmdline::spec::CommandSpec;
use offline::{LockTimeout, Usage};
use serde_json::Value;
use syntax::go;
use syntax::go::size::si;

use crate::args::{lock_timeout, require};

const DATA_DIR: Flag = Flag::text("data-dir", "", "Required. Defragments a data directory not in use by etcd.");

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("defrag", "Defragments the storage of the etcd").flags(&[DATA_DIR]).without_arguments();

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    require(program, path, matches, &[DATA_DIR])?;
    defragment(&DATA_DIR.value(matches), lock_timeout(matches))
}

/// Defragments a data directory.
pub fn defragment(dir: &str, lock_timeout: LockTimeout) -> Result<()> {
    let started = Instant::now();
    let [before, after] =
        offline::defrag(Path::new(dir), lock_timeout, |usage| log::info("defragmenting", fields(usage)))
            .map_err(|error| Failure::new(Exit::Error, format!("Failed to defragment etcd data[{dir}] ({error})")))?;
    let change = |before: u64, after: u64| Value::from(after.wrapping_sub(before).cast_signed());
    let changes = [
        ("current-db-size-bytes-diff", change(before.size_bytes, after.size_bytes)),
        ("current-db-size-in-use-bytes-diff", change(before.in_use_bytes, after.in_use_bytes)),
        ("took", go::Duration::from(started.elapsed()).to_string().into()),
    ];
    log::info("finished defragmenting directory", fields(&after).into_iter().chain(changes));
    let reclaimed = before.size_bytes.saturating_sub(after.size_bytes).to_string();
    let (before, after) = (before.size_bytes.to_string(), after.size_bytes.to_string());
    let fields = [("data-dir", dir), ("bytes-before", &before), ("bytes-after", &after), ("given-back", &reclaimed)];
    log::line("info", "defragmented", &fields);
    Ok(())
}

/// etcd's fields for the size of a database.
fn fields(usage: &Usage) -> [(&'static str, Value); 5] {
    [
        ("path", usage.path.display().to_string().into()),
        ("current-db-size-bytes", usage.size_bytes.into()),
        ("current-db-size", si(usage.size_bytes).into()),
        ("current-db-size-in-use-bytes", usage.in_use_bytes.into()),
        ("current-db-size-in-use", si(usage.in_use_bytes).into()),
    ]
}
