//! `snapshot status` and `snapshot restore`, which moved to `etcdutl` in 3.6. Backup scripts still use them, so they
//! work as in 3.5 and print a deprecation notice.

use clap::ArgMatches;

use crate::cmd::deprecated::{LOCK_TIMEOUT, print_deprecation};
use crate::fail::Result;
use crate::flag::Flag;
use crate::spec::CommandSpec;
use crate::utl::show::Report;
use crate::utl::snapshot::{
    DATA_DIR, INITIAL_CLUSTER, INITIAL_CLUSTER_TOKEN, NAME, PEER_URLS, SKIP_HASH_CHECK, WAL_DIR, restore_with,
    status_as,
};

/// `snapshot status`
pub const STATUS: CommandSpec = CommandSpec {
    long: "\
When --write-out is set to simple, this command prints out comma-separated status lists for each endpoint.
The items in the lists are hash, revision, total keys, total size.

Moved to `etcdutl snapshot status ...`
",
    ..CommandSpec::new("status <filename>", "[deprecated] Gets backend snapshot status of a given file")
};

/// `snapshot restore`
pub const RESTORE: CommandSpec = CommandSpec {
    long: "Moved to `etcdutl snapshot restore ...`\n",
    ..CommandSpec::new(
        "restore <filename> [options]",
        "[deprecated] Restores an etcd member snapshot to an etcd directory",
    )
    .flags(&[
        Flag { help: "Path to the data directory", ..DATA_DIR },
        WAL_DIR,
        INITIAL_CLUSTER,
        INITIAL_CLUSTER_TOKEN,
        PEER_URLS,
        NAME,
        SKIP_HASH_CHECK,
    ])
};

/// Runs `snapshot status`.
pub fn status(matches: &ArgMatches) -> Result<()> {
    print_deprecation("snapshot status");
    status_as(matches, LOCK_TIMEOUT, Report::LegacyStatus)
}

/// Runs `snapshot restore`.
pub fn restore(matches: &ArgMatches) -> Result<()> {
    print_deprecation("snapshot restore");
    restore_with(matches, LOCK_TIMEOUT, |_| Ok(0))
}
