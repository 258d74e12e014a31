//! `export`: returns the data directory of a member to etcd. etcd has no such command.

use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::Result;
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::spec::CommandSpec;
use offline::{Exported, Summary};

use crate::args::{lock_timeout, optional_path, require};
use crate::failure;
use crate::progress::reporter;
use crate::salvage::warn_of_defects;

const DATA_DIR: Flag = Flag::text("data-dir", "", "Required. The data directory of a stopped member.");
const WAL_DIR: Flag = Flag::text("wal-dir", "", "The --wal-dir of that member. etcd must get the same one.");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "Converts the data directory of a stopped member, so that etcd of the cluster's version starts on it as the \
           same member. Quorate's files are kept in member/before-export. If the command is interrupted, run it \
           again.\n",
    ..CommandSpec::new("export", "Converts a data directory to etcd's format")
        .flags(&[DATA_DIR, WAL_DIR])
        .without_arguments()
};

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    require(program, path, matches, &[DATA_DIR])?;
    let (dir, wal_dir) = (PathBuf::from(DATA_DIR.value(matches)), optional_path(&WAL_DIR, matches));
    let mut summary = None;
    let exported = offline::export(&dir, wal_dir.as_deref(), lock_timeout(matches), &reporter(), |verified| {
        warn_of_defects(&dir, &offline::Defects { damage: verified.damage.clone(), loss: verified.loss.clone() });
        if verified.v2_nodes > 0 {
            out::warning(&format!(
                "etcd will not serve the keys and directories of API version 2 ({}) through that API. They remain as \
                 keys below {}",
                verified.v2_nodes,
                v2keys::PREFIX
            ));
        }
        summary = Some(verified.clone());
    })
    .map_err(failure::of_offline)?;
    let Exported::Now(archives) = exported else {
        return out::line(&format!("{} is already a data directory of etcd. Nothing was changed.", dir.display()));
    };
    let (what, etcd) = match &summary {
        Some(summary) => (describe(summary), release(summary.cluster_version.as_deref())),
        None => ("Finished an interrupted export.".to_owned(), release(None)),
    };
    let flag = wal_dir.map(|wal_dir| format!(" with --wal-dir {}", wal_dir.display())).unwrap_or_default();
    out::line(&format!(
        "{what}\nStart {etcd} on {}{flag}.\nQuorate's files are in {}. Delete them when etcd runs, and never put them \
         back.",
        dir.display(),
        archives.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(" and ")
    ))
}

fn describe(Summary { identity, applied, tail, hash, .. }: &Summary) -> String {
    format!(
        "Exported member {:x} of cluster {:x}: revision {}, hash {} (verified), applied index {applied}, later log \
         entries {tail}.",
        identity.member_id, identity.cluster_id, hash.hash_revision, hash.hash
    )
}

/// The release of etcd for a cluster version.
fn release(version: Option<&str>) -> String {
    match version.and_then(syntax::Version::parse).filter(|version| version.minor > 0) {
        Some(version) => format!("etcd {}.{}", version.major, version.minor),
        None => "etcd of the cluster's version".to_owned(),
    }
}
