//! Lets the members of a replaced cluster recognise its successor, whose authority they do not trust.
//!
//! A notice is a certificate that the old authority has signed, and that follows each certificate of the new one. Its
//! key is discarded, so it gives no access in either direction.

use super::{AUTHORITY_LIFETIME, Issuer, generated_name, issued_at, leaf_parameters, unix_time};
use crate::notice::Notice;
use crate::setup_error::SetupError;
use crate::verify::{self, CertificateInfo, Roots, Usage};
use rcgen::KeyPair;
use rustls::pki_types::CertificateDer;
use std::time::SystemTime;

/// Each replacement passes the earlier notices on. All of them are sent in each handshake.
const NOTICES_MAX: usize = 8;

impl Issuer {
    /// Lets its certificates show that it has replaced the cluster of the `old` authorities, and those that they had
    /// replaced. An authority that is not generated names the clusters by these members.
    ///
    /// # Errors
    /// If no key can be generated.
    pub fn add_notices(&mut self, old: &[Issuer], member_ids: &[u64]) -> Result<(), SetupError> {
        for issuer in old {
            if issuer.is_generated() {
                self.add_notice(issuer, Notice::OwnCluster)?;
            } else {
                member_ids.iter().try_for_each(|&id| self.add_notice(issuer, Notice::ClusterOf(id)))?;
            }
        }

        let earlier = old.iter().flat_map(|issuer| &issuer.chain).filter(|it| is_notice(it)).cloned();
        self.chain.extend(earlier.take(NOTICES_MAX - self.notice_count()));
        Ok(())
    }

    /// For a rotation in a cluster that has replaced those of these members. If it has kept their authority until now,
    /// and so has no notices, that `predecessor` signs them.
    ///
    /// # Errors
    /// If no key can be generated.
    pub fn add_missing_notices(&mut self, predecessor: &Issuer, member_ids: &[u64]) -> Result<(), SetupError> {
        if self.notice_count() > 0 {
            return Ok(());
        }
        member_ids.iter().try_for_each(|&id| self.add_notice(predecessor, Notice::ClusterOf(id)))
    }

    fn add_notice(&mut self, signer: &Issuer, notice: Notice) -> Result<(), SetupError> {
        if self.notice_count() < NOTICES_MAX {
            let parameters = leaf_parameters(&notice.name(), &[], SystemTime::now(), AUTHORITY_LIFETIME)?;
            self.chain.push(signer.certify(&parameters, &KeyPair::generate().map_err(SetupError::generate)?)?);
        }
        Ok(())
    }

    fn notice_count(&self) -> usize {
        self.chain.iter().filter(|it| is_notice(it)).count()
    }

    /// Issues its certificates without notices from now on.
    pub fn drop_notices(&mut self) {
        self.chain.retain(|certificate| !is_notice(certificate));
    }
}

fn notice_in(certificate: &CertificateDer<'_>) -> Option<Notice> {
    Notice::parse(&CertificateInfo::of(certificate).ok()?.common_name)
}

pub(super) fn is_notice(certificate: &CertificateDer<'_>) -> bool {
    notice_in(certificate).is_some()
}

/// The notices among these certificates that one of the `roots` has signed. The issuer of a host does not count. Nor
/// does the time, because a host that returns may have a wrong clock.
pub(crate) fn notices(certificates: &[CertificateDer<'_>], roots: &Roots) -> Vec<Notice> {
    let is_signed = |(certificate, notice): &(&CertificateDer<'_>, Notice)| {
        let path = verify::path(certificate, &[], roots, Usage::Client, unix_time(issued_at(certificate)));
        let may_sign = |root| *notice != Notice::OwnCluster || generated_name(root).is_some();
        matches!(path.as_deref(), Ok([_, root]) if may_sign(root))
    };

    let all = certificates.iter().filter_map(|certificate| Some((certificate, notice_in(certificate)?)));
    all.take(NOTICES_MAX).filter(is_signed).map(|(_, notice)| notice).collect()
}
