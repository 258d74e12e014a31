//! The facts about a verified chain that a member keeps after the handshake.

use crate::holder::{Holder, HolderKind, parsed};
use crate::issuer::{generated_name, key_id};
use crate::verify::CertificateInfo;
use aws_lc_rs::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use std::time::SystemTime;

/// A certificate that the other side of a connection has presented.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Presented {
    /// `None` unless it is from `etcdutl cluster`.
    pub holder: Option<Holder>,
    /// The name of the holder, or else the common name.
    pub user: String,
    /// In hexadecimal.
    pub serial: String,
    /// Seconds since 1970.
    pub not_before: i64,
    /// The earliest end in the chain, in seconds since 1970.
    pub not_after: i64,
    /// The [id](crate::Issuer::id) of the authority that has signed it.
    pub issuer: String,
    /// The id of the trusted authority at which the chain ends.
    pub anchor: String,
    /// The time of the handshake, in milliseconds since 1970.
    pub connected_at: i64,
}

impl Presented {
    /// `path` leads from the leaf to a trusted authority, and has been verified.
    pub(crate) fn of(path: &[CertificateDer<'_>], is_generated: bool) -> Presented {
        let all: Vec<_> = path.iter().map(|it| CertificateInfo::of(it).expect("it has been verified")).collect();
        let (leaf, anchor) = (&all[0], &path[path.len() - 1]);
        // A host can write any subject into what it signs, so the holder that is closest to the authority counts.
        let holder = path.iter().rev().find_map(Holder::of).or_else(|| {
            // The first `etcdutl cluster` named no holder. Only the certificates of its members have hosts.
            let is_client = leaf.dns_names.is_empty() && leaf.ip_addresses.is_empty();
            let holder = Holder::new(HolderKind::Client, &leaf.common_name, 0);
            holder.filter(|_| {
                is_client && ((is_generated && has_derived_serial(&path[0])) || generated_name(anchor).is_some())
            })
        });
        Presented {
            user: holder.as_ref().map_or(&leaf.common_name, |holder| &holder.name).clone(),
            holder,
            serial: leaf.serial.clone(),
            not_before: leaf.not_before,
            not_after: all.iter().map(|it| it.not_after).fold(i64::MAX, i64::min),
            issuer: key_id(path.get(1).unwrap_or(anchor)),
            anchor: key_id(anchor),
            connected_at: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64,
        }
    }

    /// A line for a file. `None` without a holder.
    pub fn to_line(&self) -> Option<String> {
        let Presented { holder, serial, not_before, not_after, issuer, anchor, connected_at, .. } = self;
        Some(format!("{} {serial} {not_before} {not_after} {issuer} {anchor} {connected_at}\n", holder.as_ref()?))
    }

    /// Parses such a line.
    pub fn parse(line: &str) -> Option<Presented> {
        let mut words = line.split_whitespace();
        let holder = Holder::parse(words.next()?)?;
        Some(Presented {
            user: holder.name.clone(),
            holder: Some(holder),
            serial: words.next()?.to_owned(),
            not_before: words.next()?.parse().ok()?,
            not_after: words.next()?.parse().ok()?,
            issuer: words.next()?.to_owned(),
            anchor: words.next()?.to_owned(),
            connected_at: words.next()?.parse().ok()?,
        })
    }
}

/// Whether the serial number follows from the key, as in all certificates of `etcdutl cluster`. Below an authority that
/// was put into the folders by hand, nothing else tells them from those that the company has issued.
fn has_derived_serial(certificate: &CertificateDer<'_>) -> bool {
    // The first bytes can differ, because a serial number is positive and has no leading zeros.
    parsed(certificate).is_some_and(|it| {
        it.raw_serial().ends_with(&digest(&SHA256, &it.subject_pki.subject_public_key.data).as_ref()[4..20])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_common_name_is_a_holder_only_in_a_generated_cluster_and_its_own_certificates() {
        let holder = |(serial, is_generated): (Option<u64>, bool)| {
            let mut parameters = rcgen::CertificateParams::default();
            parameters.distinguished_name.push(rcgen::DnType::CommonName, "app");
            parameters.serial_number = serial.map(Into::into);
            let certificate = parameters.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
            Presented::of(std::slice::from_ref(certificate.der()), is_generated).holder
        };
        assert_eq!(
            [(None, true), (None, false), (Some(7), true)].map(holder),
            [Holder::parse("client/app/0"), None, None]
        );
    }
}
