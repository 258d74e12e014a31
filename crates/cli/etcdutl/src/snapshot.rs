//! `snapshot status` and `snapshot restore`. etcdctl's deprecated 3.5 commands share this code.

use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::log;
use cmdline::spec::CommandSpec;
use offline::{LockTimeout, Restore, Restored, Status};
use serde_json::Value;

use crate::args::{lock_timeout, paths};
use crate::failure;
use crate::salvage::warn_of_defects;
use crate::show::{Report, format, show};

const DATA_DIR: Flag = Flag::text("data-dir", "", "Path to the output data directory");
const WAL_DIR: Flag = Flag::text("wal-dir", "", "Path to the WAL directory (use --data-dir if none given)");
const INITIAL_CLUSTER: Flag = Flag::text(
    "initial-cluster",
    "default=http://localhost:2380",
    "Initial cluster configuration for restore bootstrap",
);
const INITIAL_CLUSTER_TOKEN: Flag = Flag::text(
    "initial-cluster-token",
    "etcd-cluster",
    "Initial cluster token for the etcd cluster during restore bootstrap",
);
const PEER_URLS: Flag = Flag::text(
    "initial-advertise-peer-urls",
    "http://localhost:2380",
    "List of this member's peer URLs to advertise to the rest of the cluster",
);
const NAME: Flag = Flag::text("name", "default", "Human-readable name for this member");
const SKIP_HASH_CHECK: Flag =
    Flag::switch("skip-hash-check", "Ignore snapshot integrity hash value (required if copied from data directory)");
const MEMORY_MAP: Flag =
    Flag::new("initial-memory-map-size", Kind::Uint, "10737418240", "Has no effect, because data is not kept in bbolt");
const BUMP_REVISION: Flag =
    Flag::new("bump-revision", Kind::Uint, "0", "How much to increase the latest revision after restore");
const MARK_COMPACTED: Flag = Flag::switch(
    "mark-compacted",
    "Mark the latest revision after restore as the point of scheduled compaction (required if --bump-revision > 0, \
     disallowed otherwise)",
);

const STATUS: CommandSpec = CommandSpec {
    long: "When --write-out is set to simple, this command prints one comma-separated list.\n\
           Its items are hash, revision, total keys, total size, version.\n",
    ..CommandSpec::new("status <filename>", "Gets backend snapshot status of a given file")
};
const RESTORE: CommandSpec = CommandSpec::new(
    "restore <filename> --data-dir {output dir} [options]",
    "Restores an etcd member snapshot to an etcd directory",
)
.flags(&[
    DATA_DIR,
    WAL_DIR,
    INITIAL_CLUSTER,
    INITIAL_CLUSTER_TOKEN,
    PEER_URLS,
    NAME,
    SKIP_HASH_CHECK,
    MEMORY_MAP,
    BUMP_REVISION,
    MARK_COMPACTED,
]);

/// The commands.
pub const COMMAND: CommandSpec =
    CommandSpec::new("snapshot <subcommand>", "Manages etcd node snapshots").subcommands(&[RESTORE, STATUS]);

/// The flags of `snapshot restore` in etcdctl 3.5.
pub const LEGACY_RESTORE_FLAGS: &[Flag] = &[
    Flag { help: "Path to the data directory", ..DATA_DIR },
    WAL_DIR,
    INITIAL_CLUSTER,
    INITIAL_CLUSTER_TOKEN,
    PEER_URLS,
    NAME,
    SKIP_HASH_CHECK,
];

/// Runs `snapshot status`.
pub fn status(matches: &ArgMatches) -> Result<()> {
    status_as(matches, lock_timeout(matches), Report::Status)
}

/// Runs `snapshot restore`.
pub fn restore(matches: &ArgMatches) -> Result<()> {
    restore_with(matches, lock_timeout(matches), bump_revision)
}

/// Runs `snapshot status` of etcdctl 3.5. `matches` needs the flag `write-out`.
pub fn legacy_status(matches: &ArgMatches, lock_timeout: LockTimeout) -> Result<()> {
    status_as(matches, lock_timeout, Report::LegacyStatus)
}

/// Runs `snapshot restore` of etcdctl 3.5. `matches` needs the [`LEGACY_RESTORE_FLAGS`].
pub fn legacy_restore(matches: &ArgMatches, lock_timeout: LockTimeout) -> Result<()> {
    restore_with(matches, lock_timeout, |_| Ok(0))
}

/// Prints the status of a file. `found` selects the layout.
fn status_as(matches: &ArgMatches, lock_timeout: LockTimeout, found: fn(Status) -> Report) -> Result<()> {
    let files = paths(matches);
    let [file] = files.as_slice() else {
        return Err(Failure::arguments("snapshot status requires exactly one argument"));
    };
    let format = format(matches)?;
    show(format, &found(offline::status(file, lock_timeout).map_err(failure::of_offline)?))
}

/// Restores a file. `bump_revision` reads the flags that only `etcdutl` has.
fn restore_with(
    matches: &ArgMatches,
    lock_timeout: LockTimeout,
    bump_revision: fn(&ArgMatches) -> Result<u64>,
) -> Result<()> {
    let files = paths(matches);
    let [snapshot] = files.as_slice() else {
        return Err(Failure::arguments("snapshot restore requires exactly one argument"));
    };
    let bump_revision = bump_revision(matches)?;
    if archive::is_location(snapshot) {
        let location = syntax::shell_path(snapshot);
        let text = format!("this is an archive: first run `etcdutl archive restore {location} --output FILE`");
        return Err(Failure::new(Exit::Error, text));
    }
    let name = NAME.value(matches);
    let given = |flag: &Flag| Some(flag.value(matches)).filter(|value| !value.is_empty());
    let data_dir = PathBuf::from(given(&DATA_DIR).unwrap_or_else(|| format!("{name}.etcd")));
    let wal_dir = given(&WAL_DIR).map(PathBuf::from);
    let places = [
        ("path", snapshot.clone()),
        ("wal-dir", wal_dir.clone().unwrap_or_else(|| data_dir.join("member/log"))),
        ("data-dir", data_dir.clone()),
        ("snap-dir", data_dir.join("member/snap")),
    ];
    let places = places.map(|(name, path)| (name, Value::from(path.display().to_string())));
    log::info("restoring snapshot", places.clone());
    let restored = offline::restore(&Restore {
        snapshot: snapshot.clone(),
        data_dir,
        wal_dir,
        name,
        initial_cluster: INITIAL_CLUSTER.value(matches),
        initial_cluster_token: INITIAL_CLUSTER_TOKEN.value(matches),
        initial_advertise_peer_urls: PEER_URLS.value(matches),
        skip_hash_check: SKIP_HASH_CHECK.is_on(matches),
        bump_revision,
        lock_timeout,
    })
    .map_err(failure::of_offline)?;
    warn_of_defects(snapshot, &restored.defects);
    if restored.uses_certificates {
        cmdline::out::warning(
            "the backup lacks later revocations and deletions of users, so removed clients and hosts may have access \
             again. In a cluster of `cluster init`, run `etcdutl cluster renew` as soon as the members run, and \
             delete those users again",
        );
    }
    log_changes(&restored, bump_revision);
    let result = [
        ("cluster-id", format!("{:x}", restored.cluster.id)),
        ("local-member-id", format!("{:x}", restored.cluster.me)),
        ("revision", restored.revision.to_string()),
        ("compact-revision", restored.compacted.to_string()),
    ];
    log::info("restored snapshot", places.into_iter().chain(result.map(|(name, text)| (name, text.into()))));
    Ok(())
}

/// Logs what a restore has changed, with etcd's messages and fields. None of it takes effect before the restore is
/// complete.
fn log_changes(Restored { cluster, revision, .. }: &Restored, bump: u64) {
    log::info("Trimming membership information from the backend...", []);
    if bump > 0 {
        let fields = [
            ("latest-revision", revision.saturating_sub_unsigned(bump).into()),
            ("bump-amount", bump.into()),
            ("new-latest-revision", (*revision).into()),
        ];
        log::info("bumping latest revision", fields);
        log::info("marking revision compacted", [("revision", (*revision).into())]);
    }
    for member in &cluster.members {
        let fields = [
            ("cluster-id", format!("{:x}", cluster.id).into()),
            ("local-member-id", format!("{:x}", cluster.me).into()),
            ("added-peer-id", format!("{:x}", member.id).into()),
            ("added-peer-peer-urls", member.peer_urls.clone().into()),
            ("added-peer-is-learner", false.into()),
        ];
        log::info("added member", fields);
    }
}

fn bump_revision(matches: &ArgMatches) -> Result<u64> {
    let bump = BUMP_REVISION.count(matches);
    if (bump > 0) != MARK_COMPACTED.is_on(matches) {
        return Err(Failure::arguments("--mark-compacted required if --revision-bump > 0"));
    }
    Ok(bump)
}
