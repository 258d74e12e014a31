//! Calls for keys that take strings or bytes instead of protobuf messages.

use proto::mvccpb::KeyValue;

use crate::Client;
use crate::error::Result;
use crate::events::{Changes, Events};
use crate::listing::Listing;
use crate::range::{key_range, prefix_range};
use crate::txn::{Txn, delete_request, put_request, range_request};

impl Client {
    /// The plain calls for keys, with this client's connections and timeout.
    pub fn kv(&self) -> Kv {
        Kv { client: self.clone() }
    }
}

/// Reads, writes and watches keys. Reads are linearizable. An empty prefix matches all keys.
#[derive(Clone, Debug)]
pub struct Kv {
    client: Client,
}

impl Kv {
    /// Reads a key.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>> {
        Ok(self.client.range(range_request(key_range(key.as_ref()))).await?.kvs.pop())
    }

    /// Reads all keys with a prefix in one response, in order. See [`Kv::list`] for many keys.
    pub async fn get_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<KeyValue>> {
        Ok(self.client.range(range_request(prefix_range(prefix.as_ref()))).await?.kvs)
    }

    /// Reads all keys with a prefix in pages, at the current revision.
    pub async fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Listing> {
        self.client.list(range_request(prefix_range(prefix.as_ref()))).await
    }

    /// Writes a key, and detaches it from its lease, if any. Returns the revision of the write.
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64> {
        self.put_with_lease(key, value, 0).await
    }

    /// Writes a key that is deleted when the lease ends. Returns the revision of the write.
    pub async fn put_with_lease(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: i64) -> Result<i64> {
        let response = self.client.put(put_request(key.as_ref(), value.as_ref(), lease)).await?;
        Ok(response.header.unwrap_or_default().revision)
    }

    /// Deletes a key. Returns whether it existed.
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool> {
        Ok(self.client.delete(delete_request(key_range(key.as_ref()))).await?.deleted > 0)
    }

    /// Deletes all keys with a prefix. Returns their number.
    pub async fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<u64> {
        Ok(self.client.delete(delete_request(prefix_range(prefix.as_ref()))).await?.deleted.unsigned_abs())
    }

    /// An empty transaction.
    pub fn txn(&self) -> Txn {
        Txn::new(&self.client)
    }

    /// Watches a key from a revision on. With 0, the watch starts when it is first read, and misses all changes before
    /// that. To miss none, pass the revision after one that you have read, or use [`Listing::watch`].
    ///
    /// Before 3.5.16, etcd omits a delete at `start_revision` if exactly that revision was compacted.
    pub fn watch(&self, key: impl AsRef<[u8]>, start_revision: i64) -> Events {
        Events::new(Changes::new(&self.client, key_range(key.as_ref()), start_revision))
    }

    /// Like [`Kv::watch`], for all keys with a prefix. [`Listing::watch`] continues a listing without a gap.
    pub fn watch_prefix(&self, prefix: impl AsRef<[u8]>, start_revision: i64) -> Events {
        Events::new(Changes::new(&self.client, prefix_range(prefix.as_ref()), start_revision))
    }
}
