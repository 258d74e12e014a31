//! Reads a range of any size at one revision, in pages.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::mvccpb::KeyValue;

use crate::Client;
use crate::error::{Code, Error, Result};
use crate::events::Events;

/// The number of keys in a page grows from the first to the largest, as long as a page has about this many bytes. etcd
/// counts the rest of the range for each page, so small pages take quadratic time.
const KEYS_FIRST: i64 = 32;
const KEYS_MAX: i64 = 10_000;
const PAGE_BYTES: i64 = 16 << 20;

impl Client {
    /// Reads the first page of a range. [`Kv::list`](crate::Kv::list) does this for a prefix.
    ///
    /// Fails if the request has a limit, or another order than ascending keys.
    pub async fn list(&self, request: RangeRequest) -> Result<Listing> {
        if request.limit > 0 || request.sort_target() != SortTarget::Key || request.sort_order() == SortOrder::Descend {
            return Err(Error::Config("a listing has no limit and is in key order; use `range` instead".to_owned()));
        }
        let mut listing = Listing {
            client: self.clone(),
            first: request.key.clone(),
            request: RangeRequest { limit: KEYS_FIRST, ..request },
            has_more: true,
            page: VecDeque::new(),
            count: 0,
        };
        listing.read_page().await?;
        Ok(listing)
    }
}

/// The keys of a range at one revision, in order. It holds one page at a time.
#[derive(Debug)]
pub struct Listing {
    client: Client,
    /// The start of the range.
    first: Bytes,
    /// The request for the next page.
    request: RangeRequest,
    has_more: bool,
    page: VecDeque<KeyValue>,
    count: u64,
}

impl Listing {
    /// The revision that is read.
    pub fn revision(&self) -> i64 {
        self.request.revision
    }

    /// The number of keys in the whole range.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The next key. Cancel safe. After an error, the next call reads the same page again.
    ///
    /// Fails with [`Compacted`](crate::ErrorKind::Compacted) if the revision has been compacted meanwhile.
    pub async fn next(&mut self) -> Result<Option<KeyValue>> {
        self.peek().await?;
        Ok(self.page.pop_front())
    }

    /// Like [`Listing::next`], but does not advance.
    pub async fn peek(&mut self) -> Result<Option<&KeyValue>> {
        if self.page.is_empty() && self.has_more {
            self.read_page().await?;
        }
        Ok(self.page.front())
    }

    /// Watches the range for all changes after the listed revision.
    ///
    /// The member also sends the events of the listed revision. They are dropped, but must fit `response_bytes_max`.
    pub fn watch(&self) -> Events {
        Events::after(&self.client, (self.first.clone(), self.request.range_end.clone()), self.revision())
    }

    async fn read_page(&mut self) -> Result<()> {
        let request = &mut self.request;
        let mut serializable = request.serializable;
        let response = loop {
            match self.client.range(RangeRequest { serializable, ..request.clone() }).await {
                // The values may be far larger than those of the previous page.
                Err(error) => match error.code() {
                    Some(Code::DeadlineExceeded | Code::ResourceExhausted) if request.limit > KEYS_FIRST => {
                        request.limit = KEYS_FIRST;
                    }
                    Some(Code::ResourceExhausted) if request.limit > 1 => request.limit /= 2,
                    // This page may go to a member that lags behind the one that served the first.
                    _ if serializable && self.count > 0 && error.kind() == crate::ErrorKind::FutureRevision => {
                        serializable = false;
                    }
                    _ => return Err(error),
                },
                Ok(response) => break response,
            }
        };
        if request.revision <= 0 {
            request.revision = response.header.unwrap_or_default().revision;
        }
        let fitting = request.limit.saturating_mul(PAGE_BYTES) / (response.encoded_len() as i64).max(1);
        request.limit = fitting.clamp(1, KEYS_MAX.min(4 * request.limit));
        if let Some(last) = response.kvs.last() {
            request.key = [&last.key[..], &[0]].concat().into();
        }
        self.has_more = response.more && !response.kvs.is_empty();
        self.count = self.count.max(response.count.unsigned_abs());
        self.page = response.kvs.into();
        Ok(())
    }
}
