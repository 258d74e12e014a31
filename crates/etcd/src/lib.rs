//! A member of an etcd cluster as a library, and the program `etcd`.
//!
//! [`Server`] runs a member in this process, and [`LocalCluster`] several of them for a test. [`serve`] adds what the
//! program needs: signals, limits and the exit code.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let server = etcd::Server::start(etcd::parse_flags(["--data-dir=data"])?).await?;
//! server.ready().await?;
//! println!("serving {:?}", server.client_urls());
//! server.shutdown().await?;
//! # Ok(())
//! # }
//! ```

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod bind;
mod boot;
pub mod embed;
mod error;
mod exit;
mod failure;
mod flags;
mod limits;
mod local_cluster;
mod notify;
mod options;
pub mod playground;
pub mod proxies;
mod secure;
mod seed;
pub mod serve;
mod server;
mod setup;
mod signals;

pub use config::Config;
pub use error::{DataPart, StartError, TlsError};
pub use failure::Failure;
pub use flags::parse_flags;
pub use local_cluster::LocalCluster;
pub use member::Fault;
pub use server::Server;
#[doc(hidden)]
pub use server::archiver::exit_with_member;

/// Compiles the code in the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/rust.md")]
struct Guide;
