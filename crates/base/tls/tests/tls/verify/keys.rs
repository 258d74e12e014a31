//! Kinds of keys and signatures.

use rcgen::{KeyPair, RsaKeySize, SignatureAlgorithm};
use rustls::SignatureScheme;
use tls::verify::CertificateInfo;

use super::assertions::server;
use super::der::{NULL, bits, oid, sequence, value};
use super::draft::{Draft, Key};

fn key(algorithm: &'static SignatureAlgorithm, scheme: SignatureScheme) -> Key {
    Key::new(KeyPair::generate_for(algorithm).unwrap(), scheme)
}

fn rsa(size: RsaKeySize) -> KeyPair {
    KeyPair::generate_rsa_for(&rcgen::PKCS_RSA_SHA256, size).unwrap()
}

#[test]
fn every_kind_of_key_signs() {
    let keys = [
        Key::p256(),
        key(&rcgen::PKCS_ECDSA_P384_SHA384, SignatureScheme::ECDSA_NISTP384_SHA384),
        key(&rcgen::PKCS_ECDSA_P521_SHA512, SignatureScheme::ECDSA_NISTP521_SHA512),
        key(&rcgen::PKCS_ED25519, SignatureScheme::ED25519),
        Key::new(rsa(RsaKeySize::_2048), SignatureScheme::RSA_PKCS1_SHA256),
        Key::new(rsa(RsaKeySize::_2048), SignatureScheme::RSA_PSS_SHA256),
        Key::new(rsa(RsaKeySize::_4096), SignatureScheme::RSA_PKCS1_SHA512),
        Key::new(rsa(RsaKeySize::_4096), SignatureScheme::RSA_PSS_SHA512),
    ];
    for key in keys {
        let root = Draft::authority("root").with(|draft| draft.key = key).self_signed();
        server(&Draft::new("node").signed_by(&root), &[], &[&root]).accepted();
        assert_eq!(CertificateInfo::of(&root.der).unwrap().public_key, root.key.private().public_key().unwrap());
    }
}

#[test]
fn sha_1_is_refused() {
    let root = Draft::authority("root").self_signed();
    let sha_1 = sequence(&[&oid("1.2.840.113549.1.1.5"), NULL]);
    let leaf = Draft::new("node").with(|draft| draft.algorithm = Some(sha_1)).signed_by(&root);
    server(&leaf, &[], &[&root])
        .refused("certificate of CN=node is signed with sha1WithRSAEncryption, which is not accepted");
}

#[test]
fn a_modified_signature_is_refused() {
    let root = Draft::authority("root").self_signed();
    let mut leaf = Draft::new("node").signed_by(&root);
    let mut der = leaf.der.to_vec();
    *der.last_mut().unwrap() ^= 1;
    leaf.der = der.into();
    server(&leaf, &[], &[&root])
        .refused("certificate of CN=node is signed by an unknown authority: CN=root is known, but has a different key");
}

#[test]
fn short_rsa_keys_are_refused() {
    // Go accepts 1024 bits. The cryptographic library does not.
    let modulus = [&[0][..], &[0xc5; 128]].concat();
    let numbers = sequence(&[&value(2, &[&modulus]), &value(2, &[&[1, 0, 1]])]);
    let public = sequence(&[&sequence(&[&oid("1.2.840.113549.1.1.1"), NULL]), &bits(&numbers)]);
    let root = Draft::authority("root").with(|draft| draft.key = draft.key.clone().with_public(public)).self_signed();
    server(&Draft::new("node").signed_by(&root), &[], &[&root])
        .refused("certificate of CN=root has an RSA key of 1024 bits; at least 2048 are required");
}
