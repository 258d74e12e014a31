//! The address of a server, its TLS settings and the token for it.

use std::fmt;
use std::path::PathBuf;
use std::rc::Rc;

use anyhow::{Result, anyhow};
use tls::{Client, ClientSettings, Pair, Trust};

/// One server.
#[derive(Clone)]
pub struct Endpoint {
    /// `host:port`.
    pub address: String,
    /// `None` for plaintext.
    pub tls: Option<Rc<Client>>,
    /// Sent with every request.
    pub token: Option<String>,
}

impl Endpoint {
    /// An endpoint without a token.
    pub fn new(address: String, tls: Option<Rc<Client>>) -> Self {
        Self { address, tls, token: None }
    }

    /// The address without its port.
    pub fn host(&self) -> &str {
        self.address.rsplit_once(':').map_or(&self.address, |(host, _)| host)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        write!(out, "{scheme}://{}", self.address)
    }
}

/// Creates a TLS client. It trusts `authorities`, or by default the system's, and uses `pair` as its client
/// certificate.
///
/// # Errors
/// When a file cannot be used.
pub fn client(authorities: Option<PathBuf>, pair: Option<Pair>) -> Result<Rc<Client>> {
    let servers = Some(Trust { authorities, ..Trust::default() });
    let settings = ClientSettings { pair, servers, alpn_protocols: vec!["h2"], ..ClientSettings::default() };
    Client::new(settings).map(Rc::new).map_err(|reason| anyhow!(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_an_address_without_its_port() {
        for (address, host) in [("127.0.0.1:2379", "127.0.0.1"), ("[::1]:2379", "[::1]"), ("node", "node")] {
            let endpoint = Endpoint::new(address.to_owned(), None);
            assert_eq!(endpoint.host(), host);
        }
    }
}
