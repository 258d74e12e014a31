//! The floods: the keys that each needs, and the requests that it sends.

use std::cell::Cell;

use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse, WatchCreateRequest};
use proto::methods::path;

use crate::dataset::Dataset;
use crate::flood_kind::Flood;
use crate::grpc;
use crate::keyspace::Keyspace;
use crate::load::flood::{Flooder, Requests};
use crate::plan::Plan;
use crate::request::Kind;

/// The keys that one watcher covers, and the revisions of history that it asks for.
const WATCHED_KEYS: usize = 10;
const WATCHED_HISTORY: i64 = 2000;

impl Flood {
    /// The keys that must be written first.
    pub(super) fn dataset(self, name: &str, plan: &Plan) -> Dataset {
        let (keys, value_bytes) = match self {
            Self::Puts | Self::LargePuts | Self::Logins | Self::All => (0, plan.value_bytes),
            Self::Lists => (500, 4000),
            Self::Txns => (50_000, plan.value_bytes),
            Self::Watches => (1000, plan.value_bytes),
            Self::Cancellations => (12_500, 4000),
        };
        Dataset::new(name, keys, value_bytes)
    }

    /// Sends the flood until the future is dropped.
    pub(super) async fn send(self, flooder: &Flooder, dataset: &Dataset, plan: &Plan) {
        let small = Keyspace::new(plan.keys, plan.value_bytes);
        let (all, keys) = (dataset.range_request(&dataset.all(), 0), dataset.all().len());
        match self {
            Self::All => unreachable!("only its parts are sent"),
            Self::Puts => send_kind(flooder, Kind::Put, &small, 1, 5000).await,
            Self::LargePuts => send_kind(flooder, Kind::Put, &Keyspace::new(100, 1 << 20), 1, 100).await,
            Self::Logins => send_kind(flooder, Kind::Login, &small, 32, 1).await,
            Self::Watches => watch(flooder, dataset, &small).await,
            Self::Lists => {
                let encode = &|_, out: &mut _| grpc::frame(&all, out);
                let check = &|body: &[u8]| check_range(&grpc::message(body)?, keys);
                flooder.send(&Requests { path: path::RANGE, encode, check }, 1, 200).await;
            }
            Self::Txns => {
                let (sort_order, sort_target) = (SortOrder::Ascend.into(), SortTarget::Create.into());
                let oldest = RangeRequest { sort_order, sort_target, limit: 1, ..all };
                let encode = &|number, out: &mut _| grpc::frame(&put_and_range(dataset, number, &oldest), out);
                flooder.send(&Requests { path: path::TXN, encode, check: &|body| check_txn(body, 1) }, 1, 1000).await;
            }
            Self::Cancellations => {
                let encode = &|number, out: &mut _| grpc::frame(&put_and_range(dataset, number, &all), out);
                flooder.cancel(&Requests { path: path::TXN, encode, check: &|body| check_txn(body, keys) }, 500).await;
            }
        }
    }
}

async fn send_kind(flooder: &Flooder, kind: Kind, keyspace: &Keyspace, connections: usize, in_flight: usize) {
    let requests = Requests {
        path: kind.path(),
        encode: &|number, out| kind.encode(keyspace, number % keyspace.len(), out),
        check: &|body| kind.check(keyspace, 0, 0, body).map(|_| 1),
    };
    flooder.send(&requests, connections, in_flight).await;
}

/// Only events count as operations. A connection receives as many new events as old ones.
async fn watch(flooder: &Flooder, dataset: &Dataset, keyspace: &Keyspace) {
    let revision = Cell::new(0);
    let puts = Requests {
        path: path::PUT,
        encode: &|number, out| grpc::frame(&dataset.put_request(number % dataset.all().len()).0, out),
        check: &|body| {
            revision.set(Kind::Put.check(keyspace, 0, 0, body)?);
            Ok(0)
        },
    };
    let create = |number| {
        let (key, range_end) = dataset.bounds(&(number..number + WATCHED_KEYS));
        let start_revision = (revision.get() - WATCHED_HISTORY).max(1);
        WatchCreateRequest { key, range_end, start_revision, ..Default::default() }
    };
    let watches = || dataset.all().map(create).collect();
    let events = 2 * WATCHED_HISTORY as u64 * WATCHED_KEYS as u64;
    tokio::join!(flooder.send(&puts, 1, 10), flooder.watch(&watches, 10, events));
}

fn put_and_range(dataset: &Dataset, number: usize, range: &RangeRequest) -> TxnRequest {
    let (put, _) = dataset.put_request(number % dataset.all().len());
    let requests = [Request::RequestPut(put), Request::RequestRange(range.clone())];
    TxnRequest { success: requests.map(|request| RequestOp { request: Some(request) }).into(), ..Default::default() }
}

fn check_txn(body: &[u8], keys: usize) -> Result<u64, String> {
    match grpc::message::<TxnResponse>(body)?.responses.pop().and_then(|last| last.response) {
        Some(Response::ResponseRange(range)) => check_range(&range, keys),
        _ => Err("a txn has no response to its range".to_owned()),
    }
}

fn check_range(range: &RangeResponse, keys: usize) -> Result<u64, String> {
    if range.kvs.len() == keys { Ok(1) } else { Err(format!("a range has {} keys, expected {keys}", range.kvs.len())) }
}
