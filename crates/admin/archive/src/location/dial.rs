//! Connects to a store, directly or through the tunnel of an HTTP proxy.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use hyper::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use quorate_client::Tls;
use quorate_client::internal::Connector;
use socket::Socket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::variables::Variables;
use crate::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit of a proxy's response.
const HEAD_BYTES_MAX: usize = 16 << 10;

pub struct Dialer {
    tls: Tls,
    timeout: Duration,
    /// Only HTTPS goes through a proxy. The keys of an instance come over HTTP, and must not leave the machine.
    proxies: Matcher,
}

impl Dialer {
    pub fn new(variables: &Variables) -> Result<Dialer, Error> {
        let mut tls = Tls::default();
        tls.authorities = variables.get("CA_BUNDLE").map(PathBuf::from);
        let either = |own, common| variables.get(own).or(variables.common(common)).unwrap_or_default();
        // The matcher applies a wildcard only to names.
        let excluded = Some(either("PROXY_EXCLUDES", "NO_PROXY")).filter(|it| *it != "*").unwrap_or("*,0.0.0.0/0,::/0");
        let proxies = Matcher::builder().https(either("PROXY_URL", "HTTPS_PROXY")).no(excluded);
        Ok(Dialer {
            tls,
            timeout: variables.period("CONNECT_TIMEOUT")?.unwrap_or(CONNECT_TIMEOUT),
            proxies: proxies.build(),
        })
    }

    /// `endpoint` has a scheme, a host and a port.
    pub async fn connect(&self, endpoint: &str) -> io::Result<tls::Stream> {
        let connector = Connector::new(endpoint, Some(&self.tls), self.timeout).map_err(io::Error::other)?;
        let Some(proxy) = self.proxies.intercept(&endpoint.parse::<Uri>().map_err(io::Error::other)?) else {
            return connector.connect().await.map_err(io::Error::other);
        };
        let opened = async { timeout(self.timeout, tunnel(&proxy, endpoint.trim_start_matches("https://"))).await? };
        let stream = opened.await.map_err(|error: io::Error| {
            io::Error::other(format!("the proxy {} has failed: {error}. Check HTTPS_PROXY and NO_PROXY", proxy.uri()))
        })?;
        connector.secure(Socket::Tcp(stream)).await.map_err(io::Error::other)
    }
}

async fn tunnel(proxy: &Intercept, target: &str) -> io::Result<TcpStream> {
    let (Some("http"), Some(host)) = (proxy.uri().scheme_str(), proxy.uri().host()) else {
        return Err(io::Error::other("its URL must begin with http://"));
    };
    let mut stream = TcpStream::connect(format!("{host}:{}", proxy.uri().port_u16().unwrap_or(80))).await?;
    stream.set_nodelay(true)?;
    let login = proxy.basic_auth().and_then(|value| value.to_str().ok());
    let login = login.map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
    stream.write_all(format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{login}\r\n").as_bytes()).await?;
    // Single bytes, because what follows the response belongs to TLS.
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && head.len() < HEAD_BYTES_MAX {
        head.push(stream.read_u8().await?);
    }
    match String::from_utf8_lossy(&head).lines().next().and_then(|line| line.split_once(' ')).unwrap_or_default() {
        (_, status) if status.starts_with('2') => Ok(stream),
        (_, status) => Err(io::Error::other(format!("it answers with {status:?}"))),
    }
}
