//! The table of all RPCs. Each row names the rule that a request must meet, and the handler that serves it then.
//!
//! A handler is reachable only through its row, and a row can only call it through the [`Gate`], which takes a rule.

use super::answer::{decode, decode_txn};
use super::gate::{Gate, Pending};
use super::streams::Messages;
use super::{
    auth, cluster, election, health, inspect, kv, lease, lock, login, maintenance, range_stream, reflection, rules,
    snapshot, watch,
};
use bytes::Bytes;
use grpc::Answer;
use proto::etcdserverpb::RangeRequest;
use proto::methods::path;

/// Starts a unary call from its encoded request.
pub(super) type StartUnary = for<'a> fn(Gate<'a>, Bytes) -> Pending<'a, Answer>;

/// How an RPC is started.
pub(super) enum Row {
    /// The router decodes a range itself, because admission depends on the request.
    Range(for<'a> fn(Gate<'a>, RangeRequest) -> Pending<'a, Answer>),
    Unary(StartUnary),
    Stream(for<'a> fn(Gate<'a>, Messages<'a>) -> Pending<'a, ()>),
}

/// The row of the RPC at `path`. An RPC without one cannot be called.
pub(super) fn row(path: &str) -> Option<Row> {
    use Row::{Range, Stream, Unary};
    Some(match path {
        path::RANGE => Range(|gate, request| gate.unary(Ok(request), rules::range, kv::range)),
        path::RANGE_STREAM => Stream(|gate, body| gate.stream(body, rules::range_stream, range_stream::range_stream)),
        path::PUT => Unary(|gate, body| gate.unary(decode(body), rules::put, kv::put)),
        path::DELETE_RANGE => Unary(|gate, body| gate.unary(decode(body), rules::delete_range, kv::delete_range)),
        path::TXN => Unary(|gate, body| gate.unary(decode_txn(body), rules::txn, kv::txn)),
        path::COMPACT => Unary(|gate, body| gate.unary(decode(body), rules::admin, kv::compact)),
        path::WATCH => Stream(|gate, body| gate.duplex(body, rules::watch, watch::watch)),

        path::LEASE_GRANT => Unary(|gate, body| gate.unary(decode(body), rules::user, lease::grant)),
        path::LEASE_REVOKE => Unary(|gate, body| gate.unary(decode(body), rules::revoke, lease::revoke)),
        path::LEASE_KEEP_ALIVE => Stream(|gate, body| gate.duplex(body, rules::keep_alive, lease::keep_alive)),
        path::LEASE_TIME_TO_LIVE => {
            Unary(|gate, body| gate.unary(decode(body), rules::time_to_live, lease::time_to_live))
        }
        path::LEASE_LEASES => Unary(|gate, body| gate.unary(decode(body), rules::leases, lease::leases)),

        path::MEMBER_LIST => Unary(|gate, body| gate.unary(decode(body), rules::member_list, cluster::member_list)),
        path::MEMBER_ADD => Unary(|gate, body| gate.unary(decode(body), rules::member_add, cluster::member_add)),
        path::MEMBER_REMOVE => Unary(|gate, body| gate.unary(decode(body), rules::admin, cluster::member_remove)),
        path::MEMBER_UPDATE => Unary(|gate, body| gate.unary(decode(body), rules::admin, cluster::member_update)),
        path::MEMBER_PROMOTE => Unary(|gate, body| gate.unary(decode(body), rules::admin, cluster::member_promote)),

        path::ALARM => Unary(|gate, body| gate.unary(decode(body), rules::alarm, maintenance::alarm)),
        path::STATUS => Unary(|gate, body| gate.unary(decode(body), rules::local_user, maintenance::status)),
        path::DEFRAGMENT => Unary(|gate, body| gate.unary(decode(body), rules::local_admin, maintenance::defragment)),
        path::HASH => Unary(|gate, body| gate.unary(decode(body), rules::local_admin, maintenance::hash)),
        path::HASH_KV => Unary(|gate, body| gate.unary(decode(body), rules::local_admin, maintenance::hash_kv)),
        path::SNAPSHOT => Stream(|gate, body| gate.stream(body, rules::local_admin, snapshot::snapshot)),
        path::MOVE_LEADER => Unary(|gate, body| gate.unary(decode(body), rules::local_admin, maintenance::move_leader)),
        path::DOWNGRADE => Unary(|gate, body| gate.unary(decode(body), rules::admin, maintenance::downgrade)),

        path::AUTHENTICATE => Unary(|gate, body| gate.unary(decode(body), rules::public, login::authenticate)),
        path::AUTH_STATUS => Unary(|gate, body| gate.unary(decode(body), rules::no_invalid_token, auth::status)),
        path::AUTH_ENABLE => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::enable)),
        path::AUTH_DISABLE => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::disable)),
        path::USER_ADD => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::user_add)),
        path::USER_GET => Unary(|gate, body| gate.unary(decode(body), rules::user_get, auth::user_get)),
        path::USER_LIST => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::user_list)),
        path::USER_DELETE => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::user_delete)),
        path::USER_CHANGE_PASSWORD => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::change_password)),
        path::USER_GRANT_ROLE => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::grant_role)),
        path::USER_REVOKE_ROLE => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::revoke_role)),
        path::ROLE_ADD => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::role_add)),
        path::ROLE_GET => Unary(|gate, body| gate.unary(decode(body), rules::role_get, auth::role_get)),
        path::ROLE_LIST => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::role_list)),
        path::ROLE_DELETE => Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::role_delete)),
        path::ROLE_GRANT_PERMISSION => {
            Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::grant_permission))
        }
        path::ROLE_REVOKE_PERMISSION => {
            Unary(|gate, body| gate.unary(decode(body), rules::admin, auth::revoke_permission))
        }

        path::LOCK => Unary(|gate, body| gate.unary(decode(body), rules::lock, lock::lock)),
        path::UNLOCK => Unary(|gate, body| gate.unary(decode(body), rules::unlock, lock::unlock)),
        path::ELECTION_CAMPAIGN => Unary(|gate, body| gate.unary(decode(body), rules::campaign, election::campaign)),
        path::ELECTION_PROCLAIM => Unary(|gate, body| gate.unary(decode(body), rules::proclaim, election::proclaim)),
        path::ELECTION_LEADER => Unary(|gate, body| gate.unary(decode(body), rules::leader, election::leader)),
        path::ELECTION_OBSERVE => Stream(|gate, body| gate.stream(body, rules::observe, election::observe)),
        path::ELECTION_RESIGN => Unary(|gate, body| gate.unary(decode(body), rules::resign, election::resign)),

        path::HEALTH_CHECK => Unary(|gate, body| gate.unary(decode(body), rules::public, health::check)),
        path::HEALTH_LIST => Unary(|gate, body| gate.unary(decode(body), rules::public, health::list)),
        path::HEALTH_WATCH => Stream(|gate, body| gate.stream(body, rules::public, health::watch)),
        path::REFLECTION => Stream(|gate, body| gate.duplex(body, rules::reflection, reflection::reflect)),
        path::REFLECTION_V1ALPHA => Stream(|gate, body| gate.duplex(body, rules::reflection, reflection::reflect)),

        path::USAGE => Unary(|gate, body| gate.unary(decode(body), rules::usage, inspect::usage)),
        path::SURVEY => Unary(|gate, body| gate.unary(decode(body), rules::survey, inspect::survey)),
        path::ACTIVITY => Unary(|gate, body| gate.unary(decode(body), rules::local_user, inspect::activity)),
        path::REPORT_BACKUP => Unary(|gate, body| gate.unary(decode(body), rules::local_admin, inspect::report_backup)),
        path::REPLICA_ADD => Unary(|gate, body| gate.unary(decode(body), rules::replica_add, cluster::replica_add)),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::methods::METHODS;

    #[test]
    fn every_rpc_has_a_row_of_its_kind() {
        for method in METHODS {
            let is_stream = row(method.path).map(|row| matches!(row, Row::Stream(_)));
            assert_eq!(is_stream, Some(method.client_streaming || method.server_streaming), "{}", method.path);
        }
        assert!(row("/etcdserverpb.KV/Other").is_none());
    }
}
