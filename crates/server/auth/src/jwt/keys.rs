//! The keys that sign and verify tokens, from the file formats that etcd accepts.

use std::fmt;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    EcdsaKeyPair, Ed25519KeyPair, KeyPair, ParsedPublicKey, RsaKeyPair, RsaParameters, RsaSignatureEncoding,
};
use aws_lc_rs::{hmac, rsa};
use tls::KeyBlock;

use super::algorithm::{Algorithm, Family, Part};
use crate::Error;

/// The object identifiers `rsaEncryption` and `id-ecPublicKey` in DER.
const RSA_OID: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const EC_OID: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01";

/// The file of `priv-key` or `pub-key`.
#[derive(PartialEq)]
pub struct KeyFile {
    /// How error messages refer to the file.
    pub name: String,
    /// PEM. For HMAC all bytes are the secret, including a final newline.
    pub content: Vec<u8>,
}

/// Why keys cannot be used.
#[derive(Debug, PartialEq, Eq)]
pub enum KeyError {
    /// A key is missing, is of the wrong type, or does not match the other. etcd does not start.
    Invalid(String),
    /// A key has the right type but cannot be used, usually because of its size or curve. etcd starts.
    Unsupported(String),
}

/// An algorithm with its keys. Without a private key, tokens can only be verified.
pub struct Keys {
    algorithm: Algorithm,
    private: Option<PrivateKey>,
    /// The same key once for each accepted form of signature. Empty for HMAC.
    public: Vec<ParsedPublicKey>,
    /// For comparing configurations, because parsed keys cannot be compared.
    files: [Option<KeyFile>; 2],
}

enum PrivateKey {
    Hmac(Box<hmac::Key>),
    Rsa(RsaKeyPair, &'static RsaSignatureEncoding),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl Keys {
    /// A private key is in PKCS #8, PKCS #1 or SEC 1. A public key is in PKIX, PKCS #1 or a certificate.
    ///
    /// # Errors
    /// If the files do not contain matching keys for `algorithm`.
    pub fn new(
        algorithm: Algorithm,
        private_file: Option<KeyFile>,
        public_file: Option<KeyFile>,
    ) -> Result<Keys, KeyError> {
        // As in etcd, HMAC ignores a public key.
        let public_file = if !matches!(algorithm.family, Family::Hmac(_)) { public_file } else { None };
        let private = private_file.as_ref().map(|file| PrivateKey::read(algorithm, file)).transpose()?;
        let public = match (&public_file, &private) {
            (Some(file), _) => decode(algorithm, file, Part::Public, |der| public_key(algorithm, der))?,
            (None, Some(private)) => private.public().and_then(|key| public_key(algorithm, key)).unwrap_or_default(),
            (None, None) => {
                let requirement = algorithm.requirement(Part::Private);
                return Err(KeyError::Invalid(format!(
                    "auth: missing key data; {requirement} in the file of priv-key"
                )));
            }
        };
        let keys = Keys { algorithm, private, public, files: [private_file, public_file] };
        if let [Some(private), Some(public)] = &keys.files
            && !keys.sign(b"probe").is_ok_and(|signature| keys.verify(b"probe", &signature))
        {
            let names = format!("{} and {}", private.name, public.name);
            return Err(KeyError::Invalid(format!("{names}: auth: public and private keys don't match")));
        }
        Ok(keys)
    }

    /// The value of `alg` in the header of a token.
    pub(super) fn algorithm(&self) -> &'static str {
        self.algorithm.name
    }

    pub(super) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = match &self.private {
            None => return Err(Error::Failed("auth: token signing attempted with verify-only key".to_owned())),
            Some(PrivateKey::Hmac(key)) => Ok(hmac::sign(key, message).as_ref().to_vec()),
            Some(PrivateKey::Rsa(key, encoding)) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(*encoding, &SystemRandom::new(), message, &mut signature).map(|()| signature)
            }
            Some(PrivateKey::Ecdsa(key)) => {
                key.sign(&SystemRandom::new(), message).map(|bytes| bytes.as_ref().to_vec())
            }
            Some(PrivateKey::Ed25519(key)) => key.try_sign(message).map(|bytes| bytes.as_ref().to_vec()),
        };
        signature.map_err(|_| Error::Failed("auth: cannot sign the token".to_owned()))
    }

    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.private {
            Some(PrivateKey::Hmac(key)) => hmac::verify(key, message, signature).is_ok(),
            _ => self.public.iter().any(|key| key.verify_sig(message, signature).is_ok()),
        }
    }
}

impl PartialEq for Keys {
    fn eq(&self, other: &Keys) -> bool {
        self.algorithm() == other.algorithm() && self.files == other.files
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Keys").field("algorithm", &self.algorithm()).finish_non_exhaustive()
    }
}

impl PrivateKey {
    fn read(algorithm: Algorithm, file: &KeyFile) -> Result<PrivateKey, KeyError> {
        match algorithm.family {
            Family::Hmac(digest) => Ok(PrivateKey::Hmac(Box::new(hmac::Key::new(digest, &file.content)))),
            Family::Rsa(encoding, _) => decode(algorithm, file, Part::Private, |der| {
                let key = RsaKeyPair::from_der(der).or_else(|_| RsaKeyPair::from_pkcs8(der));
                Some(PrivateKey::Rsa(key.ok()?, encoding))
            }),
            Family::Ecdsa(signing, _) => decode(algorithm, file, Part::Private, |der| {
                EcdsaKeyPair::from_private_key_der(signing, der).ok().map(PrivateKey::Ecdsa)
            }),
            Family::Ed25519 => decode(algorithm, file, Part::Private, |der| {
                Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok().map(PrivateKey::Ed25519)
            }),
        }
    }

    fn public(&self) -> Option<&[u8]> {
        match self {
            PrivateKey::Hmac(_) => None,
            PrivateKey::Rsa(key, _) => Some(key.public_key().as_ref()),
            PrivateKey::Ecdsa(key) => Some(key.public_key().as_ref()),
            PrivateKey::Ed25519(key) => Some(key.public_key().as_ref()),
        }
    }
}

fn public_key(algorithm: Algorithm, key: &[u8]) -> Option<Vec<ParsedPublicKey>> {
    if let Family::Rsa(_, [accepted, ..]) = algorithm.family {
        // The library checks the size only when it verifies a signature.
        let bits = RsaParameters::public_modulus_len(rsa::PublicKey::from_der(key).ok()?.as_ref()).ok()?;
        if !(accepted.min_modulus_len()..=accepted.max_modulus_len()).contains(&bits) {
            return None;
        }
    }
    algorithm.verifications().into_iter().map(|verification| ParsedPublicKey::new(verification, key).ok()).collect()
}

/// Parses the key in a PEM file, and explains a failure.
fn decode<T>(
    algorithm: Algorithm,
    file: &KeyFile,
    part: Part,
    parse: impl Fn(&[u8]) -> Option<T>,
) -> Result<T, KeyError> {
    let block =
        KeyBlock::first(&file.content).map_err(|reason| KeyError::Invalid(format!("{}: {reason}", file.name)))?;
    parse(&block.der).ok_or_else(|| {
        let reason = format!("{}: {}", file.name, algorithm.requirement(part));
        let is_right_part = block.label.contains("PRIVATE") == (part == Part::Private);
        if is_right_part && is_of_family(&block, algorithm.family) {
            KeyError::Unsupported(reason)
        } else {
            KeyError::Invalid(reason)
        }
    })
}

/// Whether a key that the library rejects declares the right type. This only chooses between an error and a warning.
fn is_of_family(block: &KeyBlock, family: Family) -> bool {
    let (label, oid) = match family {
        Family::Rsa(..) => ("RSA ", RSA_OID),
        Family::Ecdsa(..) => ("EC ", EC_OID),
        Family::Hmac(_) | Family::Ed25519 => return false,
    };
    block.label.starts_with(label) || block.der.windows(oid.len()).any(|bytes| bytes == oid)
}
