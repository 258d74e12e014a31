//! `defrag`

use std::path::Path;

use clap::ArgMatches;
use offline::LockTimeout;

use crate::cli::Program;
use crate::fail::{Exit, Failure, Result};
use crate::flag::Flag;
use crate::log;
use crate::utl::args::{lock_timeout, require};
use crate::verb::Verb;

const DATA_DIR: Flag = Flag::text("data-dir", "", "Required. Defragments a data directory not in use by etcd.");

/// The command.
pub const VERB: Verb = Verb::new("defrag", "Defragments the storage of the etcd").flags(&[DATA_DIR]);

/// Runs the command.
pub fn run(program: &Program, path: &[&'static Verb], matches: &ArgMatches) -> Result<()> {
    require(program, path, matches, &[DATA_DIR])?;
    defragment(&DATA_DIR.value(matches), lock_timeout(matches))
}

/// Defragments a data directory.
pub fn defragment(dir: &str, lock_timeout: LockTimeout) -> Result<()> {
    let done = offline::defrag(Path::new(dir), lock_timeout)
        .map_err(|error| Failure::new(Exit::Error, format!("Failed to defragment etcd data[{dir}] ({error})")))?;
    let (before, after) = (done.before_bytes.to_string(), done.after_bytes.to_string());
    let reclaimed = done.before_bytes.saturating_sub(done.after_bytes).to_string();
    let fields = [("data-dir", dir), ("bytes-before", &before), ("bytes-after", &after), ("given-back", &reclaimed)];
    log::line("info", "defragmented", &fields);
    Ok(())
}
