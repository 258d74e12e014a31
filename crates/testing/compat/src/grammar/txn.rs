//! Transactions with every kind of comparison and operation, nested and with overlapping keys.

use super::Grammar;
use crate::excluded::{HASH_PUT_AGAIN, TXN_KEEPS_DELETED, TXN_RANGE_REFUSED};
use crate::lane::Kind;
use crate::request;
use proto::etcdserverpb::compare::TargetUnion;
use proto::etcdserverpb::request_op::Request as Op;
use proto::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest};

/// The deepest nesting of transactions.
const DEPTH_MAX: u32 = 3;

/// Whether it has an open-ended deletion at any depth. etcd does not check those for overlap with puts.
fn deletes_without_end(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(Op::RequestDeleteRange(delete)) => delete.range_end[..] == *b"\0",
        Some(Op::RequestTxn(nested)) => deletes_without_end(nested),
        _ => false,
    })
}

/// Gives open-ended deletions an end after all keys, so that they are checked for overlap.
fn end_deletions(txn: &mut TxnRequest) {
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut op.request {
            Some(Op::RequestDeleteRange(delete)) if delete.range_end[..] == *b"\0" => {
                delete.range_end = b"\xff\xff\xff".as_slice().into();
            }
            Some(Op::RequestTxn(nested)) => end_deletions(nested),
            _ => {}
        }
    }
}

fn clear_ignore_flags(txn: &mut TxnRequest) {
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut op.request {
            Some(Op::RequestPut(put)) => (put.ignore_value, put.ignore_lease) = (false, false),
            Some(Op::RequestTxn(nested)) => clear_ignore_flags(nested),
            _ => {}
        }
    }
}

impl Grammar {
    pub(super) fn txn(&mut self) -> TxnRequest {
        let mut txn = self.txn_at(0);
        if self.one_in(200) {
            let limit = self.lane.limits.txn_ops;
            let many = self.rng.usize(limit - 2..limit + 3);
            let get = |_| Some(RequestOp { request: Some(Op::RequestRange(super::simple_range())) });
            match self.rng.u32(0..3) {
                0 => txn.success = (0..many).filter_map(get).collect(),
                1 => txn.failure = (0..many).filter_map(get).collect(),
                _ => txn.compare = (0..many).map(|_| self.compare()).collect(),
            }
        }
        if HASH_PUT_AGAIN.applies_to(self.lane.release) {
            end_deletions(&mut txn);
        }
        if TXN_KEEPS_DELETED.applies_to(self.lane.release) && deletes_without_end(&txn) {
            clear_ignore_flags(&mut txn);
        }
        txn
    }

    pub(super) fn read_only_txn(&mut self) -> TxnRequest {
        let mut ranges = |limit| {
            let count = self.rng.usize(0..limit);
            (0..count).map(|_| RequestOp { request: Some(Op::RequestRange(self.range())) }).collect()
        };
        let (success, failure) = (ranges(3), ranges(3));
        let compares = self.rng.usize(0..3);
        TxnRequest { compare: (0..compares).map(|_| self.compare()).collect(), success, failure }
    }

    fn txn_at(&mut self, depth: u32) -> TxnRequest {
        let compares = self.rng.usize(0..3);
        TxnRequest {
            compare: (0..compares).map(|_| self.compare()).collect(),
            success: self.ops(depth),
            failure: self.ops(depth),
        }
    }

    fn ops(&mut self, depth: u32) -> Vec<RequestOp> {
        let count = self.rng.usize(0..4);
        (0..count).map(|_| self.op(depth)).collect()
    }

    fn op(&mut self, depth: u32) -> RequestOp {
        let request = match self.rng.u32(0..100) {
            0..30 => Op::RequestRange(self.range_in_write_txn()),
            30..65 => Op::RequestPut(self.put()),
            65..80 => Op::RequestDeleteRange(self.delete()),
            80..99 if depth < DEPTH_MAX => Op::RequestTxn(self.txn_at(depth + 1)),
            99 => return RequestOp { request: None },
            _ => Op::RequestPut(self.put()),
        };
        RequestOp { request: Some(request) }
    }

    /// A range in a writing txn. With several members and etcd 3.5, its revision must be valid.
    fn range_in_write_txn(&mut self) -> RangeRequest {
        let mut range = self.range();
        if self.lane.kind != Kind::One && TXN_RANGE_REFUSED.applies_to(self.lane.release) {
            range.revision = if self.rng.bool() { 0 } else { request::current(0) };
        }
        range
    }

    fn compare(&mut self) -> Compare {
        let (mut result, target) = (self.number(4), self.number(5));
        let kind = if self.one_in(20) { self.rng.i32(0..6) } else { target };
        let target_union = match kind {
            0 => Some(TargetUnion::Version(if self.one_in(10) { self.extreme() } else { self.rng.i64(0..4) })),
            1 => Some(TargetUnion::CreateRevision(self.compared_revision())),
            2 => Some(TargetUnion::ModRevision(self.compared_revision())),
            3 => Some(TargetUnion::Value(self.value())),
            4 => Some(TargetUnion::Lease(self.compared_lease(&mut result))),
            _ => None,
        };
        let range_end = if self.one_in(4) { self.end() } else { bytes::Bytes::new() };
        Compare { result, target, key: self.key(), range_end, target_union }
    }

    fn compared_revision(&mut self) -> i64 {
        match self.rng.u32(0..4) {
            0 => 0,
            1 => self.extreme(),
            _ => request::current(-self.rng.i64(-1..20)),
        }
    }

    /// Server-assigned ids have no common order, so they are only compared for equality.
    fn compared_lease(&mut self, result: &mut i32) -> i64 {
        if self.lane.assigned_leases && self.one_in(3) {
            *result = if self.rng.bool() { 0 } else { 3 };
            return request::assigned_lease(self.rng.i64(0..20));
        }
        self.chosen_lease()
    }
}
