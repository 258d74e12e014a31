//! The signature algorithms that etcd supports (RFC 7518, section 3; RFC 8037).

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{
    self, EcdsaSigningAlgorithm, RsaParameters, RsaPssSaltLength, RsaSignatureEncoding, VerificationAlgorithm,
};

/// A value of the option `sign-method`.
#[derive(Clone, Copy)]
pub struct Algorithm {
    pub(super) name: &'static str,
    pub(super) family: Family,
}

#[derive(Clone, Copy)]
pub(super) enum Family {
    Hmac(hmac::Algorithm),
    /// The encoding of new signatures, and the accepted encodings.
    Rsa(&'static RsaSignatureEncoding, &'static [RsaParameters]),
    /// With the name of the curve.
    Ecdsa(&'static EcdsaSigningAlgorithm, &'static str),
    Ed25519,
}

/// One half of a key pair.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part {
    Private,
    Public,
}

static ALGORITHMS: [(&str, Family); 13] = [
    ("HS256", Family::Hmac(hmac::HMAC_SHA256)),
    ("HS384", Family::Hmac(hmac::HMAC_SHA384)),
    ("HS512", Family::Hmac(hmac::HMAC_SHA512)),
    ("RS256", Family::Rsa(&signature::RSA_PKCS1_SHA256, &[signature::RSA_PKCS1_2048_8192_SHA256])),
    ("RS384", Family::Rsa(&signature::RSA_PKCS1_SHA384, &[signature::RSA_PKCS1_2048_8192_SHA384])),
    ("RS512", Family::Rsa(&signature::RSA_PKCS1_SHA512, &[signature::RSA_PKCS1_2048_8192_SHA512])),
    ("PS256", Family::Rsa(&signature::RSA_PSS_SHA256, &both_salts(signature::RSA_PSS_2048_8192_SHA256))),
    ("PS384", Family::Rsa(&signature::RSA_PSS_SHA384, &both_salts(signature::RSA_PSS_2048_8192_SHA384))),
    ("PS512", Family::Rsa(&signature::RSA_PSS_SHA512, &both_salts(signature::RSA_PSS_2048_8192_SHA512))),
    ("ES256", Family::Ecdsa(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, "P-256")),
    ("ES384", Family::Ecdsa(&signature::ECDSA_P384_SHA384_FIXED_SIGNING, "P-384")),
    ("ES512", Family::Ecdsa(&signature::ECDSA_P521_SHA512_FIXED_SIGNING, "P-521")),
    ("EdDSA", Family::Ed25519),
];

/// The standard salt is as long as the digest. Older Go libraries sign with the longest possible salt.
const fn both_salts(standard: RsaParameters) -> [RsaParameters; 2] {
    let longest = standard.copy_with_pss_salt_length(RsaPssSaltLength::Max);
    [standard, longest]
}

impl Algorithm {
    /// The algorithm with exactly this name.
    pub fn named(name: &str) -> Option<Algorithm> {
        ALGORITHMS.iter().find(|(known, _)| *known == name).map(|&(name, family)| Algorithm { name, family })
    }

    /// The names of all algorithms.
    pub fn names() -> Vec<&'static str> {
        ALGORITHMS.iter().map(|(name, _)| *name).collect()
    }

    /// The ways to verify a signature with a public key.
    pub(super) fn verifications(self) -> Vec<&'static dyn VerificationAlgorithm> {
        match self.family {
            Family::Hmac(_) => Vec::new(),
            Family::Rsa(_, accepted) => accepted.iter().map(|one| one as &dyn VerificationAlgorithm).collect(),
            Family::Ecdsa(signing, _) => vec![&**signing],
            Family::Ed25519 => vec![&signature::ED25519],
        }
    }

    /// Describes the key for an error message.
    pub(super) fn requirement(self, part: Part) -> String {
        let name = self.name;
        let part = if part == Part::Private { "private" } else { "public" };
        match self.family {
            Family::Hmac(_) => format!("{name} needs a shared secret"),
            Family::Rsa(..) => format!("{name} needs a {part} RSA key of 2048 to 8192 bits"),
            Family::Ecdsa(_, curve) => format!("{name} needs a {part} ECDSA key on the curve {curve}"),
            Family::Ed25519 => format!("{name} needs a {part} Ed25519 key"),
        }
    }
}
