//! Host name verification.

use tls::verify::{Allowed, host};

use super::draft::{Draft, Identity};

/// A certificate with these DNS names and addresses.
fn valid_for(names: &[&str], addresses: &[&[u8]]) -> Identity {
    let draft = names.iter().fold(Draft::new("common.example"), |draft, name| draft.dns(name));
    addresses.iter().fold(draft, |draft, address| draft.ip(address)).self_signed()
}

#[test]
fn hosts_are_compared_as_in_go() {
    let local = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1];
    let mapped = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 2];
    let addresses: &[&[u8]] = &[&[10, 0, 0, 1], &local, &mapped];
    for (name, accepted, refused) in [
        (
            "a.example",
            &["a.example", "A.Example", "a.example."][..],
            &["b.example", "x.a.example", "a.example..", ""][..],
        ),
        ("A.EXAMPLE", &["a.example"], &["example"]),
        (
            "*.example",
            &["a.example", "B.EXAMPLE.", "a_b.example", "*.example"],
            &["example", "a.b.example", ".example"],
        ),
        ("*.a.example", &["x.a.example"], &["a.example", "x.y.example"]),
        ("x*.example", &["x*.example"], &["xy.example", "x.example"]),
        ("a.*.example", &["a.*.example"], &["a.b.example"]),
        ("*", &["*"], &["a", "example"]),
        ("a.example.", &["a.example."], &["a.example"]),
        ("node_1", &["node_1", "NODE_1."], &["node-1"]),
        ("-a.example", &["-a.example"], &["-a.example."]),
        ("a b!", &["a b!", "A B!"], &["ab"]),
        ("xn--bcher-kva.example", &["xn--bcher-kva.example"], &["bücher.example"]),
        (
            "localhost",
            &["localhost", "10.0.0.1", "[10.0.0.1]", "::1", "[::1]", "0:0:0::0:1", "::ffff:10.0.0.1", "10.0.0.2"],
            &["127.0.0.1", "10.0.0.3", "::2", "010.0.0.1", "10.1", "::1%lo", "[localhost]", "[::1", "common.example"],
        ),
        ("10.0.0.9", &["10.0.0.1"], &["10.0.0.9", "[10.0.0.9]"]),
        ("", &["10.0.0.1"], &["", ".", "a"]),
        (".", &["10.0.0.1"], &["", ".", "a"]),
    ] {
        let certificate = valid_for(&[name], addresses);
        for (hosts, verdict) in [(accepted, true), (refused, false)] {
            for asked in hosts {
                assert_eq!(host(&certificate.der, asked).is_ok(), verdict, "{name} for {asked}");
            }
        }
    }
}

#[test]
fn the_common_name_is_not_a_host_name() {
    let certificate = Draft::new("a.example").self_signed();
    assert_eq!(
        host(&certificate.der, "a.example").unwrap_err().to_string(),
        "certificate of CN=a.example is valid for no host, not for a.example"
    );
}

#[test]
fn the_message_lists_the_hosts() {
    let certificate = valid_for(&["a.example", "*.b.example"], &[&[10, 0, 0, 1]]);
    assert_eq!(
        host(&certificate.der, "c.example").unwrap_err().to_string(),
        "certificate of CN=common.example is valid for a.example, *.b.example, 10.0.0.1, not for c.example"
    );
    let names: Vec<String> = (0..1000).map(|number| format!("node{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let message = host(&valid_for(&names, &[]).der, "c.example").unwrap_err().to_string();
    assert!(message.ends_with("node18, node19 and 980 more, not for c.example"), "{message}");
}

#[test]
fn only_allowed_names_are_accepted() {
    let certificate = valid_for(&["*.example"], &[&[10, 0, 0, 1]]);
    let check = |allowed: Allowed| allowed.check(&certificate.der).map_err(|refusal| refusal.to_string());
    let list = |names: &[&str]| names.iter().map(|name| name.to_string()).collect();
    assert_eq!(check(Allowed::Any), Ok(()));
    assert_eq!(check(Allowed::CommonNames(list(&["other", "common.example"]))), Ok(()));
    assert_eq!(
        check(Allowed::CommonNames(list(&["Common.example", "a.example"]))),
        Err("certificate of CN=common.example is not allowed, allowed common names are Common.example, a.example"
            .into())
    );
    assert_eq!(check(Allowed::Hostnames(list(&["other", "a.example"]))), Ok(()));
    assert_eq!(check(Allowed::Hostnames(list(&["10.0.0.1"]))), Ok(()));
    assert_eq!(
        check(Allowed::Hostnames(list(&["common"]))),
        Err("certificate of CN=common.example is not allowed, allowed hosts are common".into())
    );
    // As with etcd, a certificate without a common name has an empty one.
    let nameless = Draft::new("").with(|draft| draft.subject = super::der::sequence(&[])).self_signed();
    assert!(Allowed::CommonNames(list(&[""])).check(&nameless.der).is_ok());
}
