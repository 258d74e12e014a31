//! Logs connections that are rejected before their first request.

use crate::origin::AddressMismatch;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use telemetry::audit::{self, Name, Verdict};
use telemetry::logging::throttle::Throttle;
use tls::HandshakeError;

/// The minimum interval between identical warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The number of hosts whose latest rejection is kept.
const HOSTS_MAX: usize = 64;

/// A rejected connection.
#[derive(Debug)]
pub struct Rejected {
    /// The remote address. `None` for a unix socket, or if the client disconnected.
    pub address: Option<SocketAddr>,
    pub reason: Reason,
}

/// Why a connection was rejected.
#[derive(Debug, thiserror::Error)]
pub enum Reason {
    /// The client disconnected before its protocol was known.
    #[error("{0}")]
    Disconnected(io::Error),
    #[error("tls: first record does not look like a TLS handshake: plain text at a port for TLS (https://)")]
    NoTls,
    #[error("TLS handshake at a port for plain text (http://)")]
    OnlyPlain,
    #[error("{0}")]
    Handshake(io::Error),
}

impl Rejected {
    pub fn disconnected(error: io::Error) -> Rejected {
        Rejected { address: None, reason: Reason::Disconnected(error) }
    }
}

/// Logs rejections. The log is throttled, because rejected clients retry.
#[derive(Debug)]
pub struct Rejections {
    /// etcd's message, which tools search for.
    message: &'static str,
    throttle: Mutex<Throttle>,
    /// The latest rejection of each host, newest first.
    latest: Mutex<VecDeque<(IpAddr, Instant, String)>>,
    audit: Option<audit::Log>,
}

impl Rejections {
    /// For a client port. Rejections also go to the audit log.
    pub fn for_clients(audit: Option<audit::Log>) -> Rejections {
        Rejections { audit, ..Rejections::new("rejected connection on client endpoint") }
    }

    /// For the peer port.
    pub fn for_peers() -> Rejections {
        Rejections::new("rejected connection on peer endpoint")
    }

    fn new(message: &'static str) -> Rejections {
        Rejections {
            message,
            throttle: Mutex::new(Throttle::new(WARNING_INTERVAL)),
            latest: Mutex::default(),
            audit: None,
        }
    }

    /// The hosts that were rejected because of TLS after `time`, each with the latest reason. The newest comes first.
    pub fn since(&self, time: Instant) -> Vec<(IpAddr, String)> {
        let latest = self.latest.lock();
        latest.iter().filter(|(_, at, _)| *at > time).map(|(host, _, reason)| (*host, reason.clone())).collect()
    }

    fn keep(&self, host: IpAddr, reason: String) {
        let mut latest = self.latest.lock();
        latest.retain(|(other, ..)| *other != host);
        latest.push_front((host, Instant::now(), reason));
        latest.truncate(HOSTS_MAX);
    }

    /// Logs one rejection, unless a similar one was logged recently.
    pub fn log(&self, rejected: &Rejected) {
        let Rejected { address, reason } = rejected;
        let is_disconnect = match reason {
            Reason::Disconnected(_) => true,
            // Logged at debug level, as in etcd. Port probes would otherwise fill the log.
            Reason::Handshake(error) => error.kind() == io::ErrorKind::UnexpectedEof,
            Reason::NoTls | Reason::OnlyPlain => false,
        };
        if let Some(address) = address
            && reason.is_about_tls()
        {
            self.keep(address.ip().to_canonical(), reason.to_string());
        }
        if let Some(audit) = self.audit.as_ref()
            && reason.is_about_tls()
        {
            let address = address.map(|address| address.ip().to_canonical());
            audit.entry(address, "tls", Name::Step("Handshake")).end(Verdict::Refused(reason.to_string()));
        }
        // Go's name for a client of a unix socket.
        let address = address.map_or_else(|| "@".to_owned(), |address| address.to_string());
        if is_disconnect {
            return tracing::debug!("remote-addr" = address, error = %reason, "{}", self.message);
        }
        let due = self.throttle.lock().due(&reason.kind(&address), Instant::now());
        let Some(suppressed) = due else { return };
        let mismatch = reason.cause::<AddressMismatch>();
        let handshake_name = reason.cause::<tls::Rejected>().and_then(|rejected| rejected.server_name.as_ref());
        let server_name = mismatch.map_or(handshake_name, |mismatch| mismatch.server_name.as_ref());
        let ip_addresses = mismatch.map(|mismatch| mismatch.ip_addresses.iter().map(ToString::to_string).collect());
        tracing::warn!(
            "remote-addr" = address,
            "server-name" = server_name.map_or("", String::as_str),
            "ip-addresses" = ip_addresses.map(|addresses: Vec<String>| debug(addresses)),
            "dns-names" = mismatch.map(|mismatch| debug(&mismatch.dns_names)),
            error = %reason,
            "suppressed-lines" = suppressed,
            "{}",
            self.message
        );
    }
}

impl Reason {
    /// Timeouts and closed connections do not count, because a program that hangs or stops causes them too.
    fn is_about_tls(&self) -> bool {
        match self.cause::<tls::Rejected>().map(|rejected| &rejected.cause) {
            Some(HandshakeError::Refused(_)) => true,
            Some(HandshakeError::Failed(error)) => error.kind() == io::ErrorKind::InvalidData,
            Some(HandshakeError::TimedOut(_)) => false,
            None => matches!(self, Reason::NoTls | Reason::OnlyPlain) || self.cause::<AddressMismatch>().is_some(),
        }
    }

    /// The throttle key. Names in certificates are arbitrary, so a certificate error is keyed by its kind and the
    /// remote host.
    fn kind(&self, address: &str) -> String {
        match self.cause::<tls::Rejected>().map(|rejected| &rejected.cause) {
            Some(HandshakeError::Refused(refusal)) => {
                let refusal = format!("{refusal:?}");
                let kind = refusal.split(|letter: char| !letter.is_alphanumeric()).next().unwrap_or_default();
                let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
                format!("{kind} {host}")
            }
            _ => self.to_string(),
        }
    }

    fn cause<E: Error + 'static>(&self) -> Option<&E> {
        match self {
            Reason::Handshake(error) => error.get_ref()?.downcast_ref(),
            _ => None,
        }
    }
}
