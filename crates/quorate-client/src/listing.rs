//! Reads a range of any size at one revision, in pages.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::Stream;
use futures_util::future::BoxFuture;
use prost::Message;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::mvccpb::KeyValue;

use crate::Client;
use crate::error::{Code, Error, Result};
use crate::events::{Changes, Events};
use crate::reader::{Reader, Source, Step};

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
            return Err(Error::bad_argument("a listing has no limit and is in key order; use `range` instead"));
        }
        let range = (request.key.clone(), request.range_end.clone());
        let request = RangeRequest { limit: KEYS_FIRST, ..request };
        let mut pages = Pages { client: self.clone(), request, has_more: true, has_keys: false };
        let first = pages.read().await?;
        Ok(Listing {
            client: self.clone(),
            range,
            revision: pages.request.revision,
            key_count: first.count.unsigned_abs(),
            page: first.kvs.into(),
            reader: Reader::new(pages),
        })
    }
}

/// The keys of a range at one revision, in order. It holds one page at a time.
///
/// As a [stream](crate#streams), it ends after the last key or after an error. The error is
/// [`Compacted`](crate::ErrorKind::Compacted) if the revision has been compacted meanwhile.
#[derive(Debug)]
pub struct Listing {
    client: Client,
    range: (Bytes, Bytes),
    revision: i64,
    key_count: u64,
    page: VecDeque<KeyValue>,
    reader: Reader<Pages>,
}

impl Listing {
    /// The revision that is read.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The number of keys in the whole range.
    pub fn key_count(&self) -> u64 {
        self.key_count
    }

    /// The next key, or `None` after the last. Cancel safe. After an error, the next call reads the same page again.
    pub async fn recv(&mut self) -> Result<Option<KeyValue>> {
        self.peek().await?;
        Ok(self.page.pop_front())
    }

    /// Like [`Listing::recv`], but does not advance.
    pub async fn peek(&mut self) -> Result<Option<&KeyValue>> {
        if self.page.is_empty() {
            self.page = self.reader.recv().await?.unwrap_or_default().into();
        }
        Ok(self.page.front())
    }

    /// Watches the range for all changes after the listed revision. It can be called before the keys are read.
    ///
    /// The member also sends the events of the listed revision. They are dropped, but must fit `response_bytes_max`.
    pub fn watch(&self) -> Events {
        Events::new(Changes::after(&self.client, self.range.clone(), self.revision))
    }
}

impl Stream for Listing {
    type Item = Result<KeyValue>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.page.is_empty() {
            self.page = ready!(self.reader.poll_next(context)?).unwrap_or_default().into();
        }
        Poll::Ready(self.page.pop_front().map(Ok))
    }
}

#[derive(Debug)]
struct Pages {
    client: Client,
    /// The request for the next page.
    request: RangeRequest,
    has_more: bool,
    /// Whether an earlier page has counted any key.
    has_keys: bool,
}

impl Source for Pages {
    type Item = Vec<KeyValue>;

    fn step(&mut self) -> BoxFuture<'_, Step<Vec<KeyValue>>> {
        Box::pin(async { Ok(if self.has_more { Some(self.read().await?.kvs) } else { None }) })
    }
}

impl Pages {
    /// Only the last page can be empty.
    async fn read(&mut self) -> Result<RangeResponse> {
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
                    _ if serializable && self.has_keys && error.kind() == crate::ErrorKind::FutureRevision => {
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
        self.has_keys |= response.count != 0;
        Ok(response)
    }
}
