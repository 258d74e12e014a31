//! The server side of TLS handshakes.

use crate::dial::HANDSHAKE_TIMEOUT;
use crate::origin;
use socket::Socket;
use std::io;
use std::sync::Arc;
use tls::{HandshakeError, Handshakes, Server, Stream};

/// The TLS acceptor of one kind of listener.
#[derive(Clone, Debug)]
pub struct TlsAcceptor {
    /// The threads that compute handshakes.
    pub handshakes: Arc<Handshakes>,
    /// The certificate, and the rules for clients.
    pub server: Arc<Server>,
    /// Whether a client's certificate must match its address.
    pub checks_address: bool,
}

impl TlsAcceptor {
    /// Performs the server side of a handshake.
    ///
    /// # Errors
    /// The inner error is a [`tls::Rejected`], or names the address that the client's certificate does not match.
    pub(crate) async fn accept(&self, socket: Socket) -> io::Result<Stream> {
        let result = self.handshakes.accept(self.server.clone(), socket, HANDSHAKE_TIMEOUT).await;
        let stream = result.map_err(|rejected| {
            let kind = match &rejected.cause {
                HandshakeError::Failed(error) => error.kind(),
                HandshakeError::TimedOut(_) => io::ErrorKind::TimedOut,
                HandshakeError::Refused(_) => io::ErrorKind::PermissionDenied,
            };
            io::Error::new(kind, rejected)
        })?;
        // The future is boxed, because it is large and most connections skip the check.
        if self.checks_address
            && let Err(mismatch) = Box::pin(origin::check(&stream)).await
        {
            stream.close_gracefully().await;
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, mismatch));
        }
        Ok(stream)
    }
}
