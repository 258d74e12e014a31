//! Certificate revocation lists.

use std::collections::HashSet;

use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;

use super::certificate::Certificate;
use super::serial::Serial;
use super::{Refusal, Unreadable};
use crate::pem;

/// A revocation list (CRL), reduced to the serial numbers on it.
///
/// As in etcd, the list's signature and expiry and the certificate's issuer are ignored.
#[derive(Clone, Debug, Default)]
pub struct RevocationList {
    serials: HashSet<Serial>,
}

impl RevocationList {
    /// Parses DER, as etcd does, or PEM, whose blocks are merged. Unlike etcd, also accepts version 1 lists.
    pub fn parse(bytes: &[u8]) -> Result<RevocationList, Unreadable> {
        let mut lists = pem::blocks(bytes, &["X509 CRL"]);
        if lists.is_empty() {
            lists.push(Ok(bytes.to_vec()));
        }
        let mut serials = HashSet::new();
        for der in lists {
            let der = der?;
            let (_, list) = CertificateRevocationList::from_der(&der)
                .map_err(|_| Unreadable::new("it is not a revocation list in DER or PEM format"))?;
            serials.extend(list.iter_revoked_certificates().map(|revoked| Serial::listed(revoked.raw_serial())));
        }
        Ok(RevocationList { serials })
    }

    /// Refuses the first of `certificates` that is on the list. Pass every certificate that the remote side presents.
    pub fn check(&self, certificates: &[CertificateDer<'_>]) -> Result<(), Refusal> {
        for der in certificates {
            let certificate = Certificate::read(der)?;
            if self.serials.contains(&certificate.serial) {
                let serial = certificate.serial.to_string();
                return Err(Refusal::Revoked { certificate: certificate.label(), serial });
            }
        }
        Ok(())
    }
}
