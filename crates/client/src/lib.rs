//! A client for etcd's gRPC API, version 3.7.
//!
//! [`Client`] presents several endpoints as one server. It connects lazily, balances calls over the endpoints that
//! respond, and skips the others. Each RPC has one method, which takes and returns the protobuf messages unchanged.
//! Nothing is cached.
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
//! Two types outlive a call. [`Watcher`] survives broken connections without losing or repeating an event, and
//! [`KeepAlive`] keeps a lease from expiring.
//!
//! This crate must never print, log, read the environment or exit the process.
//! It needs a tokio runtime and starts no thread of its own.
//!
//! ```no_run
//! # async fn example() -> Result<(), client::Error> {
//! use client::{Client, Config};
//! use proto::etcdserverpb::{PutRequest, RangeRequest};
//!
//! let client = Client::new(Config::to(["127.0.0.1:2379"]))?;
//! client
//!     .put(PutRequest {
//!         key: "greeting".into(),
//!         value: "hello".into(),
//!         ..PutRequest::default()
//!     })
//!     .await?;
//! let found = client
//!     .range(RangeRequest {
//!         key: "greeting".into(),
//!         ..RangeRequest::default()
//!     })
//!     .await?;
//! assert_eq!(found.kvs[0].value, "hello");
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
mod endpoints;
mod error;
mod inspect;
mod keep_alive;
mod kv;
mod lease;
mod liveness;
mod login;
mod maintenance;
mod metrics;
mod peer_urls;
mod pool;
pub mod range;
pub mod relay;
mod resolver;
mod snapshot;
mod streams;
mod token;
mod transport;
mod watch;

pub use call::Client;
pub use config::{Config, Credentials, KEEP_ALIVE_NEVER, KEEP_ALIVE_TIME_MIN, Tls};
pub use connector::{ConnectError, Connector};
pub use error::{COMPACTED, Code, Error, FUTURE_REVISION, Result, Status, Trouble};
pub use keep_alive::KeepAlive;
pub use metrics::Page;
pub use snapshot::Snapshot;
pub use tls::Pair;
pub use watch::{WatchStream, Watcher};

/// The API version of this client. Every call carries it, for the server's count of requests by version.
pub const API_VERSION: &str = "3.7";
