//! Ranges, puts and deletes.

use super::{Grammar, sweep};
use crate::excluded::SORT_OPTION;
use crate::request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};

impl Grammar {
    /// The next combination of range options.
    pub(super) fn sweep(&mut self) -> RangeRequest {
        self.swept += 1;
        sweep::combination(self.swept - 1)
    }

    pub(super) fn range(&mut self) -> RangeRequest {
        let mut range = RangeRequest {
            key: self.key(),
            range_end: self.end(),
            revision: self.revision(),
            serializable: self.rng.bool(),
            keys_only: self.one_in(4),
            count_only: self.one_in(6),
            ..RangeRequest::default()
        };
        if self.one_in(2) {
            range.limit = if self.one_in(10) { self.extreme() } else { self.rng.i64(0..5) };
        }
        if self.one_in(2) {
            (range.sort_order, range.sort_target) = (self.rng.i32(0..3), self.rng.i32(0..5));
        }
        if self.one_in(4) {
            range.min_mod_revision = self.bound();
            range.max_mod_revision = self.bound();
            range.min_create_revision = self.bound();
            range.max_create_revision = self.bound();
        }
        range
    }

    /// A range that occasionally has an unknown sort order or target. 3.5 never gets an unknown target.
    pub(super) fn range_with_any_sort(&mut self) -> RangeRequest {
        let mut range = self.range();
        if self.one_in(40) {
            let unknown = [5, -1, i32::MAX, i32::MIN][self.rng.usize(0..4)];
            if SORT_OPTION.applies_to(self.lane.release) || self.rng.bool() {
                range.sort_order = unknown;
            } else {
                range.sort_target = unknown;
            }
        }
        range
    }

    /// Never has a sort target without an order: etcd then sorts each part separately, and counts the remainder from
    /// the wrong key.
    pub(super) fn streamed_range(&mut self) -> RangeRequest {
        let mut range = self.range_with_any_sort();
        if range.sort_order == 0 && (1..5).contains(&range.sort_target) {
            range.sort_target = 0;
        }
        range
    }

    /// A bound for a revision filter; usually unset.
    fn bound(&mut self) -> i64 {
        match self.rng.u32(0..10) {
            0..6 => 0,
            6..9 => request::current(-self.rng.i64(-1..40)),
            _ => self.extreme(),
        }
    }

    pub(super) fn put(&mut self) -> PutRequest {
        let mut put = PutRequest {
            key: self.key(),
            value: self.value(),
            prev_kv: self.one_in(2),
            ignore_value: self.one_in(10),
            ignore_lease: self.one_in(10),
            ..PutRequest::default()
        };
        if self.one_in(3) {
            put.lease = self.lease_for_key();
        }
        // These combinations are refused, so generate them only sometimes.
        if put.ignore_value && !self.one_in(4) {
            put.value = bytes::Bytes::new();
        }
        if put.ignore_lease && !self.one_in(4) {
            put.lease = 0;
        }
        put
    }

    pub(super) fn delete(&mut self) -> DeleteRangeRequest {
        DeleteRangeRequest { key: self.key(), range_end: self.end(), prev_kv: self.one_in(2) }
    }
}
