//! Reads a range of any size at one revision, in pages.

use std::collections::VecDeque;

use bytes::Bytes;
use client::{COMPACTED, Client, Code};
use prost::Message;
use proto::etcdserverpb::RangeRequest;
use proto::mvccpb::KeyValue;

use crate::fail::{Exit, Failure, Result};

/// The number of keys in a page grows from the first to the largest, as long as a page has about this many bytes. etcd
/// counts the rest of the range for each page, so small pages take quadratic time.
const KEYS_FIRST: i64 = 32;
const KEYS_MAX: i64 = 10_000;
const PAGE_BYTES: i64 = 16 << 20;

/// The keys of a range, in order.
pub struct Pages {
    client: Client,
    /// The request for the next page, if there is one.
    next: Option<RangeRequest>,
    page: VecDeque<KeyValue>,
    /// The revision that is read. It is known after the first page.
    pub revision: i64,
    /// The number of keys in the range.
    pub count: u64,
}

impl Pages {
    /// Reads the first page. `revision` is 0 for the current one.
    pub async fn open(client: &Client, (key, range_end): (Bytes, Bytes), revision: i64) -> Result<Pages> {
        Pages::of(client, RangeRequest { key, range_end, revision, ..RangeRequest::default() }).await
    }

    /// Like [`Pages::open`], for a request without a limit.
    pub async fn of(client: &Client, request: RangeRequest) -> Result<Pages> {
        let (revision, next) = (request.revision, Some(RangeRequest { limit: KEYS_FIRST, ..request }));
        let mut pages = Pages { client: client.clone(), next, page: VecDeque::new(), revision, count: 0 };
        pages.peek().await?;
        Ok(pages)
    }

    /// The next key, which stays the next.
    pub async fn peek(&mut self) -> Result<Option<&KeyValue>> {
        if self.page.is_empty()
            && let Some(mut request) = self.next.take()
        {
            let response = loop {
                match self.client.range(request.clone()).await {
                    // The values may be far larger than those of the previous page.
                    Err(error)
                        if request.limit > KEYS_FIRST
                            && matches!(error.code(), Some(Code::DeadlineExceeded | Code::ResourceExhausted)) =>
                    {
                        request.limit = KEYS_FIRST;
                    }
                    response => break response.map_err(|error| explained(error, self.revision))?,
                }
            };
            if self.revision == 0 {
                self.revision = response.header.unwrap_or_default().revision;
            }
            self.count = self.count.max(response.count.unsigned_abs());
            let fitting = request.limit.saturating_mul(PAGE_BYTES) / (response.encoded_len() as i64).max(1);
            self.next = response.kvs.last().filter(|_| response.more).map(|last| RangeRequest {
                key: [&last.key[..], &[0]].concat().into(),
                revision: self.revision,
                limit: fitting.clamp(1, KEYS_MAX.min(4 * request.limit)),
                ..request
            });
            self.page = response.kvs.into();
        }
        Ok(self.page.front())
    }

    /// The next key.
    pub async fn next(&mut self) -> Result<Option<KeyValue>> {
        self.peek().await?;
        Ok(self.page.pop_front())
    }
}

/// The range of one key, or of all keys with that prefix.
pub fn range_of(key: &[u8], is_prefix: bool) -> (Bytes, Bytes) {
    let (mut key, mut range_end) = (Bytes::copy_from_slice(key), Bytes::new());
    client::range::widen(&mut key, &mut range_end, is_prefix, false);
    (key, range_end)
}

fn explained(error: client::Error, revision: i64) -> Failure {
    if !error.has_message(COMPACTED) {
        return error.into();
    }
    Failure::new(
        Exit::Error,
        format!("revision {revision} has been compacted while it was read; run the command again"),
    )
}
