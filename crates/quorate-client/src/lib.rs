//! A client for etcd's gRPC API, version 3.7.
//!
//! [`Client`] presents several endpoints as one server. It connects lazily, balances calls over the endpoints that
//! respond, and skips the others. Each RPC has one method, which takes and returns the protobuf messages unchanged.
//! They are in [`etcdserverpb`]. Nothing is cached.
//!
//! Most programs need only [`Client::kv`] for keys, transactions and watches, [`Client::session`] for locks and
//! elections, and [`Error::kind`]. `docs/guides/rust.md` introduces them.
//!
//! Module `call` implements retries. A read-only or idempotent call is retried while the response is `Unavailable`.
//! A call that changes keys or members is retried only if no server can have processed it: it was never sent, or the
//! server reported it as unprocessed. A write is therefore never applied twice.
//!
//! A client with a name and a password logs in at its first call. It logs in again and repeats the call, a limited
//! number of times, if the token has expired, if it predates a change of permissions, or if authentication was enabled
//! since. This includes streams. A client without credentials, whose certificate names its user, repeats a call that
//! a change of permissions has overtaken.
//!
//! [`Watcher`] survives broken connections without losing or repeating an event, and [`KeepAlive`] keeps a lease from
//! expiring.
//!
//! This crate must never print, log, read the environment or exit the process.
//! It needs a tokio runtime and starts no thread of its own.
//!
//! ```no_run
//! # async fn example() -> Result<(), quorate_client::Error> {
//! use quorate_client::{Client, Config};
//!
//! let kv = Client::new(Config::to(["127.0.0.1:2379"]))?.kv();
//! kv.put("greeting", "hello").await?;
//! assert!(kv.get("greeting").await?.is_some_and(|found| found.value == "hello"));
//! # Ok(())
//! # }
//! ```

mod address;
mod attempt;
mod auth;
mod backoff;
mod call;
mod cluster;
mod config;
mod connector;
mod dial;
mod election;
mod encoded;
mod endpoints;
mod error;
mod error_kind;
mod events;
mod inspect;
mod keep_alive;
mod kv;
mod lease;
mod listing;
mod liveness;
mod login;
mod maintenance;
mod metrics;
mod mutex;
mod peer_urls;
mod plain;
mod pool;
mod queue;
pub mod range;
pub mod relay;
mod resolver;
mod session;
mod snapshot;
mod streams;
mod token;
mod transport;
mod txn;
mod watch;

pub use bytes::Bytes;
pub use call::Client;
pub use config::{Config, Credentials, KEEP_ALIVE_NEVER, KEEP_ALIVE_TIME_MIN, Tls};
pub use connector::{ConnectError, Connector};
pub use election::{Election, Leadership, Observer};
pub use error::{Code, Error, Result, Status, Trouble};
pub use error_kind::{COMPACTED, ErrorKind, FUTURE_REVISION};
pub use events::Events;
pub use keep_alive::KeepAlive;
pub use listing::Listing;
pub use metrics::Page;
pub use mutex::MutexGuard;
pub use plain::Kv;
pub use proto::etcdserverpb::compare::CompareResult;
pub use proto::mvccpb::event::EventType;
pub use proto::mvccpb::{Event, KeyValue};
pub use proto::{authpb, etcdserverpb, mvccpb, quoratepb};
pub use queue::{Turn, Waiter};
pub use session::Session;
pub use snapshot::Snapshot;
pub use tls::{Pair, Stream};
pub use txn::{Compare, Op, Txn, TxnOutcome};
pub use watch::{WatchStream, Watcher};

/// The API version of this client. Every call carries it, for the server's count of requests by version.
pub const API_VERSION: &str = "3.7";
