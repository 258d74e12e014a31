//! Signatures over handshakes.

use rcgen::{KeyPair, RsaKeySize, SignatureAlgorithm, SigningKey};
use rustls::internal::msgs::codec::{Codec, Reader};
use rustls::{DigitallySignedStruct, SignatureScheme};
use tls::Version::{Tls12, Tls13};
use tls::verify::handshake_signature;

use super::draft::{Draft, Key};

const MESSAGE: &[u8] = b"the handshake transcript";

fn signature(key: &Key, scheme: SignatureScheme) -> DigitallySignedStruct {
    received(scheme, &key.private().choose_scheme(&[scheme]).unwrap().sign(MESSAGE).unwrap())
}

/// Decodes the wire format: scheme, length, signature.
fn received(scheme: SignatureScheme, signature: &[u8]) -> DigitallySignedStruct {
    let length = u16::try_from(signature.len()).unwrap();
    let bytes = [&u16::from(scheme).to_be_bytes()[..], &length.to_be_bytes(), signature].concat();
    DigitallySignedStruct::read(&mut Reader::init(&bytes)).unwrap()
}

#[test]
fn every_kind_of_key_signs_handshakes() {
    let key = |algorithm: &'static SignatureAlgorithm, scheme| {
        (Key::new(KeyPair::generate_for(algorithm).unwrap(), scheme), scheme)
    };
    let rsa = || KeyPair::generate_rsa_for(&rcgen::PKCS_RSA_SHA256, RsaKeySize::_2048).unwrap();
    let [padded, old] = [SignatureScheme::RSA_PSS_SHA384, SignatureScheme::RSA_PKCS1_SHA384];
    for ((key, scheme), is_good_in_tls13) in [
        (key(&rcgen::PKCS_ECDSA_P256_SHA256, SignatureScheme::ECDSA_NISTP256_SHA256), true),
        (key(&rcgen::PKCS_ECDSA_P384_SHA384, SignatureScheme::ECDSA_NISTP384_SHA384), true),
        (key(&rcgen::PKCS_ECDSA_P521_SHA512, SignatureScheme::ECDSA_NISTP521_SHA512), true),
        (key(&rcgen::PKCS_ED25519, SignatureScheme::ED25519), true),
        ((Key::new(rsa(), SignatureScheme::RSA_PKCS1_SHA256), padded), true),
        ((Key::new(rsa(), SignatureScheme::RSA_PKCS1_SHA256), old), false),
    ] {
        for version in [1, 3] {
            let identity = Draft::new("node").with(|draft| (draft.key, draft.version) = (key.clone(), version));
            let identity = identity.self_signed();
            let signed = signature(&key, scheme);
            assert_eq!(handshake_signature(MESSAGE, &identity.der, &signed, Tls12), Ok(()));
            assert_eq!(handshake_signature(MESSAGE, &identity.der, &signed, Tls13).is_ok(), is_good_in_tls13);
            assert!(handshake_signature(b"something else", &identity.der, &signed, Tls12).is_err());
        }
    }
}

#[test]
fn only_tls_1_3_binds_a_curve_to_its_hash() {
    let pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA256).unwrap();
    let signed = received(SignatureScheme::ECDSA_NISTP256_SHA256, &pair.sign(MESSAGE).unwrap());
    let key = Key::new(pair, SignatureScheme::ECDSA_NISTP521_SHA512);
    let identity = Draft::new("node").with(|draft| draft.key = key).self_signed();
    assert_eq!(handshake_signature(MESSAGE, &identity.der, &signed, Tls12), Ok(()));
    assert!(handshake_signature(MESSAGE, &identity.der, &signed, Tls13).is_err());
}

#[test]
fn a_handshake_needs_the_key_of_the_certificate() {
    let [one, two] = [Draft::new("one").self_signed(), Draft::new("two").self_signed()];
    let signed = signature(&two.key, SignatureScheme::ECDSA_NISTP256_SHA256);
    assert_eq!(
        handshake_signature(MESSAGE, &one.der, &signed, Tls13).unwrap_err().to_string(),
        "the handshake is not signed with the key in the certificate of CN=one (ECDSA_NISTP256_SHA256)"
    );
}
