//! The fields of new certificates.

use crate::self_signed::alternative_names;
use crate::setup_error::SetupError;
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, KeyIdMethod, KeyUsagePurpose};
use std::time::{Duration, SystemTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};

/// The tolerated clock skew. Certificates are valid from this long before they are issued.
pub(super) const SKEW: Duration = Duration::from_secs(60 * 60);

/// Whether an authority permits only some subjects.
pub(super) fn limits_subjects(authority: &X509Certificate<'_>) -> bool {
    let permitted = authority.name_constraints().ok().flatten().and_then(|it| it.value.permitted_subtrees.as_ref());
    permitted.into_iter().flatten().any(|subtree| matches!(subtree.base, GeneralName::DirectoryName(_)))
}

/// The key identifier, which issued certificates must repeat exactly.
pub(super) fn signer_parameters(authority: &X509Certificate<'_>) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    for extension in authority.extensions() {
        if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
            parameters.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
        }
    }
    parameters
}

pub(crate) fn authority_parameters(name: &str, now: SystemTime, lifetime: Duration) -> CertificateParams {
    let mut parameters = parameters(name, now, lifetime);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters
}

pub(crate) fn leaf_parameters(
    name: &str,
    hosts: &[String],
    now: SystemTime,
    lifetime: Duration,
) -> Result<CertificateParams, SetupError> {
    let mut parameters = parameters(name, now, lifetime);
    parameters.subject_alt_names = alternative_names(hosts)?;
    // RFC 5280, section 4.2.1.1, requires it, and Python 3.13 enforces that.
    parameters.use_authority_key_identifier_extension = true;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    Ok(parameters)
}

fn parameters(name: &str, now: SystemTime, lifetime: Duration) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.not_before = (now - SKEW).into();
    // Certificates have whole seconds. Rounding down would take half of a very short life.
    parameters.not_after = (now + lifetime + Duration::from_nanos(999_999_999)).into();
    parameters
}
