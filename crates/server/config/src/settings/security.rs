//! TLS settings from the flags. The files are read later, at startup.

use crate::flags::{Value, Values};
use std::path::PathBuf;
use std::time::Duration;
use tls::Version;

/// TLS settings for all connections.
#[derive(Clone, Debug, PartialEq)]
pub struct Security {
    /// For clients and metrics scrapers.
    pub clients: Side,
    /// Between members.
    pub peers: Side,
    /// The minimum and maximum version.
    pub versions: (Version, Version),
    /// Allowed TLS 1.2 cipher suites. Empty allows all.
    pub cipher_suites: Vec<String>,
    /// Years for which a generated certificate is valid.
    pub generated_years: u64,
    /// How long a certificate from an issuer is valid.
    pub issued_lifetime: Duration,
}

/// TLS settings for either client or peer connections.
#[derive(Clone, Debug, PartialEq)]
pub struct Side {
    /// The prefix of the flags: empty or `peer-`.
    pub prefix: &'static str,
    /// The certificate for incoming connections.
    pub certificate: Option<PathBuf>,
    /// Its key.
    pub key: Option<PathBuf>,
    /// A separate certificate for outgoing connections.
    pub client_certificate: Option<PathBuf>,
    /// Its key.
    pub client_key: Option<PathBuf>,
    /// The trusted CA certificates.
    pub authorities: Option<PathBuf>,
    /// The authority with which the member issues `certificate` and `key`.
    pub issuer: Option<PathBuf>,
    /// Require a client certificate. Setting `authorities` implies this.
    pub needs_certificate: bool,
    /// The certificate revocation list.
    pub revoked: Option<PathBuf>,
    /// Allowed common names. Empty allows all.
    pub allowed_names: Vec<String>,
    /// Allowed host names. Empty allows all.
    pub allowed_hosts: Vec<String>,
    /// Generate a certificate if none is given.
    pub is_generated: bool,
    /// Check the names in a client certificate against the connection's source address.
    pub checks_address: bool,
}

impl Side {
    /// Whether the member generates its own certificate.
    pub fn generates(&self) -> bool {
        self.is_generated && self.is_empty()
    }

    /// Whether a port with TLS refuses a client without a certificate. As in etcd, a CA file alone has that effect,
    /// unless the server certificate is generated.
    pub fn requires_certificates(&self) -> bool {
        (self.needs_certificate || self.authorities.is_some()) && !self.generates()
    }

    /// Whether neither a certificate nor a key is given.
    pub fn is_empty(&self) -> bool {
        self.certificate.is_none() && self.key.is_none()
    }
}

impl Security {
    /// Rejects the same settings as etcd, even if TLS is not used.
    pub(super) fn new(values: &Values) -> Result<Security, String> {
        let (min, max) = (values.text("tls-min-version"), values.text("tls-max-version"));
        // An empty string sets no bound.
        let oldest = if min == "TLS1.3" { Version::Tls13 } else { Version::Tls12 };
        let versions = (oldest, if max == "TLS1.2" { Version::Tls12 } else { Version::Tls13 });
        if versions.0 > versions.1 {
            return Err(format!(
                "min version ({min}) is greater than max version ({max}) (--tls-min-version, --tls-max-version)"
            ));
        }
        let cipher_suites = list(values, "cipher-suites");
        if versions.0 == Version::Tls13 && !cipher_suites.is_empty() {
            let reason = "cipher suites cannot be configured when only TLS1.3 is enabled";
            return Err(format!("{reason} (--cipher-suites, --tls-min-version)"));
        }
        if let Some(suite) = cipher_suites.iter().find(|suite| !is_known(suite)) {
            return Err(format!("unexpected TLS cipher suite {suite:?} (--cipher-suites)"));
        }
        let security = Security {
            clients: Side {
                prefix: "",
                certificate: path(values, "cert-file"),
                key: path(values, "key-file"),
                client_certificate: path(values, "client-cert-file"),
                client_key: path(values, "client-key-file"),
                authorities: path(values, "trusted-ca-file"),
                issuer: path(values, "issuer-file"),
                needs_certificate: values.boolean("client-cert-auth"),
                revoked: path(values, "client-crl-file"),
                allowed_names: list(values, "client-cert-allowed-cn"),
                allowed_hosts: list(values, "client-cert-allowed-hostname"),
                is_generated: values.boolean("auto-tls"),
                checks_address: !values.boolean("skip-client-san-verification"),
            },
            peers: Side {
                prefix: "peer-",
                certificate: path(values, "peer-cert-file"),
                key: path(values, "peer-key-file"),
                client_certificate: path(values, "peer-client-cert-file"),
                client_key: path(values, "peer-client-key-file"),
                authorities: path(values, "peer-trusted-ca-file"),
                issuer: path(values, "peer-issuer-file"),
                needs_certificate: values.boolean("peer-client-cert-auth"),
                revoked: path(values, "peer-crl-file"),
                allowed_names: list(values, "peer-cert-allowed-cn"),
                allowed_hosts: list(values, "peer-cert-allowed-hostname"),
                is_generated: values.boolean("peer-auto-tls"),
                checks_address: !values.boolean("peer-skip-client-san-verification"),
            },
            versions,
            cipher_suites,
            generated_years: match values.uint("self-signed-cert-validity") {
                // In etcd's configuration file, 0 means unset.
                0 if values.is_from_file() => 1,
                years => years,
            },
            issued_lifetime: values.duration("issued-cert-lifetime"),
        };
        if security.generated_years == 0 && (security.clients.generates() || security.peers.generates()) {
            return Err("--self-signed-cert-validity must be >0 (set to 0)".to_owned());
        }
        security.check_issuers()?;
        let lacks_password = values.boolean("initial-auth") && values.text("initial-root-password-file").is_empty();
        if lacks_password && (!security.clients.needs_certificate || security.clients.generates()) {
            return Err("--initial-auth needs --client-cert-auth without --auto-tls, because the user root gets no \
                        password"
                .to_owned());
        }
        Ok(security)
    }

    /// The member replaces the files that it issues, so they must have no other use.
    fn check_issuers(&self) -> Result<(), String> {
        if !tls::ISSUED_LIFETIMES.contains(&self.issued_lifetime) {
            return Err("--issued-cert-lifetime must be between 2s and 87600h".to_owned());
        }
        for (side, other) in [(&self.clients, &self.peers), (&self.peers, &self.clients)] {
            let prefix = side.prefix;
            let (certificate, key) = match (&side.issuer, &side.certificate, &side.key) {
                (None, ..) => continue,
                (_, Some(certificate), Some(key)) => (certificate, key),
                _ => {
                    return Err(format!(
                        "--{prefix}issuer-file needs --{prefix}cert-file and --{prefix}key-file, which the member \
                         writes"
                    ));
                }
            };
            let inputs = [side, other].into_iter().flat_map(|side| [&side.issuer, &side.authorities, &side.revoked]);
            let mut others = inputs.chain([&other.certificate, &other.key]).flatten();
            if certificate == key || others.any(|path| path == certificate || path == key) {
                return Err(format!(
                    "--{prefix}cert-file and --{prefix}key-file must be two files without another use, because \
                     --{prefix}issuer-file replaces them"
                ));
            }
        }
        Ok(())
    }
}

/// Returns `None` for an empty string.
pub(super) fn path(values: &Values, name: &str) -> Option<PathBuf> {
    Some(values.text(name)).filter(|path| !path.is_empty()).map(PathBuf::from)
}

pub(super) fn list(values: &Values, name: &str) -> Vec<String> {
    match values.get(name) {
        Value::List(items) => items.into_iter().filter(|item| !item.is_empty()).collect(),
        _ => Vec::new(),
    }
}

fn is_known(suite: &str) -> bool {
    suite.strip_prefix("TLS_").is_some_and(|name| CIPHER_SUITES.contains(&name))
}

/// The suites that etcd accepts, without the prefix `TLS_`.
const CIPHER_SUITES: [&str; 27] = [
    "AES_128_GCM_SHA256",
    "AES_256_GCM_SHA384",
    "CHACHA20_POLY1305_SHA256",
    "ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
    "ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "ECDHE_ECDSA_WITH_RC4_128_SHA",
    "ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "ECDHE_RSA_WITH_CHACHA20_POLY1305",
    "ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "ECDHE_RSA_WITH_RC4_128_SHA",
    "RSA_WITH_3DES_EDE_CBC_SHA",
    "RSA_WITH_AES_128_CBC_SHA",
    "RSA_WITH_AES_128_CBC_SHA256",
    "RSA_WITH_AES_128_GCM_SHA256",
    "RSA_WITH_AES_256_CBC_SHA",
    "RSA_WITH_AES_256_GCM_SHA384",
    "RSA_WITH_RC4_128_SHA",
];
