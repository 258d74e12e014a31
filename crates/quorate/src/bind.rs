//! Binds the member's listeners: TCP ports and Unix sockets.

use crate::StartError;
use config::Config;
use net::{Endpoint, TlsAcceptor, TlsMode};
use socket::Listener;
use std::net::{Ipv6Addr, SocketAddr};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::{fs, io};
use syntax::Url;
use telemetry::audit;
use tokio::net::{TcpListener, TcpSocket, UnixListener};

/// The length of the accept queue. The kernel may cap it.
const BACKLOG: u32 = 4096;

/// A bound listener.
pub(crate) struct Bound {
    pub listener: Listener,
    /// The address to show in the log.
    pub address: String,
    /// Whether the listener serves plain text, TLS, or both.
    pub is_plain: bool,
    pub is_secure: bool,
}

impl Bound {
    /// Converts this into a client endpoint. `secured` is the TLS configuration, used if a URL requires TLS.
    pub fn endpoint(self, secured: Option<&TlsAcceptor>, audit: Option<&audit::Log>) -> Endpoint {
        let secured = secured.filter(|_| self.is_secure).cloned();
        let transport = match secured {
            None => TlsMode::Plain,
            Some(secured) if self.is_plain => TlsMode::Both(secured),
            Some(secured) => TlsMode::Tls(secured),
        };
        Endpoint { listener: self.listener, tls_mode: transport, audit: audit.cloned(), is_hidden: None }
    }
}

/// The URLs of listeners, with the ports that were assigned.
pub(crate) fn urls(listeners: &[Bound]) -> Vec<String> {
    let mut urls = Vec::new();
    for Bound { listener, address, is_plain, is_secure } in listeners {
        let scheme = if matches!(listener, Listener::Unix(_)) { "unix" } else { "http" };
        urls.extend(is_plain.then(|| format!("{scheme}://{address}")));
        urls.extend(is_secure.then(|| format!("{scheme}s://{address}")));
    }
    urls
}

/// The socket files that this member has created. They are removed on drop.
#[derive(Default)]
pub(crate) struct Files(Vec<File>);

struct File {
    path: PathBuf,
    /// Device and inode. Another process may have replaced the socket in the meantime.
    id: (u64, u64),
}

impl Drop for File {
    fn drop(&mut self) {
        if fs::symlink_metadata(&self.path).is_ok_and(|found| (found.dev(), found.ino()) == self.id) {
            // If this fails, the next start replaces the file.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Binds each address once: `http` and `https` URLs may share a port. An error names the flag and the URL.
pub(crate) async fn shared(
    config: &Config,
    urls: &[Url],
    flag: &str,
    files: &mut Files,
) -> Result<Vec<Bound>, StartError> {
    let mut all: Vec<(&Url, Bound)> = Vec::new();
    for url in urls {
        if let Some((_, bound)) = all.iter_mut().find(|(other, _)| other.has_same_address(url)) {
            bound.is_plain |= !url.is_secure();
            bound.is_secure |= url.is_secure();
        } else {
            all.push((url, one(config, url, flag, files).await?));
        }
    }
    Ok(all.into_iter().map(|(_, bound)| bound).collect())
}

/// Binds one listener for each URL. An error names the flag and the URL.
pub(crate) async fn each(
    config: &Config,
    urls: &[Url],
    flag: &str,
    files: &mut Files,
) -> Result<Vec<Bound>, StartError> {
    let mut all = Vec::new();
    for url in urls {
        all.push(one(config, url, flag, files).await?);
    }
    Ok(all)
}

async fn one(config: &Config, url: &Url, flag: &str, files: &mut Files) -> Result<Bound, StartError> {
    let failed = |BindError { reason, source }| StartError::Listen {
        address: url.authority().to_owned(),
        source: source.into(),
        message: format!("--{flag} {url}: {reason}"),
    };
    let listener = if url.is_unix() {
        let made = unix(Path::new(url.authority()), files);
        let made = made.map_err(|source| BindError { reason: format!("cannot listen there: {source}"), source });
        Listener::Unix(made.map_err(failed)?)
    } else {
        let options = Options { reuse_port: config.socket_reuse_port, is_literal: shares_port(config, url) };
        Listener::Tcp(port(url, options).await.map_err(failed)?)
    };
    let address = match &listener {
        Listener::Tcp(listener) => listener.local_addr().map(|address| address.to_string()),
        Listener::Unix(_) => Ok(url.authority().to_owned()),
    };
    let address = address.unwrap_or_else(|_| "unknown".to_owned());
    Ok(Bound { listener, address, is_plain: !url.is_secure(), is_secure: url.is_secure() })
}

/// Whether another address is bound with the same port, as in `0.0.0.0:2379,[::1]:2379`.
fn shares_port(config: &Config, url: &Url) -> bool {
    let clients = config.listen_client_urls.iter().chain(&config.listen_client_http_urls);
    let mut all = clients.chain(&config.listen_peer_urls).chain(&config.listen_metrics_urls);
    url.port() != "0" && all.any(|other| !other.is_unix() && other.port() == url.port() && other.host() != url.host())
}

/// An address cannot be bound. The message does not name the flag.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct BindError {
    reason: String,
    source: io::Error,
}

/// How a TCP port is bound.
#[derive(Clone, Copy, Default)]
pub struct Options {
    reuse_port: bool,
    /// A wildcard address is not extended to the other address family.
    is_literal: bool,
}

/// Binds the TCP port of a URL.
///
/// As in Go, `0.0.0.0` and `[::]` both accept IPv4 and IPv6. If that fails, the address is bound as it is written: the
/// host may lack IPv6, or another program may have the port in the other family.
pub async fn port(url: &Url, options: Options) -> Result<TcpListener, BindError> {
    let address = address(url).await?;
    let literal = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
        let listener = socket.and_then(|socket| listen(socket, address, options));
        listener.map_err(|source| BindError {
            reason: format!("cannot listen on port {}: {source}", address.port()),
            source,
        })
    };
    if options.is_literal || !address.ip().is_unspecified() {
        return literal();
    }
    dual_stack(address.port(), options).or_else(|error| {
        let listener = literal()?;
        if error.kind() == io::ErrorKind::AddrInUse {
            tracing::warn!(%address, "cannot listen on both IPv4 and IPv6: another program has the port in one of them");
        }
        Ok(listener)
    })
}

fn dual_stack(port: u16, options: Options) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v6()?;
    // The default depends on `net.ipv6.bindv6only`.
    rustix::net::sockopt::set_ipv6_v6only(&socket, false)?;
    listen(socket, (Ipv6Addr::UNSPECIFIED, port).into(), options)
}

async fn address(url: &Url) -> Result<SocketAddr, BindError> {
    let found = net::resolve(url.authority()).await;
    // Like Go, prefer IPv4. The resolver lists ::1 first for localhost.
    let first = found.ok().and_then(|found| found.into_iter().min_by_key(SocketAddr::is_ipv6));
    first.ok_or_else(|| BindError {
        reason: format!("{} is not an address of this machine", url.host()),
        source: io::ErrorKind::AddrNotAvailable.into(),
    })
}

/// Sets `SO_REUSEADDR`, so that lingering connections of a previous process do not block the port.
fn listen(socket: TcpSocket, address: SocketAddr, options: Options) -> io::Result<TcpListener> {
    socket.set_reuseaddr(true)?;
    if options.reuse_port {
        socket.set_reuseport(true)?;
    }
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Replaces an existing socket file, as etcd does. A killed process may have left it behind.
fn unix(path: &Path, files: &mut Files) -> io::Result<UnixListener> {
    if files.0.iter().any(|file| file.path == path) {
        return Err(io::ErrorKind::AddrInUse.into());
    }
    match fs::symlink_metadata(path) {
        Ok(found) if found.file_type().is_socket() => fs::remove_file(path)?,
        Ok(_) => return Err(io::Error::new(io::ErrorKind::AlreadyExists, "the path exists and is not a socket")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let listener = UnixListener::bind(path)?;
    let made = fs::symlink_metadata(path)?;
    files.0.push(File { path: path.to_owned(), id: (made.dev(), made.ino()) });
    Ok(listener)
}
