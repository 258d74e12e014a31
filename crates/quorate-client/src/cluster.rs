//! The Cluster service.
//!
//! As in etcd's client, a membership change is never retried once a member may have received it.

use proto::etcdserverpb::{
    MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse, MemberPromoteRequest,
    MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse, MemberUpdateRequest, MemberUpdateResponse,
};
use proto::methods::path;
use proto::quoratepb::AddReplicaRequest;

use crate::call::Retry;
use crate::error::Result;
use crate::{Client, peer_urls};

impl Client {
    /// Lists the members. A linearizable request is confirmed with the leader.
    pub async fn member_list(&self, request: MemberListRequest) -> Result<MemberListResponse> {
        self.unary(path::MEMBER_LIST, Retry::Safe, request).await
    }

    /// Adds a voting member with these peer URLs.
    pub async fn member_add(&self, peer_urls: Vec<String>) -> Result<MemberAddResponse> {
        self.add(MemberAddRequest { peer_urls, is_learner: false }).await
    }

    /// Adds a learner, which receives all data but does not vote.
    pub async fn member_add_as_learner(&self, peer_urls: Vec<String>) -> Result<MemberAddResponse> {
        self.add(MemberAddRequest { peer_urls, is_learner: true }).await
    }

    /// Adds a replica, which is a learner that serves clients and is never promoted automatically. Only Quorate has
    /// replicas.
    pub async fn member_add_as_replica(&self, peer_urls: Vec<String>) -> Result<MemberAddResponse> {
        peer_urls::check(&peer_urls)?;
        self.unary(path::REPLICA_ADD, Retry::Never, AddReplicaRequest { peer_urls }).await
    }

    async fn add(&self, request: MemberAddRequest) -> Result<MemberAddResponse> {
        peer_urls::check(&request.peer_urls)?;
        self.unary(path::MEMBER_ADD, Retry::Never, request).await
    }

    /// Removes a member. It stops when it learns of this.
    pub async fn member_remove(&self, id: u64) -> Result<MemberRemoveResponse> {
        self.unary(path::MEMBER_REMOVE, Retry::Never, MemberRemoveRequest { id }).await
    }

    /// Replaces the peer URLs of a member.
    pub async fn member_update(&self, id: u64, peer_urls: Vec<String>) -> Result<MemberUpdateResponse> {
        peer_urls::check(&peer_urls)?;
        let request = MemberUpdateRequest { id, peer_urls };
        self.unary(path::MEMBER_UPDATE, Retry::Never, request).await
    }

    /// Promotes a learner to a voter. Refused until it has almost all of the leader's log.
    pub async fn member_promote(&self, id: u64) -> Result<MemberPromoteResponse> {
        self.unary(path::MEMBER_PROMOTE, Retry::Never, MemberPromoteRequest { id }).await
    }
}
