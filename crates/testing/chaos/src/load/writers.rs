//! Clients that contend for a few keys. Every value is unique within a round, so it identifies its request.

use super::request::send;
use crate::history::{Outcome, Request, Response};
use crate::recorder::Recorder;
use bytes::Bytes;
use fastrand::Rng;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op, response_op,
};
use quorate_client::Client;
use quorate_client::range::prefix_end;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// The number of keys that the writers share.
const KEYS: u8 = 10;
/// The longest pause between two requests of a client, in milliseconds.
const PAUSE_MAX_MS: u64 = 15;
/// The maximum padding of a value, in bytes.
const PADDING_MAX: usize = 400;

struct Writer {
    number: usize,
    rng: Rng,
    written: u64,
    /// The last observed mod revision of each key; 0 if the key did not exist.
    seen: HashMap<Bytes, i64>,
}

/// Sends requests until the load ends.
pub async fn write(number: usize, client: Client, recorder: Arc<Recorder>, seed: u64) {
    let rng = Rng::with_seed(seed ^ (number as u64) << 40);
    let mut writer = Writer { number, rng, written: 0, seen: HashMap::new() };
    while !recorder.stopped() {
        let request = writer.draw();
        let begin = recorder.now();
        let outcome = send(&client, &request).await;
        writer.record_revisions(&outcome);
        recorder.record_op(number, begin, request, outcome);
        recorder.pause(Duration::from_millis(writer.rng.u64(0..PAUSE_MAX_MS))).await;
    }
}

impl Writer {
    fn key(&mut self) -> Bytes {
        format!("r/{}", self.rng.u8(0..KEYS)).into()
    }

    fn value(&mut self) -> Bytes {
        self.written += 1;
        let padding = "-".repeat(self.rng.usize(0..PADDING_MAX));
        format!("{}.{} {padding}", self.number, self.written).into()
    }

    fn draw(&mut self) -> Request {
        match self.rng.u8(0..100) {
            0..35 => Request::Put(self.put()),
            35..55 => Request::Txn(self.compare_and_swap()),
            55..63 => Request::Txn(self.multi_key_txn()),
            63..71 => Request::Delete(DeleteRangeRequest { prev_kv: self.rng.bool(), ..self.delete() }),
            71..86 => Request::Range(RangeRequest { key: self.key(), ..RangeRequest::default() }),
            86..91 => Request::Range(RangeRequest { limit: self.rng.i64(0..6), ..everything() }),
            _ => Request::Range(RangeRequest { serializable: true, ..everything() }),
        }
    }

    fn put(&mut self) -> PutRequest {
        PutRequest { key: self.key(), value: self.value(), prev_kv: self.rng.bool(), ..PutRequest::default() }
    }

    fn delete(&mut self) -> DeleteRangeRequest {
        DeleteRangeRequest { key: self.key(), ..DeleteRangeRequest::default() }
    }

    /// Writes a key if it has not changed since this client read it. Otherwise reads it.
    fn compare_and_swap(&mut self) -> TxnRequest {
        let put = self.put();
        let seen = self.seen.get(&put.key).copied().unwrap_or(0);
        let compare = Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: put.key.clone(),
            range_end: Bytes::new(),
            target_union: Some(TargetUnion::ModRevision(seen)),
        };
        let read = RangeRequest { key: put.key.clone(), ..RangeRequest::default() };
        TxnRequest {
            compare: vec![compare],
            success: vec![op(request_op::Request::RequestPut(put))],
            failure: vec![op(request_op::Request::RequestRange(read))],
        }
    }

    /// Atomically writes two keys, deletes one and reads all.
    fn multi_key_txn(&mut self) -> TxnRequest {
        let first = self.rng.u8(0..KEYS);
        let key = |step: u8| Bytes::from(format!("r/{}", (first + step) % KEYS));
        let (left, right) = (self.value(), self.value());
        let put = |key, value| op(request_op::Request::RequestPut(PutRequest { key, value, ..PutRequest::default() }));
        let delete = DeleteRangeRequest { key: key(2), prev_kv: true, ..DeleteRangeRequest::default() };
        let success = vec![
            put(key(0), left),
            put(key(1), right),
            op(request_op::Request::RequestDeleteRange(delete)),
            op(request_op::Request::RequestRange(everything())),
        ];
        TxnRequest { success, ..TxnRequest::default() }
    }

    /// Remembers the mod revisions of the keys that were read.
    fn record_revisions(&mut self, outcome: &Outcome) {
        let Outcome::Answered(response) = outcome else { return };
        let mut kvs = Vec::new();
        match response {
            Response::Range(response) => kvs.extend(response.kvs.iter()),
            Response::Txn(response) => {
                for one in &response.responses {
                    if let Some(response_op::Response::ResponseRange(range)) = &one.response {
                        kvs.extend(range.kvs.iter());
                    }
                }
            }
            _ => {}
        }
        for kv in kvs {
            self.seen.insert(kv.key.clone(), kv.mod_revision);
        }
    }
}

fn op(request: request_op::Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

fn everything() -> RangeRequest {
    RangeRequest { key: "r/".into(), range_end: prefix_end(b"r/"), ..RangeRequest::default() }
}
