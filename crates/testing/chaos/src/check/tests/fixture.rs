//! Builds the history of a correct cluster, which tests then corrupt.

use crate::check::check;
use crate::history::{ALL, History, Nanos, Op, Outcome, Request, Response, WatchRecord};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, InternalRaftRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseRevokeRequest,
    PutRequest, RangeRequest, RequestOp, ResponseHeader, TxnRequest, WatchResponse, request_op,
};
use proto::mvccpb::event::EventType;
use proto::mvccpb::{Event, KeyValue};
use sim::model::{Model, ModelResponse};

/// A second, in nanoseconds.
pub(super) const SECOND: Nanos = 1_000_000_000;
/// How long a request takes.
pub(super) const LATENCY: Nanos = SECOND / 100;

/// A correct cluster and the history of its clients.
pub(super) struct Fixture {
    pub(super) model: Model,
    pub(super) history: History,
    pub(super) now: Nanos,
}

pub(super) fn header(revision: i64) -> Option<ResponseHeader> {
    // The other fields depend on the member.
    Some(ResponseHeader { revision, member_id: 7, cluster_id: 8, raft_term: 9 })
}

pub(super) fn put(key: &str, value: &str) -> Request {
    Request::Put(PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        prev_kv: true,
        ..PutRequest::default()
    })
}

pub(super) fn delete(key: &str) -> Request {
    Request::Delete(DeleteRangeRequest { key: key.to_owned().into(), ..DeleteRangeRequest::default() })
}

pub(super) fn get(key: &str) -> Request {
    Request::Range(RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() })
}

pub(super) fn swap(key: &str, seen: i64, value: &str) -> Request {
    let compare = Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.to_owned().into(),
        range_end: Default::default(),
        target_union: Some(TargetUnion::ModRevision(seen)),
    };
    let (Request::Put(put), Request::Range(get)) = (put(key, value), get(key)) else {
        unreachable!("a put and a range")
    };
    let op = |request| RequestOp { request: Some(request) };
    Request::Txn(TxnRequest {
        compare: vec![compare],
        success: vec![op(request_op::Request::RequestPut(put))],
        failure: vec![op(request_op::Request::RequestRange(get))],
    })
}

impl Fixture {
    /// Two witnesses and a watch of `r/`.
    pub(super) fn new() -> Fixture {
        let watch = |client, key: &[u8], range_end: &[u8]| WatchRecord {
            client,
            key: key.to_vec(),
            range_end: range_end.to_vec(),
            previous: key == ALL,
            from: 1,
            is_replay: false,
            is_open: false,
            responses: Vec::new(),
        };
        let watches = vec![watch(0, &ALL, &ALL), watch(1, &ALL, &ALL), watch(2, b"r/", b"r0")];
        Fixture { model: Model::default(), history: History { watches, ..History::default() }, now: 0 }
    }

    /// Executes a request and notifies the watches, without recording the request.
    pub(super) fn execute(&mut self, request: &Request) -> Response {
        let before = self.model.changes.len();
        let response = match request {
            Request::Range(request) => {
                let mut response = self.model.range(request).expect("a read of the current revision");
                response.header = header(self.model.revision);
                Response::Range(response)
            }
            Request::Renew(id) => {
                Response::Renew(LeaseKeepAliveResponse { header: header(self.model.revision), id: *id, ttl: 5 })
            }
            Request::Put(request) => {
                match self.apply(InternalRaftRequest { put: Some(request.clone()), ..Default::default() }) {
                    ModelResponse::Put(mut result) => {
                        result.header = header(self.model.revision);
                        Response::Put(result)
                    }
                    result => unreachable!("{result:?} to a put"),
                }
            }
            Request::Delete(request) => {
                match self.apply(InternalRaftRequest { delete_range: Some(request.clone()), ..Default::default() }) {
                    ModelResponse::Delete(mut result) => {
                        result.header = header(self.model.revision);
                        Response::Delete(result)
                    }
                    result => unreachable!("{result:?} to a deletion"),
                }
            }
            Request::Txn(request) => {
                match self.apply(InternalRaftRequest { txn: Some(request.clone()), ..Default::default() }) {
                    ModelResponse::Txn(mut result) => {
                        result.header = header(self.model.revision);
                        Response::Txn(result)
                    }
                    result => unreachable!("{result:?} to a transaction"),
                }
            }
            Request::Grant(grant) => {
                self.apply(InternalRaftRequest { lease_grant: Some(*grant), ..Default::default() });
                let header = header(self.model.revision);
                Response::Grant(LeaseGrantResponse { header, id: grant.id, ttl: grant.ttl, error: String::new() })
            }
            Request::Revoke(id) => {
                let lease_revoke = Some(LeaseRevokeRequest { id: *id });
                self.apply(InternalRaftRequest { lease_revoke, ..Default::default() });
                Response::Revoke(header(self.model.revision).expect("a header"))
            }
        };
        let events: Vec<Event> = self.model.changes[before..]
            .iter()
            .map(|change| {
                let gone = || KeyValue {
                    key: change.key.clone().into(),
                    mod_revision: change.revision,
                    ..KeyValue::default()
                };
                let kind = if change.after.is_some() { EventType::Put } else { EventType::Delete };
                let prev_kv = self.model.kv_at(&change.key, change.revision - 1).cloned();
                Event { r#type: kind.into(), kv: Some(change.after.clone().unwrap_or_else(gone)), prev_kv }
            })
            .collect();
        self.notify(events);
        response
    }

    pub(super) fn apply(&mut self, request: InternalRaftRequest) -> ModelResponse {
        self.model.apply(&request).expect("the request is valid")
    }

    pub(super) fn notify(&mut self, events: Vec<Event>) {
        let revision = self.model.revision;
        for watch in &mut self.history.watches {
            let covers = |event: &&Event| {
                let key = event.kv.as_ref().map_or(&b""[..], |kv| &kv.key[..]);
                sim::model::covers(&watch.key, &watch.range_end, key)
            };
            let previous = |event: Event| Event { prev_kv: event.prev_kv.filter(|_| watch.previous), ..event };
            let events: Vec<Event> = events.iter().filter(covers).cloned().map(previous).collect();
            if !events.is_empty() {
                let response = WatchResponse { header: header(revision), events, ..WatchResponse::default() };
                watch.responses.push((self.now + LATENCY / 2, response));
            }
        }
    }

    /// Executes and records a request. Returns its index in the history.
    pub(super) fn request(&mut self, request: Request) -> usize {
        let response = self.execute(&request);
        self.record(request, Outcome::Answered(response))
    }

    /// Executes a request and records its outcome as unknown.
    pub(super) fn request_unanswered(&mut self, request: Request) -> usize {
        self.execute(&request);
        self.record(request, Outcome::Unknown("timed out".to_owned()))
    }

    pub(super) fn record(&mut self, request: Request, outcome: Outcome) -> usize {
        let begin = self.now;
        self.now += LATENCY;
        self.history.ops.push(Op { client: 3, begin, end: self.now, request, outcome });
        self.now += LATENCY;
        self.history.ops.len() - 1
    }

    /// Sends a progress notification to all watches.
    pub(super) fn progress(&mut self) {
        let response = WatchResponse { header: header(self.model.revision), ..WatchResponse::default() };
        self.history.watches.iter_mut().for_each(|watch| watch.responses.push((self.now, response.clone())));
    }

    pub(super) fn assert_valid(&self) {
        let verdict = check(&self.history);
        assert_eq!(verdict.violations, Vec::<String>::new());
        assert_eq!(verdict.lost, 0);
    }

    pub(super) fn assert_violation(&self, message: &str) {
        let verdict = check(&self.history);
        assert!(
            verdict.violations.iter().any(|one| one.contains(message)),
            "{message:?} is not in {:#?}",
            verdict.violations
        );
    }
}

/// A valid history with reads, writes, transactions and every kind of outcome.
pub(super) fn valid() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.request(get("r/1"));
    fixture.request(put("r/1", "a"));
    fixture.request(put("r/1", "b"));
    fixture.request(swap("r/1", 3, "c"));
    fixture.request(swap("r/1", 3, "d"));
    fixture.request(get("r/1"));
    fixture.request(delete("r/2"));
    fixture.request_unanswered(put("r/2", "e"));
    fixture.request_unanswered(delete("r/2"));
    fixture.record(put("r/2", "f"), Outcome::Unknown("never arrived".to_owned()));
    fixture.record(put("r/2", "g"), Outcome::Refused("no space".to_owned()));
    fixture.request(put("r/3", "h"));
    fixture.request(delete("r/3"));
    fixture.request(put("r/4", "i"));
    fixture.progress();
    fixture
}

/// Removes all watch responses from this revision on.
pub(super) fn drop_events_from(fixture: &mut Fixture, revision: i64) {
    for watch in &mut fixture.history.watches {
        watch
            .responses
            .retain(|(_, response)| response.header.as_ref().is_some_and(|header| header.revision < revision));
    }
}

pub(super) fn changed(fixture: &mut Fixture, change: impl Fn(&mut KeyValue)) {
    for watch in &mut fixture.history.watches {
        for event in watch.responses.iter_mut().flat_map(|(_, response)| &mut response.events) {
            change(event.kv.as_mut().expect("events have keys"));
        }
    }
}
