//! Outgoing connections to members, over TCP or a unix socket, with TLS if the URL's scheme requires it.

use crate::staggered::first_success;
use futures_util::future::BoxFuture;
use socket::Socket;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};
use tls::{Client, Expiry, Handshakes, Stream};
use tokio::net::{TcpSocket, TcpStream, UnixStream};

/// The timeout of incoming and outgoing TLS handshakes (etcd's value).
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens connections. Clones share the TLS configuration.
#[derive(Clone, Debug, Default)]
pub struct Dialer {
    /// `None` allows only plaintext connections.
    tls: Option<Arc<LazyTls>>,
    /// The local address of TCP connections. With `None`, the system chooses it.
    from: Option<IpAddr>,
}

/// The state for outgoing TLS connections. It is initialized on first use.
struct LazyTls {
    init: Box<dyn Fn() -> Result<Client, String> + Send + Sync>,
    state: OnceLock<Result<(Handshakes, Arc<Client>), String>>,
}

impl LazyTls {
    /// The first call reads the certificate files.
    fn get(&self) -> &Result<(Handshakes, Arc<Client>), String> {
        self.state.get_or_init(|| {
            let client = (self.init)()?;
            let handshakes = Handshakes::start().map_err(|error| format!("cannot start threads for TLS: {error}"))?;
            Ok((handshakes, Arc::new(client)))
        })
    }
}

impl fmt::Debug for LazyTls {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("LazyTls").field("state", &self.state).finish_non_exhaustive()
    }
}

impl Dialer {
    /// `init` is called when the first URL requires TLS. Handshakes run on dedicated threads.
    pub fn new<E: std::error::Error>(init: impl Fn() -> Result<Client, E> + Send + Sync + 'static) -> Dialer {
        let init = move || init().map_err(|error| error.to_string());
        Dialer { tls: Some(Arc::new(LazyTls { init: Box::new(init), state: OnceLock::new() })), from: None }
    }

    /// Sets the local address of TCP connections.
    pub fn from(self, address: Option<IpAddr>) -> Dialer {
        Dialer { from: address, ..self }
    }

    /// Sets up TLS now with `client`, instead of calling `init` at the first connection.
    ///
    /// # Errors
    /// If the threads for handshakes cannot be started.
    pub fn prepare(&self, client: Client) -> io::Result<()> {
        if let Some(tls) = &self.tls {
            let handshakes = Handshakes::start()?;
            tls.state.get_or_init(|| Ok((handshakes, Arc::new(client))));
        }
        Ok(())
    }

    /// The expiry times of the certificates in use.
    pub fn expiries(&self) -> Vec<Expiry> {
        match self.tls.as_ref().and_then(|tls| tls.state.get()) {
            Some(Ok((_, client))) => client.expiries(),
            Some(Err(_)) | None => Vec::new(),
        }
    }

    /// Connects to `scheme://host:port` or `unix://path`. The caller must apply a timeout.
    ///
    /// # Errors
    /// When the connection or the handshake fails. The error does not include the URL.
    pub fn dial<'a>(&'a self, url: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let parts = syntax::endpoint::split(url);
            let (authority, is_unix) = (parts.address.trim_end_matches('/'), parts.is_unix());
            let socket = if is_unix {
                Socket::Unix(UnixStream::connect(Path::new(authority)).await?)
            } else {
                Socket::Tcp(connect(self.from, resolve(authority).await?).await?)
            };
            socket.set_nodelay()?;
            // The connection works without it.
            let _ = crate::keepalive::enable_keepalive(&socket);
            if parts.is_tls() != Some(true) {
                return Ok(Stream::Plain(socket));
            }
            // For a unix socket, the certificate names the socket file without its directory.
            let host = match authority.rsplit_once(if is_unix { '/' } else { ':' }) {
                Some((_, file)) if is_unix => file,
                Some((host, _)) => host,
                None => authority,
            };
            let tls =
                self.tls.clone().ok_or_else(|| io::Error::new(io::ErrorKind::Unsupported, "TLS is not configured"))?;
            if tls.state.get().is_none() {
                let tls = tls.clone();
                tokio::task::spawn_blocking(move || _ = tls.get()).await?;
            }
            let (handshakes, client) = tls.get().as_ref().map_err(|reason| io::Error::other(reason.clone()))?;
            handshakes.connect(client.clone(), socket, host, HANDSHAKE_TIMEOUT).await.map_err(io::Error::other)
        })
    }
}

/// The addresses of `host:port`.
///
/// # Errors
/// If the text is malformed, or the name has no address.
pub async fn resolve(authority: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = authority.parse() {
        return Ok(vec![address]);
    }
    let authority = authority.to_owned();
    tokio::task::spawn_blocking(move || os::resolve(&authority)).await?
}

/// Connects to the first target that responds. With a local address, only those of its family are tried.
async fn connect(from: Option<IpAddr>, mut targets: Vec<SocketAddr>) -> io::Result<TcpStream> {
    targets.retain(|target| from.is_none_or(|from| from.is_ipv4() == target.is_ipv4()));
    // A firewall may drop a whole family, so the other one comes second.
    if let Some(other) = targets.iter().position(|target| target.is_ipv4() != targets[0].is_ipv4()) {
        targets[1..=other].rotate_right(1);
    }
    let attempts = targets.into_iter().map(|target| connect_one(from, target)).collect();
    first_success(attempts).await.unwrap_or_else(|| {
        let source = from.map(|from| format!(" from {from}")).unwrap_or_default();
        Err(io::Error::new(io::ErrorKind::AddrNotAvailable, format!("no address is reachable{source}")))
    })
}

async fn connect_one(from: Option<IpAddr>, target: SocketAddr) -> io::Result<TcpStream> {
    let socket = if target.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if let Some(from) = from {
        socket.bind((from, 0).into())?;
    }
    socket.connect(target).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_uses_the_configured_local_address() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        for from in ["127.0.0.1", "127.0.0.2"] {
            let dialer = Dialer::default().from(from.parse().ok());
            let _stream = dialer.dial(&url).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip().to_string(), from);
        }
        let error = Dialer::default().from("::1".parse().ok()).dial(&url).await.map(|_| ()).unwrap_err();
        assert_eq!(error.to_string(), "no address is reachable from ::1");
    }

    #[tokio::test]
    async fn an_address_that_drops_packets_does_not_hide_the_next() {
        // Linux drops new connections while the accept queue is full.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let full = socket.listen(0).unwrap();
        let _queued = TcpStream::connect(full.local_addr().unwrap()).await.unwrap();
        let open = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let targets = vec![full.local_addr().unwrap(), open.local_addr().unwrap()];
        let stream = testkit::in_time("a connection", connect(None, targets)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), open.local_addr().unwrap());
    }
}
