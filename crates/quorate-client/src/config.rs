//! The configuration of a [`Client`](crate::Client).

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// Endpoints and settings of a client. The defaults are those of etcd's own tools.
///
/// Begin with [`Config::to`]. The common settings have methods, and all of them are fields.
///
/// ```
/// use std::time::Duration;
///
/// let mut config = quorate_client::Config::to(["127.0.0.1:2379"]).with_timeout(Duration::from_secs(5));
/// config.require_leader = true;
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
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
    /// The idle time after which a connection in use is pinged, at least [`KEEP_ALIVE_TIME_MIN`]. Default: 10 s.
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
///
/// The TLS library spends about 50 ms in each process to collect random numbers. With this in `.cargo/config.toml`, it
/// takes them from the kernel, as Quorate's programs do:
///
/// ```toml
/// [env]
/// AWS_LC_SYS_NO_JITTER_ENTROPY = "1"
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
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

impl Tls {
    /// Verifies servers against the CAs in this PEM file.
    #[must_use]
    pub fn with_authorities(self, file: impl Into<PathBuf>) -> Self {
        Self { authorities: Some(file.into()), ..self }
    }

    /// Sends the client certificate in these PEM files.
    #[must_use]
    pub fn with_pair(self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self { pair: Some(Pair::new(certificate, key)), ..self }
    }
}

/// The PEM files of a certificate and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pair {
    /// The leaf certificate, followed by any intermediates.
    pub certificate: PathBuf,
    /// The unencrypted private key.
    pub key: PathBuf,
}

impl Pair {
    /// A pair of these files.
    pub fn new(certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self { certificate: certificate.into(), key: key.into() }
    }
}

/// The identity of the caller.
#[derive(Clone)]
#[non_exhaustive]
pub enum Credentials {
    /// A name and a password, exchanged for a token at the first call. See [`Credentials::user`].
    #[non_exhaustive]
    User {
        /// Name of the user.
        name: String,
        /// The user's password.
        password: String,
        /// Replaces `password` at each login, if it returns one. Only for Quorate's own programs.
        #[doc(hidden)]
        reload: fn() -> Option<String>,
    },
    /// An externally issued token, sent unchanged.
    Token(String),
}

impl Credentials {
    /// A name and a password.
    pub fn user(name: impl Into<String>, password: impl Into<String>) -> Self {
        Credentials::User { name: name.into(), password: password.into(), reload: || None }
    }
}

impl fmt::Debug for Credentials {
    /// Shows the name, never the secret.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Credentials::User { name, .. } => out.debug_struct("User").field("name", name).finish(),
            Credentials::Token(_) => out.write_str("Token"),
        }
    }
}

/// The minimum ping interval, as in etcd's client. Servers close connections that ping more often than every 5 s.
pub const KEEP_ALIVE_TIME_MIN: Duration = Duration::from_secs(10);
/// A ping interval or timeout that in practice never passes.
pub const KEEP_ALIVE_NEVER: Duration = Duration::from_secs(365 * 24 * 60 * 60);

impl Config {
    /// The defaults, with these endpoints.
    pub fn to<I>(endpoints: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        Self {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            tls: None,
            connect_timeout: Duration::from_secs(2),
            keep_alive_time: KEEP_ALIVE_TIME_MIN,
            keep_alive_timeout: Duration::from_secs(6),
            timeout: None,
            require_leader: false,
            request_bytes_max: 2 * 1024 * 1024,
            response_bytes_max: i32::MAX as usize,
            credentials: None,
        }
    }

    /// Limits each call, including its retries, to this time.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Sets the TLS settings.
    #[must_use]
    pub fn with_tls(self, tls: Tls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Sets the identity of the caller.
    #[must_use]
    pub fn with_credentials(self, credentials: Credentials) -> Self {
        Self { credentials: Some(credentials), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_not_shown() {
        let user = Credentials::user("root", "secret");
        let token = Credentials::Token("secret".into());
        assert!(!format!("{user:?}{token:?}").contains("secret"));
    }
}
