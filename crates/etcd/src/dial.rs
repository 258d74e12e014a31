//! Connections to URLs of members: over TCP or a unix socket, with TLS where the URL says so.

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tls::{Client, Expiry, Handshakes, Socket, Stream};
use tokio::net::{TcpSocket, TcpStream, UnixStream, lookup_host};

/// The timeout of incoming and outgoing TLS handshakes (etcd's value).
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes connections. Cloning gives another handle to the same certificates.
#[derive(Clone, Debug, Default)]
pub struct Dialer {
    /// None: only plain connections can be made.
    tls: Option<Arc<Outgoing>>,
    /// Where connections over TCP come from. None: the system chooses.
    from: Option<IpAddr>,
}

/// What outgoing connections with TLS need. A member without them pays nothing for it.
struct Outgoing {
    make: Box<dyn Fn() -> Result<Client, String> + Send + Sync>,
    made: OnceLock<Result<(Handshakes, Arc<Client>), String>>,
}

impl Outgoing {
    /// Reads files the first time.
    fn get(&self) -> &Result<(Handshakes, Arc<Client>), String> {
        self.made.get_or_init(|| {
            let client = (self.make)()?;
            let handshakes = Handshakes::start().map_err(|error| format!("cannot start threads for TLS: {error}"))?;
            Ok((handshakes, Arc::new(client)))
        })
    }
}

impl fmt::Debug for Outgoing {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Outgoing").field("made", &self.made).finish_non_exhaustive()
    }
}

impl Dialer {
    /// `make` is called when a URL asks for TLS for the first time. Handshakes are done on threads of their own.
    pub fn new(make: impl Fn() -> Result<Client, String> + Send + Sync + 'static) -> Dialer {
        Dialer { tls: Some(Arc::new(Outgoing { make: Box::new(make), made: OnceLock::new() })), from: None }
    }

    /// The same, with connections that come from this address of the machine.
    pub fn from(self, address: Option<IpAddr>) -> Dialer {
        Dialer { from: address, ..self }
    }

    /// Reads the files now instead of at the first connection.
    ///
    /// # Errors
    /// When they cannot be used.
    pub fn prepare(&self) -> Result<(), String> {
        match self.tls.as_ref().map(|tls| tls.get()) {
            Some(Err(reason)) => Err(reason.clone()),
            Some(Ok(_)) | None => Ok(()),
        }
    }

    /// When the certificates end that are used.
    pub fn expiries(&self) -> Vec<Expiry> {
        match self.tls.as_ref().and_then(|tls| tls.made.get()) {
            Some(Ok((_, client))) => client.expiries(),
            Some(Err(_)) | None => Vec::new(),
        }
    }

    /// Connects to `scheme://host:port` or `unix://path`. How long that takes is the caller's to limit.
    ///
    /// # Errors
    /// When nothing listens there, or the handshake fails; not with the URL, which the caller knows.
    pub async fn dial(&self, url: &str) -> io::Result<Stream> {
        let (scheme, authority) = url.split_once("://").unwrap_or(("http", url));
        let authority = authority.trim_end_matches('/');
        let is_unix = scheme.starts_with("unix");
        let socket = if is_unix {
            Socket::Unix(UnixStream::connect(Path::new(authority)).await?)
        } else {
            Socket::Tcp(match self.from {
                Some(address) => connect_from(address, authority).await?,
                None => TcpStream::connect(authority).await?,
            })
        };
        socket.set_nodelay()?;
        if !matches!(scheme, "https" | "unixs") {
            return Ok(Stream::Plain(socket));
        }
        // A certificate names the file of a socket, not the folder that it is in.
        let host = match authority.rsplit_once(if is_unix { '/' } else { ':' }) {
            Some((_, file)) if is_unix => file,
            Some((host, _)) => host,
            None => authority,
        };
        let tls =
            self.tls.clone().ok_or_else(|| io::Error::new(io::ErrorKind::Unsupported, "TLS is not configured"))?;
        if tls.made.get().is_none() {
            let tls = tls.clone();
            tokio::task::spawn_blocking(move || _ = tls.get()).await?;
        }
        let (handshakes, client) = tls.get().as_ref().map_err(|reason| io::Error::other(reason.clone()))?;
        handshakes.connect(client.clone(), socket, host, HANDSHAKE_TIMEOUT).await.map_err(io::Error::other)
    }
}

/// Connects to the first place of this name that answers. Only those of the address's own family can.
async fn connect_from(address: IpAddr, authority: &str) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::AddrNotAvailable, format!("no address to reach from {address}"));
    for place in lookup_host(authority).await?.filter(|place| place.is_ipv4() == address.is_ipv4()) {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.bind((address, 0).into())?;
        match socket.connect(place).await {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_comes_from_the_address_that_was_asked_for() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        for from in ["127.0.0.1", "127.0.0.2"] {
            let dialer = Dialer::default().from(from.parse().ok());
            let _stream = dialer.dial(&url).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip().to_string(), from);
        }
        let error = Dialer::default().from("::1".parse().ok()).dial(&url).await.map(|_| ()).unwrap_err();
        assert_eq!(error.to_string(), "no address to reach from ::1");
    }
}
