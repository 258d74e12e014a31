//! One entry of the roster.

use proto::etcdserverpb;

use crate::ids::MemberId;

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// See [`member_id`](super::identity::member_id); never used twice in a cluster.
    pub id: MemberId,
    /// The URLs that other members connect to.
    pub peer_urls: Vec<String>,
    /// Receives the log but does not vote.
    pub is_learner: bool,
    /// Empty until the member has started and published it.
    pub name: String,
    /// The URLs that clients connect to. Empty until published.
    pub client_urls: Vec<String>,
}

impl Member {
    /// Whether the member has run. It publishes its client URLs when it first serves.
    pub fn has_run(&self) -> bool {
        !self.client_urls.is_empty()
    }

    /// Whether it is a learner that stays one, and serves clients. A promotion makes it an ordinary voter.
    pub fn is_replica(&self) -> bool {
        self.is_learner && self.id.has_replica_mark()
    }

    /// Whether it counts against `--max-learners`.
    pub fn is_ordinary_learner(&self) -> bool {
        self.is_learner && !self.is_replica()
    }

    /// Whether the member has exactly these peer URLs, in any order.
    pub fn is_at(&self, urls: &[String]) -> bool {
        self.peer_urls.iter().all(|url| urls.contains(url)) && urls.iter().all(|url| self.peer_urls.contains(url))
    }
}

impl From<&Member> for etcdserverpb::Member {
    fn from(member: &Member) -> Self {
        etcdserverpb::Member {
            id: member.id.0,
            name: member.name.clone(),
            peer_urls: member.peer_urls.clone(),
            client_urls: member.client_urls.clone(),
            is_learner: member.is_learner,
        }
    }
}
