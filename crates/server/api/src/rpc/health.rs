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

fn current(permit: &Permit<'_>) -> ServingStatus {
    if permit.handle().outage().is_some() { ServingStatus::NotServing } else { ServingStatus::Serving }
}

pub(super) async fn check(permit: Permit<'_>, request: HealthCheckRequest) -> Result<Bytes, Status> {
    match request.service.as_str() {
        "" => Ok(encoded(&answer(current(&permit)))),
        _ => Err(Status::new(Code::NotFound, "unknown service")),
    }
}

pub(super) async fn list(permit: Permit<'_>, _: HealthListRequest) -> Result<Bytes, Status> {
    Ok(encoded(&HealthListResponse { statuses: BTreeMap::from([(String::new(), answer(current(&permit)))]) }))
}

/// Sends the status, and then each change of it.
pub(super) async fn watch(
    permit: Permit<'_>,
    request: HealthCheckRequest,
    outbound: Responses<'_>,
) -> Result<(), Status> {
    loop {
        outbound.ready().await?;
        let status = if request.service.is_empty() { current(&permit) } else { ServingStatus::ServiceUnknown };
        outbound.send(encoded(&answer(status)))?;
        match status {
            ServingStatus::ServiceUnknown => pending().await,
            _ if status == ServingStatus::Serving => permit.handle().until_outage().await,
            _ => permit.handle().until_no_outage().await,
        }
    }
}
