//! The member's TLS configuration. It is built from the flags at startup, and shared by all listeners and outgoing
//! connections.

pub mod expiry;
pub mod records;
pub mod renewal;

use crate::StartError;
use config::{Config, Security, Side};
use net::{Dialer, TlsAcceptor};
use records::Records;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use syntax::Url;
use tls::verify::Allowed;
use tls::{
    Client, ClientSettings, Expiry, Handshakes, Pair, Protocol, Register, Remote, Server, ServerSettings, Trust,
};

/// The ALPN names of HTTP/2 and HTTP/1. The server's order decides, and gRPC needs the first.
pub const HTTP: [&str; 2] = ["h2", "http/1.1"];
/// The name of HTTP/1 in a handshake.
pub const HTTP1: &str = "http/1.1";

/// The TLS acceptors and the dialer of a member.
#[derive(Clone, Debug)]
pub struct TlsContext {
    /// For client URLs with TLS. `None` if there is no such URL.
    pub clients: Option<TlsAcceptor>,
    /// For metrics URLs with TLS.
    pub metrics: Option<TlsAcceptor>,
    /// For peer URLs with TLS.
    pub peers: Option<TlsAcceptor>,
    /// Connects to other members.
    pub dialer: Dialer,
    /// The revocations that all of them enforce.
    pub register: Arc<Register>,
}

impl TlsContext {
    /// Reads the certificate files for the URLs that use TLS. Generates certificates for `--auto-tls` and
    /// `--peer-auto-tls`. With `peer_name`, the certificates of peers must have that name in place of their hosts.
    ///
    /// # Errors
    /// If the flags are incomplete, or a file cannot be used.
    pub fn open(config: &Config, peer_name: Option<String>) -> Result<TlsContext, StartError> {
        TlsContext::open_for(config, peer_name, &HTTP)
    }

    /// Like [`TlsContext::open`], with other `protocols` at the client and metrics ports.
    pub(crate) fn open_for(
        config: &Config,
        peer_name: Option<String>,
        protocols: &[&'static str],
    ) -> Result<TlsContext, StartError> {
        let security = &config.security;
        let client_urls = || config.listen_client_urls.iter().chain(&config.listen_client_http_urls);
        let clients = client_urls().find(|url| url.is_secure());
        let metrics = config.listen_metrics_urls.iter().find(|url| url.is_secure());
        let peers = config.listen_peer_urls.iter().find(|url| url.is_secure());

        let client_pair = server_pair(config, &security.clients, client_urls())?;
        let peer_pair = server_pair(config, &security.peers, config.listen_peer_urls.iter())?;
        // Peer handshakes have their own threads, so that clients cannot delay them.
        let (for_clients, for_members) = (handshakes(clients.or(metrics))?, handshakes(peers)?);
        let register = Arc::new(Records::of(config).map(|records| records.load()).unwrap_or_default());
        let secured = |threads: &Option<Arc<Handshakes>>, side: &Side, pair: &Option<Pair>, missing, alpn| {
            let (Some(handshakes), Some(pair)) = (threads.clone(), pair.clone()) else {
                return Err(StartError::Config(missing));
            };
            let remote = if side.prefix.is_empty() { Remote::Client } else { Remote::Peer };
            Ok(TlsAcceptor {
                handshakes,
                server: Arc::new(server(security, side, pair, alpn)?.with_register(register.clone(), remote)),
                checks_address: side.checks_address,
            })
        };
        let clients = clients.map(|url| {
            let missing = format!(
                "TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
            );
            let secured = secured(&for_clients, &security.clients, &client_pair, missing, protocols)?;
            Ok::<_, StartError>(TlsAcceptor { checks_address: false, ..secured })
        });
        let metrics = metrics.map(|url| {
            let missing = format!(
                "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url ({url})"
            );
            secured(&for_clients, &security.clients, &client_pair, missing, protocols)
        });
        let peers = peers.map(|url| {
            let missing = format!(
                "cannot listen on TLS for {url}: KeyFile and CertFile are not presented (--peer-cert-file, --peer-key-file)"
            );
            secured(&for_members, &security.peers, &peer_pair, missing, &[HTTP1][..])
        });
        let (clients, metrics, peers) = (clients.transpose()?, metrics.transpose()?, peers.transpose()?);
        let is_configured = peer_pair.is_some() || security.peers.authorities.is_some();
        let (owned, shared) = (security.clone(), register.clone());
        let init =
            move || client(&owned, peer_pair.clone(), peer_name.clone()).map(|it| it.with_register(shared.clone()));
        let dialer = Dialer::new(init.clone()).from(config.local_address);
        if is_configured {
            dialer.prepare(init()?).map_err(no_threads)?;
        }
        Ok(TlsContext { clients, metrics, peers, dialer, register })
    }

    /// The expiry times of this member's certificates. Accesses their files.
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
fn handshakes(url: Option<&Url>) -> Result<Option<Arc<Handshakes>>, StartError> {
    let started = url.map(|_| Handshakes::start().map(Arc::new)).transpose();
    started.map_err(no_threads)
}

fn no_threads(error: std::io::Error) -> StartError {
    StartError::system("start threads for TLS", error)
}

/// The server certificate and key: configured or generated.
fn server_pair<'a>(
    config: &Config,
    side: &Side,
    urls: impl Iterator<Item = &'a Url>,
) -> Result<Option<Pair>, StartError> {
    let prefix = side.prefix;
    if !side.generates() {
        if side.is_generated {
            tracing::warn!("ignoring --{prefix}auto-tls since certificates are given");
        }
        let names = [format!("{prefix}cert-file"), format!("{prefix}key-file")];
        return pair(&names, side.certificate.as_deref(), side.key.as_deref());
    }
    let subdirectory = if prefix.is_empty() { "client" } else { "peer" };
    let directory = config.data_dir.join("fixtures").join(subdirectory);
    let hosts: Vec<String> = urls.map(|url| url.host().to_owned()).filter(|host| !host.is_empty()).collect();
    let generated = tls::self_signed(&directory, &hosts, config.security.generated_years);
    generated.map(Some).map_err(|source| StartError::Tls { context: format!("--{prefix}auto-tls"), source })
}

/// A certificate and its key, from the two `flags`.
pub fn pair(flags: &[String; 2], certificate: Option<&Path>, key: Option<&Path>) -> Result<Option<Pair>, StartError> {
    let [certificate_flag, key_flag] = flags;
    match (certificate, key) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(Pair { certificate: certificate.to_owned(), key: key.to_owned() })),
        (None, Some(_)) => {
            Err(StartError::Config(format!("--{key_flag} is given without --{certificate_flag}: TLS needs both")))
        }
        (Some(_), None) => {
            Err(StartError::Config(format!("--{certificate_flag} is given without --{key_flag}: TLS needs both")))
        }
    }
}

fn server(security: &Security, side: &Side, pair: Pair, alpn: &[&'static str]) -> Result<Server, StartError> {
    let settings = ServerSettings {
        pair,
        clients: side.requires_certificates().then(|| trust(side)).transpose()?,
        protocol: protocol(security)?,
        alpn_protocols: alpn.to_vec(),
    };
    Server::new(settings)
        .map_err(|source| StartError::Tls { context: format!("TLS ({})", flag_of(side, &source)), source })
}

/// The flag for the file that an error concerns.
fn flag_of(side: &Side, error: &tls::SetupError) -> String {
    let prefix = side.prefix;
    let crl_flag = if prefix.is_empty() { "client-crl-file".to_owned() } else { format!("{prefix}crl-file") };
    let files = [
        (&side.revoked, crl_flag),
        (&side.authorities, format!("{prefix}trusted-ca-file")),
        (&side.key, format!("{prefix}key-file")),
    ];
    let is_named = |file: &PathBuf| match error {
        tls::SetupError::Io { path, .. } | tls::SetupError::Invalid { path, .. } => path == file,
        tls::SetupError::KeyMismatch { certificate, key } => certificate == file || key == file,
        _ => false,
    };
    let named = files.into_iter().find(|(file, _)| file.as_ref().is_some_and(is_named));
    named.map_or_else(|| format!("--{prefix}cert-file and others"), |(_, flag)| format!("--{flag}"))
}

fn client(security: &Security, listener_pair: Option<Pair>, server_name: Option<String>) -> Result<Client, StartError> {
    let side = &security.peers;
    let names = [format!("{}client-cert-file", side.prefix), format!("{}client-key-file", side.prefix)];
    let own = pair(&names, side.client_certificate.as_deref(), side.client_key.as_deref())?;
    let settings = ClientSettings {
        pair: own.or(listener_pair),
        // Generated certificates are self-signed, so peers cannot verify them.
        servers: (!side.generates()).then(|| servers(side)).transpose()?,
        server_name,
        protocol: protocol(security)?,
        alpn_protocols: Vec::new(),
    };
    Client::new(settings).map_err(|source| StartError::Tls { context: "TLS between members".to_owned(), source })
}

/// How the server certificates of peers are verified. As in etcd, a member without its own certificate allows all
/// names.
fn servers(side: &Side) -> Result<Trust, StartError> {
    if side.is_empty() {
        let (authorities, revoked) = (side.authorities.clone(), side.revoked.clone());
        return Ok(Trust { authorities, revoked, ..Trust::default() });
    }
    trust(side)
}

fn trust(side: &Side) -> Result<Trust, StartError> {
    let (names, hosts) = (&side.allowed_names, &side.allowed_hosts);
    let allowed = match (names.is_empty(), hosts.is_empty()) {
        (true, true) => Allowed::Any,
        (false, true) => Allowed::CommonNames(names.clone()),
        (true, false) => Allowed::Hostnames(hosts.clone()),
        (false, false) => {
            let prefix = if side.prefix.is_empty() { "client-" } else { side.prefix };
            return Err(StartError::Config(format!(
                "--{prefix}cert-allowed-cn and --{prefix}cert-allowed-hostname are mutually exclusive (cns={names:?}, \
                 hostnames={hosts:?})"
            )));
        }
    };
    Ok(Trust { authorities: side.authorities.clone(), revoked: side.revoked.clone(), allowed })
}

fn protocol(security: &Security) -> Result<Protocol, StartError> {
    let mut protocol = Protocol::new(security.versions.0, security.versions.1);
    let missing = protocol
        .restrict(&security.cipher_suites)
        .map_err(|source| StartError::Tls { context: "--cipher-suites".to_owned(), source })?;
    if !missing.is_empty() {
        tracing::warn!("not-supported" = ?missing, "some of --cipher-suites are weak and not supported; the others are used");
    }
    Ok(protocol)
}

#[cfg(test)]
mod tests;
