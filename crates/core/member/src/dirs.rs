//! The parts of a member's data directory.

pub use crate::files::is_stray;

/// The write-ahead log.
pub const LOG: &str = "member/log";
/// The revision log.
pub const STORE: &str = "member/store";
/// Snapshots that have been received and not yet installed.
pub const SNAPSHOTS: &str = "member/snap";
/// The record of events.
pub const EVENTS: &str = "member/events";
/// Copies of the store from before a snapshot that may lack some of its writes.
pub const BEFORE_SNAPSHOT: &str = "member/before-snapshot";
/// The prefix of the files with entries that a leader has replaced.
pub const DROPPED: &str = "member/dropped-";
/// Space for the next of those files.
pub const RESERVE: &str = "member/reserve";
/// The marker of a member whose inherited keys differ from those of a peer.
pub const KEYS_DIFFER: &str = "member/keys-differ";
/// Start scripts take a data directory without these for an empty one. The second is the place of etcd's log.
pub const EXPECTED: [&str; 2] = [SNAPSHOTS, "member/wal"];
/// The marker of an incomplete first start.
pub const FIRST_START: &str = "member/first-start";
/// The record of a member without data that a peer has seen run. Start scripts would take `member` for data.
pub const HAS_RUN: &str = "has-run";
/// The marker of a member that has begun a history which may have replaced an older one.
pub const UNCONFIRMED: &str = "member/unconfirmed";
/// A copy of the lineage of the store.
pub const LINEAGE: &str = "member/lineage";
/// The marker of a member that lacks entries which it has acknowledged.
pub const ROLLED_BACK: &str = "member/rolled-back";
/// The marker of a member that has exited because of its removal, until a quorum accepts it again.
pub const REMOVED: &str = "member/removed";
/// The marker of a member that has met the restored cluster which replaces its own.
pub const REPLACED: &str = "member/replaced";
/// The marker of a member whose last start had `--force-new-cluster`.
pub const FORCED: &str = "member/forced";
/// The marker of data from `etcdutl cluster restore` that has not been started.
pub const RESTORED: &str = "member/restored";
/// The marker of an incomplete repair.
pub const REPAIRING: &str = "member/repairing";
/// The marker of a member whose files are being moved aside.
pub const SETTING_ASIDE: &str = "member/setting-aside";
/// The record of the peers of a member that has set its files aside, and has no new log yet.
pub const REJOINING: &str = "member/rejoining";
/// The record of an orderly stop of a cluster's only member.
pub const STOPPED: &str = "member/stopped";
/// The record of roughly how far a member has come.
pub const PROGRESS: &str = "member/progress";
/// The second record of the term and the vote.
pub const VOTE: &str = "member/vote";
/// The marker of a write-ahead log that may have lost its end, until the peers have settled that.
pub const TAIL_IN_DOUBT: &str = "member/tail-in-doubt";
/// The marker of an operator's decision to end that doubt without the voters that are down.
pub const LOSS_ACCEPTED: &str = "member/loss-accepted";
/// The marker of such a doubt that no peer has settled.
pub const POSSIBLE_LOSS: &str = "member/possible-loss";
/// The name of the file in a linked directory that records which data directory uses it.
pub const OWNER: &str = "owner";
/// The marker of a join that was refused because etcd has keys of API version 2. It contains their number.
pub const V2_KEYS: &str = "member/v2-keys";
