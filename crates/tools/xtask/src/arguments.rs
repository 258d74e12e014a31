//! The command line of `cargo x`.

use crate::{chaos, dist, migrate, mutants};
use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(name = "cargo x", about = "The project's own commands", disable_version_flag = true)]
pub struct Arguments {
    #[command(subcommand)]
    pub task: Task,
}

#[derive(Subcommand)]
pub enum Task {
    /// Checks format, structure and lints, and runs the tests that need only Rust
    Check {
        /// Only the crates in core/ and the simulator
        #[arg(long, conflicts_with_all = ["all", "only"])]
        quick: bool,
        /// Also build the documentation and the packages, compare with etcd, run foreign clients, and test scale, small disks, time bounds and injected faults
        #[arg(long)]
        all: bool,
        /// Run only the step with this name, or else those whose name contains it
        #[arg(long)]
        only: Option<String>,
        /// Skip the tests that `cargo test` has run
        #[arg(long, conflicts_with_all = ["quick", "only"])]
        after_tests: bool,
    },
    /// Writes the protobuf code and the generated pages of the manual, formats the code and fixes simple lints
    Fix,
    /// Writes the manual's pages of flags, commands and metrics, and the figures of its limits
    Reference,
    /// Renders the plain StatefulSet from the Helm chart, and copies the alerting rules into the chart
    Chart,
    /// Checks crate dependencies, import cycles, file sizes and references in the docs
    Tidy,
    /// Checks the dependencies against RustSec's advisories, which it downloads from GitHub
    Advisories,
    /// Writes the archive, the Debian package and the container image to target/dist
    Dist {
        /// The architecture; by default that of this machine
        #[arg(long)]
        arch: Option<dist::Architecture>,
    },
    /// Simulates clusters: replays one seed with its trace, or runs many
    Sim {
        /// The seed to replay
        seed: Option<u64>,
        /// How many seeds to run, starting at 0
        #[arg(long)]
        seeds: Option<u64>,
        /// Run until this many minutes have passed
        #[arg(long)]
        minutes: Option<u64>,
        /// Cluster size; by default the seed determines it
        #[arg(long, requires = "seeds")]
        members: Option<u64>,
        /// Corrupt or lose the disks of any number of members; requires correct responses or a safe halt
        #[arg(long, alias = "beyond", conflicts_with_all = ["minutes", "members"])]
        unlimited_faults: bool,
    },
    /// Runs the same load against Quorate and the real etcd, alternately
    Bench {
        /// Arguments for the bench program; see `cargo x bench -- --help`, also after the suites `apiserver`, `clients`,
        /// `kubernetes` and `zones`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        rest: Vec<String>,
    },
    /// Compares with the real etcd, and runs programs written for it
    Compat {
        /// The seed of the differential suite to replay
        #[arg(long)]
        seed: Option<u64>,
        /// Run the differential suite until this many minutes have passed
        #[arg(long)]
        minutes: Option<u64>,
        /// Compare with one release of etcd only
        #[arg(long, value_parser = ["3.5", "3.7"])]
        release: Option<String>,
        /// Only the differential suite through the gRPC proxies, with etcd 3.7
        #[arg(long, conflicts_with_all = ["release", "clients"])]
        proxies: bool,
        /// Only the third-party clients: all, or those whose name contains this
        #[arg(long, num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["seed", "minutes", "release"])]
        clients: Option<String>,
    },
    /// Runs all parsers of external input under libFuzzer
    Fuzz {
        /// Total running time of all targets
        #[arg(long, default_value_t = 8)]
        minutes: u64,
        /// Only the targets whose name contains this
        only: Option<String>,
    },
    /// Tries a seeded sample of mutants of raft, member and store against the tests, and lists the survivors
    Mutants(mutants::Options),
    /// Injects faults into real processes in their own namespaces, and checks their guarantees
    Chaos {
        /// Total running time of all rounds
        #[arg(long)]
        minutes: Option<u64>,
        /// The seed of the first round's schedule
        #[arg(long)]
        seed: Option<u64>,
        /// Cluster size, 3 or 5; alternates by default
        #[arg(long, value_parser = three_or_five)]
        members: Option<u64>,
        /// Only kill, stop or isolate this many leaders in turn; no request through other members may fail
        #[arg(long, value_name = "COUNT")]
        leaders: Option<u64>,
        /// Only the table of availability beside etcd, which also ends a run without options
        #[arg(long, conflicts_with_all = ["minutes", "seed", "members", "leaders"])]
        table: bool,
        /// Only this row of the table; may be repeated
        #[arg(long = "row", value_name = "NAME", conflicts_with_all = ["minutes", "seed", "members", "leaders"])]
        rows: Vec<String>,
        /// Only the table of what a sick member costs each client library, beside etcd
        #[arg(long, conflicts_with_all = ["minutes", "seed", "members", "leaders", "table", "rows"])]
        clients: bool,
        #[command(flatten)]
        client_options: chaos::ClientOptions,
    },
    /// Runs three members under a steady load with restarts, and checks that their use of resources stays flat
    Soak {
        /// The duration of the load; 60 by default
        #[arg(long)]
        minutes: Option<u32>,
        /// Txns per second; 100 by default
        #[arg(long)]
        rate: Option<u32>,
    },
    /// Gives clusters of the real etcd a random history, and moves them to Quorate and back under load
    Migrate(migrate::Options),
    /// Writes the table with which Kubernetes objects are decoded, from the Go modules of Kubernetes
    KubernetesSchema,
    /// Fetches the real etcd that tests and benchmarks compare with, 3.5.1 and 3.7.5, and prints their directories
    RealEtcd {
        /// Also build 3.5.37 and 3.6.18
        #[arg(long)]
        all: bool,
    },
}

/// Parses the cluster size for `chaos`.
fn three_or_five(text: &str) -> Result<u64, String> {
    match text {
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("the cluster size must be 3 or 5".to_owned()),
    }
}
