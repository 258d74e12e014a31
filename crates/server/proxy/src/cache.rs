//! The cache of serializable ranges.
//!
//! A member checks the caller's permission for every hit, with a request that begins after the caller's arrival.
//! Concurrent callers with the same token and range share that request. An entry is served for [`STALE_MAX`], or until
//! a write through this proxy may have changed it. An unchanged revision does not extend that time: a restored cluster
//! can have other keys with the same revision, term and ids.

mod entries;
mod flights;

use crate::metrics::METRICS;
use crate::upstream::{Upstream, decode};
use bytes::Bytes;
use entries::{Entries, Entry, Keys, STALE_MAX};
use flights::Flights;
use grpc::{Metadata, Status};
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, ResponseHeader, TxnRequest};
use proto::methods::path;
use quorate_client::internal::relay::Route;
use std::time::Instant;

#[derive(Default)]
pub(crate) struct Cache {
    entries: Mutex<Entries>,
    /// By token, `hasleader` and request.
    flights: Flights<(Option<Bytes>, bool, Bytes), (Bytes, bool)>,
}

/// The first field of every response.
#[derive(prost::Message)]
struct Headed {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
}

impl Cache {
    /// Answers any range. `fetch` asks a member.
    pub async fn range<E: From<Status>>(
        &self,
        upstream: (&Upstream, Route),
        metadata: &Metadata,
        message: &Bytes,
        fetch: impl Future<Output = Result<Bytes, E>>,
    ) -> Result<Bytes, E> {
        let request: RangeRequest = decode(message.clone())?;
        if !request.serializable {
            return fetch.await;
        }
        let key = (metadata.token.clone(), metadata.require_leader, message.clone());
        let read = Box::pin(self.flights.run(key, self.read(upstream, metadata, request, message, fetch))).await;
        let is_hit = read.as_ref().is_ok_and(|((_, is_cached), is_shared)| *is_cached || *is_shared);
        if is_hit { &METRICS.cache_hits } else { &METRICS.cache_misses }.inc();
        read.map(|((response, _), _)| response)
    }

    /// Returns the response, and whether it came from an entry.
    async fn read<E: From<Status>>(
        &self,
        (upstream, route): (&Upstream, Route),
        metadata: &Metadata,
        request: RangeRequest,
        message: &Bytes,
        fetch: impl Future<Output = Result<Bytes, E>>,
    ) -> Result<(Bytes, bool), E> {
        let found = self.entries().get(message);
        if let Some(entry) = found.filter(|entry| !entry.is_expired()) {
            let check = upstream.check_read(route, metadata, request.key.clone(), request.range_end.clone());
            // A learner, or a member that is not ready, refuses the check but serves the range.
            if check.await.is_ok() && entry.connections_made == upstream.client().connections_made() {
                return Ok((entry.response, true));
            }
        }
        let requested_at = Instant::now();
        let (writes, written_revision) = {
            let entries = self.entries();
            (entries.writes(), entries.written_revision())
        };
        let response = fetch.await?;
        // A member that lags must not hide a completed write from later callers.
        if revision_of(&response) >= written_revision {
            let connections_made = upstream.client().connections_made();
            let entry = Entry { response: response.clone(), requested_at, connections_made };
            self.entries().insert(message, Keys::of(&request.key, &request.range_end), entry, writes);
        }
        Ok((response, false))
    }

    /// Returns a guard for a call that may change keys. Dropping it invalidates their entries.
    pub fn writing(&self, path: &str, message: &Bytes) -> Option<Writing<'_>> {
        let keys = match path {
            path::PUT => decode(message.clone()).map(|put: PutRequest| vec![Keys::of(&put.key, &[])]),
            path::DELETE_RANGE => {
                decode(message.clone()).map(|delete: DeleteRangeRequest| vec![Keys::of(&delete.key, &delete.range_end)])
            }
            path::TXN => decode(message.clone()).map(|txn| keys_of(&txn)),
            path::COMPACT
            | path::LEASE_REVOKE
            | path::LOCK
            | path::UNLOCK
            | path::ELECTION_CAMPAIGN
            | path::ELECTION_PROCLAIM
            | path::ELECTION_RESIGN => Ok(vec![Keys::All]),
            _ => return None,
        };
        Some(Writing { cache: self, keys: keys.unwrap_or_else(|_| vec![Keys::All]), revision: 0 })
    }

    /// Frees the memory of expired entries. Never returns.
    pub async fn expire(&self) {
        loop {
            tokio::time::sleep(STALE_MAX).await;
            self.entries().remove_expired();
        }
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock()
    }
}

/// The beginning of a response is enough.
fn revision_of(response: &Bytes) -> i64 {
    let mut headed = Headed::default();
    let _truncated = headed.merge(response.clone());
    headed.header.map_or(0, |header| header.revision)
}

/// The keys that a txn may write, and those that it compares. A failed comparison suggests that the caller has read an
/// old value.
fn keys_of(txn: &TxnRequest) -> Vec<Keys> {
    let mut keys: Vec<Keys> = txn.compare.iter().map(|compare| Keys::of(&compare.key, &compare.range_end)).collect();
    for operation in txn.success.iter().chain(&txn.failure) {
        match &operation.request {
            Some(Request::RequestPut(put)) => keys.push(Keys::of(&put.key, &[])),
            Some(Request::RequestDeleteRange(delete)) => keys.push(Keys::of(&delete.key, &delete.range_end)),
            Some(Request::RequestTxn(nested)) => keys.extend(keys_of(nested)),
            Some(Request::RequestRange(_)) | None => {}
        }
    }
    keys
}

/// A write in flight. A call that fails or is cancelled may still have taken effect.
pub(crate) struct Writing<'a> {
    cache: &'a Cache,
    keys: Vec<Keys>,
    revision: i64,
}

impl Writing<'_> {
    pub fn complete(mut self, response: &Bytes) {
        self.revision = revision_of(response);
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        let mut entries = self.cache.entries();
        self.keys.drain(..).for_each(|keys| entries.written(keys));
        entries.completed(self.revision);
    }
}
