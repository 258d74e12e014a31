//! Host name verification, following Go's `VerifyHostname`.

use std::net::IpAddr;

use rustls::pki_types::CertificateDer;

use super::Refusal;
use super::certificate::Certificate;

/// Refuses a certificate that is not valid for `host`, which is a name or an IP address (optionally in brackets).
///
/// An address is matched against the certificate's IP addresses, and a name against its DNS names. The common name is
/// ignored.
pub fn host(leaf: &CertificateDer<'_>, host: &str) -> Result<(), Refusal> {
    let certificate = Certificate::read(leaf)?;
    if is_valid_for(&certificate, host) {
        return Ok(());
    }
    Err(Refusal::Host {
        certificate: certificate.label(),
        host: host.to_owned(),
        valid_for: certificate.extensions.names.hosts(),
    })
}

pub(super) fn is_valid_for(certificate: &Certificate, host: &str) -> bool {
    let names = &certificate.extensions.names;
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    if let Ok(ip) = bare.parse::<IpAddr>() {
        return names.ip.iter().any(|own| own.to_canonical() == ip.to_canonical());
    }
    let is_plain = is_hostname(host.strip_suffix('.').unwrap_or(host));
    names.dns.iter().any(|pattern| {
        if is_plain && is_pattern(pattern) {
            matches(pattern, host)
        } else {
            // Go accepts names that are invalid in DNS if they match literally.
            !matches!(host, "" | ".") && pattern.eq_ignore_ascii_case(host)
        }
    })
}

/// A wildcard must be the whole first label, and matches exactly one label.
fn matches(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => domain.eq_ignore_ascii_case(rest),
        (Some(_), None) => false,
        (None, _) => pattern.eq_ignore_ascii_case(host),
    }
}

fn is_pattern(name: &str) -> bool {
    is_hostname(name.strip_prefix("*.").unwrap_or(name))
}

/// Letters, digits, underscores, and hyphens that do not begin a label.
fn is_hostname(name: &str) -> bool {
    name.split('.').all(|label| {
        !label.is_empty()
            && !label.starts_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    })
}
