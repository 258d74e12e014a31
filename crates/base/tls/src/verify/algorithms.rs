//! Public keys and signature algorithms, mapped to those of rustls' provider.

use std::sync::LazyLock;

use rustls::SignatureScheme;
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::{AlgorithmIdentifier, alg_id};
use x509_parser::asn1_rs::{Oid, Tag, oid};
use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::oid_registry::{
    OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_NIST_EC_P384, OID_NIST_EC_P521, OID_NIST_HASH_SHA256,
    OID_NIST_HASH_SHA384, OID_NIST_HASH_SHA512, OID_PKCS1_RSAENCRYPTION, OID_PKCS1_RSASSAPSS, OID_PKCS1_SHA256WITHRSA,
    OID_PKCS1_SHA384WITHRSA, OID_PKCS1_SHA512WITHRSA, OID_SIG_ECDSA_WITH_SHA256, OID_SIG_ECDSA_WITH_SHA384,
    OID_SIG_ECDSA_WITH_SHA512, OID_SIG_ED25519,
};
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{AlgorithmIdentifier as ParsedAlgorithm, SubjectPublicKeyInfo};

/// The provider's table. It names a scheme after the curve that TLS 1.3 binds to it, and lists that curve first.
static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| aws_lc_rs::default_provider().signature_verification_algorithms);

/// Go accepts 1024 bits. The provider does not.
const RSA_BITS_MIN: usize = 2048;

/// The curves that a signature may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Curve {
    Any,
    /// Only the one that the scheme names, as in TLS 1.3.
    OfScheme,
}

/// A public key.
#[derive(Clone, Debug)]
pub(super) struct Key {
    /// The complete DER encoding. Go accepts only one encoding of a key, so equal keys have equal encodings.
    pub der: Vec<u8>,
    /// `None` if the key cannot be used to verify signatures.
    kind: Option<AlgorithmIdentifier>,
    bytes: Vec<u8>,
    /// The size of an RSA key in bits; 0 for other key types.
    pub rsa_bits: usize,
}

/// The signature algorithm of a certificate.
#[derive(Clone, Debug)]
pub(super) struct Algorithm {
    /// `None` if the algorithm is unknown or too weak.
    pub scheme: Option<SignatureScheme>,
    pub name: String,
}

impl Key {
    pub fn read(info: &SubjectPublicKeyInfo<'_>) -> Key {
        let parameters = info.algorithm.parameters.as_ref();
        let curve = parameters.and_then(|any| any.as_oid().ok());
        let oid = &info.algorithm.algorithm;
        let kind = if *oid == OID_PKCS1_RSAENCRYPTION {
            parameters.is_some_and(|any| any.tag() == Tag::Null).then_some(alg_id::RSA_ENCRYPTION)
        } else if *oid == OID_KEY_TYPE_EC_PUBLIC_KEY {
            let curves = [
                (OID_EC_P256, alg_id::ECDSA_P256),
                (OID_NIST_EC_P384, alg_id::ECDSA_P384),
                (OID_NIST_EC_P521, alg_id::ECDSA_P521),
            ];
            curves.into_iter().find(|(oid, _)| curve.as_ref() == Some(oid)).map(|(_, kind)| kind)
        } else if *oid == OID_SIG_ED25519 {
            parameters.is_none().then_some(alg_id::ED25519)
        } else {
            None
        };
        let is_rsa = kind == Some(alg_id::RSA_ENCRYPTION);
        Key {
            der: info.raw.to_vec(),
            kind,
            bytes: info.subject_public_key.data.to_vec(),
            rsa_bits: if is_rsa { info.parsed().map_or(0, |key| key.key_size()) } else { 0 },
        }
    }

    pub fn verify(&self, scheme: SignatureScheme, curve: Curve, message: &[u8], signature: &[u8]) -> bool {
        let Some((_, algorithms)) = ALGORITHMS.mapping.iter().find(|(known, _)| *known == scheme) else {
            return false;
        };
        let algorithms = if curve == Curve::OfScheme { &algorithms[..1] } else { algorithms };
        let fitting = algorithms.iter().find(|algorithm| Some(algorithm.public_key_alg_id()) == self.kind);
        fitting.is_some_and(|algorithm| algorithm.verify_signature(&self.bytes, message, signature).is_ok())
    }

    pub fn is_too_short(&self) -> bool {
        (1..RSA_BITS_MIN).contains(&self.rsa_bits)
    }
}

impl Algorithm {
    /// As in Go, parameters only matter for RSA-PSS and Ed25519.
    pub fn read(algorithm: &ParsedAlgorithm<'_>) -> Algorithm {
        let oid = &algorithm.algorithm;
        let plain = [
            (OID_PKCS1_SHA256WITHRSA, SignatureScheme::RSA_PKCS1_SHA256),
            (OID_PKCS1_SHA384WITHRSA, SignatureScheme::RSA_PKCS1_SHA384),
            (OID_PKCS1_SHA512WITHRSA, SignatureScheme::RSA_PKCS1_SHA512),
            (OID_SIG_ECDSA_WITH_SHA256, SignatureScheme::ECDSA_NISTP256_SHA256),
            (OID_SIG_ECDSA_WITH_SHA384, SignatureScheme::ECDSA_NISTP384_SHA384),
            (OID_SIG_ECDSA_WITH_SHA512, SignatureScheme::ECDSA_NISTP521_SHA512),
        ];
        let scheme = if *oid == OID_PKCS1_RSASSAPSS {
            pss_scheme(algorithm)
        } else if *oid == OID_SIG_ED25519 {
            algorithm.parameters.is_none().then_some(SignatureScheme::ED25519)
        } else {
            plain.into_iter().find(|(known, _)| known == oid).map(|(_, scheme)| scheme)
        };
        let name = oid2sn(oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned);
        Algorithm { scheme, name }
    }
}

/// As in Go, RSA-PSS must use the same hash for the message and the mask, and a salt as long as the hash.
fn pss_scheme(algorithm: &ParsedAlgorithm<'_>) -> Option<SignatureScheme> {
    const MASK_GENERATION_1: Oid<'static> = oid!(1.2.840.113549.1.1.8);
    let parameters = RsaSsaPssParams::try_from(algorithm.parameters.as_ref()?).ok()?;
    let hash = parameters.hash_algorithm_oid();
    let mask = parameters.mask_gen_algorithm().ok()?;
    let known = [
        (OID_NIST_HASH_SHA256, 32, SignatureScheme::RSA_PSS_SHA256),
        (OID_NIST_HASH_SHA384, 48, SignatureScheme::RSA_PSS_SHA384),
        (OID_NIST_HASH_SHA512, 64, SignatureScheme::RSA_PSS_SHA512),
    ];
    let (_, salt_length, scheme) = known.into_iter().find(|(oid, ..)| oid == hash)?;
    let is_uniform = mask.mgf == MASK_GENERATION_1 && mask.hash == *hash && parameters.salt_length() == salt_length;
    (is_uniform && parameters.trailer_field() == 1).then_some(scheme)
}
