//! Granting, revoking and inspecting leases. Renewal is in `keep_alive`.

use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest,
    LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use proto::methods::path;

use crate::Client;
use crate::call::Retry;
use crate::error::Result;

impl Client {
    /// Grants a lease. `id` 0 lets the server pick; `ttl` is in seconds.
    pub async fn lease_grant(&self, request: LeaseGrantRequest) -> Result<LeaseGrantResponse> {
        self.unary(path::LEASE_GRANT, Retry::Safe, request).await
    }

    /// Revokes a lease and deletes its keys.
    pub async fn lease_revoke(&self, id: i64) -> Result<LeaseRevokeResponse> {
        let request = LeaseRevokeRequest { id };
        self.unary(path::LEASE_REVOKE, Retry::Safe, request).await
    }

    /// The remaining TTL of a lease, which is −1 for an unknown lease.
    pub async fn lease_time_to_live(&self, request: LeaseTimeToLiveRequest) -> Result<LeaseTimeToLiveResponse> {
        self.unary(path::LEASE_TIME_TO_LIVE, Retry::Safe, request).await
    }

    /// All leases.
    pub async fn lease_list(&self) -> Result<LeaseLeasesResponse> {
        self.unary(path::LEASE_LEASES, Retry::Safe, LeaseLeasesRequest {}).await
    }
}
