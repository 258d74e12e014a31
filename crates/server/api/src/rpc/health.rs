//! `grpc.health.v1.Health`. It reports only the server as a whole, under the empty service name.

use super::answer::encoded;
use super::gate::Permit;
use super::streams::Responses;
use bytes::Bytes;
use grpc::{Code, Status};
use proto::health::health_check_response::ServingStatus;
use proto::health::{HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse};
use std::collections::BTreeMap;
use std::future::pending;

fn answer(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

pub(super) async fn check(_: Permit<'_>, request: HealthCheckRequest) -> Result<Bytes, Status> {
    match request.service.as_str() {
        "" => Ok(encoded(&answer(ServingStatus::Serving))),
        _ => Err(Status::new(Code::NotFound, "unknown service")),
    }
}

pub(super) async fn list(_: Permit<'_>, _: HealthListRequest) -> Result<Bytes, Status> {
    Ok(encoded(&HealthListResponse { statuses: BTreeMap::from([(String::new(), answer(ServingStatus::Serving))]) }))
}

/// Sends one response and keeps the stream open. The status never changes.
pub(super) async fn watch(_: Permit<'_>, request: HealthCheckRequest, outbound: Responses<'_>) -> Result<(), Status> {
    let status = match request.service.as_str() {
        "" => ServingStatus::Serving,
        _ => ServingStatus::ServiceUnknown,
    };
    outbound.ready().await?;
    outbound.send(encoded(&answer(status)))?;
    pending().await
}
