//! Finds the members of a cluster in DNS SRV records (RFC 2782), under etcd's names:
//!
//! ```text
//!   _etcd-server-ssl[-NAME]._tcp.DOMAIN   peer URLs with https
//!   _etcd-server[-NAME]._tcp.DOMAIN       peer URLs with http
//!   _etcd-client-ssl[-NAME]._tcp.DOMAIN   client URLs with https
//!   _etcd-client[-NAME]._tcp.DOMAIN       client URLs with http
//! ```
//!
//! This crate asks the servers in `/etc/resolv.conf`. It needs a tokio runtime, caches nothing, and never prints or
//! logs.

mod lookup;
pub mod resolv_conf;

use futures_util::future::BoxFuture;

pub use lookup::{NoAnswer, ask};

/// The URL that one SRV record stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// `https://host:port` or `http://host:port`.
    pub url: String,
    /// Lower values are preferred.
    pub priority: u16,
    /// The share of connections among endpoints of the same priority.
    pub weight: u16,
}

/// Neither the name for TLS nor the name for plain text has a usable record. The message is etcd's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("dns lookup errors: {secure} and {plain}")]
pub struct Error {
    secure: String,
    plain: String,
}

/// The client URLs of a domain: those with TLS first, then by priority and weight. The list is never empty.
///
/// `service_name` is the value of `--discovery-srv-name`, and may be empty. As in etcd, each host ends with a dot.
///
/// # Errors
/// If no record is found.
pub async fn client_endpoints(domain: &str, service_name: &str) -> Result<Vec<Endpoint>, Error> {
    endpoints("etcd-client", domain, service_name, ".").await
}

/// Like [`client_endpoints`], for peer URLs. Their hosts have no final dot, because member ids are derived from them.
///
/// # Errors
/// If no record is found.
pub async fn peer_endpoints(domain: &str, service_name: &str) -> Result<Vec<Endpoint>, Error> {
    endpoints("etcd-server", domain, service_name, "").await
}

fn endpoints<'a>(
    service: &'a str,
    domain: &'a str,
    service_name: &'a str,
    host_end: &'a str,
) -> BoxFuture<'a, Result<Vec<Endpoint>, Error>> {
    Box::pin(async move {
        let settings = resolv_conf::read();
        let suffix = if service_name.is_empty() { String::new() } else { format!("-{service_name}") };
        let [secure, plain] = ["-ssl", ""].map(|tls| format!("_{service}{tls}{suffix}._tcp.{domain}"));
        let (secure, plain) =
            match tokio::join!(lookup::records(&settings, &secure), lookup::records(&settings, &plain)) {
                (Err(secure), Err(plain)) => return Err(Error { secure, plain }),
                (secure, plain) => (secure.unwrap_or_default(), plain.unwrap_or_default()),
            };
        let records = secure.iter().map(|record| ("https", record)).chain(plain.iter().map(|record| ("http", record)));
        let endpoints = records.map(|(scheme, record)| Endpoint {
            url: format!("{scheme}://{}{host_end}:{}", record.host, record.port),
            priority: record.priority,
            weight: record.weight,
        });
        Ok(endpoints.collect())
    })
}
