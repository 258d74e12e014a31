//! Verifies the signatures of certificates and handshakes.

use rustls::pki_types::CertificateDer;
use rustls::{DigitallySignedStruct, SignatureScheme};

use super::Refusal;
use super::algorithms::Curve;
use super::certificate::Certificate;
use crate::protocol::Version;

/// Refuses `certificate` unless it is signed with the key of `authority`.
pub(super) fn check(certificate: &Certificate, authority: &Certificate) -> Result<(), Refusal> {
    let Some(scheme) = certificate.algorithm.scheme else {
        let algorithm = certificate.algorithm.name.clone();
        return Err(Refusal::Algorithm { certificate: certificate.label(), algorithm });
    };
    if authority.key.is_too_short() {
        return Err(Refusal::ShortKey { certificate: authority.label(), bits: authority.key.rsa_bits });
    }
    // A signature scheme implies a curve only in TLS 1.3.
    if authority.key.verify(scheme, Curve::Any, &certificate.signed, &certificate.signature) {
        return Ok(());
    }
    Err(Refusal::OtherKey { certificate: certificate.label(), authority: authority.label() })
}

/// Verifies a handshake signature with the key of `certificate`, which may have any X.509 version.
///
/// TLS 1.2 allows a scheme with any curve. TLS 1.3 requires the curve in the scheme's name, and forbids PKCS #1
/// padding.
pub fn handshake_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    version: Version,
) -> Result<(), Refusal> {
    let certificate = Certificate::read(certificate)?;
    if certificate.key.is_too_short() {
        return Err(Refusal::ShortKey { certificate: certificate.label(), bits: certificate.key.rsa_bits });
    }
    let is_old_padding = matches!(
        signed.scheme,
        SignatureScheme::RSA_PKCS1_SHA256 | SignatureScheme::RSA_PKCS1_SHA384 | SignatureScheme::RSA_PKCS1_SHA512
    );
    let is_tls13 = version == Version::Tls13;
    let curve = if is_tls13 { Curve::OfScheme } else { Curve::Any };
    if !(is_tls13 && is_old_padding) && certificate.key.verify(signed.scheme, curve, message, signed.signature()) {
        return Ok(());
    }
    Err(Refusal::Handshake { certificate: certificate.label(), scheme: format!("{:?}", signed.scheme) })
}
