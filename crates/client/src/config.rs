//! Settings that can be written as struct literals.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use quorate_client as new;
use tls::Pair;

/// Endpoints and settings of a client. The defaults are those of etcd's own tools.
#[derive(Clone, Debug)]
pub struct Config {
    /// The client URLs of the members, at least one. `https://host:port` and `unixs:path` use TLS, `http://host:port`
    /// does not, and `host:port` and `unix:path` leave it unspecified.
    pub endpoints: Vec<String>,
    /// TLS settings, or `None` for the defaults.
    ///
    /// Endpoints that leave TLS unspecified follow the first endpoint. If that one leaves it unspecified too, they use
    /// TLS if this field is set.
    pub tls: Option<Tls>,
    /// The timeout of one connection attempt, including the HTTP/2 handshake. Default: 2 s.
    pub connect_timeout: Duration,
    /// The idle time after which a connection in use is pinged, at least 10 s. Default: 10 s.
    pub keep_alive_time: Duration,
    /// How long to wait for any input after a ping before closing the connection. Default: 6 s.
    pub keep_alive_timeout: Duration,
    /// The timeout of one call, including retries. It does not apply to streams. Default: `None`, which limits the
    /// number of attempts instead.
    pub timeout: Option<Duration>,
    /// Makes members refuse calls and end streams while they have no leader.
    pub require_leader: bool,
    /// Largest request this client sends, in bytes. Default: 2 MiB.
    pub request_bytes_max: usize,
    /// Largest response this client accepts, in bytes. Default: 2³¹−1.
    pub response_bytes_max: usize,
    /// The credentials to use if authentication is enabled.
    pub credentials: Option<Credentials>,
}

/// TLS settings. By default, servers are verified against the system's trust store and no client certificate is sent.
///
/// The files are read when the client is created, and reloaded before a new connection if they have changed. A
/// certificate can therefore be replaced at any time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// PEM file with the CAs for server certificates, or `None` for the system's trust store.
    pub authorities: Option<PathBuf>,
    /// The client certificate and its key.
    pub pair: Option<Pair>,
    /// The name that server certificates must match. Defaults to the endpoint's host or the socket's file name.
    pub server_name: Option<String>,
    /// Accept any certificate. A man in the middle can then read and modify all traffic.
    pub skip_verification: bool,
}

/// The identity of the caller.
#[derive(Clone)]
pub enum Credentials {
    /// A name and a password, exchanged for a token at the first call.
    User {
        /// Name of the user.
        name: String,
        /// The user's password.
        password: String,
    },
    /// An externally issued token, sent unchanged.
    Token(String),
}

impl fmt::Debug for Credentials {
    /// Shows the name, never the secret.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&new::Credentials::from(self.clone()), out)
    }
}

impl Config {
    /// The defaults, with these endpoints.
    pub fn to<I>(endpoints: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        let defaults = new::Config::to(endpoints);
        Self {
            endpoints: defaults.endpoints,
            connect_timeout: defaults.connect_timeout,
            keep_alive_time: defaults.keep_alive_time,
            keep_alive_timeout: defaults.keep_alive_timeout,
            timeout: defaults.timeout,
            require_leader: defaults.require_leader,
            request_bytes_max: defaults.request_bytes_max,
            response_bytes_max: defaults.response_bytes_max,
            tls: None,
            credentials: None,
        }
    }
}

impl From<Config> for new::Config {
    fn from(old: Config) -> Self {
        let mut config = Self::to(old.endpoints);
        config.connect_timeout = old.connect_timeout;
        config.keep_alive_time = old.keep_alive_time;
        config.keep_alive_timeout = old.keep_alive_timeout;
        config.timeout = old.timeout;
        config.require_leader = old.require_leader;
        config.request_bytes_max = old.request_bytes_max;
        config.response_bytes_max = old.response_bytes_max;
        config.tls = old.tls.map(Into::into);
        config.credentials = old.credentials.map(Into::into);
        config
    }
}

impl From<Tls> for new::Tls {
    fn from(old: Tls) -> Self {
        let mut tls = Self::default();
        tls.authorities = old.authorities;
        tls.pair = old.pair.map(|pair| new::Pair::new(pair.certificate, pair.key));
        tls.server_name = old.server_name;
        tls.skip_verification = old.skip_verification;
        tls
    }
}

impl From<Credentials> for new::Credentials {
    fn from(old: Credentials) -> Self {
        match old {
            Credentials::User { name, password } => Self::user(name, password),
            Credentials::Token(token) => Self::Token(token),
        }
    }
}
