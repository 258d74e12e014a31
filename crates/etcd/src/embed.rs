//! A single-member cluster inside this process, served on a loopback port.
//!
//! It is meant for programs that send many requests, such as fuzzers. Unlike `serve`, it handles no signals and has no
//! peer ports. A panic ends a connection or a thread, not the process.

use crate::boot::{self, Booted};
use crate::options::run_options;
use crate::seed::seed;
use api::Protocols;
use config::Config;
use net::{Dialer, Edge, Endpoint, TlsMode};
use node::{Running, tasks};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

/// A member that runs until it is dropped. All acknowledged writes are durable after that.
pub struct Embedded {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    running: Option<Running>,
    /// Runs the tasks that accept connections, publish the member and follow the roster.
    runtime: Option<Runtime>,
    _lock: boot::Locks,
}

impl Embedded {
    /// Starts the member that the flags describe. A single member becomes leader immediately. It listens on
    /// [`Embedded::address`], not on the configured client URLs.
    ///
    /// # Errors
    /// One line that names the cause.
    pub fn start(config: &Config) -> Result<Embedded, String> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
        let plan = runtime.block_on(boot::plan(config, &Dialer::default(), None)).map_err(|error| error.to_string())?;
        let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
        let listener = listener.map_err(|error| format!("cannot listen on loopback: {error}"))?;
        let address = listener.local_addr().map_err(|error| format!("cannot read the listener's address: {error}"))?;
        let edge = Arc::new(Edge::start().map_err(|error| format!("cannot start the edge's threads: {error}"))?);
        let Booted { lock, disk, opened, settings, .. } =
            boot::boot(config, plan, seed()).map_err(|error| error.to_string())?;
        api::configure_metrics(config.metrics_extensive, &config.feature_gates);
        let running = node::start(disk, opened, run_options(config, settings, Dialer::default()), runtime.handle());
        let (stop, stopped) = watch::channel(false);
        let handle = running.handle.clone();
        runtime.spawn(tasks::follow_roster(handle.clone(), running.roster_changes.clone()));
        runtime.spawn(tasks::maintain_version(handle.clone()));
        running.campaign();
        let (name, urls) = (config.name.clone(), config.advertise_client_urls.clone());
        runtime.spawn(async move {
            tasks::publish(&handle, &name, &urls).await;
            let endpoint = Endpoint { listener: socket::Listener::Tcp(listener), tls_mode: TlsMode::Plain };
            api::serve(endpoint, Protocols::All, edge, handle, stopped).await;
        });
        Ok(Embedded { address, stop, running: Some(running), runtime: Some(runtime), _lock: lock })
    }

    /// The address that serves gRPC and HTTP/1.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        // All receivers may have been dropped already.
        let _ = self.stop.send(true);
        if let Some(running) = self.running.take() {
            running.stop();
        }
        // Do not wait for in-flight requests.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
