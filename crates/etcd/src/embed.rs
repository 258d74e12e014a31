//! A single-member cluster inside this process, served on a loopback port.
//!
//! It is meant for programs that send many requests, such as fuzzers. It is a [`Server`] without peer ports, TLS,
//! discovery, automatic compaction and the expiry of v2 nodes. `--enable-pprof` works.
//!
//! A panic in a connection ends only that connection. Any other panic, or a disk fault, stops the member but not the
//! process: see [`Embedded::failure`].

use disk::OsDisk;
use futures_util::future::BoxFuture;
use node::Running;
use quorate::program::{self, Host};
use quorate::{Config, Failure, Server, StartError};
use std::net::SocketAddr;
use std::sync::Arc;
use syntax::Url;

/// A member that runs until it is dropped. All acknowledged writes are durable after that. The drop does not wait for
/// clients, but it does for reads of the disk that have begun.
pub struct Embedded(Server);

impl Embedded {
    /// Starts the member that the flags describe. A single member becomes leader immediately. It listens on
    /// [`Embedded::address`], not on the configured client URLs. Call this outside async code.
    ///
    /// # Errors
    /// One line that names the cause.
    pub fn start(config: &Config) -> Result<Embedded, String> {
        start(config.clone()).map(Embedded).map_err(|error| error.to_string())
    }

    /// The address that serves gRPC and HTTP/1.
    pub fn address(&self) -> SocketAddr {
        self.0.client_urls()[0].trim_start_matches("http://").parse().expect("the listener has a loopback address")
    }

    /// The fault or panic that has stopped the member, if any.
    pub fn failure(&self) -> Option<Failure> {
        self.0.failure()
    }
}

fn start(mut config: Config) -> Result<Server, StartError> {
    config.listen_client_urls = vec![Url::parse("http://127.0.0.1:0").expect("the URL is valid")];
    config.listen_client_http_urls.clear();
    config.listen_peer_urls.clear();
    config.listen_metrics_urls.clear();
    config.security = program::parse_flags([""; 0])?.0.security;
    config.discovery = None;
    config.initial_election_tick_advance = true;
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let runtime = runtime.map_err(|error| StartError::system("start the async runtime", error))?;
    runtime.block_on(Server::start_in(config, Arc::new(Passive)))
}

/// A fuzzer's requests may remove the member or make a connection panic, and only they may change keys.
struct Passive;

impl Host for Passive {
    fn shows_process(&self) -> bool {
        true
    }

    fn begin(&self, _config: &Config) {
        os::threads::ignore_connection_panics();
    }

    fn limit_connections(&self) {}

    fn start_upkeep(&self, _config: &Config, _running: &Running, _disk: &OsDisk) {}

    fn removed(&self, _running: &Running, _disk: &OsDisk) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }
}
