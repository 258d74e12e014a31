//! The counts and lists of an API server, and the checks of their responses. It does no I/O.

use std::ops::RangeInclusive;

use anyhow::{Result, ensure};
use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, RangeResponse};

use super::ledger::Counts;
use super::model::Objects;
use crate::dataset::revision_of;

/// The limit that Kubernetes' clients use for a page.
const PAGE_KEYS: i64 = 500;

/// The number of objects that a count can find, from the writes answered before it and those sent until its response.
pub fn possible_counts(answered: Counts, sent: Counts) -> RangeInclusive<i64> {
    answered.created - sent.deleted..=sent.created - answered.deleted
}

/// A list of all objects in pages, which begins again at its end.
#[derive(Default)]
pub struct List {
    /// The last key of the previous page.
    last: Option<Bytes>,
    /// The revision of the first page, and the number of keys that remain at it.
    pinned: Option<(i64, i64)>,
}

impl List {
    pub fn request(&self, objects: &Objects) -> RangeRequest {
        let all = objects.all();
        let key = self.last.as_ref().map_or(all.key.clone(), |last| [last, &[0][..]].concat().into());
        RangeRequest { key, limit: PAGE_KEYS, revision: self.pinned.map_or(0, |(revision, _)| revision), ..all }
    }

    /// After a compaction the list continues at the current revision, as with an inconsistent continue token.
    pub fn unpin(&mut self) {
        self.pinned = None;
    }

    /// Checks a page, and moves to the next.
    pub fn advance(&mut self, objects: &Objects, page: &RangeResponse) -> Result<()> {
        let (revision, left) = self.pinned.unwrap_or((revision_of(page.header.as_ref())?, page.count));
        let found = (page.count, page.kvs.len() as i64, page.more);
        let wanted = (left, left.min(PAGE_KEYS), left > PAGE_KEYS);
        ensure!(found == wanted, "the count, keys and `more` of a page are {found:?}, expected {wanted:?}");
        for kv in &page.kvs {
            objects.parse(kv)?;
            ensure!(kv.mod_revision <= revision, "{:?} is newer than its list at revision {revision}", kv.key);
            ensure!(self.last.replace(kv.key.clone()).is_none_or(|last| last < kv.key), "{:?} is out of order", kv.key);
        }
        self.pinned = Some((revision, left - PAGE_KEYS));
        if !page.more {
            *self = Self::default();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::ResponseHeader;
    use proto::etcdserverpb::request_op::Request;
    use proto::mvccpb::KeyValue;

    use super::super::model::{Resource, Size, Write};
    use super::*;

    #[test]
    fn pages_continue_in_order_at_the_revision_of_the_first() {
        let pods = Objects::new(Resource::Pods, &Size::new(3, 64));
        let kv = |number| {
            let Request::RequestPut(put) = pods.put(Write { number, previous: 0 }, 0) else { unreachable!() };
            KeyValue { key: put.key, value: put.value, mod_revision: 7, ..Default::default() }
        };
        let mut kvs: Vec<_> = (0..501).map(kv).collect();
        kvs.sort_by_key(|kv| kv.key.clone());
        let header = Some(ResponseHeader { revision: 7, ..Default::default() });
        let page = |kvs: &[KeyValue], count| RangeResponse { header, kvs: kvs.to_vec(), count, more: count > 500 };
        let second = |rest: &[KeyValue], count| {
            let mut list = List::default();
            list.advance(&pods, &page(&kvs[..500], 501)).unwrap();
            assert_eq!(list.request(&pods).revision, 7);
            list.advance(&pods, &page(rest, count)).map(|()| list.request(&pods))
        };
        assert_eq!(second(&kvs[500..], 1).unwrap(), RangeRequest { limit: 500, ..pods.all() });
        assert!(second(&[], 0).is_err(), "a key is missing");
        assert!(second(&kvs[499..500], 1).is_err(), "a key is repeated");
        assert!(second(&[KeyValue { mod_revision: 8, ..kvs[500].clone() }], 1).is_err());
        assert!(second(&[KeyValue { value: kvs[0].value.clone(), ..kvs[500].clone() }], 1).is_err());
    }
}
