//! `snapshot status` and `snapshot restore`, which moved to `etcdutl` in 3.6. Backup scripts still use them, so they
//! work as in 3.5 and print a deprecation notice.

use clap::ArgMatches;
use cmdline::fail::Result;
use cmdline::spec::CommandSpec;

use crate::cmd::deprecated::{LOCK_TIMEOUT, print_deprecation};

/// `snapshot status`
pub const STATUS: CommandSpec = CommandSpec {
    long: "\
When --write-out is set to simple, this command prints one comma-separated list.
Its items are hash, revision, total keys, total size.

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
    .flags(etcdutl::LEGACY_RESTORE_FLAGS)
};

/// Runs `snapshot status`.
pub fn status(matches: &ArgMatches) -> Result<()> {
    print_deprecation("snapshot status");
    etcdutl::legacy_status(matches, LOCK_TIMEOUT)
}

/// Runs `snapshot restore`.
pub fn restore(matches: &ArgMatches) -> Result<()> {
    print_deprecation("snapshot restore");
    etcdutl::legacy_restore(matches, LOCK_TIMEOUT)
}
