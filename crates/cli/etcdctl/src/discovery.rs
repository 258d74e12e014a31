//! Endpoints from DNS SRV records (`--discovery-srv`), for both versions of the API.

use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;

/// The flags of DNS discovery.
pub struct DiscoveryFlags {
    /// The domain. Empty if discovery is off.
    pub domain: String,
    /// The suffix of the service names.
    pub name: String,
    /// Accept endpoints without TLS, and certificates that do not name the domain.
    pub is_insecure: bool,
}

impl DiscoveryFlags {
    /// The discovered endpoints. As in etcdctl, the caller uses `--endpoints` if the list is empty.
    pub async fn endpoints(&self) -> Result<Vec<String>> {
        if self.domain.is_empty() {
            return Ok(Vec::new());
        }
        let found = srv::client_endpoints(&self.domain, &self.name).await;
        let mut urls = Vec::new();
        for srv::Endpoint { url, .. } in found.map_err(|error| Failure::new(Exit::Error, error))? {
            if self.is_insecure || url.starts_with("https://") {
                urls.push(url);
            } else {
                out::error_line(format_args!("ignoring discovered insecure endpoint {url:?}"));
            }
        }
        Ok(urls)
    }

    /// Makes the certificates of servers prove that they belong to the domain, because DNS is not authenticated.
    pub fn secure(&self, tls: Option<quorate_client::Tls>) -> Option<quorate_client::Tls> {
        if self.domain.is_empty() || self.is_insecure {
            return tls;
        }
        let mut tls = tls.unwrap_or_default();
        tls.server_name = Some(self.domain.clone());
        Some(tls)
    }
}
