//! Builds certificates, including malformed ones.

use std::sync::Arc;

use rcgen::{KeyPair, PublicKeyData};
use rustls::SignatureScheme;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;

use super::der::{NULL, TRUE, bits, oid, part, plain, sequence, small, time, value};

/// The verification time: 2026-01-02T03:04:05Z.
pub const NOW: u64 = 1_767_323_045;

pub const SERVER: &str = "1.3.6.1.5.5.7.3.1";
pub const CLIENT: &str = "1.3.6.1.5.5.7.3.2";
pub const ANY: &str = "2.5.29.37.0";

#[derive(Clone)]
pub struct Key {
    /// The public key as encoded in a certificate.
    public: Vec<u8>,
    private: Arc<dyn SigningKey>,
    scheme: SignatureScheme,
}

impl Key {
    pub fn new(pair: KeyPair, scheme: SignatureScheme) -> Key {
        let private = PrivateKeyDer::try_from(pair.serialize_der()).unwrap();
        Key { public: pair.subject_public_key_info(), private: any_supported_type(&private).unwrap(), scheme }
    }

    pub fn p256() -> Key {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        Key::new(pair, SignatureScheme::ECDSA_NISTP256_SHA256)
    }

    /// Replaces the public key with one that does not match.
    pub fn with_public(self, public: Vec<u8>) -> Key {
        Key { public, ..self }
    }

    pub fn private(&self) -> Arc<dyn SigningKey> {
        self.private.clone()
    }
}

/// The DER algorithm identifier of `scheme`.
fn algorithm(scheme: SignatureScheme) -> Vec<u8> {
    let pss = |hash: &str, salt: u8| {
        let hash = sequence(&[&oid(hash), NULL]);
        let mask = sequence(&[&oid("1.2.840.113549.1.1.8"), &hash]);
        let parameters = sequence(&[&part(0, &[&hash]), &part(1, &[&mask]), &part(2, &[&small(salt)])]);
        sequence(&[&oid("1.2.840.113549.1.1.10"), &parameters])
    };
    match scheme {
        SignatureScheme::ECDSA_NISTP256_SHA256 => sequence(&[&oid("1.2.840.10045.4.3.2")]),
        SignatureScheme::ECDSA_NISTP384_SHA384 => sequence(&[&oid("1.2.840.10045.4.3.3")]),
        SignatureScheme::ECDSA_NISTP521_SHA512 => sequence(&[&oid("1.2.840.10045.4.3.4")]),
        SignatureScheme::ED25519 => sequence(&[&oid("1.3.101.112")]),
        SignatureScheme::RSA_PKCS1_SHA256 => sequence(&[&oid("1.2.840.113549.1.1.11"), NULL]),
        SignatureScheme::RSA_PKCS1_SHA512 => sequence(&[&oid("1.2.840.113549.1.1.13"), NULL]),
        SignatureScheme::RSA_PSS_SHA256 => pss("2.16.840.1.101.3.4.2.1", 32),
        SignatureScheme::RSA_PSS_SHA512 => pss("2.16.840.1.101.3.4.2.3", 64),
        _ => panic!("{scheme:?}"),
    }
}

/// One part of a name, such as `CN=node1`, as a string of the type `tag`.
pub fn attribute(kind: &str, tag: u8, text: &[u8]) -> Vec<u8> {
    value(0x31, &[&sequence(&[&oid(kind), &value(tag, &[text])])])
}

pub fn common_name(name: &str) -> Vec<u8> {
    sequence(&[&attribute("2.5.4.3", 0x0c, name.as_bytes())])
}

/// A certificate that is not signed yet.
#[derive(Clone)]
pub struct Draft {
    pub version: u8,
    pub serial: Vec<u8>,
    pub subject: Vec<u8>,
    /// Overrides the issuer, which defaults to the signer's subject.
    pub issuer: Option<Vec<u8>>,
    pub from: &'static str,
    pub until: &'static str,
    pub key: Key,
    /// Overrides the signature algorithm, which defaults to that of the signer's key.
    pub algorithm: Option<Vec<u8>>,
    names: Vec<Vec<u8>>,
    extensions: Vec<Vec<u8>>,
}

/// A certificate with its key.
#[derive(Clone)]
pub struct Identity {
    pub der: CertificateDer<'static>,
    pub subject: Vec<u8>,
    pub key: Key,
}

impl Draft {
    pub fn new(name: &str) -> Draft {
        Draft {
            version: 3,
            serial: vec![7],
            subject: common_name(name),
            issuer: None,
            from: "260101000000Z",
            until: "270101000000Z",
            key: Key::p256(),
            algorithm: None,
            names: Vec::new(),
            extensions: Vec::new(),
        }
    }

    /// A CA without a path length constraint.
    pub fn authority(name: &str) -> Draft {
        Draft::new(name).extension("2.5.29.19", true, &sequence(&[TRUE]))
    }

    pub fn limited_authority(name: &str, path_length: u8) -> Draft {
        Draft::new(name).extension("2.5.29.19", true, &sequence(&[TRUE, &small(path_length)]))
    }

    pub fn extension(mut self, id: &str, is_critical: bool, content: &[u8]) -> Draft {
        let critical = if is_critical { TRUE } else { &[] };
        self.extensions.push(sequence(&[&oid(id), critical, &value(0x04, &[content])]));
        self
    }

    pub fn with(mut self, change: impl FnOnce(&mut Draft)) -> Draft {
        change(&mut self);
        self
    }

    pub fn dns(mut self, name: &str) -> Draft {
        self.names.push(plain(2, name.as_bytes()));
        self
    }

    pub fn ip(mut self, bytes: &[u8]) -> Draft {
        self.names.push(plain(7, bytes));
        self
    }

    pub fn name(mut self, general_name: Vec<u8>) -> Draft {
        self.names.push(general_name);
        self
    }

    pub fn purposes(self, purposes: &[&str]) -> Draft {
        let purposes: Vec<u8> = purposes.iter().flat_map(|purpose| oid(purpose)).collect();
        self.extension("2.5.29.37", false, &sequence(&[&purposes]))
    }

    pub fn key_ids(self, own: &[u8], signing: &[u8]) -> Draft {
        self.extension("2.5.29.14", false, &value(0x04, &[own])).extension(
            "2.5.29.35",
            false,
            &sequence(&[&plain(0, signing)]),
        )
    }

    pub fn self_signed(self) -> Identity {
        let (subject, key) = (self.subject.clone(), self.key.clone());
        self.signed(&subject, &key)
    }

    pub fn signed_by(self, authority: &Identity) -> Identity {
        self.signed(&authority.subject, &authority.key)
    }

    fn signed(mut self, issuer: &[u8], key: &Key) -> Identity {
        if !self.names.is_empty() {
            let names = sequence(&[&self.names.concat()]);
            self = self.extension("2.5.29.17", false, &names);
        }
        let algorithm = self.algorithm.unwrap_or_else(|| algorithm(key.scheme));
        let version = if self.version == 1 { vec![] } else { part(0, &[&small(self.version - 1)]) };
        let extensions = match self.extensions.concat() {
            extensions if extensions.is_empty() => vec![],
            extensions => part(3, &[&sequence(&[&extensions])]),
        };
        let body = sequence(&[
            &version,
            &value(0x02, &[&self.serial]),
            &algorithm,
            self.issuer.as_deref().unwrap_or(issuer),
            &sequence(&[&time(self.from), &time(self.until)]),
            &self.subject,
            &self.key.public,
            &extensions,
        ]);
        let signature = key.private.choose_scheme(&[key.scheme]).unwrap().sign(&body).unwrap();
        let der = sequence(&[&body, &algorithm, &bits(&signature)]).into();
        Identity { der, subject: self.subject, key: self.key }
    }
}
