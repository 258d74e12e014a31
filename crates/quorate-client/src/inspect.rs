//! The service Inspect, which only Quorate has. etcd returns `Unimplemented`.

use proto::methods::path;
use proto::quoratepb::{ActivityRequest, ActivityResponse, SurveyRequest, SurveyResponse, UsageRequest, UsageResponse};

use crate::Client;
use crate::call::Retry;
use crate::error::Result;

impl Client {
    /// Adds up the keys below a prefix, without transferring them.
    pub async fn usage(&self, request: UsageRequest) -> Result<UsageResponse> {
        self.unary(path::USAGE, Retry::Safe, request).await
    }

    /// The state of the member that serves the call, or of all members.
    pub async fn survey(&self, request: SurveyRequest) -> Result<SurveyResponse> {
        self.unary(path::SURVEY, Retry::Safe, request).await
    }

    /// The busiest prefixes and clients of the cluster, and its slow requests.
    pub async fn activity(&self, request: ActivityRequest) -> Result<ActivityResponse> {
        self.unary(path::ACTIVITY, Retry::Safe, request).await
    }
}
