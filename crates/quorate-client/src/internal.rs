//! What only Quorate's own programs need. Any version may change it.

mod connector;
mod metrics;
pub mod relay;

use std::os::unix::net::UnixStream;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use proto::methods::path;
use proto::quoratepb::{ReportBackupRequest, ReportBackupResponse};
pub use socket::Socket;
pub use tls::{Encrypted, Stream};

pub use self::connector::{ConnectError, Connector};
pub use self::metrics::Page;
use crate::call::{Client, Retry};
use crate::config::{Config, Credentials, Tls};
use crate::dial::Server;
use crate::endpoints::Endpoints;
use crate::error::Result;
use crate::queue::{OnError, Waiter};
use crate::range::{FROM_KEY, prefix_end};
use crate::session::Session;

#[doc(hidden)]
impl Client {
    /// A client whose connections are pairs of sockets. `serve` gets the other end of each, which does not block.
    pub fn served_by(config: Config, serve: impl Fn(UnixStream) + Send + Sync + 'static) -> Result<Self> {
        let server = Server(Arc::new(AssertUnwindSafe(Box::new(serve))));
        Ok(Self::with_endpoints(Endpoints::served_by(&config, Some(server))?, config, None))
    }

    /// A client with the same settings for another cluster, with different TLS settings and credentials.
    pub fn elsewhere(&self, endpoints: Vec<String>, tls: Option<Tls>, user: Option<Credentials>) -> Result<Self> {
        Self::new(Config { tls, credentials: user, ..self.config_for(endpoints) })
    }

    /// A client with the same settings and its own connections, which sends no password and no token.
    pub fn without_credentials(&self) -> Result<Self> {
        self.elsewhere(self.endpoints().to_vec(), self.config().tls.clone(), None)
    }

    /// The URLs of one member that are no downgrade. If there is none, all are returned, so that the member is not
    /// overlooked: [`Client::to`] then refuses them if there are credentials.
    pub fn preferred_urls<'a>(&self, urls: &'a [String]) -> Vec<&'a String> {
        let has_choice = urls.iter().any(|url| !self.is_downgrade(url));
        urls.iter().filter(|url| !has_choice || !self.is_downgrade(url)).collect()
    }

    /// Lets members of Quorate delay events by up to 25 ms, and send several revisions in one response. That costs them
    /// less for a busy watch. etcd ignores it.
    pub fn with_watch_batches(mut self) -> Self {
        self.allows_batches = true;
        self
    }

    /// Tells members of Quorate that the program reopens a [`WatchStream`](crate::WatchStream) that fails. A member
    /// that falls behind then ends it, so that it can continue at another one. [`Client::watch`] always does this.
    pub fn with_resumed_watches(mut self) -> Self {
        self.resumes_watches = true;
        self
    }

    /// The number of connections established so far. It grows before a restarted server gets a call.
    pub fn connections_made(&self) -> usize {
        self.shared_endpoints().connections_made()
    }

    /// Fetches `/metrics` from the first endpoint, in Prometheus' text format. Uses a separate connection and does not
    /// retry.
    pub async fn metrics(&self) -> Result<String> {
        Ok(self.metrics_page().await?.text)
    }

    /// Like [`Client::metrics`], with the member's clock and certificate.
    pub async fn metrics_page(&self) -> Result<Page> {
        self.page("/metrics").await
    }

    /// Like [`Client::metrics_page`], but a member that [waits](Page::is_waiting) is no error.
    pub async fn metrics_or_wait(&self) -> Result<Page> {
        self.page_or_wait("/metrics").await
    }

    /// Fetches `/members` from an endpoint that is a peer URL.
    pub async fn members_page(&self) -> Result<String> {
        Ok(self.page("/members").await?.text)
    }

    /// Fetches `/version` in the same way: JSON with the versions of the server and of the cluster.
    pub async fn version_page(&self) -> Result<String> {
        Ok(self.page("/version").await?.text)
    }

    /// Tells a member how recent a continuous backup is, for `etcdctl doctor --production`.
    pub async fn report_backup(&self, request: ReportBackupRequest) -> Result<ReportBackupResponse> {
        self.unary(path::REPORT_BACKUP, Retry::Safe, request).await
    }
}

#[doc(hidden)]
impl Session {
    /// Like [`Session::enqueue`], but this call and [`Waiter::turn`] return the first error of a request unchanged, as
    /// in Go. The loss of the session does not interrupt this call.
    pub async fn enqueue_once(&self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Waiter> {
        self.join(name.as_ref(), value.as_ref(), OnError::Fail).await
    }
}

/// Turns a key into the range of all keys with that prefix (`prefix`), or of all keys from it on (`from_key`). An empty
/// key then means the smallest key.
pub fn widen(key: &mut Bytes, range_end: &mut Bytes, prefix: bool, from_key: bool) {
    if prefix {
        *range_end = prefix_end(key);
    }
    if from_key {
        *range_end = FROM_KEY;
    }
    if (prefix || from_key) && key.is_empty() {
        *key = FROM_KEY;
    }
}
