//! Why a member waits before it serves. The log, `/readyz` and `etcdctl doctor` all show this value.

use crate::rejoin::Refusal;
use std::fmt;

/// What a member waits for. It displays as its [subject](Wait::subject) and its [reason](Wait::reason).
///
/// A member begins the last two kinds only after it has opened its data, because its peers may need its answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    /// It needs a new id.
    Rejoin {
        /// Why it needs one.
        cause: String,
        /// Why it has none yet.
        obstacle: Obstacle,
    },
    /// It would begin an empty cluster, but an initial member still has it in another one.
    OtherCluster {
        /// The peer URL of that member.
        url: String,
        /// Its cluster.
        cluster_id: u64,
    },
    /// It would restore a backup, but this peer may have data. The text has its URL and the reason.
    Restore(String),
    /// Its first start needs the answers of the members with these names.
    Answers(Vec<String>),
    /// Its write-ahead log may have lost its end, and it has not heard all voters.
    Voters {
        /// The names of those that it needs.
        names: Vec<String>,
        /// The absolute path of its data directory.
        data_dir: String,
        /// The rest of `--torn-tail-timeout`, if that is set.
        seconds_left: Option<u64>,
    },
}

/// Why a member has no new id yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Its files have committed entries that no peer has.
    Ahead,
    /// No peer of its cluster answers. It has the reason for each URL.
    NoPeer(Vec<String>),
    /// It runs without `--auto-rejoin`, and no operator has added it.
    NotAdded,
    /// The leader has refused, or has not answered.
    Leader {
        /// For the log.
        reason: String,
        /// See [`Obstacle::is_final`].
        is_final: bool,
    },
}

impl Wait {
    /// The message of the log line.
    pub fn subject(&self) -> &'static str {
        match self {
            Wait::Rejoin { .. } => "waiting to rejoin the cluster",
            Wait::OtherCluster { .. } => "waiting to begin an empty cluster",
            Wait::Restore(_) => "waiting to restore until all other members have answered that they are empty",
            Wait::Answers(_) => "waiting for all initial members to confirm that this member has never run",
            Wait::Voters { .. } => "waiting for all voters, because the write-ahead log may have lost its end",
        }
    }

    /// The details, and the remedy.
    pub fn reason(&self) -> String {
        match self {
            Wait::Rejoin { obstacle, .. } => obstacle.to_string(),
            Wait::OtherCluster { url, cluster_id } => format!(
                "cluster ID mismatch: {url} has the data of cluster {cluster_id:x}, which lists this member. To \
                 keep that data, move this member's data directory aside, correct --initial-cluster-token, and see \
                 docs/guides/repair.md, \"A member has lost its data\" or \"The majority is lost\". To begin an empty \
                 cluster all the same, start the empty members once with --begin-anew"
            ),
            Wait::Restore(reason) => reason.clone(),
            Wait::Answers(names) => format!(
                "start {} with the existing data. After a deliberate change of the token, start once with --begin-anew \
                 and without --strict-first-start. docs/reference/errors.md has the other cases",
                names.join(", ")
            ),
            Wait::Voters { names, data_dir, seconds_left } => {
                let data_dir = syntax::shell_word(data_dir);
                let limit = seconds_left.map_or_else(String::new, |seconds| {
                    format!(
                        ". Otherwise this member continues without them in {seconds} s (--torn-tail-timeout, counted \
                         while a majority runs)"
                    )
                });
                format!(
                    "start {} with the existing data. If that is impossible, accept that the last acknowledged writes \
                     may be lost: run `etcdutl accept-loss --data-dir {data_dir}` on this member's host or in its \
                     pod{limit}",
                    names.join(", ")
                )
            }
        }
    }

    /// Whether the member gives up if this wait persists.
    pub fn is_final(&self) -> bool {
        matches!(self, Wait::Rejoin { obstacle, .. } if obstacle.is_final())
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.subject(), self.reason())
    }
}

impl Obstacle {
    /// Whether only an operator or a new leader can remove it. Both may be at work, so the member still waits a little.
    pub fn is_final(&self) -> bool {
        matches!(self, Obstacle::NotAdded | Obstacle::Leader { is_final: true, .. })
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const GUIDE: &str = "see docs/guides/repair.md, \"The majority is lost\"";
        match self {
            Obstacle::Ahead => write!(
                out,
                "this member's files have committed entries that no responding member has: start the other members, or \
                 {GUIDE}"
            ),
            Obstacle::NoPeer(failures) => {
                write!(out, "no other member responds ({}): start them, or {GUIDE}", failures.join("; "))
            }
            Obstacle::NotAdded => Refusal::NotMember.fmt(out),
            Obstacle::Leader { reason, .. } => out.write_str(reason),
        }
    }
}
