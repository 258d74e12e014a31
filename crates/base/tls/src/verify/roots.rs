//! Trusted certificates.

use std::fmt;

use rustls::DistinguishedName;
use rustls::pki_types::CertificateDer;

use super::Unreadable;
use super::certificate::Certificate;
use crate::pem;

/// The trust anchors. As in Go, each of them is also trusted when it is presented as a leaf.
#[derive(Clone, Default)]
pub struct Roots {
    certificates: Vec<Certificate>,
}

/// Prints only the names, to keep whole certificates out of a logged configuration.
impl fmt::Debug for Roots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.certificates.iter().map(Certificate::label)).finish()
    }
}

impl Roots {
    /// All certificates of a PEM file. Other blocks, and those that are not valid PEM, are skipped.
    ///
    /// Fails if there is no certificate, or if one cannot be parsed. The error identifies it.
    pub fn from_pem(bytes: &[u8]) -> Result<Roots, Unreadable> {
        let blocks = pem::certificates(bytes, &["CERTIFICATE", "X509 CERTIFICATE"])?;
        if blocks.is_empty() {
            return Err(Unreadable::new("there is no certificate in it"));
        }
        let mut certificates = Vec::new();
        for (index, der) in blocks.into_iter().enumerate() {
            let certificate = Certificate::read(&der.into());
            let number = index + 1;
            certificates.push(certificate.map_err(|error| error.within(&format!("certificate {number}")))?);
        }
        Ok(Roots { certificates })
    }

    /// Trusts one certificate.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Result<Roots, Unreadable> {
        Ok(Roots { certificates: vec![Certificate::read(certificate)?] })
    }

    /// The system's roots. Malformed ones are skipped.
    pub fn system() -> Roots {
        let found = rustls_native_certs::load_native_certs().certs;
        Roots { certificates: found.iter().filter_map(|der| Certificate::read(der).ok()).collect() }
    }

    /// The names that a server sends so that clients can select a certificate. Clients compare them with issuers, so a
    /// trusted certificate that is not a CA adds its issuer.
    pub fn subjects(&self) -> Vec<DistinguishedName> {
        let names = self.certificates.iter().flat_map(|Certificate { subject, issuer, extensions, .. }| {
            let is_ca = extensions.authority.as_ref().is_some_and(|authority| authority.is_ca);
            [subject].into_iter().chain((!is_ca && issuer.der != subject.der).then_some(issuer))
        });
        names.map(|name| name.der.clone().into()).collect()
    }

    pub(super) fn contains(&self, certificate: &Certificate) -> bool {
        self.certificates.iter().any(|trusted| trusted.der == certificate.der)
    }

    pub(super) fn certificates(&self) -> &[Certificate] {
        &self.certificates
    }
}
