//! One HTTP/1.1 request to one endpoint, on a connection of its own. It is never repeated here.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{HeaderMap, Method};
use quorate_client::internal::{ConnectError, Connector};
use quorate_client::{Credentials, Tls};
use serde_json::Value;
use syntax::go::{path, query};

use super::error::Error;

/// A request, independent of the endpoint.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The encoded path and query.
    pub target: String,
    /// The content type and the body.
    pub body: Option<(&'static str, String)>,
    /// Whether it waits for a change, and therefore has no timeout.
    pub is_wait: bool,
    /// Whether it must not be repeated after it was sent, because a second attempt would have another result.
    pub is_once: bool,
}

impl Request {
    /// A GET request.
    pub fn get(target: &str) -> Request {
        Request { target: target.to_owned(), ..Request::default() }
    }

    /// A request for a key. `..` in the key never leads out of `/v2/keys`. Empty parameters are omitted.
    pub fn key(method: Method, key: &[u8], parameters: &[(&str, &[u8])]) -> Request {
        let key = if key.is_empty() { Vec::new() } else { [b"/", key].concat() };
        let key = query::escape_path(&path::redirected(&key).unwrap_or(key));
        let query = encode(parameters.iter().copied().filter(|(_, value)| !value.is_empty()));
        let mark = if query.is_empty() { "" } else { "?" };
        Request { method, target: format!("/v2/keys{key}{mark}{query}"), ..Request::default() }
    }
}

/// Encodes a query or a form.
pub fn encode<'a>(pairs: impl Iterator<Item = (&'a str, &'a [u8])>) -> String {
    let pair = |(name, value)| format!("{name}={}", query::escape_value(value).replace("%20", "+"));
    pairs.map(pair).collect::<Vec<_>>().join("&")
}

/// A boolean parameter.
pub fn boolean(value: bool) -> &'static [u8] {
    if value { b"true" } else { b"false" }
}

/// A complete response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: Bytes,
    headers: HeaderMap,
}

impl Response {
    /// The value of a header. It is empty if the header is absent.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// The index of the store when the request was processed.
    pub fn index(&self) -> u64 {
        self.header("x-etcd-index").parse().unwrap_or(0)
    }

    /// The body, or null if it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

/// A client URL, and the means to connect to it.
#[derive(Debug)]
pub struct Endpoint {
    /// The URL, with a scheme.
    pub url: String,
    /// The host and port, or the path of a Unix socket.
    authority: String,
    /// The path that precedes those of requests, without a final slash.
    prefix: String,
    connector: Connector,
}

impl Endpoint {
    /// Without a scheme, the URL uses TLS if `tls` is set, as in version 3. Without a port, it has that of its scheme.
    pub fn new(url: &str, tls: Option<&Tls>, dial_timeout: Duration) -> Result<Endpoint, Error> {
        let connector =
            |url: &str| Connector::new(url, tls, dial_timeout).map_err(|error| Error::Other(error.to_string()));
        let parts = syntax::endpoint::split(url);
        let authority = parts.address.to_owned();
        if parts.is_unix() {
            return Ok(Endpoint { url: url.to_owned(), authority, prefix: String::new(), connector: connector(url)? });
        }
        let scheme = parts.scheme.unwrap_or(if tls.is_some() { "https" } else { "http" });
        let port = match parts.is_tls().unwrap_or(tls.is_some()) {
            _ if parts.has_port() || authority.is_empty() => "",
            true => ":443",
            false => ":80",
        };
        let connector = connector(&format!("{scheme}://{authority}{port}"))?;
        let prefix = parts.path.trim_end_matches('/').to_owned();
        Ok(Endpoint { url: format!("{scheme}://{authority}{prefix}"), authority, prefix, connector })
    }

    /// The URL without its path.
    pub fn origin(&self) -> &str {
        &self.url[..self.url.len() - self.prefix.len()]
    }

    /// Sends the request. `timeout` limits the time until the headers of the response have arrived.
    pub async fn send(
        &self,
        request: &Request,
        credentials: Option<&Credentials>,
        timeout: Option<Duration>,
    ) -> Result<Response, Error> {
        let deadline = timeout.map(|timeout| tokio::time::Instant::now() + timeout);
        let slow = || Error::Slow(self.url.clone());
        let stream = before(deadline, self.connector.connect()).await;
        let stream =
            stream.ok_or_else(|| Error::Unreachable(slow().to_string()))?.map_err(|why| self.not_dialled(why))?;
        let (mut sender, _driver) = socket::http1::connect(stream, drop).await.map_err(|error| self.broken(&error))?;
        let response = before(deadline, sender.send_request(self.message(request, credentials)?)).await;
        let (head, body) = response.ok_or_else(slow)?.map_err(|error| self.broken(&error))?.into_parts();
        let body = socket::http1::read(body, usize::MAX, None).await.map_err(|error| self.broken(&error))?;
        Ok(Response { status: head.status.as_u16(), body, headers: head.headers })
    }

    fn is_unix(&self) -> bool {
        self.url.starts_with("unix")
    }

    fn message(&self, request: &Request, login: Option<&Credentials>) -> Result<hyper::Request<Full<Bytes>>, Error> {
        let mut message = hyper::Request::builder()
            .method(request.method.clone())
            .uri(format!("{}{}", self.prefix, request.target))
            .header(HOST, if self.is_unix() { "localhost" } else { &self.authority });
        if let Some(Credentials::User { name, password, .. }) = login {
            message = message.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(format!("{name}:{password}"))));
        }
        if let Some((kind, _)) = &request.body {
            message = message.header(CONTENT_TYPE, *kind);
        }
        let body = request.body.as_ref().map(|(_, body)| body.clone()).unwrap_or_default();
        message.body(body.into()).map_err(|error| Error::Other(format!("the request cannot be sent: {error}")))
    }

    /// Errors of the operating system have Go's form.
    fn not_dialled(&self, error: ConnectError) -> Error {
        let dial = format!("dial {} {}", if self.is_unix() { "unix" } else { "tcp" }, self.authority);
        match system_message(&error) {
            _ if error.is_tls() => Error::Tls(format!("{dial}: {error}")),
            Some(why) => Error::Unreachable(format!("{dial}: connect: {}", why.to_lowercase())),
            None => Error::Unreachable(format!("{dial}: {error}")),
        }
    }

    fn broken(&self, error: &dyn std::error::Error) -> Error {
        let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
        Error::Other(format!("{}: {error}{cause}", self.url))
    }
}

/// The message without its number, if the root cause is an error of the operating system.
fn system_message(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let mut root = error;
    while let Some(cause) = root.source() {
        root = cause;
    }

    let code = root.downcast_ref::<std::io::Error>()?.raw_os_error()?;
    Some(root.to_string().replace(&format!(" (os error {code})"), ""))
}

/// The output of `work`, unless the deadline passes first.
async fn before<T>(deadline: Option<tokio::time::Instant>, work: impl Future<Output = T>) -> Option<T> {
    match deadline {
        Some(deadline) => tokio::time::timeout_at(deadline, work).await.ok(),
        None => Some(work.await),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_cleaned_and_encoded() {
        for (key, target) in
            [("", ""), ("/", "/"), ("a//b/", "/a/b/"), ("../members", "/members"), ("a ?%", "/a%20%3F%25")]
        {
            assert_eq!(Request::key(Method::GET, key.as_bytes(), &[]).target, format!("/v2/keys{target}"));
        }
        let request = Request::key(Method::PUT, b"a", &[("dir", b""), ("prevValue", b"a b&%20")]);
        assert_eq!(request.target, "/v2/keys/a?prevValue=a+b%26%2520");
    }

    #[test]
    fn endpoints_of_both_versions_are_accepted() {
        for (given, url, origin) in [
            ("host:1", "http://host:1", "http://host:1"),
            ("http://host/etcd/", "http://host/etcd", "http://host"),
            ("http://user:secret@[::1]/", "http://[::1]", "http://[::1]"),
            ("unix:///run/etcd.sock", "unix:///run/etcd.sock", "unix:///run/etcd.sock"),
        ] {
            let endpoint = Endpoint::new(given, None, Duration::ZERO).unwrap();
            assert_eq!((endpoint.url.as_str(), endpoint.origin()), (url, origin));
        }
        assert!(Endpoint::new("ftp://host:1", None, Duration::ZERO).is_err());
    }
}
