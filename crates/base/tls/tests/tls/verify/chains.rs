//! Chain building.

use super::assertions::{client, server};
use super::der::{oid, part, plain, sequence};
use super::draft::{ANY, CLIENT, Draft, NOW, SERVER, common_name};

#[test]
fn a_chain_leads_through_intermediates_to_a_root() {
    let root = Draft::authority("root").self_signed();
    let upper = Draft::authority("upper").signed_by(&root);
    let lower = Draft::authority("lower").signed_by(&upper);
    let leaf = Draft::new("node").signed_by(&lower);
    server(&leaf, &[&lower, &upper], &[&root]).accepted();
    server(&leaf, &[&upper, &lower], &[&root]).accepted();
    client(&leaf, &[&lower, &upper, &root, &leaf, &lower], &[&root]).accepted();
    server(&leaf, &[], &[&lower]).accepted();
    server(&leaf, &[&lower], &[&root]).refused("certificate of CN=lower is signed by an unknown authority, CN=upper");
    server(&leaf, &[&upper], &[&root]).refused("certificate of CN=node is signed by an unknown authority, CN=lower");
    server(&leaf, &[&lower, &upper, &root], &[&leaf]).accepted();
    let unrelated = Draft::authority("stranger").self_signed();
    server(&leaf, &[&lower, &upper, &root], &[&unrelated])
        .refused("certificate of CN=root is self-signed and not trusted");
}

#[test]
fn a_trusted_certificate_is_accepted_itself() {
    let leaf = Draft::new("node").dns("node").self_signed();
    server(&leaf, &[], &[&leaf]).accepted();
    let authority = Draft::authority("node").self_signed();
    server(&authority, &[], &[&authority]).accepted();
    let old = Draft::new("old").with(|draft| draft.version = 1).self_signed();
    server(&old, &[], &[&old]).accepted();
    let other = Draft::new("node").dns("node").self_signed();
    server(&other, &[], &[&leaf]).refused("certificate of CN=node is not authorized to sign other certificates");
    server(&other, &[], &[&old]).refused("certificate of CN=node is self-signed and not trusted");
}

#[test]
fn authorities_may_be_presented_as_servers() {
    let root = Draft::authority("root").self_signed();
    let authority = Draft::authority("node").signed_by(&root);
    server(&authority, &[], &[&root]).accepted();
    client(&authority, &[], &[&root]).accepted();
}

#[test]
fn version_1_signs_only_if_it_is_trusted() {
    let root = Draft::new("root").with(|draft| draft.version = 1).self_signed();
    let leaf = Draft::new("node").with(|draft| draft.version = 1).signed_by(&root);
    server(&leaf, &[], &[&root]).accepted();
    let middle = Draft::new("middle").with(|draft| draft.version = 1).signed_by(&root);
    let leaf = Draft::new("node").signed_by(&middle);
    server(&leaf, &[&middle], &[&root])
        .refused("certificate of CN=middle is not authorized to sign other certificates");
    server(&leaf, &[], &[&middle]).accepted();
}

#[test]
fn only_authorities_sign() {
    let no_authority = "certificate of CN=root is not authorized to sign other certificates";
    for root in [
        Draft::new("root"),
        Draft::new("root").extension("2.5.29.19", true, &sequence(&[])),
        // Key usage: signs documents, not certificates.
        Draft::authority("root").extension("2.5.29.15", true, &[3, 2, 7, 0x80]),
    ] {
        let root = root.self_signed();
        server(&Draft::new("node").signed_by(&root), &[], &[&root]).refused(no_authority);
    }
    for usage in [&[3, 2, 2, 0x04][..], &[3, 2, 1, 0x06], &[3, 1, 0]] {
        let root = Draft::authority("root").extension("2.5.29.15", true, usage).self_signed();
        server(&Draft::new("node").signed_by(&root), &[], &[&root]).accepted();
    }
}

#[test]
fn path_length_is_enforced() {
    let root = Draft::limited_authority("root", 1).self_signed();
    let upper = Draft::authority("upper").signed_by(&root);
    let lower = Draft::authority("lower").signed_by(&upper);
    server(&Draft::new("node").signed_by(&upper), &[&upper], &[&root]).accepted();
    server(&Draft::new("node").signed_by(&lower), &[&upper, &lower], &[&root])
        .refused("certificate of CN=root allows 1 intermediate CAs, but the chain has 2");
    let last = Draft::limited_authority("last", 0).signed_by(&root);
    server(&Draft::new("node").signed_by(&last), &[&last], &[&root]).accepted();
}

#[test]
fn authorities_may_be_cross_signed() {
    let old = Draft::authority("old").self_signed();
    let new = Draft::authority("new").self_signed();
    let new_by_old = Draft::authority("new").with(|draft| draft.key = new.key.clone()).signed_by(&old);
    let old_by_new = Draft::authority("old").with(|draft| draft.key = old.key.clone()).signed_by(&new);
    let leaf = Draft::new("node").signed_by(&new);
    server(&leaf, &[&new, &new_by_old], &[&old]).accepted();
    server(&leaf, &[&new_by_old, &old_by_new], &[&new]).accepted();
    server(&leaf, &[&new_by_old, &old_by_new], &[&Draft::authority("other").self_signed()])
        .refused("certificate of CN=old is signed by an unknown authority, CN=new");
}

#[test]
fn an_authority_may_have_several_keys() {
    let first = Draft::authority("root").self_signed();
    let second = Draft::authority("root").self_signed();
    let leaf = Draft::new("node").signed_by(&second);
    server(&leaf, &[], &[&first, &second]).accepted();
    server(&leaf, &[], &[&second, &first]).accepted();
    server(&leaf, &[], &[&first])
        .refused("certificate of CN=node is signed by an unknown authority: CN=root is known, but has a different key");
    // Key identifiers are only hints, so wrong ones do not fail verification.
    let first = Draft::authority("root").key_ids(b"a", b"a").self_signed();
    let second = Draft::authority("root").key_ids(b"b", b"b").self_signed();
    for id in [b"a", b"b", b"c"] {
        let leaf = Draft::new("node").key_ids(b"leaf", id).signed_by(&second);
        server(&leaf, &[], &[&first, &second]).accepted();
    }
}

#[test]
fn extended_key_usage_applies_to_the_whole_chain() {
    let root = Draft::authority("root").self_signed();
    let leaf = |purposes: &[&str]| Draft::new("node").purposes(purposes).signed_by(&root);
    server(&leaf(&[SERVER]), &[], &[&root]).accepted();
    client(&leaf(&[SERVER]), &[], &[&root])
        .refused("certificate of CN=node is not authorized for client authentication");
    server(&leaf(&[CLIENT]), &[], &[&root])
        .refused("certificate of CN=node is not authorized for server authentication");
    client(&leaf(&[SERVER, CLIENT]), &[], &[&root]).accepted();
    client(&leaf(&[ANY]), &[], &[&root]).accepted();
    client(&leaf(&[]), &[], &[&root]).accepted();
    client(&leaf(&["1.2.3.4"]), &[], &[&root])
        .refused("certificate of CN=node is not authorized for client authentication");

    let servers_only = Draft::authority("servers").purposes(&[SERVER]).signed_by(&root);
    let leaf = Draft::new("node").signed_by(&servers_only);
    server(&leaf, &[&servers_only], &[&root]).accepted();
    client(&leaf, &[&servers_only], &[&root])
        .refused("certificate of CN=servers is not authorized for client authentication");
    client(&leaf, &[], &[&servers_only])
        .refused("certificate of CN=servers is not authorized for client authentication");
    let trusted = Draft::new("node").purposes(&[SERVER]).self_signed();
    client(&trusted, &[], &[&trusted]).refused("certificate of CN=node is not authorized for client authentication");
}

#[test]
fn validity_bounds_are_inclusive() {
    let root = Draft::authority("root").self_signed();
    let dated =
        |from, until| Draft::new("node").with(|draft| (draft.from, draft.until) = (from, until)).signed_by(&root);
    let leaf = dated("260102030405Z", "20260102030407Z");
    server(&leaf, &[], &[&root]).accepted();
    server(&leaf, &[], &[&root]).at(NOW + 2).accepted();
    server(&leaf, &[], &[&root]).at(NOW - 1).refused(
        "certificate of CN=node is not valid before 2026-01-02T03:04:05Z; the current time is 2026-01-02T03:04:04Z",
    );
    server(&leaf, &[], &[&root])
        .at(NOW + 3)
        .refused("certificate of CN=node expired on 2026-01-02T03:04:07Z; the current time is 2026-01-02T03:04:08Z");
    server(&dated("19500101000000Z", "99991231235959Z"), &[], &[&root]).accepted();
    server(&dated("500101000000Z", "491231235959Z"), &[], &[&root]).accepted();
}

#[test]
fn a_renewed_ca_is_used_instead_of_the_expired_one() {
    let valid = Draft::authority("root").self_signed();
    let expired = Draft::authority("root").with(|draft| {
        draft.key = valid.key.clone();
        draft.until = "260101000001Z";
    });
    let expired = expired.self_signed();
    let leaf = Draft::new("node").signed_by(&valid);
    server(&leaf, &[], &[&expired])
        .refused("certificate of CN=root expired on 2026-01-01T00:00:01Z; the current time is 2026-01-02T03:04:05Z");
    server(&leaf, &[], &[&expired, &valid]).accepted();
    server(&expired, &[], &[&expired])
        .refused("certificate of CN=root expired on 2026-01-01T00:00:01Z; the current time is 2026-01-02T03:04:05Z");
}

#[test]
fn critical_extensions_must_be_known() {
    let root = Draft::authority("root").self_signed();
    let unknown = Draft::new("node").extension("1.2.3.4", true, &[5, 0]).signed_by(&root);
    server(&unknown, &[], &[&root]).refused("certificate of CN=node has the unknown critical extension 1.2.3.4");
    server(&Draft::new("node").extension("1.2.3.4", false, b"?").signed_by(&root), &[], &[&root]).accepted();
    // Only alternative names of a type that Go ignores: a distinguished name.
    let names = sequence(&[&part(4, &[&common_name("node")])]);
    let leaf = |is_critical| Draft::new("node").extension("2.5.29.17", is_critical, &names).signed_by(&root);
    server(&leaf(false), &[], &[&root]).accepted();
    server(&leaf(true), &[], &[&root]).refused("certificate of CN=node has the unknown critical extension 2.5.29.17");
    // The Netscape certificate type extension.
    let netscape = Draft::new("node").extension("2.16.840.1.113730.1.1", true, &[3, 2, 6, 0x40]).signed_by(&root);
    server(&netscape, &[], &[&root])
        .refused("certificate of CN=node has the unknown critical extension 2.16.840.1.113730.1.1");
    let points = sequence(&[&sequence(&[&part(0, &[&part(0, &[&plain(6, b"http://ca.example/crl")])])])]);
    let leaf = Draft::new("node").extension("2.5.29.31", true, &points).signed_by(&root);
    server(&leaf, &[], &[&root]).accepted();
    let informing = sequence(&[&sequence(&[&oid("1.3.6.1.5.5.7.48.1"), &plain(6, b"http://ca.example")])]);
    let leaf = Draft::new("node").extension("1.3.6.1.5.5.7.1.1", false, &informing).signed_by(&root);
    server(&leaf, &[], &[&root]).accepted();
}

#[test]
fn the_search_is_limited() {
    let leaf_authority = Draft::authority("middle").self_signed();
    let leaf = Draft::new("node").signed_by(&leaf_authority);
    let decoys: Vec<_> = (0..101).map(|_| Draft::authority("middle").self_signed()).collect();
    let decoys: Vec<_> = decoys.iter().collect();
    let root = Draft::authority("root").self_signed();
    server(&leaf, &decoys, &[&root])
        .refused("certificate of CN=node needs too much work to verify: more than 100 signatures");
    server(&leaf, &decoys[..99], &[&leaf_authority]).accepted();
}

#[test]
fn a_chain_may_be_long() {
    let root = Draft::authority("root").self_signed();
    let mut chain = vec![root.clone()];
    for _ in 0..99 {
        chain.push(Draft::authority(&format!("authority {}", chain.len())).signed_by(chain.last().unwrap()));
    }
    let leaf = Draft::new("node").signed_by(chain.last().unwrap());
    let intermediates: Vec<_> = chain[1..].iter().collect();
    server(&leaf, &intermediates, &[&root]).accepted();
    let lower = Draft::authority("lowest").signed_by(chain.last().unwrap());
    let leaf = Draft::new("node").signed_by(&lower);
    server(&leaf, &[&intermediates[..], &[&lower]].concat(), &[&root])
        .refused("certificate of CN=node needs too much work to verify: more than 100 signatures");
}
