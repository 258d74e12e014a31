//! The host or the application to which `etcdutl cluster` has issued a certificate.
//!
//! Keys and serial numbers change with each renewal, so a revocation names the holder. The subject of the certificate
//! has its kind as the organization, its name as the unit, and its generation as the attribute `serialNumber`.

use rcgen::{DistinguishedName, DnType, DnValue};
use rustls::pki_types::CertificateDer;
use std::fmt;
use x509_parser::certificate::X509Certificate;

const ORGANIZATION: [u64; 4] = [2, 5, 4, 10];
const UNIT: [u64; 4] = [2, 5, 4, 11];
const SERIAL_NUMBER: [u64; 4] = [2, 5, 4, 5];
/// The limit of a name in a subject (RFC 5280, appendix A).
const NAME_BYTES_MAX: usize = 64;

/// Who is at the other end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remote {
    /// A client, which must not have the certificate of a host.
    Client,
    /// Another member.
    Peer,
}

/// What a holder is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HolderKind {
    /// An application, with the name of its user.
    Client,
    /// A machine, with the name of its member. Member ids change in repairs, so they do not identify it.
    Host,
}

/// A host or an application. Its text has the form `client/app/0`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// What it is.
    pub kind: HolderKind,
    /// Letters, digits and `-_.`.
    pub name: String,
    /// A later holder of the same name has a higher one.
    pub generation: u64,
}

impl fmt::Display for HolderKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if *self == HolderKind::Client { "client" } else { "host" })
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}/{}", self.kind, self.name, self.generation)
    }
}

impl Holder {
    /// `None` if no holder can have this name.
    pub fn new(kind: HolderKind, name: &str, generation: u64) -> Option<Holder> {
        let is_valid = name.len() <= NAME_BYTES_MAX
            && name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        is_valid.then(|| Holder { kind, name: name.to_owned(), generation })
    }

    /// Parses its text.
    pub fn parse(text: &str) -> Option<Holder> {
        let (kind, rest) = text.split_once('/')?;
        let (name, generation) = rest.split_once('/')?;
        let kind = [HolderKind::Client, HolderKind::Host].into_iter().find(|known| known.to_string() == kind)?;
        Holder::new(kind, name, generation.parse().ok()?)
    }

    /// The holder that a certificate names. Nothing is verified.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Option<Holder> {
        let certificate = parsed(certificate)?;
        let [kind, name, generation] = [ORGANIZATION, UNIT, SERIAL_NUMBER].map(|wanted| {
            let mut all = certificate.subject().iter_attributes();
            all.find(|it| it.attr_type().iter().is_some_and(|oid| oid.eq(wanted)))?.as_str().ok()
        });
        Holder::parse(&format!("{}/{}/{}", kind?.strip_prefix("quorate ")?, name?, generation?))
    }

    /// Adds it to a subject.
    pub(crate) fn add_to(&self, subject: &mut DistinguishedName) {
        let generation = self.generation.to_string().try_into().expect("digits are printable");
        subject.push(DnType::from_oid(&ORGANIZATION), format!("quorate {}", self.kind));
        subject.push(DnType::from_oid(&UNIT), &*self.name);
        subject.push(DnType::from_oid(&SERIAL_NUMBER), DnValue::PrintableString(generation));
    }
}

pub(crate) fn parsed<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    x509_parser::parse_x509_certificate(certificate).ok().map(|(_, certificate)| certificate)
}
