//! TLS handshakes of incoming connections.

use crate::buffered::BufferedSocket;
use crate::error::{HandshakeError, Rejected, explain};
use crate::holder::Remote;
use crate::identity::{self, Expiry, Identity, Pair};
use crate::protocol::Protocol;
use crate::register::Register;
use crate::setup_error::SetupError;
use crate::stream::{Stream, lingering_close};
use crate::trust::{Trust, Trusted, Verifier};
use rustls::ServerConfig;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use socket::Socket;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::timeout;

/// TLS settings of a listener.
#[derive(Clone, Debug)]
pub struct ServerSettings {
    /// The server certificate and key.
    pub pair: Pair,
    /// The trusted client certificates. With `None`, no certificate is requested.
    pub clients: Option<Trust>,
    /// Versions and suites.
    pub protocol: Protocol,
    /// Application protocols in the order of preference.
    pub alpn_protocols: Vec<&'static str>,
}

/// Performs server handshakes. Changed files take effect with the next handshake.
pub struct Server {
    pair: Pair,
    identity: Identity,
    clients: Option<Arc<Trusted>>,
    protocol: Protocol,
    alpn: Vec<Vec<u8>>,
    register: Option<(Arc<Register>, Remote)>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Server").field("pair", &self.pair).finish_non_exhaustive()
    }
}

impl Server {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file is unreadable or invalid.
    pub fn new(settings: ServerSettings) -> Result<Server, SetupError> {
        Ok(Server {
            identity: identity::identity(&settings.pair)?,
            pair: settings.pair,
            clients: settings.clients.as_ref().map(Trusted::read).transpose()?.map(Arc::new),
            protocol: settings.protocol,
            alpn: settings.alpn_protocols.iter().map(|name| name.as_bytes().to_vec()).collect(),
            register: None,
        })
    }

    /// Lets a member's register check and record the other side of each connection.
    pub fn with_register(self, register: Arc<Register>, remote: Remote) -> Server {
        Server { register: Some((register, remote)), ..self }
    }

    /// The expiry times of the server certificate chain and of the trusted CAs.
    pub fn expiries(&self) -> Vec<Expiry> {
        let authorities = self.clients.iter().flat_map(|trusted| trusted.expiries());
        identity::expiries(&self.pair, &self.identity).into_iter().chain(authorities).collect()
    }

    /// Performs the handshake within `time_limit`.
    ///
    /// # Errors
    /// If the handshake fails. The client is sent a TLS alert if one applies.
    pub async fn accept(&self, socket: Socket, time_limit: Duration) -> Result<Stream, Rejected> {
        let verifier = Verifier::new(self.protocol.provider.clone(), self.clients.clone(), None, self.register.clone());
        let resolver = Arc::new(CertificateResolver { identity: self.identity.get(), server_name: OnceLock::new() });
        let config = self.config(verifier.clone(), resolver.clone());
        let config = config.map_err(|error| HandshakeError::Failed(std::io::Error::other(error)))?;
        let accepting =
            tokio_rustls::TlsAcceptor::from(Arc::new(config)).accept(BufferedSocket::new(socket)).into_fallible();
        let cause = match timeout(time_limit, accepting).await {
            Ok(Ok(stream)) => return Ok(Stream::encrypted(stream.into(), verifier.admit())),
            Err(_) => HandshakeError::TimedOut(time_limit),
            Ok(Err((error, socket))) => {
                lingering_close(socket).await;
                match verifier.refusal() {
                    Some(refusal) => HandshakeError::Refused(refusal),
                    None => HandshakeError::Failed(explain(error)),
                }
            }
        };
        Err(Rejected { server_name: resolver.server_name.get().cloned(), cause })
    }

    /// The configuration for one handshake. Session resumption is disabled, because a certificate may be revoked later.
    fn config(
        &self,
        verifier: Arc<Verifier>,
        resolver: Arc<CertificateResolver>,
    ) -> Result<ServerConfig, rustls::Error> {
        let config = ServerConfig::builder_with_provider(self.protocol.provider.clone())
            .with_protocol_versions(&self.protocol.versions)?;
        let mut config = match self.clients {
            None => config.with_no_client_auth(),
            Some(_) => config.with_client_cert_verifier(verifier),
        }
        .with_cert_resolver(resolver);
        config.alpn_protocols = self.alpn.clone();
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }
}

/// Always presents the same certificate, and records the server name (SNI) that one client requested.
#[derive(Debug)]
struct CertificateResolver {
    identity: Arc<CertifiedKey>,
    server_name: OnceLock<String>,
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if let Some(name) = hello.server_name() {
            self.server_name.get_or_init(|| name.to_owned());
        }
        Some(self.identity.clone())
    }
}
