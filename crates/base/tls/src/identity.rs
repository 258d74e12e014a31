//! The local certificate and its key.

use crate::files::{FromFiles, PEM_BYTES_MAX};
use crate::pem;
use crate::setup_error::SetupError;
use crate::verify::CertificateInfo;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::path::{Path, PathBuf};

/// The PEM files of a certificate and its key. The certificate may be followed by its issuer chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// The leaf certificate, followed by any intermediates.
    pub certificate: PathBuf,
    /// The unencrypted private key.
    pub key: PathBuf,
}

/// The PEM labels of private keys.
const KEYS: [&str; 5] =
    ["PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY", "ECDSA PRIVATE KEY", "ED25519 PRIVATE KEY"];

pub(crate) type Identity = FromFiles<CertifiedKey>;

/// Loads the pair, and reloads it when its files change.
pub(crate) fn identity(pair: &Pair) -> Result<Identity, SetupError> {
    let named = pair.clone();
    FromFiles::read(vec![pair.certificate.clone(), pair.key.clone()], PEM_BYTES_MAX, move |read| {
        certified(&named, &read[0], &read[1])
    })
}

pub(crate) fn certified(pair: &Pair, certificate: &[u8], key: &[u8]) -> Result<CertifiedKey, SetupError> {
    let chain = pem::certificates(certificate, &["CERTIFICATE"])
        .map_err(|error| SetupError::invalid(&pair.certificate, error))?;
    let chain: Vec<CertificateDer<'static>> = chain.into_iter().map(CertificateDer::from).collect();
    let Some(first) = chain.first() else {
        return Err(SetupError::invalid(
            &pair.certificate,
            "it holds no certificate (no \"-----BEGIN CERTIFICATE-----\")",
        ));
    };
    let info = CertificateInfo::of(first).map_err(|error| SetupError::invalid(&pair.certificate, error))?;
    let key = private_key(key).map_err(|reason| SetupError::invalid(&pair.key, reason))?;
    let key = aws_lc_rs::sign::any_supported_type(&key)
        .map_err(|error| SetupError::invalid(&pair.key, format!("the private key has an unsupported type: {error}")))?;
    if key.public_key().is_some_and(|public| public[..] != info.public_key[..]) {
        return Err(SetupError::KeyMismatch { certificate: pair.certificate.clone(), key: pair.key.clone() });
    }
    Ok(CertifiedKey::new(chain, key))
}

/// The first private key of a PEM file.
pub(crate) fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let decoded = syntax::text::decode_lossy(text);
    if decoded.contains("BEGIN ENCRYPTED PRIVATE KEY") || decoded.contains("Proc-Type: 4,ENCRYPTED") {
        return Err("the private key is encrypted; store it without a passphrase, as for etcd".to_owned());
    }
    let Some(key) = pem::blocks(text, &KEYS).into_iter().next() else {
        return Err("it holds no private key (no \"-----BEGIN PRIVATE KEY-----\")".to_owned());
    };
    let key = key.map_err(|error| error.to_string())?;
    PrivateKeyDer::try_from(key).map_err(|error| format!("the private key cannot be read: {error}"))
}

/// The expiry time of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The file that contains the certificate.
    pub file: PathBuf,
    /// The certificate's subject.
    pub subject: String,
    /// Seconds since 1970.
    pub not_after: i64,
}

impl Expiry {
    /// Returns `None` if the certificate cannot be parsed.
    pub(crate) fn of(file: &Path, certificate: &CertificateDer<'_>) -> Option<Expiry> {
        let info = CertificateInfo::of(certificate).ok()?;
        Some(Expiry { file: file.to_owned(), subject: info.subject, not_after: info.not_after })
    }
}

pub(crate) fn expiries(pair: &Pair, identity: &Identity) -> Vec<Expiry> {
    identity.get().cert.iter().filter_map(|one| Expiry::of(&pair.certificate, one)).collect()
}
