//! The Maintenance service.
//!
//! Most of these calls concern the member that serves them. Use [`Client::at`] to choose it.

use proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeRequest, DowngradeResponse,
    HashKvRequest, HashKvResponse, MoveLeaderRequest, MoveLeaderResponse, StatusRequest, StatusResponse,
    alarm_request::AlarmAction, downgrade_request::DowngradeAction,
};
use proto::methods::path;

use crate::Client;
use crate::call::{Retry, refused_by_learner};
use crate::error::{Code, Result};

impl Client {
    /// The status of the member that serves the call.
    pub async fn status(&self) -> Result<StatusResponse> {
        self.unary(path::STATUS, Retry::Safe, StatusRequest {}).await
    }

    /// Whether the member that serves the call runs Quorate. Every build of it has gRPC reflection, and etcd has none.
    pub async fn is_quorate(&self) -> Result<bool> {
        // An empty request is invalid, which only a server with that service notices.
        match self.unary::<(), ()>(path::REFLECTION, Retry::Never, ()).await {
            Err(error) if error.code() == Some(Code::Unimplemented) => Ok(false),
            Err(error) if error.code() != Some(Code::InvalidArgument) && !refused_by_learner(&error) => Err(error),
            _ => Ok(true),
        }
    }

    /// A checksum of the member's history up to a revision; 0 is the current one.
    pub async fn hash_kv(&self, revision: i64) -> Result<HashKvResponse> {
        let request = HashKvRequest { revision };
        self.unary(path::HASH_KV, Retry::Safe, request).await
    }

    /// The active alarms of all members.
    pub async fn alarm_list(&self) -> Result<AlarmResponse> {
        self.alarm(AlarmRequest { action: AlarmAction::Get.into(), ..AlarmRequest::default() }).await
    }

    /// Lists, raises or clears alarms. Idempotent.
    pub async fn alarm(&self, request: AlarmRequest) -> Result<AlarmResponse> {
        self.unary(path::ALARM, Retry::Safe, request).await
    }

    /// Transfers leadership. Must be sent to the leader.
    pub async fn move_leader(&self, target: u64) -> Result<MoveLeaderResponse> {
        let request = MoveLeaderRequest { target_id: target };
        self.unary(path::MOVE_LEADER, Retry::Safe, request).await
    }

    /// Releases unused space in the member's database. The member may not serve requests meanwhile.
    pub async fn defragment(&self) -> Result<DefragmentResponse> {
        self.unary(path::DEFRAGMENT, Retry::Never, DefragmentRequest {}).await
    }

    /// Asks whether the cluster could be downgraded to a version like `3.6`.
    pub async fn downgrade_validate(&self, version: &str) -> Result<DowngradeResponse> {
        self.downgrade(DowngradeAction::Validate, version).await
    }

    /// Lets members of this version join, and lowers the cluster version once all members run it.
    pub async fn downgrade_enable(&self, version: &str) -> Result<DowngradeResponse> {
        self.downgrade(DowngradeAction::Enable, version).await
    }

    /// Cancels a downgrade in progress.
    pub async fn downgrade_cancel(&self) -> Result<DowngradeResponse> {
        self.downgrade(DowngradeAction::Cancel, "").await
    }

    async fn downgrade(&self, action: DowngradeAction, version: &str) -> Result<DowngradeResponse> {
        let request = DowngradeRequest { action: action.into(), version: version.to_owned() };
        self.unary(path::DOWNGRADE, Retry::Never, request).await
    }
}
