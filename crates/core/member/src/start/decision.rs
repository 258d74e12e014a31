//! The results of the decision.

use super::plan::Plan;
use super::wait::{Obstacle, Wait};
use crate::ids::{Index, MemberId};
use crate::log::Identity;
use crate::rejoin::{Objection, Request};
use store::roster::Member;
use syntax::Version;

/// What a starting member does next.
#[derive(Clone, Debug)]
pub(super) enum Decision {
    /// It takes this step, and decides again.
    Act(Action),
    /// It has no further step to take.
    End(Outcome),
}

/// How a round of a start ends.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The member opens its data, and runs.
    Open(Box<Plan>),
    /// It pauses, and asks its peers again.
    Wait(Wait),
    /// It exits, because only an operator can continue.
    Refuse(Refusal),
}

/// A step of a start.
#[derive(Clone, Debug)]
pub(super) enum Action {
    /// Call [`LocalState::read_logs`](super::LocalState::read_logs), and survey the peers again.
    ReadLogs,
    /// Record that a peer has seen this id run, or has data of an earlier cluster. That peer may be down at the next
    /// start.
    RecordRun(MemberId),
    /// Call [`Damage::repair`](super::Damage::repair).
    Repair,
    /// Replace the store with the image of a peer.
    FetchImage {
        /// This member.
        identity: Identity,
        /// The lowest applied index of a usable image.
        index_min: Index,
        /// The URLs of the peers.
        urls: Vec<String>,
    },
    /// Call [`abandon_bootstrap`](crate::rejoin::abandon_bootstrap), and begin again with the longer list in the flags.
    AbandonBootstrap,
    /// Send the request to the peers, of which only the leader grants it.
    AskLeader(RejoinCall),
    /// Restore the backup of `--initial-restore-from`.
    Restore,
}

/// A request for a new id, and its receivers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejoinCall {
    /// The request.
    pub request: Request,
    /// The cluster.
    pub cluster_id: u64,
    /// The URLs of the peers that have answered.
    pub urls: Vec<String>,
    /// Whether a peer in doubt may stop waiting for this member. Damaged files may have the write that it lacks.
    pub is_empty: bool,
}

/// Why a member must not start.
#[derive(Clone, Debug)]
pub enum Refusal {
    /// `--force-new-cluster` is still set from the last start, and there may be other voters by now.
    LeftoverForce,
    /// No repair applies to the fault that was found, or the flags allow none.
    Unrepaired,
    /// The store must come from a peer, and none has sent one.
    NoImage {
        /// This member.
        identity: Identity,
        /// The damage.
        cause: String,
        /// The error of each peer.
        reasons: Vec<String>,
    },
    /// The member cannot continue under its id, and may not ask for another.
    BeyondRepair {
        /// This member, if it is known.
        identity: Option<Identity>,
        /// The damage.
        cause: String,
        /// Whether other members are known.
        has_peers: bool,
        /// Whether `--force-new-cluster` would repair it.
        can_force: bool,
    },
    /// The logs were set aside to this folder, and nothing names the peers.
    InterruptedRejoin(String),
    /// A peer or its cluster is older than etcd 3.5.
    OldEtcd {
        /// The peer.
        url: String,
        /// The version that is too old.
        version: Version,
        /// Whether that is the version of the cluster, and not of the peer's program.
        is_cluster_version: bool,
    },
    /// The flags do not describe the cluster that the member should join.
    Join(Mismatch),
    /// The member has no data, and has run before.
    DataLost {
        /// As the peer lists it.
        member: Member,
        /// That peer.
        url: String,
    },
    /// The files must not be replaced.
    LastCopy {
        /// Why the member needs a new id.
        cause: String,
        /// Why it must keep its files.
        objection: Objection,
    },
    /// The member was removed, and the cluster has no place for it.
    Removed {
        /// Why the member needs a new id.
        cause: String,
        /// Its old id.
        id: MemberId,
        /// Its peer URLs.
        own_urls: Vec<String>,
    },
    /// The member gets no new id for another reason.
    NoNewId {
        /// Why it needs one.
        cause: String,
        /// Its request.
        request: Request,
        /// Why that has failed.
        obstacle: Obstacle,
    },
    /// The directory is that of another member than the one at the advertised URLs.
    Exchanged {
        /// The id in the directory.
        stored: MemberId,
        /// Its name, if the peer lists it.
        stored_name: Option<String>,
        /// The member at the advertised URLs.
        owner: Box<Member>,
        /// The peer that says so.
        url: String,
    },
    /// The data of `etcdutl cluster restore` has been used, according to the peer at this URL.
    UsedRestore(String),
    /// The peer at this URL has made its first start with a longer list.
    LongerList(String),
    /// The member should restore a backup, but has begun an empty cluster already.
    BegunWithoutRestore,
    /// A restored cluster needs this many learners.
    TooFewLearners(usize),
}

/// How the flags of a joining member differ from its cluster. etcd makes the same checks.
#[derive(Clone, Debug)]
pub enum Mismatch {
    /// No peer answers. It has the reason for each URL.
    NoPeer(Vec<String>),
    /// The lists have different lengths.
    Count {
        /// The members in the flags.
        named: usize,
        /// The members of the cluster.
        listed: usize,
        /// This member's URLs, if it is not among the latter.
        unlisted: Option<Vec<String>>,
    },
    /// The cluster has no member at these URLs.
    Unlisted(Vec<String>),
    /// The cluster has this many learners, which exceeds `--max-learners`.
    Learners(usize),
}

impl From<Action> for Decision {
    fn from(action: Action) -> Decision {
        Decision::Act(action)
    }
}

impl From<Plan> for Decision {
    fn from(plan: Plan) -> Decision {
        Decision::End(Outcome::Open(Box::new(plan)))
    }
}

impl From<Wait> for Decision {
    fn from(wait: Wait) -> Decision {
        Decision::End(Outcome::Wait(wait))
    }
}

impl From<Refusal> for Decision {
    fn from(refusal: Refusal) -> Decision {
        Decision::End(Outcome::Refuse(refusal))
    }
}
