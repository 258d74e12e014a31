//! The RPCs that a member's own archiver may call. None of them changes the replicated state.

use crate::client::Client;
use grpc::{Code, Status};
use proto::methods::path;

const NEEDED: [&str; 9] = [
    path::AUTH_STATUS,
    path::HASH_KV,
    path::LEASE_TIME_TO_LIVE,
    path::RANGE,
    path::REFLECTION,
    path::REPORT_BACKUP,
    path::SNAPSHOT,
    path::SURVEY,
    path::WATCH,
];

pub(super) fn check(client: &Client, path: &str) -> Result<(), Status> {
    if client.is_archiver && !NEEDED.contains(&path) {
        return Err(Status::new(Code::PermissionDenied, format!("the archiver of a member may not call {path}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_archiver_can_change_nothing() {
        let archiver = Client { is_archiver: true, ..Client::default() };
        assert!(check(&archiver, path::SNAPSHOT).is_ok());
        for path in [path::PUT, path::TXN, path::LEASE_GRANT, path::AUTH_DISABLE, path::MEMBER_ADD] {
            assert_eq!(check(&archiver, path).unwrap_err().code(), Code::PermissionDenied);
            assert!(check(&Client::default(), path).is_ok());
        }
    }
}
