//! The parts of a certificate that verification needs.

use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::FromDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::nom;
use x509_parser::x509::X509Version;

use super::Unreadable;
use super::algorithms::{Algorithm, Key};
use super::extensions::Extensions;
use super::name::Name;
use super::refusal::{list, truncated};
use super::serial::Serial;

/// A parsed certificate. It owns its data, because trusted certificates outlive the file contents they were parsed
/// from.
#[derive(Clone, Debug)]
pub(super) struct Certificate {
    pub der: Vec<u8>,
    /// Only version 3 has extensions, so only version 3 needs basic constraints to act as a root.
    pub is_version_3: bool,
    pub serial: Serial,
    pub subject: Name,
    pub issuer: Name,
    /// Seconds since 1970, both inclusive.
    pub not_before: i64,
    pub not_after: i64,
    pub key: Key,
    /// The signed bytes (`tbsCertificate`).
    pub signed: Vec<u8>,
    pub algorithm: Algorithm,
    pub signature: Vec<u8>,
    pub extensions: Extensions,
}

impl Certificate {
    /// Parses a certificate. Applies those checks of Go's parser that affect trust.
    pub fn read(der: &CertificateDer<'_>) -> Result<Certificate, Unreadable> {
        let (rest, x509) = X509Certificate::from_der(der).map_err(cause)?;
        let fail = |cause: &str| Err(Unreadable::new(cause));
        if !rest.is_empty() {
            return fail("it has trailing data");
        }
        if x509.version.0 > X509Version::V3.0 {
            return fail("its version is unknown");
        }
        if x509.signature != x509.signature_algorithm {
            return fail("it names two different signature algorithms");
        }
        let (Some(subject), Some(issuer)) = (Name::read(&x509.subject), Name::read(&x509.issuer)) else {
            return fail("its subject or issuer is malformed");
        };
        let is_version_3 = x509.version == X509Version::V3;
        Ok(Certificate {
            is_version_3,
            serial: Serial::read(x509.raw_serial())?,
            subject,
            issuer,
            not_before: x509.validity.not_before.timestamp(),
            not_after: x509.validity.not_after.timestamp(),
            key: Key::read(&x509.subject_pki),
            signed: x509.tbs_certificate.as_ref().to_vec(),
            algorithm: Algorithm::read(&x509.signature_algorithm),
            signature: x509.signature_value.data.to_vec(),
            extensions: if is_version_3 { Extensions::read(x509.extensions())? } else { Extensions::default() },
            der: der.to_vec(),
        })
    }

    /// The name for messages: the subject, else the valid hosts, else the serial number.
    pub fn label(&self) -> String {
        if !self.subject.text.is_empty() {
            return truncated(&self.subject.text);
        }
        let hosts = self.extensions.names.hosts();
        if hosts.is_empty() { format!("serial number {}", self.serial) } else { truncated(&list(&hosts)) }
    }
}

/// Keeps the parser's error if it names a field. Low-level DER errors get a generic message.
fn cause(error: nom::Err<X509Error>) -> Unreadable {
    match error {
        nom::Err::Incomplete(_) | nom::Err::Error(X509Error::Der(_) | X509Error::NomError(_)) => {
            Unreadable::new("it is not a complete certificate")
        }
        nom::Err::Error(error) | nom::Err::Failure(error) => Unreadable::new(error.to_string()),
    }
}
