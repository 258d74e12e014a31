//! Tells replicas from other learners in etcd's messages, which have no field for that.

use ids::MemberId;

use crate::etcdserverpb::{Member, StatusResponse};

impl Member {
    /// Whether it is a learner that stays one, and serves clients.
    pub fn is_replica(&self) -> bool {
        self.is_learner && MemberId(self.id).has_replica_mark()
    }

    /// Whether it is a learner that waits for its vote.
    pub fn is_ordinary_learner(&self) -> bool {
        self.is_learner && !self.is_replica()
    }
}

impl StatusResponse {
    /// Whether the member refuses most calls, because it is a learner and no replica.
    pub fn refuses_clients(&self) -> bool {
        self.is_learner && !self.header.is_some_and(|header| MemberId(header.member_id).has_replica_mark())
    }
}
