//! Certificate errors, with log messages and TLS alerts.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::UnixTime;
use rustls::{CertificateError, OtherError};
use x509_parser::time::ASN1Time;

use super::Unreadable;
use crate::notice::Notice;

/// Why a certificate is refused.
///
/// `certificate` is the certificate's subject, else its host names, else its serial number. Times are seconds since
/// 1970.
#[allow(missing_docs, reason = "the messages say what the fields are")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is malformed, or violates a rule that Go's parser enforces.
    #[error("certificate cannot be read: {0}")]
    Unreadable(#[from] Unreadable),
    /// It has expired.
    #[error("certificate of {certificate} expired on {}; the current time is {}", date(*not_after), date(*now))]
    Expired { certificate: String, not_after: i64, now: i64 },
    /// It is not valid yet. A wrong clock is a common cause.
    #[error("certificate of {certificate} is not valid before {}; the current time is {}", date(*not_before), date(*now))]
    NotYetValid { certificate: String, not_before: i64, now: i64 },
    /// Its issuer is neither a root nor among the intermediates.
    #[error("certificate of {certificate} is signed by an unknown authority, {issuer}")]
    UnknownAuthority { certificate: String, issuer: String },
    /// It is not trusted, and comes with the proof that its cluster has replaced one with a trusted authority.
    #[error("the certificate is from a restored cluster, which has a new authority")]
    Restored { notices: Vec<Notice> },
    /// It is self-signed and not among the trusted certificates.
    #[error("certificate of {certificate} is self-signed and not trusted")]
    SelfSigned { certificate: String },
    /// A CA has the issuer's name but a different key. A regenerated CA is a common cause.
    #[error(
        "certificate of {certificate} is signed by an unknown authority: {authority} is known, but has a different key"
    )]
    OtherKey { certificate: String, authority: String },
    /// It signed another certificate but is not a CA.
    #[error("certificate of {certificate} is not authorized to sign other certificates")]
    NotAuthority { certificate: String },
    /// Its path length constraint is exceeded.
    #[error("certificate of {certificate} allows {allowed} intermediate CAs, but the chain has {found}")]
    PathTooLong { certificate: String, allowed: u32, found: usize },
    /// Its signature algorithm is unknown or too weak, such as SHA-1.
    #[error("certificate of {certificate} is signed with {algorithm}, which is not accepted")]
    Algorithm { certificate: String, algorithm: String },
    /// Its RSA key is too short.
    #[error("certificate of {certificate} has an RSA key of {bits} bits; at least 2048 are required")]
    ShortKey { certificate: String, bits: usize },
    /// Its extended key usage, or that of a CA above it, does not allow this use.
    #[error("certificate of {certificate} is not authorized for {purpose} authentication")]
    Purpose { certificate: String, purpose: &'static str },
    /// It has an unsupported critical extension.
    #[error("certificate of {certificate} has the unknown critical extension {extension}")]
    Extension { certificate: String, extension: String },
    /// One of its names violates a CA's name constraints.
    #[error("certificate of {certificate} has the name {name}, which violates the name constraints of {authority}")]
    Constraint { certificate: String, name: String, authority: String },
    /// A CA in the chain requires certificate policies that the chain does not satisfy.
    #[error("certificate of {certificate} does not satisfy the policy constraints of its CAs")]
    Policy { certificate: String },
    /// Chain building exceeded a work limit.
    #[error("certificate of {certificate} needs too much work to verify: {limit}")]
    TooComplex { certificate: String, limit: &'static str },
    /// It is not valid for the requested host.
    #[error("certificate of {certificate} is valid for {}, not for {host}", list(valid_for))]
    Host { certificate: String, host: String, valid_for: Vec<String> },
    /// It is on the revocation list.
    #[error("certificate of {certificate} is revoked, serial number {serial}")]
    Revoked { certificate: String, serial: String },
    /// It is trusted, but its common name is not allowed.
    #[error("certificate of {certificate} is not allowed, allowed common names are {}", list(allowed))]
    CommonName { certificate: String, allowed: Vec<String> },
    /// It is trusted, but not valid for an allowed host.
    #[error("certificate of {certificate} is not allowed, allowed hosts are {}", list(allowed))]
    Hostname { certificate: String, allowed: Vec<String> },
    /// The remote side has not proved possession of the private key.
    #[error("the handshake is not signed with the key in the certificate of {certificate} ({scheme})")]
    Handshake { certificate: String, scheme: String },
}

/// Truncates a name from the remote side, so that it cannot flood the log.
pub(super) fn truncated(text: &str) -> String {
    const CHARS_MAX: usize = 200;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// Formats a truncated list, because some certificates are valid for thousands of names.
pub(super) fn list(names: &[String]) -> String {
    const SHOWN_MAX: usize = 20;
    match names.len() {
        0 => "no host".to_owned(),
        1..=SHOWN_MAX => names.join(", "),
        count => format!("{} and {} more", names[..SHOWN_MAX].join(", "), count - SHOWN_MAX),
    }
}

/// Selects the rustls error by the alert it sends, so that the remote side can also log the cause.
///
/// These errors cannot carry the message, so log the refusal before converting it. The refusal is wrapped only if no
/// alert fits.
impl From<Refusal> for rustls::Error {
    fn from(refusal: Refusal) -> rustls::Error {
        let time = |seconds: i64| UnixTime::since_unix_epoch(Duration::from_secs(seconds.try_into().unwrap_or(0)));
        let error = match refusal {
            Refusal::Unreadable(_) => CertificateError::BadEncoding,
            Refusal::Expired { not_after, now, .. } => {
                CertificateError::ExpiredContext { time: time(now), not_after: time(not_after) }
            }
            Refusal::NotYetValid { not_before, now, .. } => {
                CertificateError::NotValidYetContext { time: time(now), not_before: time(not_before) }
            }
            Refusal::UnknownAuthority { .. }
            | Refusal::SelfSigned { .. }
            | Refusal::OtherKey { .. }
            | Refusal::Restored { .. } => CertificateError::UnknownIssuer,
            Refusal::Purpose { .. } => CertificateError::InvalidPurpose,
            Refusal::Extension { .. } => CertificateError::UnhandledCriticalExtension,
            Refusal::Host { .. } => CertificateError::NotValidForName,
            Refusal::Revoked { .. } => CertificateError::Revoked,
            Refusal::CommonName { .. } | Refusal::Hostname { .. } => CertificateError::ApplicationVerificationFailure,
            Refusal::Handshake { .. } => CertificateError::BadSignature,
            Refusal::NotAuthority { .. }
            | Refusal::PathTooLong { .. }
            | Refusal::Algorithm { .. }
            | Refusal::ShortKey { .. }
            | Refusal::Constraint { .. }
            | Refusal::Policy { .. }
            | Refusal::TooComplex { .. } => CertificateError::Other(OtherError(Arc::new(refusal))),
        };
        error.into()
    }
}

/// Seconds since 1970 as RFC 3339, in UTC: `2026-01-02T03:04:05Z`.
fn date(seconds: i64) -> String {
    let Ok(time) = ASN1Time::from_timestamp(seconds) else {
        return format!("{seconds} s after 1970");
    };
    let time = time.to_datetime();
    let (year, month, day) = (time.year(), u8::from(time.month()), time.day());
    let (hour, minute, second) = (time.hour(), time.minute(), time.second());
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

#[cfg(test)]
mod tests {
    use rustls::{AlertDescription, Error};

    use super::{Refusal, Unreadable, date};

    #[test]
    fn refusals_map_to_matching_alerts() {
        let certificate = || "CN=node".to_owned();
        for (refusal, alert) in [
            (Refusal::Unreadable(Unreadable::new("?")), AlertDescription::BadCertificate),
            (
                Refusal::Expired { certificate: certificate(), not_after: 1, now: 2 },
                AlertDescription::CertificateExpired,
            ),
            (
                Refusal::NotYetValid { certificate: certificate(), not_before: 2, now: -1 },
                AlertDescription::CertificateExpired,
            ),
            (Refusal::SelfSigned { certificate: certificate() }, AlertDescription::UnknownCA),
            (
                Refusal::Purpose { certificate: certificate(), purpose: "client" },
                AlertDescription::UnsupportedCertificate,
            ),
            (
                Refusal::Revoked { certificate: certificate(), serial: "07".into() },
                AlertDescription::CertificateRevoked,
            ),
            (Refusal::CommonName { certificate: certificate(), allowed: vec![] }, AlertDescription::AccessDenied),
            (Refusal::Policy { certificate: certificate() }, AlertDescription::CertificateUnknown),
        ] {
            let Error::InvalidCertificate(error) = Error::from(refusal.clone()) else { panic!("{refusal}") };
            assert_eq!(AlertDescription::from(error), alert, "{refusal}");
        }
    }

    #[test]
    fn dates_are_shown_in_utc() {
        assert_eq!(date(0), "1970-01-01T00:00:00Z");
        assert_eq!(date(-1), "1969-12-31T23:59:59Z");
        assert_eq!(date(1_767_323_045), "2026-01-02T03:04:05Z");
        assert_eq!(date(253_402_300_799), "9999-12-31T23:59:59Z");
        assert_eq!(date(i64::MAX), "9223372036854775807 s after 1970");
    }
}
