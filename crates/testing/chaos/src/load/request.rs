//! Sends one request and classifies its outcome.

use crate::history::{Outcome, Request, Response};
use quorate_client::{Client, Code, Error};

/// Sends a request and returns its outcome.
pub async fn send(client: &Client, request: &Request) -> Outcome {
    let response = match request {
        Request::Put(request) => client.put(request.clone()).await.map(Response::Put),
        Request::Delete(request) => client.delete(request.clone()).await.map(Response::Delete),
        Request::Txn(request) => client.txn(request.clone()).await.map(Response::Txn),
        Request::Range(request) => client.range(request.clone()).await.map(Response::Range),
        Request::Grant(request) => client.lease_grant(*request).await.map(Response::Grant),
        Request::Revoke(id) => {
            client.lease_revoke(*id).await.map(|response| Response::Revoke(response.header.unwrap_or_default()))
        }
        Request::Renew(id) => client.lease_keep_alive_once(*id).await.map(Response::Renew),
    };
    response.map_or_else(|error| error_outcome(&error), Outcome::Answered)
}

/// Classifies an error: the request had no effect, or its outcome is unknown.
fn error_outcome(error: &Error) -> Outcome {
    /// Errors that a member returns without changing anything.
    const WITHOUT_EFFECT: [&str; 6] = [
        "etcdserver: requested lease not found",
        "etcdserver: mvcc: database space exceeded",
        "etcdserver: too many requests",
        "etcdserver: mvcc: required revision has been compacted",
        "etcdserver: mvcc: required revision is a future revision",
        "etcdserver: lease already exists",
    ];
    let refused = WITHOUT_EFFECT.iter().any(|message| error.has_message(message));
    match error.code() {
        _ if refused => Outcome::Refused(error.to_string()),
        Some(Code::InvalidArgument) | None => Outcome::Refused(error.to_string()),
        _ => Outcome::Unknown(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::Status;

    #[test]
    fn refusals_are_distinguished_from_unknown_outcomes() {
        let classify = |code, message: &str| error_outcome(&Error::Status(Status::new(code, message)));
        let refused = classify(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
        assert!(matches!(refused, Outcome::Refused(_)));
        assert!(matches!(classify(Code::NotFound, "etcdserver: requested lease not found"), Outcome::Refused(_)));
        assert!(matches!(classify(Code::Unavailable, "etcdserver: request timed out"), Outcome::Unknown(_)));
        assert!(matches!(classify(Code::Unavailable, "etcdserver: leader changed"), Outcome::Unknown(_)));
        assert!(matches!(error_outcome(&Error::timed_out(Vec::new())), Outcome::Unknown(_)));
    }
}
