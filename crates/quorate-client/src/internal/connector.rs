//! Connections to an endpoint for requests other than gRPC. They are dialled like those of a [`Client`](crate::Client).

use std::fmt;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tls::Stream;
use tokio::time::Instant;

use crate::address::Address;
use crate::cause::Reason;
use crate::config::{Config, Tls};
use crate::dial::{self, Dialer};
use crate::error::Result;

/// Opens connections for HTTP/1.1 to one endpoint.
#[derive(Debug)]
pub struct Connector {
    dialer: Dialer,
    timeout: Duration,
}

/// Why no connection was established. No request was sent.
#[derive(Clone, Debug)]
pub struct ConnectError {
    reason: Reason,
    is_tls: bool,
}

impl ConnectError {
    /// Whether the TLS handshake failed. Otherwise the socket could not be opened.
    pub fn is_tls(&self) -> bool {
        self.is_tls
    }
}

impl fmt::Display for ConnectError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.reason.text)
    }
}

impl std::error::Error for ConnectError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.reason.cause.get()
    }
}

impl Connector {
    /// `endpoint` and `tls` are as in [`Config`]. `timeout` limits each connection attempt.
    ///
    /// # Errors
    /// If the endpoint is malformed, or it needs TLS and the files cannot be used.
    pub fn new(endpoint: &str, tls: Option<&Tls>, timeout: Duration) -> Result<Connector> {
        let address = Address::of(endpoint)?;
        let is_tls = address.is_tls.unwrap_or(tls.is_some());
        let tls = is_tls.then(|| dial::tls(tls.unwrap_or(&Tls::default()), &["http/1.1"])).transpose()?;
        let config = Config { connect_timeout: timeout, ..Config::to([endpoint]) };
        Ok(Connector { dialer: Dialer::new(&config, endpoint, address, tls)?, timeout })
    }

    /// Connects and performs the TLS handshake, if any.
    pub fn connect(&self) -> BoxFuture<'_, std::result::Result<Stream, ConnectError>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.timeout;
            let socket = self.dialer.open(deadline).await.map_err(|reason| ConnectError { reason, is_tls: false })?;
            self.dialer.secure(socket, deadline).await.map_err(|reason| ConnectError { reason, is_tls: true })
        })
    }

    /// Performs the TLS handshake, if any, on a socket that a proxy has connected to the endpoint.
    pub fn secure(&self, socket: socket::Socket) -> BoxFuture<'_, std::result::Result<Stream, ConnectError>> {
        Box::pin(async move {
            let secured = self.dialer.secure(socket, Instant::now() + self.timeout).await;
            secured.map_err(|reason| ConnectError { reason, is_tls: true })
        })
    }
}
