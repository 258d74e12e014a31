//! A member of an etcd cluster, inside your process.
//!
//! The member is the same as that of the program `etcd`. It has the same flags, stores the same files, and can share a
//! cluster with other members of Quorate and of etcd. Clients reach it over the network, for example with the crate
//! `quorate-client`. **It makes no backup:** it ignores `--archive-location`, so run `etcdctl archive run` beside it.
//!
//! # Run a member
//!
//! [`parse_flags`] turns the program's flags into a [`Config`], and [`Server::start`] runs it. The member has its own
//! threads, so any async runtime can wait for it.
//!
//! ```
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use quorate::Server;
//! use quorate_client::{Client, Config};
//!
//! let directory = tempfile::tempdir()?;
//! // With port 0, the system chooses free ports.
//! let config = quorate::parse_flags([
//!     &format!("--data-dir={}", directory.path().display()),
//!     "--listen-client-urls=http://127.0.0.1:0",
//!     "--advertise-client-urls=http://127.0.0.1:0",
//!     "--listen-peer-urls=http://127.0.0.1:0",
//! ])?;
//! let server = Server::start(config).await?;
//! server.ready().await?;
//!
//! let client = Client::new(Config::to(server.client_urls()))?;
//! client.kv().put("greeting", "hello").await?;
//!
//! server.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Server::start`] does not wait for the other members, so one process can start several in turn. [`Server::ready`]
//! waits for the first quorum. [`Server::shutdown`] hands the leadership to another member and lets requests finish.
//! Dropping the server stops it without that. Neither loses an acknowledged write.
//!
//! # Handle failures
//!
//! A member never exits your process, prints, or installs a signal handler. It logs through `tracing`. If it cannot
//! start, a [`StartError`] names the cause. If its disk fails later, or it is removed from its cluster, it stops serving,
//! and [`Server::failed`] returns a [`Failure`]. A service should wait for that beside its own work:
//!
//! ```no_run
//! # async fn run(server: quorate::Server) -> Result<(), Box<dyn std::error::Error>> {
//! tokio::select! {
//!     failure = server.failed() => eprintln!("the member has stopped: {failure}"),
//!     _ = tokio::signal::ctrl_c() => {}
//! }
//! server.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Test against a cluster
//!
//! [`LocalCluster`] starts several members on loopback ports, and stops and restarts each of them.
//!
//! ```no_run
//! # async fn test(directory: &std::path::Path) -> Result<(), Box<dyn std::error::Error>> {
//! use quorate_client::{Client, Config};
//!
//! let mut cluster = quorate::LocalCluster::start(directory, 3, &[]).await?;
//! cluster.ready().await?;
//! let kv = Client::new(Config::to(cluster.client_urls()))?.kv();
//! kv.put("greeting", "hello").await?;
//!
//! cluster.stop(0).await?;
//! assert!(kv.get("greeting").await?.is_some());
//! # Ok(())
//! # }
//! ```

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod bind;
mod boot;
mod error;
mod failure;
mod flags;
mod local_cluster;
mod notify;
mod options;
#[doc(hidden)]
pub mod program;
mod secure;
mod seed;
mod server;
mod setup;

pub use config::Config;
pub use error::{DataPart, StartError, TlsError};
pub use failure::Failure;
pub use flags::parse_flags;
pub use local_cluster::LocalCluster;
pub use member::Fault;
pub use server::Server;

/// Types of the fields of [`Config`]. The settings for logs, traces and tokens are set only through flags.
pub mod settings {
    pub use config::{
        ClusterError, ClusterState, DataDirError, Discovery, DiscoveryService, InitialCluster, Login, Retention,
        Security, Side,
    };
    pub use syntax::Url;
    pub use tls::{Pair, Version as TlsVersion};
}
