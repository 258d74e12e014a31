//! Keys and transactions.

use quorate_client::{self as new, Compare, KeyValue, Op, TxnOutcome};

use crate::call::Client;
use crate::forward::forward;
use crate::streams::{Events, Listing};

forward! { Client, &Self;
    fn kv() -> Kv;
}

forward! {
    /// See [`quorate_client::Kv`].
    #[derive(Clone)]
    pub struct Kv(new::Kv);
}

forward! { Kv, &Self;
    async fn get(key: impl AsRef<[u8]>) -> Result<Option<KeyValue>>;
    async fn get_prefix(prefix: impl AsRef<[u8]>) -> Result<Vec<KeyValue>>;
    async fn list(prefix: impl AsRef<[u8]>) -> Result<Listing>;
    async fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64>;
    async fn put_with_lease(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: i64) -> Result<i64>;
    async fn delete(key: impl AsRef<[u8]>) -> Result<bool>;
    async fn delete_prefix(prefix: impl AsRef<[u8]>) -> Result<u64>;
}

forward! { Kv, &Self;
    fn txn() -> Txn;
    fn watch(key: impl AsRef<[u8]>, start_revision: i64) -> Events;
    fn watch_prefix(prefix: impl AsRef<[u8]>, start_revision: i64) -> Events;
}

forward! {
    /// See [`quorate_client::Txn`].
    #[derive(Clone)]
    #[must_use = "nothing is sent before `commit`"]
    pub struct Txn(new::Txn);
}

forward! { Txn, Self;
    fn when(condition: Compare) -> Txn;
    fn then(op: Op) -> Txn;
    fn otherwise(op: Op) -> Txn;
}

forward! { Txn, Self;
    async fn commit() -> Result<TxnOutcome>;
}
