//! Name constraints of authorities.

use super::assertions::server;
use super::der::{part, plain, sequence};
use super::draft::{Draft, Identity, common_name};

const DNS: u8 = 2;
const EMAIL: u8 = 1;
const URI: u8 = 6;
const IP: u8 = 7;

/// A root with these name constraints.
fn authority(permitted: &[(u8, &[u8])], excluded: &[(u8, &[u8])]) -> Identity {
    let list = |number: u8, trees: &[(u8, &[u8])]| {
        let trees: Vec<u8> = trees.iter().flat_map(|(kind, tree)| sequence(&[&plain(*kind, tree)])).collect();
        if trees.is_empty() { trees } else { part(number, &[&trees]) }
    };
    let constraints = sequence(&[&list(0, permitted), &list(1, excluded)]);
    Draft::authority("root").extension("2.5.29.30", true, &constraints).self_signed()
}

#[track_caller]
fn check(root: &Identity, names: &[(u8, &[u8])], accepted: bool) {
    let mut draft = Draft::new("node");
    for (kind, name) in names {
        draft = draft.name(plain(*kind, name));
    }
    let presented = server(&draft.signed_by(root), &[], &[root]);
    if accepted {
        presented.accepted();
    } else {
        let (kind, name) = names[names.len() - 1];
        let name = match (kind, name) {
            (IP, [a, b, c, d]) => format!("{a}.{b}.{c}.{d}"),
            (IP, _) => "::1".to_owned(),
            _ => String::from_utf8(name.to_vec()).unwrap(),
        };
        let message =
            format!("certificate of CN=node has the name {name}, which violates the name constraints of CN=root");
        presented.refused(&message);
    }
}

#[test]
fn dns_names_must_be_permitted() {
    let root = authority(&[(DNS, b"a.example"), (DNS, b".b.example")], &[]);
    check(&root, &[], true);
    check(&root, &[(DNS, b"a.example")], true);
    check(&root, &[(DNS, b"A.EXAMPLE"), (DNS, b"x.y.a.example"), (DNS, b"*.a.example")], true);
    check(&root, &[(DNS, b"a.example"), (DNS, b"c.example")], false);
    check(&root, &[(DNS, b"xa.example")], false);
    check(&root, &[(DNS, b"x.b.example")], true);
    check(&root, &[(DNS, b"b.example")], false);
    check(&root, &[(DNS, b"a.example.")], false);
    check(&root, &[(IP, &[10, 0, 0, 1]), (EMAIL, b"a@c.example")], true);
    let all = authority(&[(DNS, b"")], &[]);
    check(&all, &[(DNS, b"a.example")], true);
}

#[test]
fn dns_names_must_not_be_excluded() {
    let root = authority(&[], &[(DNS, b"a.example")]);
    check(&root, &[(DNS, b"b.example"), (DNS, b"example")], true);
    check(&root, &[(DNS, b"a.example")], false);
    check(&root, &[(DNS, b"x.A.example")], false);
    // The wildcard also matches the excluded name.
    check(&root, &[(DNS, b"*.example")], false);
    check(&root, &[(DNS, b"*.b.example")], true);
    let none = authority(&[], &[(DNS, b"")]);
    check(&none, &[(DNS, b"a.example")], false);
    let both = authority(&[(DNS, b"example")], &[(DNS, b"a.example")]);
    check(&both, &[(DNS, b"b.example")], true);
    check(&both, &[(DNS, b"x.a.example")], false);
}

#[test]
fn addresses_are_constrained_by_networks() {
    let root = authority(&[(IP, &[10, 1, 0, 0, 255, 255, 0, 0])], &[(IP, &[10, 1, 2, 0, 255, 255, 255, 128])]);
    check(&root, &[(IP, &[10, 1, 9, 9])], true);
    check(&root, &[(IP, &[10, 2, 0, 1])], false);
    check(&root, &[(IP, &[10, 1, 2, 127])], false);
    check(&root, &[(IP, &[10, 1, 2, 128])], true);
    let mut local = [0; 16];
    local[15] = 1;
    check(&root, &[(IP, &local)], false);
    let network = [local, [0xff; 16]].concat();
    let root = authority(&[(IP, &network)], &[]);
    check(&root, &[(IP, &local)], true);
    check(&root, &[(IP, &[0, 0, 0, 1])], false);
}

#[test]
fn mailboxes_and_uris_are_constrained_by_domains() {
    let root = authority(&[(EMAIL, b"a.example"), (EMAIL, b"me@b.example")], &[]);
    check(&root, &[(EMAIL, b"you@a.example"), (EMAIL, b"me@B.example")], true);
    check(&root, &[(EMAIL, b"you@b.example")], false);
    check(&root, &[(EMAIL, b"nobody")], false);
    let root = authority(&[], &[(URI, b"a.example")]);
    check(&root, &[(URI, b"https://b.example/a.example")], true);
    check(&root, &[(URI, b"https://x.a.example:8443/")], false);
    check(&root, &[(URI, b"https://10.0.0.1/")], false);
    check(&root, &[(URI, b"https://me:a@a.example")], false);
}

#[test]
fn constraints_apply_to_the_whole_chain() {
    let constraint = sequence(&[&part(0, &[&sequence(&[&plain(DNS, b"a.example")])])]);
    let root = Draft::authority("root").self_signed();
    let middle = Draft::authority("middle").extension("2.5.29.30", true, &constraint).dns("b.example").signed_by(&root);
    let lower = Draft::authority("lower").signed_by(&middle);
    let sent = [&middle, &lower];
    server(&Draft::new("node").dns("a.example").signed_by(&lower), &sent, &[&root]).accepted();
    server(&Draft::new("node").dns("b.example").signed_by(&lower), &sent, &[&root])
        .refused("certificate of CN=node has the name b.example, which violates the name constraints of CN=middle");
    let lower = Draft::authority("lower").dns("b.example").signed_by(&middle);
    server(&Draft::new("node").dns("a.example").signed_by(&lower), &[&middle, &lower], &[&root])
        .refused("certificate of CN=lower has the name b.example, which violates the name constraints of CN=middle");
}

#[test]
fn constraints_must_be_understood() {
    let directory = sequence(&[&part(0, &[&sequence(&[&part(4, &[&common_name("node")])])])]);
    let root = |critical| Draft::authority("root").extension("2.5.29.30", critical, &directory).self_signed();
    let (root, strict) = (root(false), root(true));
    server(&Draft::new("node").signed_by(&root), &[], &[&root]).accepted();
    server(&Draft::new("node").signed_by(&strict), &[], &[&strict])
        .refused("certificate of CN=root has the unknown critical extension 2.5.29.30");
    for malformed in [
        sequence(&[]),
        sequence(&[&part(0, &[])]),
        sequence(&[&part(0, &[&sequence(&[&plain(DNS, b"a.example.")])])]),
        sequence(&[&part(0, &[&sequence(&[&plain(DNS, b"a..example")])])]),
        sequence(&[&part(0, &[&sequence(&[&plain(DNS, b"a.example")])]), &part(1, &[b"?"])]),
        sequence(&[&part(0, &[&sequence(&[&plain(IP, &[10, 0, 0, 0, 255, 0, 255, 0])])])]),
        sequence(&[&part(0, &[&sequence(&[&plain(IP, &[10, 0, 0, 0])])])]),
        sequence(&[&part(0, &[&sequence(&[&plain(URI, b"10.0.0.1")])])]),
    ] {
        let root = Draft::authority("root").extension("2.5.29.30", true, &malformed).self_signed();
        server(&Draft::new("node").signed_by(&root), &[], &[&root]).refused_for_any_reason();
    }
}

#[test]
fn comparisons_are_limited() {
    // Go has no such limit.
    let names: Vec<Vec<u8>> = (0..1001).map(|number| format!("x{number}.example").into_bytes()).collect();
    let names: Vec<(u8, &[u8])> = names.iter().map(|name| (DNS, &name[..])).collect();
    let root = authority(&[(DNS, b"example")], &names[..999]);
    check(&root, &names[999..], true);
    let leaf = names.iter().fold(Draft::new("node"), |draft, (kind, name)| draft.name(plain(*kind, name)));
    server(&leaf.signed_by(&root), &[], &[&root])
        .refused("certificate of CN=node needs too much work to verify: more than 1000000 comparisons of names");
}
