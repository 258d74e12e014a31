//! Random commands that pass the edge's validation, like every command in a real log.

use bytes::Bytes;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request;

use super::model::Model;
use super::*;

pub fn key(rng: &mut Rng) -> String {
    // A few hot keys and a wider space of cold ones.
    if rng.u64(..3) == 0 { format!("hot/{}", rng.u64(..3)) } else { format!("k/{:03}", rng.u64(..60)) }
}

fn end(rng: &mut Rng, key: &str) -> String {
    match rng.u64(..6) {
        0 => "\0".to_owned(),
        1 => format!("{key}~"),
        2 => "k/030".to_owned(),
        3 => "a".to_owned(),
        _ => String::new(),
    }
}

fn random_put(rng: &mut Rng) -> pb::PutRequest {
    let value = "v".repeat(rng.usize(..200)) + &rng.u64(..50).to_string();
    let lease = if rng.u64(..4) == 0 { 1 + rng.i64(0..4) } else { 0 };
    let mut put = put_request(&key(rng), &value, lease);
    put.prev_kv = rng.bool();
    if rng.u64(..8) == 0 {
        put.ignore_value = true;
        put.value = Bytes::new();
    }
    if rng.u64(..8) == 0 {
        put.ignore_lease = true;
        put.lease = 0;
    }
    put
}

pub fn random_range(rng: &mut Rng, model: &Model) -> pb::RangeRequest {
    let from = key(rng);
    let to = end(rng, &from);
    let revision = if rng.bool() { 0 } else { rng.i64(0..model.revision + 3) };
    let mut range = range_request(&from, &to, revision);
    range.limit = if rng.bool() { rng.i64(0..8) } else { 0 };
    range.count_only = rng.u64(..8) == 0;
    range.keys_only = rng.u64(..6) == 0;
    if rng.u64(..4) == 0 {
        range.sort_order = rng.i32(0..3);
        range.sort_target = [0, 3][rng.usize(..2)];
    }
    if rng.u64(..6) == 0 {
        range.min_mod_revision = rng.i64(0..=model.revision);
        range.max_create_revision = rng.i64(0..=model.revision);
    }
    range
}

fn random_compare(rng: &mut Rng, model: &Model) -> pb::Compare {
    use pb::compare::TargetUnion;
    let from = key(rng);
    let range_end = if rng.u64(..3) == 0 { end(rng, &from) } else { String::new() };
    let target = rng.i32(0..5);
    let number = match target {
        0 => rng.i64(0..4),
        4 => rng.i64(0..3),
        _ => rng.i64(0..=model.revision),
    };
    let union = match target {
        0 => TargetUnion::Version(number),
        1 => TargetUnion::CreateRevision(number),
        2 => TargetUnion::ModRevision(number),
        3 => TargetUnion::Value(model.keys.get(from.as_bytes()).map(|kv| kv.value.clone()).unwrap_or_default()),
        _ => TargetUnion::Lease(number),
    };
    pb::Compare {
        result: rng.i32(0..4),
        target,
        key: from.into(),
        range_end: range_end.into(),
        target_union: if rng.u64(..8) == 0 { None } else { Some(union) },
    }
}

fn random_txn(rng: &mut Rng, model: &Model, depth: u32) -> pb::TxnRequest {
    let branch = |rng: &mut Rng| -> Vec<pb::RequestOp> {
        (0..rng.u64(..4))
            .map(|_| {
                let request = match rng.u64(..8) {
                    0 | 1 => Request::RequestRange(random_range(rng, model)),
                    2..=4 => Request::RequestPut(random_put(rng)),
                    5 | 6 => {
                        let from = key(rng);
                        let to = if rng.u64(..3) == 0 { end(rng, &from) } else { String::new() };
                        Request::RequestDeleteRange(delete_request(&from, &to))
                    }
                    _ if depth < 2 => Request::RequestTxn(random_txn(rng, model, depth + 1)),
                    _ => Request::RequestPut(random_put(rng)),
                };
                pb::RequestOp { request: Some(request) }
            })
            .collect()
    };
    let success = branch(rng);
    let failure = branch(rng);
    let compare = (0..rng.u64(..3)).map(|_| random_compare(rng, model)).collect();
    pb::TxnRequest { compare, success, failure }
}

/// Returns a random command that passes the edge's validation.
pub fn random_command(rng: &mut Rng, model: &Model) -> pb::InternalRaftRequest {
    match rng.u64(..100) {
        0..45 => pb::InternalRaftRequest { put: Some(random_put(rng)), ..request() },
        45..60 => {
            let from = key(rng);
            let to = if rng.u64(..4) == 0 { end(rng, &from) } else { String::new() };
            delete(&from, &to)
        }
        60..85 => loop {
            let txn = random_txn(rng, model, 0);
            if store::check::txn(&txn, 128).is_ok() && !kept_after_delete(&txn) {
                return pb::InternalRaftRequest { txn: Some(txn), ..request() };
            }
        },
        85..90 => compact(rng.i64(0..model.revision + 2)),
        90..95 => grant(1 + rng.i64(0..4), rng.i64(0..100)),
        _ => revoke(1 + rng.i64(0..5)),
    }
}

/// Whether a txn may use `ignore_value` or `ignore_lease` on a key that it has deleted. etcd exits in that case, so the
/// model does not define it.
fn kept_after_delete(txn: &pb::TxnRequest) -> bool {
    fn any(txn: &pb::TxnRequest, what: &dyn Fn(&Request) -> bool) -> bool {
        txn.success.iter().chain(&txn.failure).filter_map(|op| op.request.as_ref()).any(|request| match request {
            Request::RequestTxn(nested) => any(nested, what),
            other => what(other),
        })
    }
    any(txn, &|request| matches!(request, Request::RequestPut(put) if put.ignore_value || put.ignore_lease))
        && any(txn, &|request| matches!(request, Request::RequestDeleteRange(_)))
}
