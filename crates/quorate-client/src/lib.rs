//! An asynchronous client for Quorate and etcd, on tokio. It fails over between members, resumes watches, and never
//! applies a write twice.
//!
//! # Connect
//!
//! ```no_run
//! # async fn example() -> quorate_client::Result<()> {
//! use quorate_client::{Client, Config, Credentials, Tls};
//! use std::time::Duration;
//!
//! let client = Client::new(Config::to(["127.0.0.1:2379"]))?;
//!
//! // A cluster with TLS and users.
//! let config = Config::to(["https://m1:2379", "https://m2:2379", "https://m3:2379"])
//!     .with_tls(Tls::default().with_authorities("ca.crt"))
//!     .with_credentials(Credentials::user("app", "secret"))
//!     .with_timeout(Duration::from_secs(5));
//! let client = Client::new(config)?;
//! # Ok(())
//! # }
//! ```
//!
//! A [`Client`] connects and logs in at its first call. Clones share the connections. Set a timeout: by default, a call
//! waits for as long as a member takes.
//!
//! # Read and write keys
//!
//! [`Kv`] takes keys and values as strings or bytes. Each write gets the next *revision* of the cluster.
//!
//! ```no_run
//! # async fn example(client: quorate_client::Client) -> quorate_client::Result<()> {
//! let kv = client.kv();
//! kv.put("greeting", "hello").await?;
//! if let Some(found) = kv.get("greeting").await? {
//!     println!("{:?} since revision {}", found.value, found.mod_revision);
//! }
//! kv.delete("greeting").await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Change keys atomically
//!
//! A [`Txn`] checks its conditions and runs one of two branches, in one step.
//!
//! ```no_run
//! # async fn example(kv: quorate_client::Kv) -> quorate_client::Result<()> {
//! use quorate_client::{Compare, Op};
//!
//! let claim = kv.txn().when(Compare::missing("owner")).then(Op::put("owner", "me")).otherwise(Op::get("owner"));
//! match claim.commit().await?.get("owner") {
//!     Some(owner) => println!("taken by {:?}", owner.value),
//!     None => println!("claimed"),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # List, then watch
//!
//! To keep a local copy of a prefix, read a [`Listing`] and follow it with [`Listing::watch`]. No change is lost
//! between the two. If either fails with [`ErrorKind::Compacted`], list again.
//!
//! ```no_run
//! # async fn example(kv: quorate_client::Kv) -> quorate_client::Result<()> {
//! use futures_util::TryStreamExt;
//! use quorate_client::EventType;
//! use std::collections::BTreeMap;
//!
//! let listing = kv.list("config/").await?;
//! let mut changes = listing.watch();
//! let mut copy: BTreeMap<_, _> = listing.map_ok(|found| (found.key, found.value)).try_collect().await?;
//!
//! while let Some(events) = changes.try_next().await? {
//!     for event in events {
//!         match (event.r#type(), event.kv.unwrap_or_default()) {
//!             (EventType::Put, changed) => copy.insert(changed.key, changed.value),
//!             (EventType::Delete, changed) => copy.remove(&changed.key),
//!         };
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Take a lock
//!
//! A [`Session`] is a lease that is renewed in the background. Its locks and [elections](Session::campaign) end with
//! it, so **a lock can be lost at any time**. Make each write depend on [`MutexGuard::is_owner`], or send
//! [`MutexGuard::revision`] to the system that stores the data. [`MutexGuard::lost`] tells you when to stop working.
//!
//! ```no_run
//! # async fn example(client: quorate_client::Client) -> quorate_client::Result<()> {
//! use quorate_client::Op;
//! use std::time::Duration;
//!
//! let session = client.session(Duration::from_secs(10)).await?;
//! let guard = session.lock("printer").await?;
//! let outcome = client.kv().txn().when(guard.is_owner()).then(Op::put("jobs/next", "7")).commit().await?;
//! if !outcome.succeeded() {
//!     println!("the lock was lost, and nothing was written");
//! }
//! guard.unlock().await?;
//! session.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Handle errors
//!
//! The client repeats whatever is safe to repeat. [`Error::kind`] names the cause of an error that remains. After a
//! timeout or a lost connection, **a write may still take effect**:
//!
//! ```no_run
//! # async fn example(kv: quorate_client::Kv, lease: i64) {
//! use quorate_client::ErrorKind;
//!
//! match kv.put_with_lease("workers/1", "idle", lease).await {
//!     Ok(revision) => println!("written at {revision}"),
//!     Err(error) if error.kind() == ErrorKind::LeaseNotFound => println!("the lease has ended"),
//!     Err(error) if error.is_outcome_unknown() => println!("may be written, now or later: {error}"),
//!     Err(error) => println!("not written: {error}"),
//! }
//! # }
//! ```
//!
//! A timeout prints only `context deadline exceeded`, as in etcd. [`Error::Deadline`] lists what each endpoint has
//! reported, such as a refused connection or a missing leader. Log it with `{:?}` to see that.
//!
//! # Streams
//!
//! [`Listing`], [`Events`], [`Watcher`], [`WatchStream`], [`Observer`], [`KeepAlive`] and [`Snapshot`] are each a
//! [`Stream`] of results, for use with the crate `futures-util` or `tokio-stream`. They share these rules:
//!
//! - An error is the last item. `None` follows it. A merged stream continues without the one that has failed.
//! - Only a listing or a snapshot that is complete ends without an error.
//! - Dropping a pending `next()`, as `select!` does, loses nothing. The stream keeps that item for the next call.
//!
//! Each also has a method `recv`, which needs no other crate. With it, a listing or an observer can continue after an
//! error.
//!
//! # Everything else
//!
//! [`Client`] has one method for each call of etcd's API, such as those for members, users and leases. They take and
//! return the messages in [`etcdserverpb`]. A later version may add fields, so end each literal with
//! `..Default::default()`.
//!
//! The crate never prints, logs, reads the environment or exits the process, and starts no thread of its own.

mod address;
mod attempt;
mod auth;
mod backoff;
mod call;
mod cause;
mod cluster;
mod config;
mod dial;
mod election;
mod encoded;
mod endpoints;
mod error;
mod error_kind;
mod events;
mod inspect;
#[doc(hidden)]
pub mod internal;
mod keep_alive;
mod kv;
mod lease;
mod listing;
mod liveness;
mod login;
mod maintenance;
mod mutex;
mod peer_urls;
mod plain;
mod pool;
mod queue;
pub mod range;
mod reader;
mod resolver;
mod session;
mod snapshot;
mod streams;
mod token;
mod transport;
mod txn;
mod watch;
mod watch_stream;

pub use bytes::Bytes;
pub use call::Client;
pub use config::{Config, Credentials, KEEP_ALIVE_NEVER, KEEP_ALIVE_TIME_MIN, Pair, Tls};
pub use election::{Election, Leadership, Observer};
pub use error::{Code, ConfigError, Error, Result, Status, TlsError, Trouble};
pub use error_kind::{COMPACTED, ErrorKind, FUTURE_REVISION};
pub use events::Events;
pub use futures_util::Stream;
pub use keep_alive::KeepAlive;
pub use listing::Listing;
pub use mutex::MutexGuard;
pub use plain::Kv;
pub use prost;
pub use proto::etcdserverpb::compare::CompareResult;
pub use proto::mvccpb::event::EventType;
pub use proto::mvccpb::{Event, KeyValue};
pub use proto::{authpb, etcdserverpb, membershippb, mvccpb, quoratepb};
pub use queue::{Turn, Waiter};
pub use session::Session;
pub use snapshot::Snapshot;
pub use txn::{Compare, Op, Txn, TxnOutcome};
pub use watch::Watcher;
pub use watch_stream::WatchStream;

/// The API version of this client. Every call carries it, for the server's count of requests by version.
pub const API_VERSION: &str = "3.7";
