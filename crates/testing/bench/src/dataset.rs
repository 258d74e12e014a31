//! The keys under one prefix, with every acknowledged write to them. Responses are checked against this history.
//!
//! Keys are numbered in key order. Every value carries a serial number, so no two versions of any key are equal.
//! Deletions are deliberately omitted.

use std::cell::{Cell, RefCell};
use std::ops::Range;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use fastrand::Rng;
use futures_util::future::try_join_all;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest};
use proto::mvccpb::KeyValue;
use quorate_client::Client;

use crate::keyspace::Keyspace;

/// The puts that are in flight while a dataset is written, and the minimum number of requests that carry them.
const PUTS_IN_FLIGHT: usize = 256;
const REQUESTS_IN_FLIGHT_MIN: usize = 4;

/// A key-value pair without its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub number: usize,
    pub serial: usize,
    pub create_revision: i64,
    pub mod_revision: i64,
    pub version: i64,
}

/// Numbered keys and their history.
pub struct Dataset {
    prefix: String,
    values: Keyspace,
    next_serial: Cell<usize>,
    /// The revision and the serial number of every write, by key and in order of revision.
    history: RefCell<Vec<Vec<(i64, usize)>>>,
}

impl Dataset {
    /// `keys` keys of a Kubernetes resource. None is written yet.
    pub fn new(resource: &str, keys: usize, value_bytes: usize) -> Self {
        Self {
            prefix: format!("/registry/{resource}/default/object-"),
            values: Keyspace::new(1, value_bytes),
            next_serial: Cell::new(0),
            history: RefCell::new(vec![Vec::new(); keys]),
        }
    }

    /// The numbers of all keys.
    pub fn all(&self) -> Range<usize> {
        0..self.history.borrow().len()
    }

    /// The numbers of all keys, in an order that depends only on the seed.
    pub fn shuffled(&self, seed: u64) -> Vec<usize> {
        let mut numbers: Vec<usize> = self.all().collect();
        Rng::with_seed(seed).shuffle(&mut numbers);
        numbers
    }

    /// The key with this number.
    pub fn key(&self, number: usize) -> Bytes {
        format!("{}{number:09}", self.prefix).into()
    }

    /// The `key` and `range_end` that select these keys.
    pub fn bounds(&self, numbers: &Range<usize>) -> (Bytes, Bytes) {
        (self.key(numbers.start), if numbers.len() == 1 { Bytes::new() } else { self.key(numbers.end) })
    }

    /// A put of a new value, and the serial number of that value.
    pub fn put_request(&self, number: usize) -> (PutRequest, usize) {
        let serial = self.next_serial.replace(self.next_serial.get() + 1);
        (PutRequest { key: self.key(number), value: self.values.value(serial), ..Default::default() }, serial)
    }

    /// Records an acknowledged write. Concurrent writes may be recorded in any order.
    pub fn record(&self, number: usize, serial: usize, revision: i64) -> Result<()> {
        let writes = &mut self.history.borrow_mut()[number];
        let index = writes.binary_search_by_key(&revision, |write| write.0).err();
        let index = index.with_context(|| format!("two writes to key {number} have revision {revision}"))?;
        writes.insert(index, (revision, serial));
        Ok(())
    }

    /// Writes these keys in one revision, and returns it. One key is a put, and several are a txn.
    pub async fn put(&self, client: &Client, numbers: &[usize]) -> Result<i64> {
        let (mut puts, serials): (Vec<_>, Vec<_>) = numbers.iter().map(|number| self.put_request(*number)).unzip();
        let header = if puts.len() == 1 {
            client.put(puts.remove(0)).await?.header
        } else {
            let success = puts.into_iter().map(|put| RequestOp { request: Some(Request::RequestPut(put)) }).collect();
            client.txn(TxnRequest { success, ..Default::default() }).await?.header
        };
        let revision = revision_of(header.as_ref())?;
        numbers.iter().zip(serials).try_for_each(|(number, serial)| self.record(*number, serial, revision))?;
        Ok(revision)
    }

    /// Writes these keys at full speed, `batch` in each revision. Returns the last revision.
    pub async fn fill(&self, client: &Client, numbers: &[usize], batch: usize) -> Result<i64> {
        let batches = RefCell::new(numbers.chunks(batch));
        let next = || batches.borrow_mut().next();
        let writer = async |_| {
            let mut revision = 0;
            while let Some(numbers) = next() {
                revision = self.put(client, numbers).await.context("filling")?;
            }
            anyhow::Ok(revision)
        };
        let revisions = try_join_all((0..REQUESTS_IN_FLIGHT_MIN.max(PUTS_IN_FLIGHT / batch)).map(writer)).await?;
        Ok(revisions.into_iter().max().expect("there are writers"))
    }

    /// The state of a key at a revision; 0 is the latest.
    pub fn entry(&self, number: usize, revision: i64) -> Option<Entry> {
        let writes = &self.history.borrow()[number];
        let version = writes.partition_point(|write| revision == 0 || write.0 <= revision);
        let (mod_revision, serial) = writes[version.checked_sub(1)?];
        Some(Entry { number, serial, create_revision: writes[0].0, mod_revision, version: version as i64 })
    }

    /// The writes to these keys from revision `start` on, in the order in which they were applied.
    pub fn changes(&self, numbers: Range<usize>, start: i64) -> Vec<Entry> {
        let mut changes = Vec::new();
        for number in numbers {
            let earlier = |entry: &Entry| self.entry(number, entry.mod_revision - 1);
            let entries = std::iter::successors(self.entry(number, 0), earlier);
            changes.extend(entries.take_while(|entry| entry.mod_revision >= start));
        }
        changes.sort_by_key(|entry| (entry.mod_revision, entry.serial));
        changes
    }

    /// # Errors
    /// When the key or the value is not one of this dataset.
    pub fn parse(&self, kv: &KeyValue) -> Result<Entry> {
        let digits = kv.key.strip_prefix(self.prefix.as_bytes()).filter(|digits| digits.len() == 9);
        let number = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        let number = number.with_context(|| format!("unexpected key {:?}", kv.key))?;
        let serial = self.values.number_of(&kv.value).with_context(|| format!("wrong value of {:?}", kv.key))?;
        let KeyValue { create_revision, mod_revision, version, .. } = *kv;
        Ok(Entry { number, serial, create_revision, mod_revision, version })
    }

    /// A request for these keys at a revision; 0 is the latest.
    pub fn range_request(&self, numbers: &Range<usize>, revision: i64) -> RangeRequest {
        let (key, range_end) = self.bounds(numbers);
        RangeRequest { key, range_end, revision, ..Default::default() }
    }

    /// Reads and checks these keys, all of which exist at the revision.
    pub async fn read(&self, client: &Client, numbers: Range<usize>, revision: i64) -> Result<()> {
        let response = client.range(self.range_request(&numbers, revision)).await?;
        self.check(&response, numbers.clone(), revision, numbers.len(), usize::MAX)
    }

    /// Checks that the response has the first `limit` of the `count` keys that exist among `numbers` at the revision.
    pub fn check(
        &self,
        response: &RangeResponse,
        numbers: Range<usize>,
        revision: i64,
        count: usize,
        limit: usize,
    ) -> Result<()> {
        let (found, wanted) = ((response.count, response.kvs.len()), (count as i64, count.min(limit)));
        ensure!(found == wanted, "the count and the number of keys are {found:?}, expected {wanted:?}");
        ensure!(response.more == (count > limit), "`more` is {} for {count} keys", response.more);
        let current = revision_of(response.header.as_ref())?;
        let mut entries = numbers.filter_map(|number| self.entry(number, revision));
        for kv in &response.kvs {
            let (found, wanted) = (self.parse(kv)?, entries.next());
            ensure!(Some(found) == wanted, "read {found:?}, expected {wanted:?}");
            ensure!(found.mod_revision <= current, "read {found:?} in a response of revision {current}");
        }
        Ok(())
    }
}

/// The revision in the header of a response.
pub fn revision_of(header: Option<&ResponseHeader>) -> Result<i64> {
    Ok(header.context("a response without a header")?.revision)
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Key 0 is written at revisions 2 and 5, key 1 at 4, and key 2 at 3.
    pub fn dataset() -> Dataset {
        let dataset = Dataset::new("pods", 3, 32);
        for (number, serial, revision) in [(0, 3, 5), (0, 0, 2), (2, 1, 3), (1, 2, 4)] {
            dataset.record(number, serial, revision).unwrap();
        }
        dataset
    }

    /// What a correct server returns for a key at a revision.
    pub fn kv(dataset: &Dataset, number: usize, revision: i64) -> KeyValue {
        let Entry { serial, create_revision, mod_revision, version, .. } = dataset.entry(number, revision).unwrap();
        let (key, value) = (dataset.key(number), dataset.values.value(serial));
        KeyValue { key, value, create_revision, mod_revision, version, ..Default::default() }
    }

    #[test]
    fn history_is_ordered_by_revision() {
        let dataset = dataset();
        assert_eq!(dataset.entry(1, 3), None);
        let latest = Entry { number: 0, serial: 3, create_revision: 2, mod_revision: 5, version: 2 };
        assert_eq!(dataset.entry(0, 0), Some(latest));
        assert_eq!(dataset.changes(0..3, 3).iter().map(|entry| entry.number).collect::<Vec<_>>(), [2, 1, 0]);
        assert!(dataset.record(0, 9, 5).is_err());
    }

    #[test]
    fn a_range_must_match_the_history_at_its_revision() {
        let dataset = dataset();
        let check = |kvs: &[KeyValue], count, more, limit| {
            let header = Some(ResponseHeader { revision: 5, ..Default::default() });
            dataset.check(&RangeResponse { header, kvs: kvs.to_vec(), count, more }, 0..3, 3, 2, limit).is_ok()
        };
        let [first, last] = [0, 2].map(|number| kv(&dataset, number, 3));
        assert!(check(&[first.clone(), last.clone()], 2, false, 9));
        assert!(check(std::slice::from_ref(&first), 2, true, 1));
        assert!(!check(std::slice::from_ref(&first), 2, false, 1), "`more` is missing");
        assert!(!check(std::slice::from_ref(&first), 2, false, 9), "a key is missing");
        assert!(!check(&[first.clone(), last.clone()], 3, false, 9), "the count is that of a later revision");
        assert!(!check(&[last.clone(), first.clone()], 2, false, 9), "the order is wrong");
        assert!(!check(&[kv(&dataset, 0, 5), last.clone()], 2, false, 9), "a version is too new");
        assert!(!check(&[KeyValue { value: first.value.slice(..31), ..first }, last], 2, false, 9));
    }
}
