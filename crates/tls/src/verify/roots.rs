//! Trusted certificates.

use std::fmt;

use rustls::DistinguishedName;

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
    /// All certificates of a PEM file. Other blocks are skipped.
    ///
    /// Fails if there is no certificate, or if one cannot be parsed. The error identifies it.
    pub fn from_pem(bytes: &[u8]) -> Result<Roots, Unreadable> {
        let blocks = pem::blocks(bytes, &["CERTIFICATE", "X509 CERTIFICATE"]);
        if blocks.is_empty() {
            return Err(Unreadable::new("there is no certificate in it"));
        }
        let mut certificates = Vec::new();
        for (index, der) in blocks.into_iter().enumerate() {
            let certificate = der.and_then(|der| Certificate::read(&der.into()));
            let number = index + 1;
            certificates.push(certificate.map_err(|error| error.within(&format!("certificate {number}")))?);
        }
        Ok(Roots { certificates })
    }

    /// The system's roots. Malformed ones are skipped.
    pub fn system() -> Roots {
        let found = rustls_native_certs::load_native_certs().certs;
        Roots { certificates: found.iter().filter_map(|der| Certificate::read(der).ok()).collect() }
    }

    /// The CA names that a server can send to help clients select a certificate. Go sends none if it uses the system's
    /// roots.
    pub fn subjects(&self) -> Vec<DistinguishedName> {
        self.certificates.iter().map(|certificate| certificate.subject.der.clone().into()).collect()
    }

    pub(super) fn contains(&self, certificate: &Certificate) -> bool {
        self.certificates.iter().any(|trusted| trusted.der == certificate.der)
    }

    pub(super) fn certificates(&self) -> &[Certificate] {
        &self.certificates
    }
}
