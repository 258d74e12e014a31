//! The command line of `chaos faults`.

use crate::columns::Column;
use crate::faults;
use crate::rows::{self, Row};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The options of a run.
#[derive(Clone, Debug, clap::Parser)]
pub struct Arguments {
    /// The program under test
    #[arg(long)]
    pub etcd: PathBuf,
    /// Directory for the logs, and for the data and history of failed rounds
    #[arg(long)]
    pub directory: PathBuf,
    /// Seed of the fault schedule
    #[arg(long)]
    pub seed: Option<u64>,
    /// Total duration of all rounds, in minutes
    #[arg(long, default_value_t = 2)]
    pub minutes: u64,
    /// Cluster size, 3 or 5; alternates by default
    #[arg(long, value_parser = three_or_five)]
    pub members: Option<u64>,
    /// A kind of fault that must have an effect in each round; may be repeated
    #[arg(long = "require-fault", alias = "demand", value_name = "KIND", value_parser = fault_kind)]
    pub required_faults: Vec<String>,
    /// Only verify that the checks detect lost writes, by a power loss with syncs disabled
    #[arg(long, alias = "guard")]
    pub self_test: bool,
    /// Only kill, stop or isolate this many leaders in turn; no request through the other members may fail
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["self_test", "required_faults"])]
    pub leaders: Option<u32>,
    /// Disables membership changes
    #[arg(long)]
    pub same_members: bool,
    /// Takes and restores backups in every round; by default the seed selects the rounds
    #[arg(long)]
    pub backups: bool,
    /// Prints each fault when it starts
    #[arg(long, alias = "tell")]
    pub verbose: bool,
    /// Also keeps logs, data and history of rounds that pass
    #[arg(long)]
    pub keep: bool,
    /// Only print the availability table, beside this program of the real etcd
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["self_test", "leaders", "required_faults"])]
    pub table: Option<PathBuf>,
    /// Only this row of the table; may be repeated
    #[arg(long = "row", value_name = "NAME", requires = "table", value_parser = rows::parse)]
    pub rows: Vec<Row>,
    /// Only print the table of clients, beside this program of the real etcd
    #[arg(long, value_name = "PROGRAM", requires = "drivers")]
    #[arg(conflicts_with_all = ["self_test", "leaders", "required_faults", "table"])]
    pub clients: Option<PathBuf>,
    /// A row of the table of clients, as JSON with `name`, `puts` and `words`; may be repeated
    #[arg(long = "driver", value_name = "JSON", value_parser = |text: &str| serde_json::from_str::<DriverCommand>(text))]
    pub drivers: Vec<DriverCommand>,
    /// Only this column of the table of clients; may be repeated
    #[arg(long = "column", value_name = "NAME", requires = "clients")]
    pub columns: Vec<Column>,
    /// The drivers connect with TLS
    #[arg(long, requires = "drivers")]
    pub tls: bool,
    /// Measures one column in the current namespaces
    #[arg(long, hide = true)]
    pub measure_column: Option<Column>,
    /// Measures one row in the current namespaces
    #[arg(long, hide = true, value_parser = rows::parse)]
    pub measure: Option<Row>,
    /// Runs one round of this many seconds in the current namespaces
    #[arg(long, hide = true)]
    pub round_seconds: Option<u64>,
}

/// How to run the driver of a client library.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct DriverCommand {
    /// The name of its row.
    pub name: String,
    /// The number of puts that it starts at a time.
    pub puts: usize,
    /// The arguments of `env`: variables, the program and its arguments.
    pub words: Vec<String>,
}

/// Parses the cluster size.
fn three_or_five(text: &str) -> Result<u64, String> {
    match text {
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("the cluster size must be 3 or 5".to_owned()),
    }
}

/// Parses the name of a fault kind.
fn fault_kind(text: &str) -> Result<String, String> {
    let known = faults::KINDS.iter().any(|kind| kind.name == text);
    if known { Ok(text.to_owned()) } else { Err("unknown kind of fault".to_owned()) }
}
