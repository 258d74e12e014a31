//! Admission checks for calls, equivalent to etcd's interceptors.
//!
//! A call is refused if the member is stopping, is a learner and no replica, or has no leader although the client
//! requires one. The client's API version is counted. No check reads the request, except that a learner serves
//! serializable ranges.

use super::answer::{refused, status_of};
use crate::metrics;
use crate::metrics::CallKind;
use grpc::{Code, Metadata, Status};
use member::core::Status as CoreStatus;
use member::ids::MemberId;
use node::{Handle, Unavailable};
use proto::etcdserverpb::RangeRequest;
use store::Refusal;

pub(super) struct Admission {
    handle: Handle,
}

/// Whether the method at `path` exposes keys or leases.
fn serves_state(path: &str) -> bool {
    let services =
        ["/etcdserverpb.KV/", "/etcdserverpb.Watch/", "/etcdserverpb.Lease/", "/v3lockpb.", "/v3electionpb."];
    services.iter().any(|service| path.starts_with(service)) || path == proto::methods::path::USAGE
}

impl Admission {
    pub(super) fn new(handle: Handle) -> Admission {
        Admission { handle }
    }

    /// Checks any call except a range.
    pub(super) fn check(&self, metadata: &Metadata, allowed_on_learner: bool) -> Result<(), Status> {
        self.decide(metadata, allowed_on_learner)
    }

    /// Checks a range. A learner serves it only if it is serializable.
    pub(super) fn check_range(&self, metadata: &Metadata, request: &RangeRequest) -> Result<(), Status> {
        self.decide(metadata, request.serializable)
    }

    /// Refuses calls that expose keys or leases if a CORRUPT alarm names this member or no specific member. Maintenance
    /// calls still work. Independently of this, Store refuses writes on all members during the alarm.
    pub(super) fn check_not_corrupt(&self, path: &str) -> Result<(), Status> {
        if self.handle.is_corrupt() && serves_state(path) {
            return Err(refused(Refusal::Corrupt));
        }
        Ok(())
    }

    /// Resolves with the same error when such an alarm is raised, to end an open stream.
    pub(super) async fn until_corrupt(&self, path: &str) -> Status {
        if !serves_state(path) {
            return std::future::pending().await;
        }
        self.handle.until_corrupt().await;
        refused(Refusal::Corrupt)
    }

    /// Counts the API version that the client reports.
    pub(super) fn check_api_version(&self, metadata: &Metadata, kind: CallKind) -> Result<(), Status> {
        let version = match &metadata.client_api_version {
            None => "unknown",
            Some(bytes) => std::str::from_utf8(bytes)
                .map_err(|_| Status::new(Code::InvalidArgument, "etcdserver: invalid client api version"))?,
        };
        metrics::client_request(kind, version);
        Ok(())
    }

    fn decide(&self, metadata: &Metadata, allowed_on_learner: bool) -> Result<(), Status> {
        if self.handle.is_stopping() {
            return Err(status_of(&Unavailable::Stopped.into()));
        }
        check_status(&self.handle.status(), Demands { require_leader: metadata.require_leader, allowed_on_learner })
    }
}

/// What a call needs of the member that serves it.
#[derive(Clone, Copy)]
struct Demands {
    require_leader: bool,
    allowed_on_learner: bool,
}

/// The checks that depend only on Core's status.
fn check_status(
    core_status: &CoreStatus,
    Demands { require_leader, allowed_on_learner }: Demands,
) -> Result<(), Status> {
    if core_status.refuses_clients() && !allowed_on_learner {
        return Err(Status::new(Code::FailedPrecondition, "etcdserver: rpc not supported for learner"));
    }
    // Clients of a leader that has exited reconnect at once, and give up their watches after this error.
    if require_leader && core_status.leader == MemberId::NONE && !core_status.is_replacing_leader {
        return Err(status_of(&Unavailable::NoLeader.into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use member::ids::MemberId;

    use super::*;

    const PLAIN: Demands = Demands { require_leader: false, allowed_on_learner: false };

    fn voter(leader: u64) -> CoreStatus {
        CoreStatus { leader: MemberId(leader), ..CoreStatus::default() }
    }

    fn learner(leader: u64) -> CoreStatus {
        CoreStatus { is_learner: true, ..voter(leader) }
    }

    #[test]
    fn learner_refuses_unsupported_calls() {
        assert_eq!(check_status(&learner(2), Demands { allowed_on_learner: true, ..PLAIN }), Ok(()));
        let status = check_status(&learner(2), PLAIN).unwrap_err();
        assert_eq!(status.code(), Code::FailedPrecondition);
        assert_eq!(status.message(), "etcdserver: rpc not supported for learner");
    }

    #[test]
    fn missing_leader_refuses_only_calls_that_require_one() {
        assert_eq!(check_status(&voter(0), PLAIN), Ok(()));
        assert_eq!(check_status(&voter(2), Demands { require_leader: true, ..PLAIN }), Ok(()));
        let status = check_status(&voter(0), Demands { require_leader: true, ..PLAIN }).unwrap_err();
        assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"));
    }
}
