//! TLS handshakes of outgoing connections.

use crate::buffered::BufferedSocket;
use crate::error::{HandshakeError, explain};
use crate::holder::Remote;
use crate::identity::{self, Expiry, Identity, Pair};
use crate::protocol::Protocol;
use crate::register::Register;
use crate::setup_error::SetupError;
use crate::stream::Stream;
use crate::trust::{Trust, Trusted, Verifier};
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use socket::Socket;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// TLS settings for outgoing connections.
#[derive(Clone, Debug, Default)]
pub struct ClientSettings {
    /// The client certificate, sent if the server requests one.
    pub pair: Option<Pair>,
    /// The trusted server certificates. `None` accepts all, which protects only against passive eavesdropping.
    pub servers: Option<Trust>,
    /// The name that the server certificate must match. Defaults to the dialled host.
    pub server_name: Option<String>,
    /// Versions and suites.
    pub protocol: Protocol,
    /// Application protocols in the order of preference.
    pub alpn_protocols: Vec<&'static str>,
}

/// Performs client handshakes. Changed files take effect with the next handshake.
pub struct Client {
    pair: Option<(Pair, Identity)>,
    servers: Option<Arc<Trusted>>,
    server_name: Option<String>,
    protocol: Protocol,
    alpn: Vec<Vec<u8>>,
    register: Option<(Arc<Register>, Remote)>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Client").field("pair", &self.pair.as_ref().map(|(pair, _)| pair)).finish_non_exhaustive()
    }
}

impl Client {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file is unreadable or invalid.
    pub fn new(settings: ClientSettings) -> Result<Client, SetupError> {
        let identity = settings.pair.as_ref().map(identity::identity).transpose()?;
        Ok(Client {
            pair: settings.pair.zip(identity),
            servers: settings.servers.as_ref().map(Trusted::read).transpose()?.map(Arc::new),
            server_name: settings.server_name,
            protocol: settings.protocol,
            alpn: settings.alpn_protocols.iter().map(|name| name.as_bytes().to_vec()).collect(),
            register: None,
        })
    }

    /// Lets a member's register check and record the other side of each connection.
    pub fn with_register(self, register: Arc<Register>) -> Client {
        Client { register: Some((register, Remote::Peer)), ..self }
    }

    /// The common name of the client certificate, if it has one.
    pub fn common_name(&self) -> Option<String> {
        let (_, identity) = self.pair.as_ref()?;
        let info = crate::verify::CertificateInfo::of(identity.get().cert.first()?).ok()?;
        Some(info.common_name).filter(|name| !name.is_empty())
    }

    /// The expiry times of the client certificate chain and of the trusted CAs.
    pub fn expiries(&self) -> Vec<Expiry> {
        let own = self.pair.iter().flat_map(|(pair, identity)| identity::expiries(pair, identity));
        own.chain(self.servers.iter().flat_map(|trusted| trusted.expiries())).collect()
    }

    /// Performs the handshake within `time_limit`. `host` is a name or an IP address without a port.
    ///
    /// # Errors
    /// If the handshake fails. With TLS 1.3, a rejected client certificate is reported only by the first read.
    pub async fn connect(&self, socket: Socket, host: &str, time_limit: Duration) -> Result<Stream, HandshakeError> {
        let failed = |error: std::io::Error| HandshakeError::Failed(error);
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        // The hosts file may contain names that are invalid in DNS. They can be dialled, but are not sent as SNI.
        let (server, is_named) = match ServerName::try_from(self.server_name.as_deref().unwrap_or(bare).to_owned()) {
            Ok(server) => (server, true),
            Err(_) => (ServerName::IpAddress(std::net::Ipv4Addr::UNSPECIFIED.into()), false),
        };
        let name = self.server_name.clone().or_else(|| (!is_named).then(|| bare.to_owned()));
        let verifier = Verifier::new(self.protocol.provider.clone(), self.servers.clone(), name, self.register.clone());
        let config = self.config(verifier.clone()).map_err(|error| failed(std::io::Error::other(error)))?;
        let connecting =
            tokio_rustls::TlsConnector::from(Arc::new(config)).connect(server, BufferedSocket::new(socket));
        match timeout(time_limit, connecting).await {
            Err(_) => Err(HandshakeError::TimedOut(time_limit)),
            Ok(Ok(stream)) => Ok(Stream::encrypted(stream.into(), verifier.admit())),
            Ok(Err(error)) => Err(match verifier.refusal() {
                Some(refusal) => HandshakeError::Refused(refusal),
                None => HandshakeError::Failed(explain_close(explain(error))),
            }),
        }
    }

    fn config(&self, verifier: Arc<Verifier>) -> Result<ClientConfig, rustls::Error> {
        let config = ClientConfig::builder_with_provider(self.protocol.provider.clone())
            .with_protocol_versions(&self.protocol.versions)?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match &self.pair {
            None => config.with_no_client_auth(),
            Some((_, identity)) => config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity.get()))),
        };
        config.alpn_protocols = self.alpn.clone();
        config.resumption = Resumption::disabled();
        Ok(config)
    }
}

/// Explains a connection that was closed during the handshake. The usual cause is a server without TLS.
fn explain_close(error: io::Error) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    match error.kind() {
        kind @ (BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof) => {
            io::Error::new(kind, "the connection was closed during the TLS handshake; does the other side speak TLS?")
        }
        _ => error,
    }
}
