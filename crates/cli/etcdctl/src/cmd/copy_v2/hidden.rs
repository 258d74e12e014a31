//! Finds the paths of the source's hidden nodes. No request lists them, so they come from its data directory.

use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use v2keys::Path;

pub const FROM_DATA_DIR: Flag =
    Flag::text("from-data-dir", "", "data directory of the etcd at --from, which has the names of the hidden nodes");
pub const FROM_WAL_DIR: Flag = Flag::text("from-wal-dir", "", "the --wal-dir of that etcd, if it has one");
pub const SKIP_HIDDEN: Flag = Flag::switch("skip-hidden", "copy only those hidden nodes that are given as paths");

/// The files of a member of the source.
pub struct Files {
    data_dir: PathBuf,
    wal_dir: Option<PathBuf>,
}

impl Files {
    /// `None` if the user does without the hidden nodes.
    pub fn of(matches: &ArgMatches) -> Result<Option<Files>> {
        let path = |flag: Flag| Some(flag.value(matches)).filter(|path| !path.is_empty()).map(PathBuf::from);
        match (path(FROM_DATA_DIR), SKIP_HIDDEN.is_on(matches)) {
            (Some(data_dir), false) => Ok(Some(Files { data_dir, wal_dir: path(FROM_WAL_DIR) })),
            (None, true) => Ok(None),
            (Some(_), true) => Err(Failure::arguments("--from-data-dir and --skip-hidden exclude each other")),
            (None, false) => Err(Failure::arguments(
                "the source does not list nodes whose names begin with _, so they would be lost. Run copy-v2 on a \
                 machine of the source, with --from-data-dir. To copy only those that you give as paths, add \
                 --skip-hidden",
            )),
        }
    }

    /// The paths of all hidden nodes that this cluster had at this raft index, and of some that it did not have.
    pub fn hidden_paths(&self, cluster_id: Option<u64>, raft_index: u64) -> Result<Vec<Path>> {
        let refusal =
            |why: String| Failure::new(Exit::Error, format!("--from-data-dir {} {why}", self.data_dir.display()));
        let found = offline::hidden_v2_nodes(&self.data_dir, self.wal_dir.as_deref())
            .map_err(|error| refusal(format!("cannot be read: {error}")))?;

        if Some(found.identity.cluster_id) != cluster_id {
            return Err(refusal("belongs to another cluster than the source".to_owned()));
        }
        if found.last.0 < raft_index {
            return Err(refusal(format!(
                "ends at index {}, but the source is at {raft_index}: give the directory of the member at --from",
                found.last
            )));
        }
        Ok(found.paths.iter().map(|path| Path::new(path)).collect())
    }
}
