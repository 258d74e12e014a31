//! How this member speaks TLS: made once at start from the flags, shared by all listeners and outgoing connections.

pub mod expiry;

use crate::config::{Config, Url, security::Security, security::Side};
use crate::dial::{Dialer, HANDSHAKE_TIMEOUT};
use crate::origin;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tls::verify::Allowed;
use tls::{
    Client, ClientSettings, Expiry, HandshakeError, Handshakes, Pair, Protocol, Server, ServerSettings, Socket, Stream,
    Trust,
};

/// What HTTP/2 and HTTP/1 are called in a handshake.
const HTTP: [&str; 2] = ["h2", "http/1.1"];
const HTTP1: &str = "http/1.1";

/// How one kind of listener speaks TLS.
#[derive(Clone, Debug)]
pub struct Secured {
    handshakes: Arc<Handshakes>,
    server: Arc<Server>,
    /// Compare a client's certificate with its address.
    checks_address: bool,
}

impl Secured {
    /// The handshake with a client that has connected.
    ///
    /// # Errors
    /// Why there is no connection: a [`tls::Rejected`] or a [`Stranger`](origin::Stranger).
    pub async fn accept(&self, socket: Socket) -> io::Result<Stream> {
        let shaken = self.handshakes.accept(self.server.clone(), socket, HANDSHAKE_TIMEOUT).await;
        let stream = shaken.map_err(|rejected| {
            let kind = match &rejected.cause {
                HandshakeError::Failed(error) => error.kind(),
                HandshakeError::Late(_) => io::ErrorKind::TimedOut,
                HandshakeError::Refused(_) => io::ErrorKind::PermissionDenied,
            };
            io::Error::new(kind, rejected)
        })?;
        // Boxed: most connections need no room for look-ups.
        if self.checks_address
            && let Err(stranger) = Box::pin(origin::check(&stream)).await
        {
            stream.dismiss().await;
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, stranger));
        }
        Ok(stream)
    }
}

/// Keys and certificates.
#[derive(Clone, Debug)]
pub struct Secure {
    /// For client URLs with TLS. None: there is no such URL.
    pub clients: Option<Secured>,
    /// For metrics URLs with TLS.
    pub metrics: Option<Secured>,
    /// For peer URLs with TLS.
    pub peers: Option<Secured>,
    /// Connects to other members.
    pub dialer: Dialer,
}

impl Secure {
    /// Reads the files that the flags name, where a URL asks for TLS. Makes certificates where the flags say so.
    ///
    /// # Errors
    /// One line that names the flag, the file and the cause.
    pub fn open(config: &Config) -> Result<Secure, String> {
        let security = &config.security;
        let client_urls = || config.listen_client_urls.iter().chain(&config.listen_client_http_urls);
        let clients = client_urls().find(|url| url.is_secure());
        let metrics = config.listen_metrics_urls.iter().find(|url| url.is_secure());
        let peers = config.listen_peer_urls.iter().find(|url| url.is_secure());

        let client_pair = shown(config, &security.clients, client_urls())?;
        let peer_pair = shown(config, &security.peers, config.listen_peer_urls.iter())?;
        // Members have threads of their own, which clients cannot keep busy.
        let (for_clients, for_members) = (handshakes(clients.or(metrics))?, handshakes(peers)?);
        let secured = |threads: &Option<Arc<Handshakes>>, side: &Side, pair: &Option<Pair>, missing, speaks| {
            let (Some(handshakes), Some(pair)) = (threads.clone(), pair.clone()) else { return Err(missing) };
            Ok(Secured {
                handshakes,
                server: server(security, side, pair, speaks)?,
                checks_address: side.checks_address,
            })
        };
        let clients = clients.map(|url| {
            let missing = format!(
                "TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
            );
            let secured = secured(&for_clients, &security.clients, &client_pair, missing, &HTTP[..])?;
            Ok::<_, String>(Secured { checks_address: false, ..secured })
        });
        let metrics = metrics.map(|url| {
            let missing = format!(
                "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url ({url})"
            );
            secured(&for_clients, &security.clients, &client_pair, missing, &HTTP[..])
        });
        let peers = peers.map(|url| {
            let missing = format!(
                "cannot listen on TLS for {url}: KeyFile and CertFile are not presented (--peer-cert-file, --peer-key-file)"
            );
            secured(&for_members, &security.peers, &peer_pair, missing, &[HTTP1][..])
        });
        let (clients, metrics, peers) = (clients.transpose()?, metrics.transpose()?, peers.transpose()?);
        let is_configured = peer_pair.is_some() || security.peers.authorities.is_some();
        let owned = security.clone();
        let dialer = Dialer::new(move || client(&owned, peer_pair.clone())).from(config.local_address);
        if is_configured {
            dialer.prepare()?;
        }
        Ok(Secure { clients, metrics, peers, dialer })
    }

    /// When the certificates end that this member uses. Looks at their files.
    fn expiries(&self) -> Vec<Expiry> {
        let servers = [&self.clients, &self.metrics, &self.peers].into_iter().flatten();
        let mut all: Vec<Expiry> =
            servers.flat_map(|secured| secured.server.expiries()).chain(self.dialer.expiries()).collect();
        all.sort_by(|one, other| {
            (&one.file, &one.subject, one.not_after).cmp(&(&other.file, &other.subject, other.not_after))
        });
        all.dedup();
        all
    }
}

/// Threads for handshakes, if a URL needs them.
fn handshakes(url: Option<&Url>) -> Result<Option<Arc<Handshakes>>, String> {
    let started = url.map(|_| Handshakes::start().map(Arc::new)).transpose();
    started.map_err(|error| format!("cannot start threads for TLS: {error}"))
}

/// What those who connect are shown: what is given, or what is made.
fn shown<'a>(config: &Config, side: &Side, urls: impl Iterator<Item = &'a Url>) -> Result<Option<Pair>, String> {
    let prefix = side.prefix;
    if !side.generates() {
        if side.is_generated {
            tracing::warn!("ignoring --{prefix}auto-tls since certificates are given");
        }
        let names = [format!("{prefix}cert-file"), format!("{prefix}key-file")];
        return pair(&names, side.certificate.as_deref(), side.key.as_deref());
    }
    let place = if prefix.is_empty() { "client" } else { "peer" };
    let directory = config.data_dir.join("fixtures").join(place);
    let hosts: Vec<String> = urls.map(|url| url.host().to_owned()).filter(|host| !host.is_empty()).collect();
    let made = tls::self_signed(&directory, &hosts, config.security.generated_years);
    made.map(Some).map_err(|reason| format!("--{prefix}auto-tls: {reason}"))
}

fn pair(flags: &[String; 2], certificate: Option<&Path>, key: Option<&Path>) -> Result<Option<Pair>, String> {
    let [certificate_flag, key_flag] = flags;
    match (certificate, key) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(Pair { certificate: certificate.to_owned(), key: key.to_owned() })),
        (None, Some(_)) => Err(format!("--{key_flag} is given without --{certificate_flag}: TLS needs both")),
        (Some(_), None) => Err(format!("--{certificate_flag} is given without --{key_flag}: TLS needs both")),
    }
}

fn server(security: &Security, side: &Side, pair: Pair, speaks: &[&'static str]) -> Result<Arc<Server>, String> {
    // As with etcd, a file of authorities alone makes certificates mandatory, and a generated certificate makes none so.
    let asks = side.needs_certificate || side.authorities.is_some();
    let needs_certificate = asks && !side.generates();
    if asks && !needs_certificate {
        tracing::warn!(
            "client certificates are not required, because --{}auto-tls makes the member's own",
            side.prefix
        );
    }
    let settings = ServerSettings {
        pair,
        clients: needs_certificate.then(|| trust(side)).transpose()?,
        protocol: protocol(security)?,
        speaks: speaks.to_vec(),
    };
    Server::new(settings).map(Arc::new).map_err(|reason| format!("TLS ({}): {reason}", flag_of(side, &reason)))
}

/// The flag of the file that a reason names.
fn flag_of(side: &Side, reason: &str) -> String {
    let prefix = side.prefix;
    let crl_flag = if prefix.is_empty() { "client-crl-file".to_owned() } else { format!("{prefix}crl-file") };
    let files = [
        (&side.revoked, crl_flag),
        (&side.authorities, format!("{prefix}trusted-ca-file")),
        (&side.key, format!("{prefix}key-file")),
    ];
    let is_named = |file: &PathBuf| reason.contains(&*file.to_string_lossy());
    let named = files.into_iter().find(|(file, _)| file.as_ref().is_some_and(is_named));
    named.map_or_else(|| format!("--{prefix}cert-file and others"), |(_, flag)| format!("--{flag}"))
}

fn client(security: &Security, pair_shown: Option<Pair>) -> Result<Client, String> {
    let side = &security.peers;
    let names = [format!("{}client-cert-file", side.prefix), format!("{}client-key-file", side.prefix)];
    let own = pair(&names, side.client_certificate.as_deref(), side.client_key.as_deref())?;
    let settings = ClientSettings {
        pair: own.or(pair_shown),
        // No other member can know who signed a generated certificate.
        servers: (!side.generates()).then(|| servers(side)).transpose()?,
        server_name: None,
        protocol: protocol(security)?,
        speaks: Vec::new(),
    };
    Client::new(settings).map_err(|reason| format!("TLS between members: {reason}"))
}

/// Whose certificates other members must have. As with etcd, a member without a certificate of its own lets in all names.
fn servers(side: &Side) -> Result<Trust, String> {
    if side.is_empty() {
        let (authorities, revoked) = (side.authorities.clone(), side.revoked.clone());
        return Ok(Trust { authorities, revoked, ..Trust::default() });
    }
    trust(side)
}

fn trust(side: &Side) -> Result<Trust, String> {
    let (names, hosts) = (&side.allowed_names, &side.allowed_hosts);
    let allowed = match (names.is_empty(), hosts.is_empty()) {
        (true, true) => Allowed::Any,
        (false, true) => Allowed::CommonNames(names.clone()),
        (true, false) => Allowed::Hostnames(hosts.clone()),
        (false, false) => {
            let prefix = if side.prefix.is_empty() { "client-" } else { side.prefix };
            return Err(format!(
                "--{prefix}cert-allowed-cn and --{prefix}cert-allowed-hostname are mutually exclusive (cns={names:?}, \
                 hostnames={hosts:?})"
            ));
        }
    };
    Ok(Trust { authorities: side.authorities.clone(), revoked: side.revoked.clone(), allowed })
}

fn protocol(security: &Security) -> Result<Protocol, String> {
    let mut protocol = Protocol::new(security.versions.0, security.versions.1);
    let missing = protocol.restrict(&security.cipher_suites).map_err(|reason| format!("--cipher-suites: {reason}"))?;
    if !missing.is_empty() {
        tracing::warn!("not-supported" = ?missing, "some of --cipher-suites are weak and not supported; the others are used");
    }
    Ok(protocol)
}

#[cfg(test)]
mod tests;
