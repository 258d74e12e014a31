//! An authority in a PEM file, and the certificates that it issues and renews.
//!
//! The file has the authority's certificate, any certificates that link it to another authority, and its key. During a
//! rotation the link is a cross-certificate from the previous authority. Each issued certificate is followed by the
//! links, so it is accepted by those who trust either authority.

mod hosts;
mod notice;
mod parameters;
mod rotation;
mod signing;

pub use hosts::{HostIssuer, LOOPBACK, host_name, is_below};
pub(crate) use notice::notices;
pub(crate) use parameters::{authority_parameters, leaf_parameters};
pub use rotation::{authority_ids, issue_time, only_certificates};

use crate::files::{self, PEM_BYTES_MAX};
use crate::holder::{Holder, HolderKind, parsed};
use crate::identity::{Pair, certified, private_key};
use crate::pem;
use crate::replace::{directory, write_pair};
use crate::setup_error::SetupError;
use crate::verify::{self, CertificateInfo, Refusal, Roots, Usage};
use aws_lc_rs::digest::{SHA256, digest};
use parameters::{SKEW, limits_subjects, signer_parameters};
use rcgen::{DnType, ExtendedKeyUsagePurpose, KeyPair, PublicKeyData};
use rustls::pki_types::{CertificateDer, UnixTime};
use std::collections::BTreeSet;
use std::fs::DirBuilder;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const ID_BYTES: usize = 16;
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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The holder, if the certificate names one.
    pub holder: Option<Holder>,
    /// The common name. An empty one is omitted.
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
    /// When it must be renewed. `None` if its issuer cannot do that.
    pub renewal_due: Option<SystemTime>,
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
        let mut parameters = authority_parameters(&suffixed(name, &key), SystemTime::now(), AUTHORITY_LIFETIME);
        // See `is_shared`.
        parameters.distinguished_name.push(DnType::OrganizationName, "quorate");
        let mut chain = vec![parameters.self_signed(&key).map_err(SetupError::generate)?.der().clone()];
        if let Some(predecessor) = predecessor {
            parameters.use_authority_key_identifier_extension = true;
            chain.push(predecessor.certify(&parameters, &key)?);
            chain.extend(predecessor.links());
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
        let is_for_host = Holder::of(&chain[0]).is_some_and(|holder| holder.kind == HolderKind::Host);
        let own = parsed(&chain[0]).filter(|own| own.is_ca() || is_for_host);
        let own = own.ok_or_else(|| invalid(&"its first certificate is not that of an authority (CA:TRUE)"))?;
        let parameters = signer_parameters(&own);
        Ok(Issuer { path: path.to_owned(), signer: rcgen::Issuer::new(parameters, key), chain })
    }

    /// The authority among the `trusted` certificates that has this `key`. The others follow it if it is no root.
    pub fn among(path: &Path, trusted: &str, key: &str) -> Option<Issuer> {
        let all = certificates(trusted.as_bytes());
        all.iter().find_map(|own| {
            let above = all.iter().filter(|other| *other != own && !is_root(own));
            Issuer::parse(path, (encode([own].into_iter().chain(above)) + key).as_bytes()).ok()
        })
    }

    /// The content of its file. The key comes last, so a partial copy is not accepted.
    pub fn to_pem(&self) -> String {
        encode(&self.chain) + &self.signer.key().serialize_pem()
    }

    /// A digest of its public key, in hexadecimal.
    pub fn id(&self) -> String {
        key_id(&self.chain[0])
    }

    /// Whether its authority is from [`Issuer::generate`].
    pub fn is_generated(&self) -> bool {
        generated_name(self.authority()).is_some()
    }

    /// Whether its authority is from the first `etcdutl cluster`, which gave the key to all hosts.
    pub fn is_shared(&self) -> bool {
        self.is_generated() && parsed(self.authority()).is_some_and(|it| it.subject().iter_organization().count() == 0)
    }

    /// Whether its chain has a self-signed certificate. OpenSSL trusts no other.
    pub fn has_root(&self) -> bool {
        self.chain.iter().any(is_root)
    }

    /// That certificate, or else the last one.
    pub fn root_pem(&self) -> String {
        encode(self.chain.iter().find(|it| is_root(it)).or(self.chain.last()))
    }

    /// When it or an authority above it expires.
    pub fn not_after(&self) -> SystemTime {
        let count = self.chain.iter().position(is_root).map_or(self.chain.len(), |root| root + 1);
        time(
            self.chain[..count]
                .iter()
                .filter_map(parsed)
                .map(|it| it.validity.not_after.timestamp())
                .min()
                .unwrap_or(0),
        )
    }

    /// The application that holds `pair`, if this authority has issued it. It may have expired.
    pub fn issued_to(&self, pair: &Pair) -> Option<Holder> {
        let (chain, info) = pair.read().ok()?;
        self.verify(&chain[0], Usage::Client, issued_at(&chain[0])).ok()?;
        let holder = Holder::of(&chain[0]).or_else(|| Holder::new(HolderKind::Client, &info.common_name, 0));
        holder.filter(|holder| holder.kind == HolderKind::Client)
    }

    /// Whether `other` is this authority, or the issuer that it has signed for a host. It may have expired.
    pub fn covers(&self, other: &Issuer) -> bool {
        let own = &other.chain[0];
        *own == self.chain[0] || (other.host().is_some() && self.verify(own, Usage::Server, issued_at(own)).is_ok())
    }

    /// Issues a new key and certificate, unless `pair` is from this authority, fits the subject, and has more than half
    /// of its lifetime left. A [finished](Issuer::is_finished) certificate is installed instead.
    ///
    /// # Errors
    /// As [`Issuer::issue`].
    pub fn renew(&self, pair: &Pair, subject: &Subject, now: SystemTime) -> Result<Issued, SetupError> {
        if self.is_finished() {
            return self.install(pair, now);
        }
        self.current(pair, subject, now).map_or_else(|| self.issue(pair, subject, now), Ok)
    }

    /// Writes a new key and certificate, and creates their directories.
    ///
    /// # Errors
    /// If the authority has expired or may not issue the certificate, or the files cannot be written.
    pub fn issue(&self, pair: &Pair, subject: &Subject, now: SystemTime) -> Result<Issued, SetupError> {
        let (leaf, key, not_after) = self.sign(subject, now)?;
        self.verify(&leaf, subject.usage(), now).map_err(|refusal| self.unable(&refusal))?;
        pair.write(&encode([&leaf].into_iter().chain(&self.links())), &key)?;
        Ok(Issued { is_new: true, ..self.issued(not_after, subject) })
    }

    /// Checks that it and the authorities above it may now issue certificates for servers and for clients.
    ///
    /// # Errors
    /// With the reason, if they may not.
    pub fn check(&self) -> Result<(), SetupError> {
        let (now, key) = (SystemTime::now(), KeyPair::generate().map_err(SetupError::generate)?);
        // Go ignores such constraints, but OpenSSL would refuse every certificate.
        if self.chain.iter().filter_map(parsed).any(|it| limits_subjects(&it)) {
            return Err(SetupError::invalid(
                &self.path,
                "its chain has name constraints on subjects (dirName); ask for an authority without them",
            ));
        }
        let leaf = self.certify(&leaf_parameters("a client", &[], now, SKEW)?, &key)?;
        let check = |usage| self.verify_with(&self.root_pem(), &leaf, usage, now);
        check(Usage::Client).and_then(|()| check(Usage::Server)).map_err(|refusal| self.unable(&refusal))
    }

    /// Returns the certificate, its key and its end.
    fn sign(&self, subject: &Subject, now: SystemTime) -> Result<(CertificateDer<'static>, KeyPair, i64), SetupError> {
        let mut parameters = leaf_parameters(&subject.name, &subject.hosts, now, subject.lifetime)?;
        subject.holder.iter().for_each(|holder| holder.add_to(&mut parameters.distinguished_name));
        if subject.name.is_empty() {
            parameters.distinguished_name.remove(DnType::CommonName);
        }
        // Members are also clients of each other, and etcd's gateway is a client of its own member.
        let excludes_clients = self.host().is_some()
            && parsed(&self.chain[0])
                .is_some_and(|it| matches!(it.extended_key_usage(), Ok(Some(it)) if !it.value.client_auth));
        let server = (!subject.hosts.is_empty()).then_some(ExtendedKeyUsagePurpose::ServerAuth);
        let client = (!excludes_clients).then_some(ExtendedKeyUsagePurpose::ClientAuth);
        parameters.extended_key_usages = server.into_iter().chain(client).collect();
        let key = KeyPair::generate().map_err(SetupError::generate)?;
        Ok((self.certify(&parameters, &key)?, key, parameters.not_after.unix_timestamp()))
    }

    fn current(&self, pair: &Pair, subject: &Subject, now: SystemTime) -> Option<Issued> {
        let (chain, info) = pair.read().ok()?;
        let canonical = |host: &String| host.parse::<IpAddr>().map_or_else(|_| host.clone(), |ip| ip.to_string());
        let hosts: BTreeSet<String> = info.ip_addresses.iter().map(IpAddr::to_string).chain(info.dns_names).collect();
        let found = self.issued(info.not_after, subject);
        let is_current = info.common_name == subject.name
            && hosts == subject.hosts.iter().map(canonical).collect()
            && Some(now) < found.renewal_due
            // The lifetime has been shortened, or the clock was wrong.
            && time(info.not_after) <= now + subject.lifetime + SKEW
            && chain[1..] == self.links()
            && self.verify(&chain[0], subject.usage(), now).is_ok();
        is_current.then_some(found)
    }

    fn issued(&self, not_after: i64, subject: &Subject) -> Issued {
        let renewal_due = Some(time(not_after) - subject.lifetime / 2);
        Issued { is_new: false, renewal_due, not_after: time(not_after).min(self.not_after()) }
    }

    /// Its own certificate, or for a host's issuer that of the operator's authority.
    fn authority(&self) -> &CertificateDer<'static> {
        self.host().and(self.chain.get(1)).unwrap_or(&self.chain[0])
    }

    /// What follows an issued certificate: all but a self-signed root.
    fn links(&self) -> Vec<CertificateDer<'static>> {
        self.chain.iter().filter(|it| !is_root(it)).cloned().collect()
    }

    fn verify(&self, leaf: &CertificateDer<'_>, usage: Usage, now: SystemTime) -> Result<(), Refusal> {
        verify::chain(leaf, &[], &Roots::of(&self.chain[0])?, usage, unix_time(now))
    }

    fn verify_with(
        &self,
        trusted: &str,
        leaf: &CertificateDer<'_>,
        usage: Usage,
        now: SystemTime,
    ) -> Result<(), Refusal> {
        verify::chain(leaf, &self.links(), &Roots::from_pem(trusted.as_bytes())?, usage, unix_time(now))
    }

    fn unable(&self, refusal: &Refusal) -> SetupError {
        let remedy = match refusal {
            Refusal::Expired { .. } => {
                ". If the clock is right, replace the authority; `etcdutl cluster rotate --force` does that"
            }
            _ => "",
        };
        SetupError::invalid(&self.path, format!("it cannot issue a valid certificate: {refusal}{remedy}"))
    }
}

impl Subject {
    fn usage(&self) -> Usage {
        if self.hosts.is_empty() { Usage::Client } else { Usage::Server }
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

    fn write(&self, chain: &str, key: &KeyPair) -> Result<(), SetupError> {
        for directory in [&self.certificate, &self.key].map(|path| directory(path)) {
            let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
            created.map_err(|error| SetupError::io("create", directory, error))?;
        }
        write_pair(self, chain, key)
    }
}

fn time(seconds: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.try_into().unwrap_or(0))
}

fn unix_time(time: SystemTime) -> UnixTime {
    UnixTime::since_unix_epoch(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())
}

fn issued_at(certificate: &CertificateDer<'_>) -> SystemTime {
    time(parsed(certificate).map_or(0, |it| it.validity.not_before.timestamp())) + SKEW
}

fn is_root(certificate: &CertificateDer<'_>) -> bool {
    parsed(certificate).is_some_and(|it| it.subject().as_raw() == it.issuer().as_raw())
}

fn hex<'a>(bytes: impl IntoIterator<Item = &'a u8>) -> String {
    bytes.into_iter().map(|byte| format!("{byte:02x}")).collect()
}

/// See [`Issuer::id`].
pub(crate) fn key_id(certificate: &CertificateDer<'_>) -> String {
    hex(&digest(&SHA256, parsed(certificate).map_or(&[], |it| it.subject_pki.raw)).as_ref()[..ID_BYTES])
}

/// Verifiers select an authority by its name, so each needs its own.
fn suffixed(name: &str, key: &KeyPair) -> String {
    format!("{name} {}", hex(key.der_bytes().iter().rev().take(SUFFIX_BYTES)))
}

/// The name that was given to [`Issuer::generate`], if that has made the certificate.
pub(crate) fn generated_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let CertificateInfo { common_name, public_key, .. } = CertificateInfo::of(certificate).ok()?;
    let (name, suffix) = common_name.rsplit_once(' ')?;
    (suffix == hex(public_key.iter().rev().take(SUFFIX_BYTES))).then(|| name.to_owned())
}

fn certificates(text: &[u8]) -> Vec<CertificateDer<'static>> {
    pem::blocks(text, &["CERTIFICATE"]).into_iter().flatten().map(CertificateDer::from).collect()
}

fn encode<'a>(certificates: impl IntoIterator<Item = &'a CertificateDer<'static>>) -> String {
    certificates.into_iter().map(|certificate| pem::encode(certificate)).collect()
}

#[cfg(test)]
mod tests;
