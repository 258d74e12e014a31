//! Random commands that pass the edge's validation, like every command in a real log.

use bytes::Bytes;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request;

use super::model::Model;
use super::*;

pub fn key(rng: &mut Rng) -> String {
    // A few hot keys and a wider space of cold ones.
    if rng.one_in(3) { format!("hot/{}", rng.below(3)) } else { format!("k/{:03}", rng.below(60)) }
}

fn end(rng: &mut Rng, key: &str) -> String {
    match rng.below(6) {
        0 => "\0".to_owned(),
        1 => format!("{key}~"),
        2 => "k/030".to_owned(),
        3 => "a".to_owned(),
        _ => String::new(),
    }
}

fn random_put(rng: &mut Rng) -> pb::PutRequest {
    let value = "v".repeat(rng.below(200) as usize) + &rng.below(50).to_string();
    let lease = if rng.one_in(4) { 1 + rng.below(4) as i64 } else { 0 };
    let mut put = put_request(&key(rng), &value, lease);
    put.prev_kv = rng.one_in(2);
    if rng.one_in(8) {
        put.ignore_value = true;
        put.value = Bytes::new();
    }
    if rng.one_in(8) {
        put.ignore_lease = true;
        put.lease = 0;
    }
    put
}

pub fn random_range(rng: &mut Rng, model: &Model) -> pb::RangeRequest {
    let from = key(rng);
    let to = end(rng, &from);
    let revision = if rng.one_in(2) { 0 } else { rng.below(model.revision as u64 + 3) as i64 };
    let mut range = range_request(&from, &to, revision);
    range.limit = if rng.one_in(2) { rng.below(8) as i64 } else { 0 };
    range.count_only = rng.one_in(8);
    range.keys_only = rng.one_in(6);
    if rng.one_in(4) {
        range.sort_order = rng.below(3) as i32;
        range.sort_target = [0, 3][rng.below(2) as usize];
    }
    if rng.one_in(6) {
        range.min_mod_revision = rng.below(model.revision as u64 + 1) as i64;
        range.max_create_revision = rng.below(model.revision as u64 + 1) as i64;
    }
    range
}

fn random_compare(rng: &mut Rng, model: &Model) -> pb::Compare {
    use pb::compare::TargetUnion;
    let from = key(rng);
    let range_end = if rng.one_in(3) { end(rng, &from) } else { String::new() };
    let target = rng.below(5) as i32;
    let number = match target {
        0 => rng.below(4) as i64,
        4 => rng.below(3) as i64,
        _ => rng.below(model.revision as u64 + 1) as i64,
    };
    let union = match target {
        0 => TargetUnion::Version(number),
        1 => TargetUnion::CreateRevision(number),
        2 => TargetUnion::ModRevision(number),
        3 => TargetUnion::Value(model.keys.get(from.as_bytes()).map(|kv| kv.value.clone()).unwrap_or_default()),
        _ => TargetUnion::Lease(number),
    };
    pb::Compare {
        result: rng.below(4) as i32,
        target,
        key: from.into(),
        range_end: range_end.into(),
        target_union: if rng.one_in(8) { None } else { Some(union) },
    }
}

fn random_txn(rng: &mut Rng, model: &Model, depth: u32) -> pb::TxnRequest {
    let branch = |rng: &mut Rng| -> Vec<pb::RequestOp> {
        (0..rng.below(4))
            .map(|_| {
                let request = match rng.below(8) {
                    0 | 1 => Request::RequestRange(random_range(rng, model)),
                    2..=4 => Request::RequestPut(random_put(rng)),
                    5 | 6 => {
                        let from = key(rng);
                        let to = if rng.one_in(3) { end(rng, &from) } else { String::new() };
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
    let compare = (0..rng.below(3)).map(|_| random_compare(rng, model)).collect();
    pb::TxnRequest { compare, success, failure }
}

/// Returns a random command that passes the edge's validation.
pub fn random_command(rng: &mut Rng, model: &Model) -> pb::InternalRaftRequest {
    match rng.below(100) {
        0..45 => pb::InternalRaftRequest { put: Some(random_put(rng)), ..request() },
        45..60 => {
            let from = key(rng);
            let to = if rng.one_in(4) { end(rng, &from) } else { String::new() };
            delete(&from, &to)
        }
        60..85 => loop {
            let txn = random_txn(rng, model, 0);
            if store::check::txn(&txn, 128).is_ok() && !kept_after_delete(&txn) {
                return pb::InternalRaftRequest { txn: Some(txn), ..request() };
            }
        },
        85..90 => compact(rng.below(model.revision as u64 + 2) as i64),
        90..95 => grant(1 + rng.below(4) as i64, rng.below(100) as i64),
        _ => revoke(1 + rng.below(5) as i64),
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
