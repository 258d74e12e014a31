//! Parses the commands of a script into requests.

use proto::etcdserverpb::compare::TargetUnion;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
};

use super::tokens::{Tokens, bytes_of};

pub fn put(mut tokens: Tokens<'_>) -> PutRequest {
    let options = ["lease", "prev", "ignore_value", "ignore_lease"];
    let request = PutRequest {
        key: tokens.take_bytes(),
        value: tokens.take_plain(&options).unwrap_or_default(),
        lease: tokens.number("lease"),
        prev_kv: tokens.has("prev"),
        ignore_value: tokens.has("ignore_value"),
        ignore_lease: tokens.has("ignore_lease"),
    };
    tokens.end();
    request
}

pub fn range(mut tokens: Tokens<'_>) -> RangeRequest {
    let options = [
        "rev",
        "limit",
        "order",
        "sort",
        "keys_only",
        "count_only",
        "serializable",
        "min_mod",
        "max_mod",
        "min_create",
        "max_create",
    ];
    let request = RangeRequest {
        key: tokens.take_bytes(),
        range_end: tokens.take_plain(&options).unwrap_or_default(),
        revision: tokens.number("rev"),
        limit: tokens.number("limit"),
        sort_order: tokens.choice("order", &["none", "ascend", "descend"]),
        sort_target: tokens.choice("sort", &["key", "version", "create", "mod", "value"]),
        keys_only: tokens.has("keys_only"),
        count_only: tokens.has("count_only"),
        serializable: tokens.has("serializable"),
        min_mod_revision: tokens.number("min_mod"),
        max_mod_revision: tokens.number("max_mod"),
        min_create_revision: tokens.number("min_create"),
        max_create_revision: tokens.number("max_create"),
    };
    tokens.end();
    request
}

pub fn delete(mut tokens: Tokens<'_>) -> DeleteRangeRequest {
    let request = DeleteRangeRequest {
        key: tokens.take_bytes(),
        range_end: tokens.take_plain(&["prev"]).unwrap_or_default(),
        prev_kv: tokens.has("prev"),
    };
    tokens.end();
    request
}

pub fn watch(mut tokens: Tokens<'_>) -> WatchCreateRequest {
    let options = ["id", "rev", "prev", "noput", "nodelete", "notify", "fragment", "filter"];
    let mut request = WatchCreateRequest {
        key: tokens.take_bytes(),
        range_end: tokens.take_plain(&options).unwrap_or_default(),
        watch_id: tokens.number("id"),
        start_revision: tokens.number("rev"),
        prev_kv: tokens.has("prev"),
        progress_notify: tokens.has("notify"),
        fragment: tokens.has("fragment"),
        filters: Vec::new(),
    };
    if tokens.has("noput") {
        request.filters.push(0);
    }
    if tokens.has("nodelete") {
        request.filters.push(1);
    }
    if let Some(number) = tokens.option("filter") {
        request.filters.push(number.parse().expect("a number"));
    }
    tokens.end();
    request
}

/// Parses a txn from its indented lines.
pub fn txn(lines: &[String]) -> TxnRequest {
    let mut request = TxnRequest::default();
    let depth = lines.first().map_or(0, |line| indent(line));
    let mut at = 0;
    while at < lines.len() {
        let line = &lines[at];
        assert_eq!(indent(line), depth, "{line}: indented differently from the line above");
        let below = lines[at + 1..].iter().take_while(|line| indent(line) > depth).count();
        let below = &lines[at + 1..at + 1 + below];
        let mut tokens = Tokens::of(line);
        match tokens.take() {
            "if" => request.compare.push(compare(tokens)),
            "then" => request.success.push(operation(tokens, below)),
            "else" => request.failure.push(operation(tokens, below)),
            other => panic!("{line}: {other} is not a part of a txn"),
        }
        at += 1 + below.len();
    }
    request
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn operation(mut tokens: Tokens<'_>, below: &[String]) -> RequestOp {
    let request = match tokens.take() {
        "put" => Request::RequestPut(put(tokens)),
        "get" => Request::RequestRange(range(tokens)),
        "del" => Request::RequestDeleteRange(delete(tokens)),
        "txn" => Request::RequestTxn(txn(below)),
        "nothing" => return RequestOp { request: None },
        other => panic!("{other} is not an operation of a txn"),
    };
    RequestOp { request: Some(request) }
}

/// Parses `value(a) = 1` or `mod(a,c) > 3`. Targets and relations may be numbers. `unset` omits the operand.
fn compare(mut tokens: Tokens<'_>) -> Compare {
    let left = tokens.take();
    let (target, keys) = left.trim_end_matches(')').split_once('(').expect("target(key)");
    let (key, range_end) = keys.split_once(',').unwrap_or((keys, ""));
    let targets = ["version", "create", "mod", "value", "lease"];
    let target =
        targets.iter().position(|name| *name == target).map_or_else(|| target.parse().unwrap(), |at| at as i32);
    let result = tokens.take();
    let results = ["=", ">", "<", "!="];
    let result =
        results.iter().position(|name| *name == result).map_or_else(|| result.parse().unwrap(), |at| at as i32);
    let operand = tokens.take();
    tokens.end();
    let integer = || operand.parse().expect("a number");
    let target_union = match target {
        _ if operand == "unset" => None,
        0 => Some(TargetUnion::Version(integer())),
        1 => Some(TargetUnion::CreateRevision(integer())),
        2 => Some(TargetUnion::ModRevision(integer())),
        4 => Some(TargetUnion::Lease(integer())),
        _ => Some(TargetUnion::Value(bytes_of(operand))),
    };
    Compare { key: bytes_of(key), range_end: bytes_of(range_end), target, result, target_union }
}
