//! Permitted reads below `--audit-read-prefixes`. Any other read must not allocate here.

use super::describe;
use crate::client::Client;
use bytes::Bytes;
use node::Handle;
use node::access::Access;
use proto::etcdserverpb::request_op::Request;
use store::auth::Operation;
use telemetry::audit::{Log, Verdict};

fn log_of_reads(handle: &Handle) -> Option<&Log> {
    handle.settings().audit.as_ref().filter(|log| log.records_reads())
}

/// Whether an operation may read a key below one of the prefixes.
pub(in crate::rpc) fn is_recorded_read(handle: &Handle, operation: Operation<'_>) -> bool {
    log_of_reads(handle).is_some_and(|log| overlaps(log, operation))
}

/// Decoding has limited the depth of a txn.
fn overlaps(log: &Log, operation: Operation<'_>) -> bool {
    match operation {
        Operation::Read { key, range_end } => log.records_read(key, range_end),
        Operation::Put(put) => put.prev_kv && log.records_read(&put.key, &[]),
        Operation::DeleteRange(delete) => delete.prev_kv && log.records_read(&delete.key, &delete.range_end),
        Operation::Txn(txn) => {
            let mut requests = txn.success.iter().chain(&txn.failure).filter_map(|it| it.request.as_ref());
            txn.compare.iter().any(|compare| log.records_read(&compare.key, &compare.range_end))
                || requests.any(|request| match request {
                    Request::RequestRange(range) => log.records_read(&range.key, &range.range_end),
                    Request::RequestPut(put) => overlaps(log, Operation::Put(put)),
                    Request::RequestDeleteRange(delete) => overlaps(log, Operation::DeleteRange(delete)),
                    Request::RequestTxn(inner) => overlaps(log, Operation::Txn(inner)),
                })
        }
        _ => false,
    }
}

/// Records the reads of an operation before it is served, because a stream may never end. A write lists them in its
/// own line. `user` is empty while authentication is off.
pub(in crate::rpc) fn permitted(access: Access<'_>, client: &Client, user: &str, operation: Operation<'_>) {
    if !is_recorded_read(access.handle, operation) {
        return;
    }
    let Some(call) = super::entry(access, client) else { return };
    if call.is_recorded() {
        return call.describe(|details| describe::with_reads(details.restart(), operation));
    }
    let read = call.step();
    if !user.is_empty() {
        read.identify(user);
    }
    read.record(|details| describe::with_reads(details.restart(), operation));
    read.end(Verdict::Ok);
}

/// Records the keys of a lease that a response lists. The request does not name them.
pub(in crate::rpc) fn lease_keys(handle: &Handle, id: i64, keys: &[Bytes]) {
    let Some(log) = log_of_reads(handle) else { return };
    let mut keys = keys.iter().filter(|key| log.records_read(key, &[])).peekable();
    if keys.peek().is_some()
        && let Some(call) = super::current(handle)
    {
        call.record(|details| {
            describe::lease(details, id);
            keys.for_each(|key| details.key("read", key, &[], None));
        });
    }
}
