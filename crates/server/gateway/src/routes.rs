//! Maps paths to RPCs, following the HTTP annotations of etcd's services.

use crate::call::percent_decode;
use proto::methods::{METHODS, Method, path};

/// Path and RPC, in the order of etcd's services. An RPC with two paths is listed twice.
pub(crate) const ROUTES: &[(&str, &str)] = &[
    ("/v3/kv/range", path::RANGE),
    ("/v3/kv/put", path::PUT),
    ("/v3/kv/deleterange", path::DELETE_RANGE),
    ("/v3/kv/txn", path::TXN),
    ("/v3/kv/compaction", path::COMPACT),
    ("/v3/watch", path::WATCH),
    ("/v3/lease/grant", path::LEASE_GRANT),
    ("/v3/lease/revoke", path::LEASE_REVOKE),
    ("/v3/kv/lease/revoke", path::LEASE_REVOKE),
    ("/v3/lease/keepalive", path::LEASE_KEEP_ALIVE),
    ("/v3/lease/timetolive", path::LEASE_TIME_TO_LIVE),
    ("/v3/kv/lease/timetolive", path::LEASE_TIME_TO_LIVE),
    ("/v3/lease/leases", path::LEASE_LEASES),
    ("/v3/kv/lease/leases", path::LEASE_LEASES),
    ("/v3/cluster/member/add", path::MEMBER_ADD),
    ("/v3/cluster/member/remove", path::MEMBER_REMOVE),
    ("/v3/cluster/member/update", path::MEMBER_UPDATE),
    ("/v3/cluster/member/list", path::MEMBER_LIST),
    ("/v3/cluster/member/promote", path::MEMBER_PROMOTE),
    ("/v3/maintenance/alarm", path::ALARM),
    ("/v3/maintenance/status", path::STATUS),
    ("/v3/maintenance/defragment", path::DEFRAGMENT),
    ("/v3/maintenance/hash", path::HASH),
    ("/v3/maintenance/hashkv", path::HASH_KV),
    ("/v3/maintenance/snapshot", path::SNAPSHOT),
    ("/v3/maintenance/transfer-leadership", path::MOVE_LEADER),
    ("/v3/maintenance/downgrade", path::DOWNGRADE),
    ("/v3/auth/enable", path::AUTH_ENABLE),
    ("/v3/auth/disable", path::AUTH_DISABLE),
    ("/v3/auth/status", path::AUTH_STATUS),
    ("/v3/auth/authenticate", path::AUTHENTICATE),
    ("/v3/auth/user/add", path::USER_ADD),
    ("/v3/auth/user/get", path::USER_GET),
    ("/v3/auth/user/list", path::USER_LIST),
    ("/v3/auth/user/delete", path::USER_DELETE),
    ("/v3/auth/user/changepw", path::USER_CHANGE_PASSWORD),
    ("/v3/auth/user/grant", path::USER_GRANT_ROLE),
    ("/v3/auth/user/revoke", path::USER_REVOKE_ROLE),
    ("/v3/auth/role/add", path::ROLE_ADD),
    ("/v3/auth/role/get", path::ROLE_GET),
    ("/v3/auth/role/list", path::ROLE_LIST),
    ("/v3/auth/role/delete", path::ROLE_DELETE),
    ("/v3/auth/role/grant", path::ROLE_GRANT_PERMISSION),
    ("/v3/auth/role/revoke", path::ROLE_REVOKE_PERMISSION),
    ("/v3/lock/lock", path::LOCK),
    ("/v3/lock/unlock", path::UNLOCK),
    ("/v3/election/campaign", path::ELECTION_CAMPAIGN),
    ("/v3/election/proclaim", path::ELECTION_PROCLAIM),
    ("/v3/election/leader", path::ELECTION_LEADER),
    ("/v3/election/observe", path::ELECTION_OBSERVE),
    ("/v3/election/resign", path::ELECTION_RESIGN),
    ("/v3/inspect/usage", path::USAGE),
    ("/v3/inspect/survey", path::SURVEY),
    ("/v3/inspect/activity", path::ACTIVITY),
    ("/v3/inspect/reportbackup", path::REPORT_BACKUP),
    ("/v3/replicas/add", path::REPLICA_ADD),
];

/// The RPC of a path, which may be percent-encoded.
pub(crate) fn find(path: &str) -> Option<&'static Method> {
    let path = percent_decode(path);
    let (_, rpc) = ROUTES.iter().find(|(route, _)| *route == path)?;
    METHODS.iter().find(|method| method.path == *rpc)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rpc_of_etcd_but_range_stream_has_a_route() {
        for method in METHODS {
            let is_etcds = !method.service.starts_with("grpc.");
            let has_route = ROUTES.iter().any(|(_, rpc)| *rpc == method.path);
            assert_eq!(has_route, is_etcds && method.path != path::RANGE_STREAM, "{}", method.path);
        }
        for (route, rpc) in ROUTES {
            assert_eq!(find(route).map(|method| method.path), Some(*rpc));
        }
        assert!(find("/v3/kv/%72ange").is_some());
        assert_eq!(find("/v3/kv/range/"), None);
    }
}
