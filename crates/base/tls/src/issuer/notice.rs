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

/// Each replacement passes the earlier notices on. All of them are sent in each handshake.
const NOTICES_MAX: usize = 8;

/// What a notice says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The cluster of its signer is replaced. That must be a generated authority, because another may serve several.
    OwnCluster,
    /// The cluster of the member with this id is replaced.
    ClusterOf(u64),
}

impl Notice {
    /// The member whose cluster it concerns, unless it concerns all that trust its signer.
    pub fn member(self) -> Option<u64> {
        if let Notice::ClusterOf(id) = self { Some(id) } else { None }
    }

    /// No host or application can have such a name, because it has spaces and does not begin with `member`.
    fn name(self) -> String {
        match self {
            Notice::OwnCluster => "this cluster is replaced".to_owned(),
            Notice::ClusterOf(id) => format!("cluster of {id:x} is replaced"),
        }
    }

    fn of(certificate: &CertificateDer<'_>) -> Option<Notice> {
        match CertificateInfo::of(certificate).ok()?.common_name.strip_suffix(" is replaced")? {
            "this cluster" => Some(Notice::OwnCluster),
            other => u64::from_str_radix(other.strip_prefix("cluster of ")?, 16).ok().map(Notice::ClusterOf),
        }
    }
}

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

pub(super) fn is_notice(certificate: &CertificateDer<'_>) -> bool {
    Notice::of(certificate).is_some()
}

/// The notices among these certificates that one of the `roots` has signed. The issuer of a host does not count. Nor
/// does the time, because a host that returns may have a wrong clock.
pub(crate) fn notices(certificates: &[CertificateDer<'_>], roots: &Roots) -> Vec<Notice> {
    let is_signed = |(certificate, notice): &(&CertificateDer<'_>, Notice)| {
        let path = verify::path(certificate, &[], roots, Usage::Client, unix_time(issued_at(certificate)));
        let may_sign = |root| *notice != Notice::OwnCluster || generated_name(root).is_some();
        matches!(path.as_deref(), Ok([_, root]) if may_sign(root))
    };

    let all = certificates.iter().filter_map(|certificate| Some((certificate, Notice::of(certificate)?)));
    all.take(NOTICES_MAX).filter(is_signed).map(|(_, notice)| notice).collect()
}
