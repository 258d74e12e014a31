//! Self-signed certificates, for encryption without authentication.

use crate::identity::{Pair, identity};
use crate::replace::write_pair;
use crate::setup_error::SetupError;
use crate::verify::CertificateInfo;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, SanType, string::Ia5String,
};
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Returns `cert.pem` and `key.pem` in this directory, and generates them if needed. As in etcd, the server certificate
/// is a CA certificate with a P-521 key. It is valid for `hosts` (names or addresses) and for `years` of 365 days.
///
/// # Errors
/// If the certificate cannot be generated or written.
pub fn self_signed(directory: &Path, hosts: &[String], years: u64) -> Result<Pair, SetupError> {
    let pair = Pair { certificate: directory.join("cert.pem"), key: directory.join("key.pem") };
    if pair.certificate.exists() && pair.key.exists() && is_usable(&pair) {
        return Ok(pair);
    }
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA512).map_err(SetupError::generate)?;
    let certificate = parameters(hosts, years)?.self_signed(&key).map_err(SetupError::generate)?;
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(|error| SetupError::io("create", directory, error))?;
    write_pair(&pair, &certificate.pem(), &key)?;
    Ok(pair)
}

/// Whether the key matches the certificate and the certificate has not expired. Files left by an interrupted start are
/// regenerated. So is an expired certificate, which etcd would keep.
fn is_usable(pair: &Pair) -> bool {
    let Ok(identity) = identity(pair) else { return false };
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let info = identity.get().cert.first().map(|certificate| CertificateInfo::of(certificate));
    matches!(info, Some(Ok(info)) if info.not_after > now.cast_signed())
}

/// Converts hosts to subject alternative names.
pub(crate) fn alternative_names(hosts: &[String]) -> Result<Vec<SanType>, SetupError> {
    let name = |host: &String| match host.parse::<IpAddr>() {
        Ok(address) => Ok(SanType::IpAddress(address)),
        Err(_) => Ia5String::try_from(host.as_str())
            .map(SanType::DnsName)
            .map_err(|error| SetupError::Generate(format!("{host:?} is not a valid host name: {error}"))),
    };
    hosts.iter().map(name).collect()
}

fn parameters(hosts: &[String], years: u64) -> Result<CertificateParams, SetupError> {
    let mut parameters = CertificateParams::default();
    parameters.subject_alt_names = alternative_names(hosts)?;
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "etcd");
    parameters.distinguished_name = name;
    let now = SystemTime::now();
    let days = years.checked_mul(365).filter(|days| *days <= 365 * 1_000);
    let days = days.ok_or_else(|| {
        SetupError::Generate(format!("certificates cannot be valid for {years} years; the maximum is 1000"))
    })?;
    parameters.not_before = now.into();
    parameters.not_after = (now + Duration::from_secs(days * 24 * 60 * 60)).into();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.key_usages =
        vec![KeyUsagePurpose::KeyEncipherment, KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::CrlSign];
    parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(parameters)
}
