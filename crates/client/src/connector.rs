//! Connections to an endpoint for requests other than gRPC.

use std::time::Duration;

use quorate_client::internal as new;
use tls::Stream;

use crate::config::Tls;
use crate::error::Result;
use crate::forward::forward;

forward! {
    /// Opens connections for HTTP/1.1 to one endpoint.
    pub struct Connector(new::Connector);
}

impl Connector {
    /// `endpoint` and `tls` are as in [`Config`](crate::Config). `timeout` limits each connection attempt.
    ///
    /// # Errors
    /// If the endpoint is malformed, or it needs TLS and the files cannot be used.
    pub fn new(endpoint: &str, tls: Option<&Tls>, timeout: Duration) -> Result<Connector> {
        new::Connector::new(endpoint, tls.cloned().map(Into::into).as_ref(), timeout).map(Self).map_err(Into::into)
    }

    /// Connects and performs the TLS handshake, if any.
    pub async fn connect(&self) -> std::result::Result<Stream, ConnectError> {
        self.0.connect().await.map_err(|error| {
            if error.is_tls() { ConnectError::Tls(error.to_string()) } else { ConnectError::Socket(error.to_string()) }
        })
    }
}

/// Why no connection was established. No request was sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// The socket could not be opened.
    #[error("{0}")]
    Socket(String),
    /// The TLS handshake failed.
    #[error("{0}")]
    Tls(String),
}
