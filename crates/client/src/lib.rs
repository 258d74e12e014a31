//! The first API of the client for Quorate and etcd. **New programs should use [`quorate_client`]**, which also has the
//! documentation.
//!
//! This crate keeps existing programs compiling. It only converts types and forwards calls, and must never have
//! behaviour of its own.
//!
//! A program can move one part at a time. [`Client`] and [`Error`] convert in both directions with `into`, and a
//! converted client keeps its connections:
//!
//! ```no_run
//! # async fn example(old: client::Client) -> client::Result<()> {
//! let new = quorate_client::Client::from(old.clone());
//! new.kv().put("greeting", "hello").await.map_err(Into::into)?;
//! let old = client::Client::from(new);
//! # Ok(())
//! # }
//! ```

mod call;
mod config;
mod connector;
mod error;
mod forward;
mod kv;
pub mod quoratepb;
pub mod relay;
mod session;
mod streams;

pub use call::{Client, Page};
pub use config::{Config, Credentials, Tls};
pub use connector::{ConnectError, Connector};
pub use error::{Error, Result, Status, Trouble};
pub use kv::{Kv, Txn};
pub use quorate_client::{
    API_VERSION, Bytes, COMPACTED, Code, Compare, CompareResult, ErrorKind, Event, EventType, FUTURE_REVISION,
    KEEP_ALIVE_NEVER, KEEP_ALIVE_TIME_MIN, KeyValue, Op, Turn, TxnOutcome, authpb, etcdserverpb, mvccpb,
};
pub use session::{Election, Leadership, MutexGuard, Session, Waiter};
pub use streams::{Events, KeepAlive, Listing, Observer, Snapshot, WatchStream, Watcher};
pub use tls::{Pair, Stream};

/// Range ends for prefixes and open-ended ranges.
pub mod range {
    pub use quorate_client::internal::widen;
    pub use quorate_client::range::{FROM_KEY, prefix_end};
    use quorate_client::range::{key_range, prefix_range};

    /// The start and the end of the range of one key, or of all keys with that prefix.
    pub fn range_of(key: &[u8], is_prefix: bool) -> (crate::Bytes, crate::Bytes) {
        if is_prefix { prefix_range(key) } else { key_range(key) }
    }
}
