//! The descriptive fields of a certificate.

use std::net::IpAddr;

use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};

use super::Unreadable;
use super::certificate::Certificate;

/// Certificate fields for logs, metrics and authentication by common name. They are not verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The subject, with its components in reverse order: `CN=node1,O=etcd`. Empty if the certificate has none.
    pub subject: String,
    /// Empty if there is none.
    pub common_name: String,
    /// The DNS names, including wildcards.
    pub dns_names: Vec<String>,
    /// The IP addresses, in certificate order.
    pub ip_addresses: Vec<IpAddr>,
    /// Seconds since 1970. The certificate is valid from this second on.
    pub not_before: i64,
    /// Seconds since 1970. The certificate is valid until the end of this second.
    pub not_after: i64,
    /// The CA flag of the basic constraints.
    pub is_ca: bool,
    /// Hexadecimal, without leading zeros: `0a1b`.
    pub serial: String,
    /// The public key, encoded like that of a [`SigningKey`](rustls::sign::SigningKey) so that the two can be compared.
    /// rustls cannot compare them for certificates of version 1.
    pub public_key: SubjectPublicKeyInfoDer<'static>,
}

impl CertificateInfo {
    /// Extracts the fields. Fails if the certificate cannot be parsed.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<CertificateInfo, Unreadable> {
        let certificate = Certificate::read(certificate)?;
        Ok(CertificateInfo {
            subject: certificate.subject.text,
            common_name: certificate.subject.common_name,
            not_before: certificate.not_before,
            not_after: certificate.not_after,
            is_ca: certificate.extensions.authority.is_some_and(|authority| authority.is_ca),
            serial: certificate.serial.to_string(),
            dns_names: certificate.extensions.names.dns,
            ip_addresses: certificate.extensions.names.ip,
            public_key: certificate.key.der.into(),
        })
    }
}
