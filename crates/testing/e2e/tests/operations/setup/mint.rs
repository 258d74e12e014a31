//! Signs certificates with the keys in a folder, without the checks of `etcdutl`.

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, Issuer, KeyPair};
use std::fs;
use std::path::Path;
use tls::Pair;
use x509_parser::der_parser::asn1_rs::Tag;

/// The certificates in a PEM file.
pub(super) fn certificates(text: &str) -> Vec<&str> {
    let blocks = text.split_inclusive("-----END CERTIFICATE-----\n");
    blocks.filter_map(|block| Some(&block[block.find("-----BEGIN CERTIFICATE")?..])).collect()
}

/// The authority of the side `client` or `peer` in a folder.
pub(super) fn issuer(folder: &Path, side: &str) -> Pair {
    let file = folder.join(format!("authority/{side}-issuer.pem"));
    Pair { certificate: file.clone(), key: file }
}

/// A certificate for clients and servers, whose subject has only a common name.
pub(super) fn named(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.extended_key_usages = vec![ClientAuth, ServerAuth];
    parameters
}

/// A certificate with exactly the subject of another.
pub(super) fn like(other: &Pair) -> CertificateParams {
    let (chain, _) = other.read().expect("a certificate with its key");
    let (_, certificate) = x509_parser::parse_x509_certificate(&chain[0]).expect("a certificate");
    let mut parameters = named("");
    parameters.distinguished_name = DistinguishedName::new();
    for attribute in certificate.subject().iter_attributes() {
        let text = attribute.as_str().expect("a text");
        let value = match attribute.attr_value().tag() {
            Tag::PrintableString => DnValue::PrintableString(text.try_into().expect("it is printable")),
            _ => DnValue::Utf8String(text.to_owned()),
        };
        let oid: Vec<u64> = attribute.attr_type().iter().expect("small numbers").collect();
        parameters.distinguished_name.push(DnType::from_oid(&oid), value);
    }
    parameters
}

/// Writes a new key, and its certificate followed by the chain of the signer.
pub(super) fn sign(signer: &Pair, parameters: &CertificateParams, output: &Pair) {
    let text = fs::read_to_string(&signer.key).expect("it can be read");
    let signing_key = KeyPair::from_pem(&text[text.find("-----BEGIN PRIVATE").expect("a key")..]).expect("a key");
    let key = KeyPair::generate().expect("a key");
    let certificate = parameters.signed_by(&key, &Issuer::new(like(signer), signing_key)).expect("a certificate");
    let chain = certificates(&fs::read_to_string(&signer.certificate).expect("it can be read")).concat();
    fs::write(&output.certificate, certificate.pem() + &chain).expect("it can be written");
    fs::write(&output.key, key.serialize_pem()).expect("it can be written");
}

/// Writes a certificate for a user, signed by the client authority in a folder.
pub(super) fn client(folder: &Path, user: &str, output: &Pair) {
    sign(&issuer(folder, "client"), &named(user), output);
}
