//! Unusual and malformed certificates.

use super::assertions::server;
use super::der::{oid, part, plain, sequence, value};
use super::draft::{Draft, Identity, SERVER, attribute};

#[test]
fn serial_numbers_are_non_negative_and_minimal() {
    let root = Draft::authority("root").self_signed();
    let leaf = |serial: &[u8]| Draft::new("node").with(|draft| draft.serial = serial.to_vec()).signed_by(&root);
    for serial in [&[0][..], &[0, 0x80], &[0x7f; 40]] {
        server(&leaf(serial), &[], &[&root]).accepted();
    }
    for (serial, cause) in [
        (&[0x80][..], "is negative"),
        (&[0, 0x7f], "has redundant leading zeros"),
        (&[0, 0], "has redundant leading zeros"),
        (&[], "is empty"),
    ] {
        server(&leaf(serial), &[], &[&root]).refused(&format!("certificate cannot be read: its serial number {cause}"));
    }
}

#[test]
fn names_are_compared_by_their_bytes() {
    let root = Draft::authority("root").self_signed();
    let printable = sequence(&[&attribute("2.5.4.3", 0x13, b"root")]);
    let leaf = Draft::new("node").with(|draft| draft.issuer = Some(printable)).signed_by(&root);
    server(&leaf, &[], &[&root]).refused("certificate of CN=node is signed by an unknown authority, CN=root");
}

#[test]
fn names_may_be_odd() {
    let names = [
        (sequence(&[]), "serial number 07"),
        (sequence(&[&attribute("2.5.4.3", 0x1e, &[0, b'a', 0x20, 0xac])]), "CN=a€"),
        (sequence(&[&attribute("2.5.4.3", 0x14, &[b'a', 0xe9])]), "CN=aé"),
        (sequence(&[&attribute("2.5.4.3", 0x13, b"*.a&b")]), "CN=*.a&b"),
        (
            sequence(&[&attribute("2.5.4.10", 0x13, b"etcd"), &attribute("2.5.4.3", 0x0c, b"a,b\n")]),
            "CN=a\\,b\\n,O=etcd",
        ),
        (sequence(&[&attribute("1.2.3.4", 0x0c, b"x")]), "1.2.3.4=x"),
    ];
    for (subject, shown) in names {
        let leaf = Draft::new("").with(|draft| draft.subject = subject).self_signed();
        server(&leaf, &[], &[&Draft::authority("root").self_signed()])
            .refused(&format!("certificate of {shown} is self-signed and not trusted"));
        server(&leaf, &[], &[&leaf]).accepted();
    }
}

#[test]
fn malformed_certificates_are_refused() {
    let root = Draft::authority("root").self_signed();
    let good = Draft::new("node").signed_by(&root);
    let refused = |der: Vec<u8>, cause: &str| {
        let broken = Identity { der: der.into(), ..good.clone() };
        for presented in [server(&broken, &[], &[&root]), server(&good, &[&broken], &[&root])] {
            presented.refused(&format!("certificate cannot be read: {cause}"));
        }
    };
    refused([&good.der[..], &[0]].concat(), "it has trailing data");
    refused(good.der[..good.der.len() - 1].to_vec(), "it is not a complete certificate");
    refused(vec![], "it is not a complete certificate");
    refused(b"-----BEGIN CERTIFICATE-----".to_vec(), "it is not a complete certificate");
    let no_text = value(0x31, &[&sequence(&[&oid("2.5.4.3"), &value(0x04, &[b"node"])])]);
    for (draft, cause) in [
        (
            Draft::new("").extension("1.2.3.4", false, b"").extension("1.2.3.4", false, b""),
            "it has a duplicate extension 1.2.3.4",
        ),
        (Draft::new("").with(|draft| draft.version = 4), "its version is unknown"),
        (Draft::new("").with(|draft| draft.subject = sequence(&[&no_text])), "its subject or issuer is malformed"),
        (Draft::new("").name(plain(2, "é".as_bytes())), "one of its names is not ASCII"),
        (Draft::new("").ip(&[1, 2, 3]), "one of its IP addresses has 3 bytes"),
        (Draft::new("").extension("2.5.29.37", false, b"?"), "its extension 2.5.29.37 is malformed"),
    ] {
        refused(draft.signed_by(&root).der.to_vec(), cause);
    }
}

#[test]
fn no_byte_can_be_changed() {
    let policies = sequence(&[&sequence(&[&oid("1.2.3")])]);
    let constraint = sequence(&[&part(0, &[&sequence(&[&plain(2, b"example")])])]);
    let root = Draft::authority("root").self_signed();
    let authority = Draft::limited_authority("authority", 1)
        .extension("2.5.29.30", true, &constraint)
        .extension("2.5.29.32", true, &policies)
        .key_ids(b"authority", b"root")
        .signed_by(&root);
    let leaf = Draft::new("node").dns("a.example").ip(&[10, 0, 0, 1]).purposes(&[SERVER]).signed_by(&authority);
    server(&leaf, &[&authority], &[&root]).accepted();
    for certificate in [&leaf, &authority] {
        // The first byte, the signature and its algorithm are not signed, and have alternative encodings.
        for position in 1..certificate.der.len() - 88 {
            for change in [1, 0x20, 0x80, 0xff] {
                let mut der = certificate.der.to_vec();
                der[position] ^= change;
                let changed = Identity { der: der.into(), ..certificate.clone() };
                let [leaf, authority] =
                    if certificate.subject == leaf.subject { [&changed, &authority] } else { [&leaf, &changed] };
                server(leaf, &[authority], &[&root]).refused_for_any_reason();
            }
        }
    }
}
