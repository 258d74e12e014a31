//! Certificates from the other side of a handshake, and files of CAs and revocations. A chain is accepted only with a
//! valid signature, within its time, and whatever the order of its intermediates.
//!
//! A mutation breaks the signature, and verification would end there. So certificates that look like those of the seeds
//! are signed again, with the key that all of them share.

use crate::framing::{join, pieces};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CidrSubnet, CustomExtension, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, NameConstraints,
    RevokedCertParams, SanType, SigningKey,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use std::sync::LazyLock;
use std::time::Duration;
use tls::verify::{self, Allowed, CertificateInfo, RevocationList, Roots, Usage};

/// With more, the limit on signature checks could make the result depend on their order.
const INTERMEDIATES_MAX: usize = 3;
/// The tag and length of a certificate of 256 bytes or more.
const HEADER_BYTES: usize = 4;
/// What follows the signed part: the algorithm Ed25519, the start of a bit string, and the signature.
const BEFORE_SIGNATURE: &[u8] = b"\x30\x05\x06\x03\x2b\x65\x70\x03\x41\x00";
const SIGNATURE_BYTES: usize = 64;

/// An Ed25519 key. Its signatures are the same in every run.
static KEY: LazyLock<KeyPair> = LazyLock::new(|| {
    let pkcs8 = [&b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"[..], &[7; 32]].concat();
    KeyPair::try_from(pkcs8).expect("the key is well-formed")
});

/// The pieces of the input are a revocation list, a root, a leaf and intermediates.
pub fn check(bytes: &[u8]) {
    let [list, root, leaf, intermediates @ ..] = &pieces(bytes)[..] else { return };
    let leaf = with_valid_signature(leaf);
    let mut intermediates: Vec<_> =
        intermediates.iter().take(INTERMEDIATES_MAX).map(|der| with_valid_signature(der)).collect();
    let info = CertificateInfo::of(&leaf);
    let results = [
        verify::host(&leaf, "a.example"),
        verify::host(&leaf, "10.0.0.1"),
        Allowed::CommonNames(vec!["leaf".to_owned()]).check(&leaf),
        RevocationList::parse(list).unwrap_or_default().check(std::slice::from_ref(&leaf)),
    ];
    for result in results {
        match result {
            Ok(()) => assert!(info.is_ok(), "an unreadable certificate is accepted"),
            Err(refusal) => assert!(!refusal.to_string().is_empty()),
        }
    }
    let issuer_file = [pem("CERTIFICATE", root), KEY.serialize_pem().into_bytes()].concat();
    if let Ok(issuer) = tls::Issuer::parse("issuer".as_ref(), &issuer_file) {
        assert!(Roots::from_pem(issuer.added_to(b"").as_bytes()).is_ok(), "an issuer cannot be trusted");
    }
    let roots = Roots::from_pem(root).or_else(|_| Roots::from_pem(&pem("CERTIFICATE", root)));
    let (Ok(info), Ok(roots)) = (info, roots) else { return };
    let verify = |leaf: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>], now: i64| {
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now.max(0).unsigned_abs()));
        verify::chain(leaf, intermediates, &roots, Usage::Server, now).map_err(|refusal| refusal.to_string())
    };
    let result = verify(&leaf, &intermediates, info.not_before);
    intermediates.reverse();
    assert_eq!(verify(&leaf, &intermediates, info.not_before).is_ok(), result.is_ok(), "{result:?}");
    if result.is_ok() {
        assert!(verify(&leaf, &intermediates, info.not_after + 1).is_err(), "an expired certificate is accepted");
        let mut forged = leaf.to_vec();
        *forged.last_mut().expect("a certificate ends with its signature") ^= 1;
        // A root is trusted whatever its signature.
        let is_root = forged == *root || verify(&leaf, &[], info.not_before).is_ok();
        assert!(is_root || verify(&forged.into(), &intermediates, info.not_before).is_err(), "a forgery is accepted");
    }
}

/// Replaces an Ed25519 signature with a valid one. Other input is unchanged.
fn with_valid_signature(der: &[u8]) -> CertificateDer<'static> {
    let unsigned = &der[..der.len().saturating_sub(SIGNATURE_BYTES)];
    match unsigned.strip_suffix(BEFORE_SIGNATURE).and_then(|start| start.get(HEADER_BYTES..)) {
        Some(signed) => [unsigned, &KEY.sign(signed).expect("any bytes can be signed")].concat().into(),
        None => der.to_vec().into(),
    }
}

fn pem(label: &str, der: &[u8]) -> Vec<u8> {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der)).into_bytes()
}

/// A certificate for the policy 1.2.3.
fn draft(name: &str) -> CertificateParams {
    let mut draft = CertificateParams::default();
    draft.distinguished_name.push(DnType::CommonName, name);
    draft.serial_number = Some((name.len() as u64).into());
    draft.use_authority_key_identifier_extension = true;
    draft.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    draft.custom_extensions = vec![extension(32, b"\x30\x06\x30\x04\x06\x02\x2a\x03")];
    draft
}

fn extension(number: u64, content: &[u8]) -> CustomExtension {
    CustomExtension::from_oid_content(&[2, 5, 29, number], content.to_vec())
}

/// A CA with constraints on the path, on names and on policies.
fn authority(name: &str) -> CertificateParams {
    let mut draft = draft(name);
    draft.is_ca = IsCa::Ca(BasicConstraints::Constrained(2));
    draft.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    draft.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![
            GeneralSubtree::DnsName("example".to_owned()),
            GeneralSubtree::Rfc822Name("a.example".to_owned()),
            GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([10, 0, 0, 0], 8)),
        ],
        excluded_subtrees: vec![GeneralSubtree::DnsName(".c.example".to_owned())],
    });
    // A mapping from 1.2.4 to 1.2.5, a required explicit policy, and a limit on anyPolicy.
    draft.custom_extensions.extend([
        extension(33, b"\x30\x0a\x30\x08\x06\x02\x2a\x04\x06\x02\x2a\x05"),
        extension(36, b"\x30\x06\x80\x01\x00\x81\x01\x01"),
        extension(54, b"\x02\x01\x01"),
    ]);
    draft
}

/// A valid chain with its files in DER and in PEM, and self-signed certificates with other kinds of keys.
pub fn seeds() -> Vec<Vec<u8>> {
    let (root, middle, mut leaf) = (authority("root"), authority("intermediate"), draft("leaf"));
    let ascii = |text: &str| text.try_into().expect("the name is ASCII");
    leaf.subject_alt_names = vec![
        SanType::DnsName(ascii("a.example")),
        SanType::DnsName(ascii("*.b.example")),
        SanType::Rfc822Name(ascii("ann@a.example")),
        SanType::URI(ascii("spiffe://a.example:1/b")),
        SanType::IpAddress([10, 0, 0, 1].into()),
    ];
    let sign = |draft: &CertificateParams, issuer| {
        draft.signed_by(&*KEY, &Issuer::from_params(issuer, &*KEY)).expect("the draft is valid").der().to_vec()
    };
    let revoked = RevokedCertParams {
        serial_number: 4.into(),
        revocation_time: root.not_before,
        reason_code: Some(rcgen::RevocationReason::Superseded),
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: root.not_before,
        next_update: root.not_after,
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let list = list.signed_by(&Issuer::from_params(&root, &*KEY)).expect("the list is valid").der().to_vec();
    let (root, middle, leaf) = (sign(&root, &root), sign(&middle, &root), sign(&leaf, &middle));
    let roots = Roots::from_pem(&pem("CERTIFICATE", &root)).expect("the root is valid");
    let now = UnixTime::since_unix_epoch(Duration::from_secs(1 << 30));
    let result =
        verify::chain(&with_valid_signature(&leaf), &[with_valid_signature(&middle)], &roots, Usage::Server, now);
    result.expect("the chain is valid after it is signed again");

    let mut seeds = vec![
        join([&list[..], &root, &leaf, &middle]),
        join([&pem("X509 CRL", &list)[..], &pem("CERTIFICATE", &root), &leaf, &root, &middle]),
    ];
    for file in [
        include_str!("../../../server/auth/src/jwt/fixtures/p256.crt"),
        include_str!("../../../server/auth/src/jwt/fixtures/rsa.crt"),
    ] {
        let der = CertificateDer::from_pem_slice(file.as_bytes()).expect("the file has a certificate");
        seeds.push(join([&[][..], &der, &der]));
    }
    seeds
}
