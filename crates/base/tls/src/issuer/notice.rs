//! Lets the members of a replaced cluster recognise its successor, whose authority they do not trust.
//!
//! A notice is a certificate that the old authority has signed, and that follows each certificate of the new one. Its
//! key is discarded, so it gives no access in either direction.

use super::{AUTHORITY_LIFETIME, Issuer, generated_name, issued_at, leaf_parameters, unix_time};
use crate::setup_error::SetupError;
use crate::verify::{self, CertificateInfo, Roots, Usage};
use rcgen::KeyPair;
use rustls::pki_types::CertificateDer;
use std::time::SystemTime;

/// No host or application can have this name, because it has spaces and does not begin with `member`.
const NAME: &str = "this cluster is replaced";
/// Each replacement passes the earlier notices on. All of them are sent in each handshake.
const NOTICES_MAX: usize = 8;

impl Issuer {
    /// Lets its certificates show that it has replaced the cluster of the `old` authorities, and those that they had
    /// replaced. An authority that is not generated may also serve other clusters, and is skipped.
    ///
    /// # Errors
    /// If no key can be generated.
    pub fn add_notices(&mut self, old: &[Issuer]) -> Result<(), SetupError> {
        let parameters = leaf_parameters(NAME, &[], SystemTime::now(), AUTHORITY_LIFETIME)?;
        let key = KeyPair::generate().map_err(SetupError::generate)?;
        let signers = old.iter().filter(|issuer| issuer.is_generated());
        let new = signers.map(|issuer| issuer.certify(&parameters, &key)).collect::<Result<Vec<_>, _>>()?;

        let earlier = old.iter().flat_map(|issuer| &issuer.chain).filter(|it| is_notice(it)).cloned();
        self.chain.extend(new.into_iter().chain(earlier).take(NOTICES_MAX));
        Ok(())
    }

    /// Issues its certificates without notices from now on.
    pub fn drop_notices(&mut self) {
        self.chain.retain(|certificate| !is_notice(certificate));
    }
}

pub(super) fn is_notice(certificate: &CertificateDer<'_>) -> bool {
    CertificateInfo::of(certificate).is_ok_and(|info| info.common_name == NAME)
}

/// Whether a generated one of the `roots` has signed a notice among these certificates. The issuer of a host does not
/// count. Nor does the time, because a host that returns may have a wrong clock.
pub(crate) fn has_notice(certificates: &[CertificateDer<'_>], roots: &Roots) -> bool {
    certificates.iter().filter(|it| is_notice(it)).take(NOTICES_MAX).any(|notice| {
        let path = verify::path(notice, &[], roots, Usage::Client, unix_time(issued_at(notice)));
        path.is_ok_and(|path| matches!(&path[..], [_, root] if generated_name(root).is_some()))
    })
}
