//! Checks that a client's certificate matches its remote address, like etcd's `checkCertSAN`.
//!
//! The certificate must list the address, or a host name that has this address by reverse or forward look-up. Only a
//! reverse look-up can match a wildcard. A certificate without names and addresses is valid for every address.
//!
//! ```text
//!   certificate of *.etcd.ns.svc ◀─ etcd-0.etcd.ns.svc ◀─ PTR ◀─ 10.0.0.7 ◀─ connection
//! ```

use crate::staggered::first_success;
use domain::base::{Name, Question, ToName};
use domain::resolv::lookup::{lookup_addr, lookup_host};
use domain::resolv::resolver::Resolver;
use domain::resolv::stub::Answer;
use domain::resolv::stub::conf::ResolvConf;
use futures_util::future::BoxFuture;
use srv::resolv_conf;
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tls::Stream;
use tls::verify::{self, CertificateInfo};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The timeout of all look-ups for one connection together.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Permits for concurrent look-ups. Each needs a thread and a socket.
static LOOKUPS: Semaphore = Semaphore::const_new(16);

/// A client's certificate does not match its address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct AddressMismatch {
    /// The server name that the client requested (SNI), if any.
    pub server_name: Option<String>,
    /// The IP addresses in the certificate.
    pub ip_addresses: Vec<IpAddr>,
    /// The DNS names in the certificate.
    pub dns_names: Vec<String>,
    /// A description of the mismatch.
    pub reason: String,
}

/// Compares a client's certificate with its address. Clients without a certificate pass. So do clients on unix sockets,
/// which have no address.
///
/// # Errors
/// When they do not match, or the DNS look-ups time out.
pub async fn check(stream: &Stream) -> Result<(), AddressMismatch> {
    let (Some(certificate), Some(address)) = (stream.peer_certificate(), stream.peer()) else { return Ok(()) };
    let address = address.ip();
    let server_name = stream.server_name().map(str::to_owned);
    let (ip_addresses, dns_names) = match CertificateInfo::of(certificate) {
        Ok(facts) => (facts.ip_addresses, facts.dns_names),
        Err(unreadable) => {
            let (ip_addresses, dns_names) = Default::default();
            return Err(AddressMismatch { server_name, ip_addresses, dns_names, reason: unreadable.to_string() });
        }
    };
    if ip_addresses.is_empty() && dns_names.is_empty() {
        return Ok(());
    }
    let reason = match verify::host(certificate, &address.to_string()) {
        Ok(()) => return Ok(()),
        Err(refusal) if dns_names.is_empty() => refusal.to_string(),
        Err(_) => match timeout(LOOKUP_TIMEOUT, look_up(address, &dns_names)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(reason)) if ip_addresses.is_empty() => reason,
            Ok(Err(reason)) => format!("{reason}; the certificate is for the IP addresses {ip_addresses:?}"),
            Err(_) => format!(
                "DNS look-up timed out after {} s while matching {address} with {dns_names:?}",
                LOOKUP_TIMEOUT.as_secs()
            ),
        },
    };
    Err(AddressMismatch { server_name, ip_addresses, dns_names, reason })
}

async fn look_up(address: IpAddr, allowed: &[String]) -> Result<(), String> {
    let _permit = LOOKUPS.acquire().await;
    // Reading files may block, and the calling thread may also send raft heartbeats.
    let names = tokio::task::spawn_blocking(Names::of_system).await.map_err(|error| error.to_string())?;
    names.check_address(address, allowed).await
}

/// The system's name resolution settings. They are read for each check, because the files may change at run time.
struct Names {
    /// The entries of `/etc/hosts`, which take precedence over DNS.
    hosts: Vec<(IpAddr, String)>,
    servers: ResolvConf,
}

impl Names {
    fn of_system() -> Names {
        Names { hosts: os::hosts(), servers: resolv_conf::read() }
    }

    /// Checks that the address belongs to one of the allowed hosts.
    async fn check_address(&self, address: IpAddr, allowed: &[String]) -> Result<(), String> {
        let mut last_error = None;
        let found = self.names(address).await.unwrap_or_else(|error| {
            last_error = Some(error);
            Vec::new()
        });
        if found.iter().any(|name| allowed.iter().any(|pattern| matches(pattern, name))) {
            return Ok(());
        }
        for name in allowed.iter().filter(|name| !name.starts_with("*.")) {
            match self.addresses(name).await {
                Ok(addresses) if addresses.iter().any(|found| found.to_canonical() == address) => return Ok(()),
                Ok(_) => {}
                Err(error) => last_error = Some(error),
            }
        }
        let last_error = last_error.map(|error| format!(" ({error})")).unwrap_or_default();
        Err(format!(
            "tls: {:?} does not match any of DNSNames {allowed:?}; its names are {found:?}{last_error}",
            address.to_string()
        ))
    }

    async fn names(&self, address: IpAddr) -> io::Result<Vec<String>> {
        let known: Vec<String> =
            self.hosts.iter().filter(|(ip, _)| *ip == address).map(|(_, name)| name.clone()).collect();
        if !known.is_empty() {
            return Ok(known);
        }
        let found = lookup_addr(self, address).await?;
        Ok(found.iter().map(|name| name.to_string()).collect())
    }

    async fn addresses(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        let known: Vec<IpAddr> =
            self.hosts.iter().filter(|(_, known)| is_same(known, name)).map(|(address, _)| *address).collect();
        if !known.is_empty() {
            return Ok(known);
        }
        let mut last = Ok(Vec::new());
        for name in resolv_conf::search_names(&self.servers, name) {
            let name: Name<Vec<u8>> = name.parse().map_err(io::Error::other)?;
            last = lookup_host(self, name).await.map(|found| found.iter().collect::<Vec<IpAddr>>());
            if last.as_ref().is_ok_and(|found| !found.is_empty()) {
                break;
            }
        }
        last
    }
}

/// The library's own resolver accepts a refusal or an empty referral as final.
impl Resolver for Names {
    type Octets = bytes::Bytes;
    type Answer = Answer;
    type Query<'a> = BoxFuture<'a, io::Result<Answer>>;

    fn query<N: ToName, Q: Into<Question<N>>>(&self, question: Q) -> Self::Query<'_> {
        let question = question.into();
        let (name, kind) = (question.qname().to_vec(), question.qtype());
        Box::pin(async move {
            let settings = &self.servers;
            let asked =
                settings.servers.iter().map(|server| srv::ask(settings, server, (&name, kind).into())).collect();
            first_success(asked).await.expect("the settings have a server").map_err(io::Error::other)
        })
    }
}

/// Unlike in TLS, a wildcard matches any number of labels, because etcd compares only the suffix.
fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(domain) => name.match_indices('.').any(|(dot, _)| is_same(&name[dot + 1..], domain)),
        None => is_same(pattern, name),
    }
}

/// Compares DNS names, ignoring case and trailing dots.
fn is_same(one: &str, other: &str) -> bool {
    one.trim_end_matches('.').eq_ignore_ascii_case(other.trim_end_matches('.'))
}

#[cfg(test)]
mod tests;
