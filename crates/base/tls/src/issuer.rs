//! An authority in a PEM file, and the certificates that it issues and renews.
//!
//! The file has the authority's certificate, any certificates that link it to another authority, and its key. During a
//! rotation the link is a cross-certificate from the previous authority. Each issued certificate is followed by the
//! links, so it is accepted by those who trust either authority.

use crate::files::{self, PEM_BYTES_MAX};
use crate::identity::{Pair, certified, private_key};
use crate::pem;
use crate::replace::{directory, write_pair};
use crate::self_signed::alternative_names;
use crate::setup_error::SetupError;
use crate::verify::{self, CertificateInfo, Roots, Usage};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, ExtendedKeyUsagePurpose, IsCa,
    KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData,
};
use rustls::pki_types::{CertificateDer, UnixTime};
use std::collections::BTreeSet;
use std::fs::DirBuilder;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::der_parser::asn1_rs::Tag;
use x509_parser::extensions::ParsedExtension;

/// The tolerated clock skew. Certificates are valid from this long before they are issued.
const SKEW: Duration = Duration::from_secs(60 * 60);
/// This much of its public key ends the name of a generated authority.
const SUFFIX_BYTES: usize = 4;
const AUTHORITY_LIFETIME: Duration = Duration::from_secs(3653 * 24 * 60 * 60);
/// The lifetimes that an operator may choose for a certificate. Certificates have whole seconds.
pub const ISSUED_LIFETIMES: RangeInclusive<Duration> =
    Duration::from_secs(2)..=Duration::from_secs(3650 * 24 * 60 * 60);

/// An authority with its key.
pub struct Issuer {
    path: PathBuf,
    /// Its own certificate, then the links.
    chain: Vec<CertificateDer<'static>>,
    signer: rcgen::Issuer<'static, KeyPair>,
}

/// What a certificate is issued for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The common name.
    pub name: String,
    /// The names and addresses of a server. Without any, the certificate is only for a client.
    pub hosts: Vec<String>,
    /// How long it is valid. It is renewed after half of that.
    pub lifetime: Duration,
}

/// A certificate that is up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Issued {
    /// Whether it has just been written.
    pub is_new: bool,
    /// When it must be renewed.
    pub renewal_due: SystemTime,
    /// When it expires.
    pub not_after: SystemTime,
}

impl std::fmt::Debug for Issuer {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Issuer").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Issuer {
    /// A new authority for the file at `path`, which is not written. A `predecessor` cross-signs it.
    ///
    /// # Errors
    /// If no key can be generated.
    pub fn generate(path: &Path, name: &str, predecessor: Option<&Issuer>) -> Result<Issuer, SetupError> {
        let key = KeyPair::generate().map_err(SetupError::generate)?;
        // Verifiers select an authority by its name, so each needs its own.
        let suffix: String =
            key.der_bytes().iter().rev().take(SUFFIX_BYTES).map(|byte| format!("{byte:02x}")).collect();
        let mut parameters = authority_parameters(&format!("{name} {suffix}"), SystemTime::now(), AUTHORITY_LIFETIME);
        let mut chain = vec![parameters.self_signed(&key).map_err(SetupError::generate)?.der().clone()];
        if let Some(predecessor) = predecessor {
            parameters.use_authority_key_identifier_extension = true;
            chain.push(parameters.signed_by(&key, &predecessor.signer).map_err(SetupError::generate)?.der().clone());
        }
        Ok(Issuer { path: path.to_owned(), chain, signer: rcgen::Issuer::new(parameters, key) })
    }

    /// Reads an authority. It may have expired.
    ///
    /// # Errors
    /// If the file is unreadable, or does not have the certificate of an authority and its key.
    pub fn read(path: &Path) -> Result<Issuer, SetupError> {
        Issuer::parse(path, &files::read(path, PEM_BYTES_MAX)?)
    }

    /// Like [`Issuer::read`], for the content of the file.
    ///
    /// # Errors
    /// If it does not have the certificate of an authority and its key.
    pub fn parse(path: &Path, text: &[u8]) -> Result<Issuer, SetupError> {
        let invalid = |reason: &dyn std::fmt::Display| SetupError::invalid(path, reason);
        let chain = certified(&Pair { certificate: path.to_owned(), key: path.to_owned() }, text, text)?.cert;
        let key = KeyPair::try_from(&private_key(text).map_err(|reason| invalid(&reason))?);
        let key = key.map_err(|error| invalid(&format!("the key cannot sign certificates: {error}")))?;
        let own = parsed(&chain[0]).filter(|own| own.is_ca());
        let own = own.ok_or_else(|| invalid(&"its first certificate is not that of an authority (CA:TRUE)"))?;
        let parameters =
            signer_parameters(&own).ok_or_else(|| invalid(&"the encoding of its name is not supported"))?;
        Ok(Issuer { path: path.to_owned(), signer: rcgen::Issuer::new(parameters, key), chain })
    }

    /// The content of its file. The key comes last, so a partial copy is not accepted.
    pub fn to_pem(&self) -> String {
        encode(&self.chain) + &self.signer.key().serialize_pem()
    }

    /// Whether another authority has cross-signed it.
    pub fn has_predecessor(&self) -> bool {
        // An intermediate authority is followed by its own issuers, which have other names.
        let mut subjects = self.chain.iter().filter_map(parsed).map(|one| one.subject().as_raw().to_vec());
        subjects.next().is_some_and(|own| subjects.any(|other| other == own))
    }

    /// The content of a file of trusted authorities with this one added.
    pub fn added_to(&self, trusted: &[u8]) -> String {
        encode(certificates(trusted).iter().filter(|other| **other != self.chain[0]).chain(&self.chain[..1]))
    }

    /// Whether both are the same authority, whatever their links.
    pub fn is_same(&self, other: &Issuer) -> bool {
        self.chain[0] == other.chain[0]
    }

    /// Whether a file of trusted authorities has both this one and another generation of it.
    pub fn is_trusted_with_predecessor(&self, trusted: &[u8]) -> bool {
        let trusted = certificates(trusted);
        trusted.contains(&self.chain[0]) && trusted.iter().any(|other| self.is_other_generation(other))
    }

    /// Drops the cross-certificate. Returns the content of `trusted` without other generations of this authority.
    pub fn retire_predecessor(&mut self, trusted: &[u8]) -> String {
        self.chain.truncate(1);
        self.added_to(encode(certificates(trusted).iter().filter(|other| !self.is_other_generation(other))).as_bytes())
    }

    /// Whether [`Issuer::generate`] has made both with the same name.
    fn is_other_generation(&self, other: &CertificateDer<'_>) -> bool {
        let name = |certificate| {
            let name = CertificateInfo::of(certificate).ok()?.common_name;
            let (name, suffix) = name.rsplit_once(' ')?;
            (suffix.len() == 2 * SUFFIX_BYTES && u64::from_str_radix(suffix, 16).is_ok()).then(|| name.to_owned())
        };
        *other != self.chain[0] && name(other).is_some_and(|other| Some(other) == name(&self.chain[0]))
    }

    /// The common name in `pair`, if this authority has issued it. It may have expired.
    pub fn issued_to(&self, pair: &Pair) -> Option<String> {
        let (chain, info) = pair.read().ok()?;
        let issued_at = SystemTime::UNIX_EPOCH + Duration::from_secs(info.not_before.try_into().ok()?) + SKEW;
        self.verify(&chain[0], issued_at).ok().map(|()| info.common_name)
    }

    /// Issues a new key and certificate, unless `pair` is from this authority, fits the subject, and has more than half
    /// of its lifetime left.
    ///
    /// # Errors
    /// As [`Issuer::issue`].
    pub fn renew(&self, pair: &Pair, subject: &Subject, now: SystemTime) -> Result<Issued, SetupError> {
        self.current(pair, subject, now).map_or_else(|| self.issue(pair, subject, now), Ok)
    }

    /// Writes a new key and certificate, and creates their directories.
    ///
    /// # Errors
    /// If the authority has expired or may not issue the certificate, or the files cannot be written.
    pub fn issue(&self, pair: &Pair, subject: &Subject, now: SystemTime) -> Result<Issued, SetupError> {
        let mut parameters = leaf_parameters(&subject.name, &subject.hosts, now, subject.lifetime)?;
        // Members are also clients of each other, and etcd's gateway is a client of its own member.
        let server = (!subject.hosts.is_empty()).then_some(ExtendedKeyUsagePurpose::ServerAuth);
        parameters.extended_key_usages = server.into_iter().chain([ExtendedKeyUsagePurpose::ClientAuth]).collect();
        let key = KeyPair::generate().map_err(SetupError::generate)?;
        let leaf = parameters.signed_by(&key, &self.signer).map_err(SetupError::generate)?;
        let refused =
            |reason| SetupError::invalid(&self.path, format!("it cannot issue a valid certificate: {reason}"));
        self.verify(leaf.der(), now).map_err(refused)?;
        for directory in [&pair.certificate, &pair.key].map(|path| directory(path)) {
            let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
            created.map_err(|error| SetupError::io("create", directory, error))?;
        }
        write_pair(pair, &(leaf.pem() + &encode(self.links())), &key)?;
        Ok(Issued { is_new: true, ..issued(parameters.not_after.unix_timestamp(), subject) })
    }

    fn current(&self, pair: &Pair, subject: &Subject, now: SystemTime) -> Option<Issued> {
        let (chain, info) = pair.read().ok()?;
        let canonical = |host: &String| host.parse::<IpAddr>().map_or_else(|_| host.clone(), |ip| ip.to_string());
        let hosts: BTreeSet<String> = info.ip_addresses.iter().map(IpAddr::to_string).chain(info.dns_names).collect();
        let found = issued(info.not_after, subject);
        let is_current = info.common_name == subject.name
            && hosts == subject.hosts.iter().map(canonical).collect()
            && now < found.renewal_due
            // The lifetime has been shortened, or the clock was wrong.
            && found.not_after <= now + subject.lifetime + SKEW
            && chain[1..] == *self.links()
            && self.verify(&chain[0], now).is_ok();
        is_current.then_some(found)
    }

    /// What follows an issued certificate: all but a self-signed root.
    fn links(&self) -> &[CertificateDer<'static>] {
        let is_root = parsed(&self.chain[0]).is_some_and(|own| own.subject().as_raw() == own.issuer().as_raw());
        &self.chain[usize::from(is_root)..]
    }

    fn verify(&self, leaf: &CertificateDer<'_>, now: SystemTime) -> Result<(), String> {
        let roots = Roots::of(&self.chain[0]).map_err(|error| error.to_string())?;
        let now = UnixTime::since_unix_epoch(now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
        verify::chain(leaf, &[], &roots, Usage::Client, now).map_err(|refusal| refusal.to_string())
    }
}

impl Pair {
    /// Reads the chain, and the fields of its first certificate.
    ///
    /// # Errors
    /// If a file is unreadable or invalid, or the key belongs to another certificate.
    pub fn read(&self) -> Result<(Vec<CertificateDer<'static>>, CertificateInfo), SetupError> {
        let (chain, key) = (files::read(&self.certificate, PEM_BYTES_MAX)?, files::read(&self.key, PEM_BYTES_MAX)?);
        let chain = certified(self, &chain, &key)?.cert;
        let info = CertificateInfo::of(&chain[0]).map_err(|error| SetupError::invalid(&self.certificate, error))?;
        Ok((chain, info))
    }

    /// The lifetime with which an [`Issuer`] has issued it, if the files can be read.
    pub fn lifetime(&self) -> Option<Duration> {
        let (_, info) = self.read().ok()?;
        // One second comes from rounding.
        Duration::from_secs((info.not_after - info.not_before - 1).try_into().ok()?).checked_sub(SKEW)
    }
}

fn issued(not_after: i64, subject: &Subject) -> Issued {
    let not_after = SystemTime::UNIX_EPOCH + Duration::from_secs(not_after.try_into().unwrap_or(0));
    Issued { is_new: false, renewal_due: not_after - subject.lifetime / 2, not_after }
}

fn parsed<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    x509_parser::parse_x509_certificate(certificate).ok().map(|(_, certificate)| certificate)
}

fn certificates(text: &[u8]) -> Vec<CertificateDer<'static>> {
    pem::blocks(text, &["CERTIFICATE"]).into_iter().flatten().map(CertificateDer::from).collect()
}

fn encode<'a>(certificates: impl IntoIterator<Item = &'a CertificateDer<'static>>) -> String {
    certificates.into_iter().map(|certificate| pem::encode(certificate)).collect()
}

/// The name and the key identifier, which issued certificates must repeat exactly.
fn signer_parameters(authority: &X509Certificate<'_>) -> Option<CertificateParams> {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    for attribute in authority.subject().iter_attributes() {
        let text = attribute.as_str().ok()?;
        let value = match attribute.attr_value().tag() {
            Tag::PrintableString => DnValue::PrintableString(text.try_into().ok()?),
            Tag::Ia5String => DnValue::Ia5String(text.try_into().ok()?),
            _ => DnValue::Utf8String(text.to_owned()),
        };
        let oid: Vec<u64> = attribute.attr_type().iter()?.collect();
        parameters.distinguished_name.push(DnType::from_oid(&oid), value);
    }
    for extension in authority.extensions() {
        if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
            parameters.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
        }
    }
    Some(parameters)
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

#[cfg(test)]
mod tests;
