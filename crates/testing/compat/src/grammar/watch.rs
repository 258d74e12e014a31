//! Create, cancel and progress requests on a few watch streams.

use super::{Grammar, KEYS};
use crate::excluded::{WATCH_ID_MINUS_ONE, WATCH_NEGATIVE_START};
use crate::request::{self, Request, Step};
use crate::watch::STREAMS;
use bytes::Bytes;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest,
};

/// A dozen values of this size cause a fragmented response. The split does not depend on the encoded length of member
/// ids.
const LARGE: usize = 50_000;

impl Grammar {
    pub(super) fn watch(&mut self) -> Request {
        let stream = self.rng.usize(0..STREAMS);
        let union = match self.rng.u32(0..100) {
            0..50 => RequestUnion::CreateRequest(self.create()),
            50..85 => RequestUnion::CancelRequest(WatchCancelRequest { watch_id: self.watch_id() }),
            85..95 => RequestUnion::ProgressRequest(WatchProgressRequest {}),
            _ => return Request::Watch(stream, WatchRequest { request_union: None }),
        };
        Request::Watch(stream, WatchRequest { request_union: Some(union) })
    }

    fn create(&mut self) -> WatchCreateRequest {
        let filters = self.rng.usize(0..3);
        let mut create = WatchCreateRequest {
            key: self.key(),
            range_end: self.end(),
            start_revision: self.start(),
            progress_notify: self.one_in(4),
            prev_kv: self.rng.bool(),
            fragment: self.one_in(4),
            ..WatchCreateRequest::default()
        };
        if self.one_in(3) {
            create.filters = (0..filters).map(|_| self.number(2)).collect();
        }
        if self.one_in(3) {
            create.watch_id = self.watch_id();
        }
        create
    }

    /// A watch of all keys from a past revision.
    pub(super) fn replay(&mut self) -> WatchCreateRequest {
        let start_revision = match self.rng.u32(0..4) {
            0 => request::compacted(self.rng.i64(-1..3)),
            _ => request::current(-self.rng.i64(0..40)),
        };
        WatchCreateRequest {
            range_end: Bytes::from_static(b"\0"),
            start_revision,
            prev_kv: self.rng.bool(),
            fragment: self.rng.bool(),
            watch_id: self.rng.i64(0..3),
            ..WatchCreateRequest::default()
        }
    }

    /// Writes enough history to need fragments, and replays it with and without `fragment`.
    pub(super) fn fragments(&mut self, steps: &mut Vec<Step>) {
        let count = self.rng.i64(8..25);
        for _ in 0..count {
            let key = Bytes::from_static(KEYS[self.rng.usize(0..KEYS.len())]);
            let value = Bytes::from(vec![b'L'; LARGE]);
            self.send(Request::Put(PutRequest { key, value, ..PutRequest::default() }), steps);
        }
        for fragment in [true, false] {
            let start_revision = request::current(1 - count);
            let create = WatchCreateRequest { fragment, start_revision, ..self.replay() };
            self.send(Request::Replay(create), steps);
        }
        let all =
            DeleteRangeRequest { key: b"\0".as_slice().into(), range_end: b"\0".as_slice().into(), prev_kv: false };
        self.send(Request::Delete(all), steps);
    }

    fn start(&mut self) -> i64 {
        if !WATCH_NEGATIVE_START.applies_to(self.lane.release) && self.one_in(40) {
            return self.extreme();
        }
        match self.rng.u32(0..20) {
            0..10 => 0,
            10..14 => request::current(-self.rng.i64(0..25)),
            14..17 => request::compacted(self.rng.i64(-2..4)).max(1),
            17 => request::current(self.rng.i64(1..10)),
            18 => self.rng.i64(1..10),
            _ => i64::MAX - self.rng.i64(0..2),
        }
    }

    fn watch_id(&mut self) -> i64 {
        if self.one_in(15) {
            let chosen = self.extreme();
            return if chosen == -1 && WATCH_ID_MINUS_ONE.applies_to(self.lane.release) { i64::MIN } else { chosen };
        }
        self.rng.i64(0..12)
    }
}
