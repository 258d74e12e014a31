//! Which versions and cipher suites a connection may use.

use crate::setup_error::SetupError;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::{CipherSuite, ProtocolVersion, SupportedProtocolVersion};
use std::sync::Arc;

/// A version of TLS. Older ones are not supported, as in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// Versions and cipher suites.
#[derive(Clone, Debug)]
pub struct Protocol {
    pub(crate) provider: Arc<CryptoProvider>,
    pub(crate) versions: Vec<&'static SupportedProtocolVersion>,
}

/// Aliases that Go accepts in addition to the official names.
const ALIASES: [(&str, &str); 2] = [
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256"),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"),
];

impl Default for Protocol {
    /// All versions and all suites.
    fn default() -> Protocol {
        Protocol::new(Version::Tls12, Version::Tls13)
    }
}

impl Protocol {
    /// All suites of these versions.
    pub fn new(min: Version, max: Version) -> Protocol {
        let versions = [(Version::Tls12, &rustls::version::TLS12), (Version::Tls13, &rustls::version::TLS13)];
        let versions = versions.into_iter().filter(|(version, _)| (min..=max).contains(version));
        let mut provider = aws_lc_rs::default_provider();
        // As in Go, prefer the shorter key, which is secure and faster.
        provider.cipher_suites.sort_by_key(|suite| !name_of(suite.suite()).contains("AES_128"));
        Protocol { provider: Arc::new(provider), versions: versions.map(|(_, version)| version).collect() }
    }

    /// Restricts the cipher suites by their official names. As in Go, this affects only TLS 1.2. Returns the
    /// unsupported names.
    ///
    /// # Errors
    /// When none of the names is supported.
    pub fn restrict<'a>(&mut self, suites: &'a [String]) -> Result<Vec<&'a str>, SetupError> {
        let official = |name: &'a str| ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, name)| name);
        let all = aws_lc_rs::ALL_CIPHER_SUITES;
        let is_supported = |name: &str| all.iter().any(|suite| name_of(suite.suite()) == name);
        let (known, missing): (Vec<&str>, Vec<&str>) =
            suites.iter().map(String::as_str).partition(|name| is_supported(official(name)));
        if known.is_empty() && !missing.is_empty() {
            let supported: Vec<String> = all.iter().map(|suite| name_of(suite.suite())).collect();
            return Err(SetupError::CipherSuites(format!(
                "none of the cipher suites {} is supported; the supported suites are {}",
                missing.join(", "),
                supported.join(", ")
            )));
        }
        if !suites.is_empty() {
            let known: Vec<&str> = known.into_iter().map(official).collect();
            let is_kept = |suite: &rustls::SupportedCipherSuite| {
                suite.version().version == ProtocolVersion::TLSv1_3 || known.contains(&name_of(suite.suite()).as_str())
            };
            Arc::make_mut(&mut self.provider).cipher_suites.retain(is_kept);
            // Disable a version that has no suite left.
            let has = |version: ProtocolVersion| {
                self.provider.cipher_suites.iter().any(|suite| suite.version().version == version)
            };
            self.versions.retain(|version| has(version.version));
            if self.versions.is_empty() {
                return Err(SetupError::CipherSuites(
                    "the cipher suites require TLS 1.3, which is disabled".to_owned(),
                ));
            }
        }
        Ok(missing)
    }
}

/// The official name. rustls uses a different prefix for TLS 1.3: `TLS13_AES_128_GCM_SHA256`.
fn name_of(suite: CipherSuite) -> String {
    suite.as_str().map_or_else(String::new, |name| name.replace("TLS13_", "TLS_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suites(protocol: &Protocol) -> Vec<String> {
        protocol.provider.cipher_suites.iter().map(|suite| name_of(suite.suite())).collect()
    }

    fn list(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn names_restrict_tls_1_2_only() {
        let mut protocol = Protocol::default();
        let names = list(&["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS_RSA_WITH_AES_128_CBC_SHA"]);
        assert_eq!(protocol.restrict(&names).unwrap(), ["TLS_RSA_WITH_AES_128_CBC_SHA"]);
        let kept = suites(&protocol);
        assert!(kept.contains(&"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256".to_owned()), "{kept:?}");
        assert!(kept.contains(&"TLS_AES_128_GCM_SHA256".to_owned()), "{kept:?}");
        assert_eq!(kept.len(), 4, "{kept:?}");
        assert_eq!(protocol.versions.len(), 2);
    }

    #[test]
    fn a_list_without_a_supported_suite_is_rejected() {
        let names = list(&["TLS_RSA_WITH_AES_128_CBC_SHA"]);
        let error = Protocol::default().restrict(&names).unwrap_err().to_string();
        assert!(error.starts_with("none of the cipher suites TLS_RSA_WITH_AES_128_CBC_SHA is supported; "), "{error}");
        assert!(error.contains("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"), "{error}");
        let names = list(&["TLS_AES_128_GCM_SHA256"]);
        let error = Protocol::new(Version::Tls12, Version::Tls12).restrict(&names).unwrap_err().to_string();
        assert_eq!(error, "the cipher suites require TLS 1.3, which is disabled");
    }

    #[test]
    fn an_empty_list_allows_all_suites() {
        let mut protocol = Protocol::new(Version::Tls13, Version::Tls13);
        assert!(protocol.restrict(&[]).unwrap().is_empty());
        assert_eq!(protocol.versions.len(), 1);
        assert_eq!(suites(&protocol).len(), aws_lc_rs::DEFAULT_CIPHER_SUITES.len());
    }
}
