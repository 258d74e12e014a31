//! Which of the trusted certificates are allowed.

use rustls::pki_types::CertificateDer;

use super::Refusal;
use super::certificate::Certificate;
use super::host::is_valid_for;

/// Restricts trusted certificates by name, like etcd's `AllowedCNs` and `AllowedHostnames`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Allowed {
    /// Every trusted certificate.
    #[default]
    Any,
    /// Certificates whose common name exactly matches one of these names.
    CommonNames(Vec<String>),
    /// Certificates that are valid for one of these hosts, according to [`host`](super::host()).
    Hostnames(Vec<String>),
}

impl Allowed {
    /// Refuses a certificate that has none of the allowed names.
    pub fn check(&self, leaf: &CertificateDer<'_>) -> Result<(), Refusal> {
        match self {
            Allowed::Any => Ok(()),
            Allowed::CommonNames(allowed) => {
                let certificate = Certificate::read(leaf)?;
                if allowed.contains(&certificate.subject.common_name) {
                    return Ok(());
                }
                Err(Refusal::CommonName { certificate: certificate.label(), allowed: allowed.clone() })
            }
            Allowed::Hostnames(allowed) => {
                let certificate = Certificate::read(leaf)?;
                if allowed.iter().any(|host| is_valid_for(&certificate, host)) {
                    return Ok(());
                }
                Err(Refusal::Hostname { certificate: certificate.label(), allowed: allowed.clone() })
            }
        }
    }
}
