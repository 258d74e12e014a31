//! The requests, responses and watch events of all clients, with their times.

use proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, ResponseHeader, TxnRequest, TxnResponse, WatchResponse,
};
use std::fmt;
use std::time::Duration;

/// Nanoseconds of the monotonic clock since the load began.
pub type Nanos = u64;

/// One request.
#[derive(Clone, Debug)]
pub struct Op {
    /// The number of the client.
    pub client: usize,
    /// The time just before the request was sent.
    pub begin: Nanos,
    /// The time just after the response or the timeout.
    pub end: Nanos,
    /// The request.
    pub request: Request,
    /// Its outcome.
    pub outcome: Outcome,
}

/// The kinds of requests.
#[derive(Clone, Debug)]
pub enum Request {
    /// A put.
    Put(PutRequest),
    /// A deletion.
    Delete(DeleteRangeRequest),
    /// A transaction.
    Txn(TxnRequest),
    /// A read.
    Range(RangeRequest),
    /// A lease grant.
    Grant(LeaseGrantRequest),
    /// A lease revocation.
    Revoke(i64),
    /// A lease renewal.
    Renew(i64),
}

/// How a request ended.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// It was answered.
    Answered(Response),
    /// The request was refused and never takes effect.
    Refused(String),
    /// The request may take effect, once, at any time after it began.
    Unknown(String),
}

/// A response as received.
#[derive(Clone, Debug)]
pub enum Response {
    /// A put response.
    Put(PutResponse),
    /// A delete response.
    Delete(DeleteRangeResponse),
    /// A transaction response.
    Txn(TxnResponse),
    /// A range response.
    Range(RangeResponse),
    /// A grant response.
    Grant(LeaseGrantResponse),
    /// The header of a revocation response.
    Revoke(ResponseHeader),
    /// A renewal response.
    Renew(LeaseKeepAliveResponse),
}

/// The responses of one watch, over all its connections.
#[derive(Clone, Debug, Default)]
pub struct WatchRecord {
    /// The number of the client.
    pub client: usize,
    /// First key.
    pub key: Vec<u8>,
    /// The range end, as in a range request.
    pub range_end: Vec<u8>,
    /// Whether previous values were requested.
    pub previous: bool,
    /// The requested start revision.
    pub from: i64,
    /// Whether this is a final replay: a watch that reads a member's stored history after quiescence.
    pub is_replay: bool,
    /// Whether the watch was open at the end. It must then have reached the last revision.
    pub is_open: bool,
    /// In order of arrival.
    pub responses: Vec<(Nanos, WatchResponse)>,
}

/// The history of a round.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// All requests, in no particular order.
    pub ops: Vec<Op>,
    /// Every watch.
    pub watches: Vec<WatchRecord>,
    /// Requested compactions in order of time, each recorded before it was sent.
    pub compactions: Vec<(Nanos, i64)>,
    /// How many of them were acknowledged.
    pub compactions_done: usize,
    /// Renewals, each with a read, that were sent to an isolated leader.
    pub isolated_renewals: usize,
    /// The process start times of each member, in order. A member's first start may be missing.
    pub starts: Vec<Vec<Nanos>>,
}

impl History {
    /// The highest revision that a compaction can have reached at this time.
    pub fn compacted(&self, when: Nanos) -> i64 {
        let asked = self.compactions.iter().take_while(|(begin, _)| *begin <= when);
        asked.map(|(_, revision)| *revision).max().unwrap_or(0)
    }
}

/// The key and range end that select all keys.
pub const ALL: [u8; 1] = [0];

impl WatchRecord {
    /// Whether it watches all keys. Such watches provide the commit order.
    pub fn is_witness(&self) -> bool {
        self.key == ALL && self.range_end == ALL
    }

    /// The revision of the last event or progress notification.
    pub fn upto(&self) -> i64 {
        self.responses.iter().rev().find_map(|(_, response)| reached(response)).unwrap_or(self.from - 1)
    }
}

/// The revision to which a response advances its watch.
pub fn reached(response: &WatchResponse) -> Option<i64> {
    if response.created || response.canceled {
        return None;
    }
    let last = response.events.last().and_then(|event| event.kv.as_ref()).map(|kv| kv.mod_revision);
    last.or_else(|| response.header.as_ref().map(|header| header.revision))
}

impl Op {
    /// The response header.
    pub fn header(&self) -> Option<&ResponseHeader> {
        let Outcome::Answered(response) = &self.outcome else { return None };
        match response {
            Response::Put(response) => response.header.as_ref(),
            Response::Delete(response) => response.header.as_ref(),
            Response::Txn(response) => response.header.as_ref(),
            Response::Range(response) => response.header.as_ref(),
            Response::Grant(response) => response.header.as_ref(),
            Response::Revoke(header) => Some(header),
            Response::Renew(response) => response.header.as_ref(),
        }
    }

    /// The revision in the response header.
    pub fn revision(&self) -> Option<i64> {
        self.header().map(|header| header.revision)
    }

    /// Whether the response shows that keys changed. The response to a revocation never does.
    pub fn changed(&self) -> bool {
        match &self.outcome {
            Outcome::Answered(Response::Put(_)) => true,
            Outcome::Answered(Response::Delete(response)) => response.deleted > 0,
            Outcome::Answered(Response::Txn(response)) => response.responses.iter().any(|one| {
                use proto::etcdserverpb::response_op::Response::{ResponseDeleteRange, ResponsePut};
                match &one.response {
                    Some(ResponsePut(_)) => true,
                    Some(ResponseDeleteRange(response)) => response.deleted > 0,
                    _ => false,
                }
            }),
            _ => false,
        }
    }

    /// Its kind, as the summary counts it.
    pub fn kind(&self) -> &'static str {
        match &self.request {
            Request::Put(_) => "put",
            Request::Delete(_) => "delete",
            Request::Txn(_) => "txn",
            Request::Range(request) if request.serializable => "serializable range",
            Request::Range(_) => "linearizable range",
            Request::Grant(_) => "lease grant",
            Request::Revoke(_) => "lease revoke",
            Request::Renew(_) => "lease renewal",
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |nanos| Duration::from_nanos(nanos).as_secs_f64();
        let (begin, end) = (seconds(self.begin), seconds(self.end));
        write!(out, "client {} from {begin:.6} s to {end:.6} s: {:?} → {:?}", self.client, self.request, self.outcome)
    }
}
