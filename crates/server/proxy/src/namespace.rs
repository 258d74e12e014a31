//! `--namespace`: adds a prefix to the keys of requests, and removes it from those of responses.
//!
//! As in etcd, it covers KV, Watch and the keys of a lease. The services Lock, Election and Auth see whole keys.

use crate::upstream::{decode, encode};
use bytes::Bytes;
use grpc::Status;
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{self as pb};
use proto::methods::path;
use proto::mvccpb::KeyValue;
use quorate_client::range::{FROM_KEY, prefix_end};

#[derive(Clone)]
pub(crate) struct Namespace(Bytes);

impl Namespace {
    pub fn new(prefix: Bytes) -> Namespace {
        Namespace(prefix)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn key(&self, key: &[u8]) -> Bytes {
        [&self.0[..], key].concat().into()
    }

    /// Moves a range into the namespace. A range without an upper bound ends with the namespace.
    pub fn range(&self, key: &mut Bytes, range_end: &mut Bytes) {
        *key = self.key(key);
        if *range_end == FROM_KEY {
            *range_end = prefix_end(&self.0);
        } else if !range_end.is_empty() {
            *range_end = self.key(range_end);
        }
    }

    /// Removes the prefix from each key.
    pub fn strip<'a>(&self, kvs: impl IntoIterator<Item = &'a mut KeyValue>) {
        for kv in kvs {
            if kv.key.starts_with(&self.0) {
                kv.key = kv.key.slice(self.0.len()..);
            }
        }
    }

    /// Translates the request of a call. An empty key stays empty, so that the member refuses it.
    pub fn request(&self, path: &str, message: Bytes) -> Result<Bytes, Status> {
        let range = |key: &mut Bytes, range_end: &mut Bytes| {
            if !key.is_empty() {
                self.range(key, range_end);
            }
        };
        match path {
            _ if self.is_empty() => Ok(message),
            path::RANGE | path::RANGE_STREAM => {
                edit(message, |get: &mut pb::RangeRequest| range(&mut get.key, &mut get.range_end))
            }
            path::PUT => edit(message, |put: &mut pb::PutRequest| range(&mut put.key, &mut Bytes::new())),
            path::DELETE_RANGE => {
                edit(message, |delete: &mut pb::DeleteRangeRequest| range(&mut delete.key, &mut delete.range_end))
            }
            path::TXN => edit(message, |txn| self.txn_request(txn)),
            _ => Ok(message),
        }
    }

    /// The decoder limits the depth of the recursion.
    fn txn_request(&self, txn: &mut pb::TxnRequest) {
        for compare in &mut txn.compare {
            self.range(&mut compare.key, &mut compare.range_end);
        }
        for operation in txn.success.iter_mut().chain(&mut txn.failure) {
            match &mut operation.request {
                Some(Request::RequestRange(get)) => self.range(&mut get.key, &mut get.range_end),
                Some(Request::RequestPut(put)) => put.key = self.key(&put.key),
                Some(Request::RequestDeleteRange(delete)) => self.range(&mut delete.key, &mut delete.range_end),
                Some(Request::RequestTxn(nested)) => self.txn_request(nested),
                None => {}
            }
        }
    }

    /// Translates a response of a call.
    pub fn response(&self, path: &str, message: Bytes) -> Result<Bytes, Status> {
        match path {
            _ if self.is_empty() => Ok(message),
            path::RANGE => edit(message, |get: &mut pb::RangeResponse| self.strip(&mut get.kvs)),
            path::RANGE_STREAM => edit(message, |part: &mut pb::RangeStreamResponse| {
                self.strip(part.range_response.iter_mut().flat_map(|get| &mut get.kvs));
            }),
            path::PUT => edit(message, |put: &mut pb::PutResponse| self.strip(&mut put.prev_kv)),
            path::DELETE_RANGE => {
                edit(message, |delete: &mut pb::DeleteRangeResponse| self.strip(&mut delete.prev_kvs))
            }
            path::TXN => edit(message, |txn| self.txn_response(txn)),
            path::LEASE_TIME_TO_LIVE => edit(message, |lease: &mut pb::LeaseTimeToLiveResponse| {
                lease.keys.retain(|key| key.starts_with(&self.0));
                lease.keys.iter_mut().for_each(|key| *key = key.slice(self.0.len()..));
            }),
            _ => Ok(message),
        }
    }

    fn txn_response(&self, txn: &mut pb::TxnResponse) {
        for operation in &mut txn.responses {
            match &mut operation.response {
                Some(Response::ResponseRange(get)) => self.strip(&mut get.kvs),
                Some(Response::ResponsePut(put)) => self.strip(&mut put.prev_kv),
                Some(Response::ResponseDeleteRange(delete)) => self.strip(&mut delete.prev_kvs),
                Some(Response::ResponseTxn(nested)) => self.txn_response(nested),
                None => {}
            }
        }
    }
}

fn edit<M: Message + Default>(message: Bytes, change: impl FnOnce(&mut M)) -> Result<Bytes, Status> {
    let mut message = decode(message)?;
    change(&mut message);
    Ok(encode(&message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_never_leaves_the_namespace() {
        let cases: [[&'static [u8]; 5]; 5] = [
            [b"n/", b"a", b"", b"n/a", b""],
            [b"n/", b"a", b"b", b"n/a", b"n/b"],
            [b"n/", b"a", b"\0", b"n/a", b"n0"],
            [b"n\xff", b"a", b"\0", b"n\xffa", b"o"],
            [b"", b"a", b"\0", b"a", b"\0"],
        ];
        for case in cases {
            let [prefix, mut key, mut end, whole_key, whole_end] = case.map(Bytes::from_static);
            Namespace::new(prefix).range(&mut key, &mut end);
            assert_eq!((key, end), (whole_key, whole_end));
        }
    }
}
