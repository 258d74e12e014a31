//! How an authority relates to its predecessors, and to a file of trusted authorities.

use super::notice::is_notice;
use super::{Issuer, certificates, encode, generated_name, issued_at, key_id, unix_time};
use crate::holder::parsed;
use crate::verify::{self, Roots, Usage};
use rustls::pki_types::CertificateDer;

/// The [ids](Issuer::id) of the authorities in a PEM text.
pub fn authority_ids(trusted: &[u8]) -> Vec<String> {
    certificates(trusted).iter().map(key_id).collect()
}

/// The certificates in a PEM text, without any keys beside them.
pub fn only_certificates(text: &[u8]) -> String {
    encode(&certificates(text))
}

/// When the first certificate in a file was issued.
pub fn issue_time(file: &[u8]) -> Option<std::time::SystemTime> {
    certificates(file).first().map(issued_at)
}

impl Issuer {
    /// Whether a predecessor has cross-signed its authority.
    pub fn has_predecessor(&self) -> bool {
        // An intermediate authority is followed by its own issuers, which have other names.
        let subject = |certificate| parsed(certificate).map(|it| it.subject().as_raw().to_vec());
        let own = self.authority();
        self.chain.iter().any(|other| other != own && subject(other) == subject(own))
    }

    /// The content of a file of trusted authorities with this one added.
    pub fn added_to(&self, trusted: &[u8]) -> String {
        encode(certificates(trusted).iter().filter(|other| **other != self.chain[0]).chain(&self.chain[..1]))
    }

    /// Whether a file of trusted authorities has both its authority and another generation of it.
    pub fn is_trusted_with_predecessor(&self, trusted: &[u8]) -> bool {
        let trusted = certificates(trusted);
        let is_crossed = |other| other != self.authority() && self.has_predecessor() && self.leads_to(other, &[]);
        trusted.contains(self.authority())
            && trusted.iter().any(|other| self.is_other_generation(other) || is_crossed(other))
    }

    /// Whether those with this file of trusted authorities accept its certificates, or did so before it expired.
    pub fn is_trusted(&self, trusted: &[u8]) -> bool {
        let trusted = certificates(trusted);
        trusted.iter().any(|anchor| self.leads_to(anchor, &trusted))
    }

    /// Drops the cross-certificate. Returns the content of `trusted` without other generations of this authority, and
    /// without all authorities through which `predecessors` are trusted, such as the root above an intermediate.
    pub fn retire(&mut self, predecessors: &[Issuer], trusted: &[u8]) -> String {
        if self.has_predecessor() && self.is_generated() {
            // A member of a replaced cluster may return after any number of rotations.
            let links = self.chain.split_off(1);
            self.chain.extend(links.into_iter().filter(is_notice));
        }
        let trusted = certificates(trusted);
        let is_old = |it| self.is_other_generation(it) || predecessors.iter().any(|old| old.leads_to(it, &trusted));
        self.added_to(encode(trusted.iter().filter(|it| !is_old(it))).as_bytes())
    }

    fn leads_to(&self, anchor: &CertificateDer<'static>, others: &[CertificateDer<'static>]) -> bool {
        let (own, links) = (&self.chain[0], [&self.chain[..], others].concat());
        let time = unix_time(issued_at(own).max(issued_at(anchor)));
        self.chain.iter().any(|link| key_id(link) == key_id(anchor))
            || Roots::of(anchor).is_ok_and(|roots| verify::chain(own, &links, &roots, Usage::Client, time).is_ok())
    }

    /// Whether [`Issuer::generate`] has made both with the same name.
    fn is_other_generation(&self, other: &CertificateDer<'_>) -> bool {
        let own = self.authority();
        other != own && generated_name(other).is_some_and(|other| Some(other) == generated_name(own))
    }
}
