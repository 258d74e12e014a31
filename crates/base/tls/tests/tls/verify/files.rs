//! CA files and revocation lists.

use tls::verify::{CertificateInfo, RevocationList, Roots};

use super::assertions::{pem, server};
use super::der::{NULL, bits, oid, sequence, small, time, value};
use super::draft::{Draft, common_name};

#[test]
fn trusted_certificates_are_read_from_pem() {
    let [one, two] = ["one", "two"].map(|name| Draft::authority(name).self_signed());
    let [one_pem, two_pem] = [&one, &two].map(|identity| pem(&identity.der));
    let key = "-----BEGIN PRIVATE KEY-----\nAQID\n-----END PRIVATE KEY-----\n";
    let old = one_pem.replace("CERTIFICATE", "X509 CERTIFICATE");
    for file in
        [format!("{one_pem}{two_pem}"), format!("# trusted\n{one_pem}{key}{two_pem}"), format!("{old}\n{two_pem}")]
    {
        let roots = Roots::from_pem(file.as_bytes()).unwrap();
        let subjects: Vec<_> = roots.subjects().iter().map(|name| name.as_ref().to_vec()).collect();
        assert_eq!(subjects, [common_name("one"), common_name("two")]);
        assert_eq!(format!("{roots:?}"), r#"["CN=one", "CN=two"]"#);
    }
    let refused = |file: &str| Roots::from_pem(file.as_bytes()).unwrap_err().to_string();
    assert_eq!(refused(""), "there is no certificate in it");
    assert_eq!(refused(key), "there is no certificate in it");
    let cut = &two_pem[..two_pem.len() - 10];
    assert_eq!(refused(&format!("{one_pem}{cut}")), "certificate 2: its END line is missing");
    let roots = Roots::from_pem(
        format!("{one_pem}{}", key.replace("PRIVATE KEY", "CERTIFICATE").replace("AQID", "...")).as_bytes(),
    )
    .unwrap();
    assert_eq!(format!("{roots:?}"), r#"["CN=one"]"#, "Go skips such a block too");
    let broken = key.replace("PRIVATE KEY", "CERTIFICATE");
    assert!(refused(&format!("{one_pem}{broken}")).starts_with("certificate 2: "));
}

#[test]
fn the_systems_certificates_are_readable() {
    // The system roots vary between machines, and may be empty.
    let offered = rustls_native_certs::load_native_certs().certs;
    let found = Roots::system().subjects().len();
    assert!(found <= offered.len() && (found > 0 || offered.is_empty()), "{found} of {}", offered.len());
}

/// A revocation list of these serial numbers.
fn revocation_list(version: &[u8], serials: &[&[u8]]) -> Vec<u8> {
    let date = time("260101000000Z");
    let entries: Vec<u8> = serials.iter().flat_map(|serial| sequence(&[&value(2, &[serial]), &date])).collect();
    let entries = if serials.is_empty() { entries } else { sequence(&[&entries]) };
    let algorithm = sequence(&[&oid("1.2.840.113549.1.1.11"), NULL]);
    let body = sequence(&[version, &algorithm, &common_name("root"), &date, &date, &entries]);
    sequence(&[&body, &algorithm, &bits(b"nobody checks this")])
}

#[test]
fn revoked_certificates_are_refused_by_serial_number() {
    let root = Draft::authority("root").with(|draft| draft.serial = vec![1]).self_signed();
    let node = Draft::new("node").with(|draft| draft.serial = vec![0, 0x9a, 1]).signed_by(&root);
    let check = |list: &[u8]| {
        let list = RevocationList::parse(list).unwrap();
        list.check(&[node.der.clone(), root.der.clone()]).map_err(|refusal| refusal.to_string())
    };
    let revoked = Err("certificate of CN=node is revoked, serial number 9a01".to_owned());
    let version_2 = small(1);
    assert_eq!(check(&revocation_list(&version_2, &[])), Ok(()));
    assert_eq!(check(&revocation_list(&version_2, &[&[2], &[0x1a, 1]])), Ok(()));
    assert_eq!(check(&revocation_list(&version_2, &[&[2], &[0, 0x9a, 1]])), revoked);
    assert_eq!(
        check(&revocation_list(&version_2, &[&[1]])),
        Err("certificate of CN=root is revoked, serial number 01".to_owned())
    );
    // Go rejects version 1 lists, and parses a serial number that lacks its leading zero as negative.
    assert_eq!(check(&revocation_list(&[], &[&[0, 0x9a, 1]])), revoked);
    assert_eq!(check(&revocation_list(&version_2, &[&[0x9a, 1]])), revoked);

    let list = |serial| pem::encode(&pem::Pem::new("X509 CRL", revocation_list(&version_2, &[serial])));
    assert_eq!(check(format!("{}{}", list(&[5]), list(&[0, 0x9a, 1])).as_bytes()), revoked);
    for wrong in [&b""[..], b"0", pem(&root.der).as_bytes(), &root.der] {
        assert_eq!(
            RevocationList::parse(wrong).unwrap_err().to_string(),
            "it is not a revocation list in DER or PEM format"
        );
    }
    let broken = revocation_list(&version_2, &[&[2], &[1]]);
    for length in 0..broken.len() {
        assert!(RevocationList::parse(&broken[..length]).is_err());
    }
    server(&node, &[], &[&root]).accepted();
}

#[test]
fn certificate_fields_are_extracted() {
    let node = Draft::authority("node").dns("a.example").dns("*.b.example").ip(&[10, 0, 0, 1]).self_signed();
    let facts = CertificateInfo::of(&node.der).unwrap();
    assert_eq!(
        facts,
        CertificateInfo {
            subject: "CN=node".into(),
            common_name: "node".into(),
            dns_names: vec!["a.example".into(), "*.b.example".into()],
            ip_addresses: vec!["10.0.0.1".parse().unwrap()],
            not_before: 1_767_225_600,
            not_after: 1_798_761_600,
            is_ca: true,
            serial: "07".into(),
            public_key: node.key.private().public_key().unwrap().into_owned(),
        }
    );
    assert!(CertificateInfo::of(&b"0".as_slice().into()).is_err());
}
