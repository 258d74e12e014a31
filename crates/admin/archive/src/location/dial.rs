//! Connects to a store, directly or through the tunnel of an HTTP proxy.

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper::{Request, Uri};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use quorate_client::Tls;
use quorate_client::internal::Connector;
use socket::{Socket, http1};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::variables::Variables;
use crate::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Dialer {
    tls: Tls,
    timeout: Duration,
    /// Only HTTPS goes through a proxy. The keys of an instance come over HTTP, and must not leave the machine.
    proxies: Arc<Matcher>,
}

impl Dialer {
    pub fn new(variables: &Variables) -> Result<Dialer, Error> {
        let mut tls = Tls::default();
        tls.authorities = variables.get("CA_BUNDLE").map(PathBuf::from);
        let either = |own, common| variables.get(own).or(variables.common(common)).unwrap_or_default();
        // The matcher applies a wildcard only to names.
        let excluded = Some(either("PROXY_EXCLUDES", "NO_PROXY")).filter(|it| *it != "*").unwrap_or("*,0.0.0.0/0,::/0");
        let proxies = Matcher::builder().https(either("PROXY_URL", "HTTPS_PROXY")).no(excluded);
        // The value is not shown, because it can have a password.
        let proxies = proxies.build_strict().map_err(|_| {
            let own = format!("{}PROXY_URL", variables.prefix);
            Error::Argument(format!("the proxy in {own} or HTTPS_PROXY must be a URL such as http://proxy:3128"))
        })?;
        let timeout = variables.period("CONNECT_TIMEOUT")?.unwrap_or(CONNECT_TIMEOUT);
        Ok(Dialer { tls, timeout, proxies: Arc::new(proxies) })
    }

    /// `endpoint` has a scheme, a host and a port.
    async fn connect(&self, endpoint: &str) -> io::Result<tls::Stream> {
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

impl tower_service::Service<Uri> for Dialer {
    type Response = TokioIo<Dialled>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<TokioIo<Dialled>>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dialer = self.clone();
        Box::pin(async move {
            let scheme = uri.scheme_str().unwrap_or_default();
            let endpoint = format!("{scheme}://{}:{}", uri.host().unwrap_or_default(), port(&uri)?);
            match dialer.connect(&endpoint).await {
                Ok(stream) => Ok(TokioIo::new(Dialled(stream))),
                Err(error) => Err(io::Error::other(format!("{endpoint}: {error}"))),
            }
        })
    }
}

/// A stream for which this crate may implement [`Connection`].
pub struct Dialled(tls::Stream);

impl Connection for Dialled {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl AsyncRead for Dialled {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Dialled {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// The library takes a port that it cannot parse for a missing one.
pub(super) fn port(uri: &Uri) -> io::Result<u16> {
    let address = uri.authority().and_then(|all| all.as_str().rsplit('@').next());
    let after_host = address.zip(uri.host()).and_then(|(address, host)| address.strip_prefix(host));
    match after_host.unwrap_or_default().strip_prefix(':') {
        None | Some("") => Ok(if uri.scheme_str() == Some("https") { 443 } else { 80 }),
        Some(port) => {
            port.parse().map_err(|_| io::Error::other(format!("the port {port} is not a number up to 65535")))
        }
    }
}

async fn tunnel(proxy: &Intercept, target: &str) -> io::Result<TcpStream> {
    let (Some("http"), Some(host)) = (proxy.uri().scheme_str(), proxy.uri().host()) else {
        return Err(io::Error::other("its URL must begin with http://"));
    };
    let mut stream = TcpStream::connect(format!("{host}:{}", port(proxy.uri())?)).await?;
    stream.set_nodelay(true)?;
    let mut request = Request::connect(target).header(HOST, target).body(String::new()).map_err(io::Error::other)?;
    request.headers_mut().extend(proxy.basic_auth().map(|login| (PROXY_AUTHORIZATION, login.clone())));
    match http1::tunnel(&mut stream, request).await.map_err(io::Error::other)? {
        status if status.is_success() => Ok(stream),
        status => Err(io::Error::other(format!("it answers with {status}"))),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_missing_port_has_a_default() {
        let port = |url: &str| super::port(&url.parse().unwrap()).ok();
        let urls = ["http://a", "https://[::1]", "http://a:1@a:9000/x", "http://9:9", "http://a:99999", "http://a:9x"];
        assert_eq!(urls.map(port), [Some(80), Some(443), Some(9000), Some(9), None, None]);
    }
}
