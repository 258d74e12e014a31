use super::*;
use crate::notice::Notice;
use std::fs;
use std::os::unix::fs::PermissionsExt;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

fn subject() -> Subject {
    Subject {
        holder: None,
        name: "m1".to_owned(),
        hosts: vec!["0:0::1".to_owned(), "m1.test".to_owned()],
        lifetime: 100 * DAY,
    }
}

fn pair(directory: &Path, name: &str) -> Pair {
    Pair { certificate: directory.join(name).join("cert.pem"), key: directory.join(name).join("key.pem") }
}

/// An authority that has been written and read again.
fn authority(predecessor: Option<&Issuer>) -> Issuer {
    let path = Path::new("issuer.pem");
    Issuer::parse(path, Issuer::generate(path, "test", predecessor).unwrap().to_pem().as_bytes()).unwrap()
}

fn is_trusted(pair: &Pair, trusted: &str) -> bool {
    let (chain, roots) = (pair.read().unwrap().0, Roots::from_pem(trusted.as_bytes()).unwrap());
    verify::chain(&chain[0], &chain[1..], &roots, Usage::Server, UnixTime::now()).is_ok()
}

#[test]
fn a_certificate_is_renewed_only_for_a_reason() {
    let directory = tempfile::tempdir().unwrap();
    let (issuer, pair, now) = (authority(None), pair(directory.path(), "a"), SystemTime::now());
    let renews = |issuer: &Issuer, subject: Subject, at| issuer.renew(&pair, &subject, at).unwrap().is_new;
    assert!(renews(&issuer, subject(), now));
    assert_eq!(fs::metadata(&pair.key).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(pair.lifetime(), Some(subject().lifetime));
    assert!(!renews(&issuer, subject(), now + 49 * DAY));
    assert!(renews(&issuer, subject(), now + 51 * DAY), "half of its life is over");
    assert!(renews(&issuer, subject(), now + 500 * DAY), "it has expired");
    assert!(renews(&issuer, subject(), now), "the clock was ahead");
    assert!(renews(&issuer, Subject { lifetime: 60 * DAY, ..subject() }, now));
    assert!(!renews(&issuer, subject(), now));
    assert!(renews(&issuer, Subject { hosts: vec!["::1".to_owned()], ..subject() }, now));
    assert!(renews(&issuer, subject(), now));
    fs::write(&pair.key, KeyPair::generate().unwrap().serialize_pem()).unwrap();
    assert!(renews(&issuer, subject(), now), "only one of the files was replaced");
    assert!(renews(&authority(None), subject(), now));
}

#[test]
fn neighbouring_steps_of_a_rotation_trust_each_other() {
    let directory = tempfile::tempdir().unwrap();
    let issue = |issuer: &Issuer, name| {
        let pair = pair(directory.path(), name);
        issuer.issue(&pair, &subject(), SystemTime::now()).unwrap();
        pair
    };
    let old = authority(None);
    let (mut new, foreign) = (authority(Some(&old)), Issuer::generate(Path::new("f"), "other", None).unwrap());
    let before = (issue(&old, "before"), old.added_to(foreign.added_to(b"").as_bytes()));
    let during = (issue(&new, "during"), new.added_to(before.1.as_bytes()));
    let retired = new.retire(&[], during.1.as_bytes());
    let after = (issue(&new, "after"), retired);

    assert_eq!(
        [&before, &during, &after].map(|(_, trusted)| new.is_trusted_with_predecessor(trusted.as_bytes())),
        [false, true, false]
    );
    assert_eq!([&old, &new].map(|issuer| issuer.issued_to(&before.0)), [Holder::parse("client/m1/0"), None]);

    let steps = [&before, &during, &after];
    let trust = steps.map(|(pair, _)| steps.map(|(_, trusted)| is_trusted(pair, trusted)));
    assert_eq!(trust, [[true, true, false], [true, true, true], [false, true, true]]);
    assert!(is_trusted(&issue(&foreign, "foreign"), &after.1), "other authorities stay");
    assert!(new.renew(&during.0, &subject(), SystemTime::now()).unwrap().is_new, "the link is dropped");
}

#[test]
fn an_unusable_authority_is_refused_with_the_cause() {
    let directory = tempfile::tempdir().unwrap();
    let (issuer, pair, now) = (authority(None), pair(directory.path(), "a"), SystemTime::now());
    let expired = issuer.issue(&pair, &subject(), now + 2 * AUTHORITY_LIFETIME).unwrap_err().to_string();
    assert!(expired.starts_with("issuer.pem: it cannot issue a valid certificate: "), "{expired}");
    assert!(!pair.certificate.exists());

    let refusal = |text: &[u8]| Issuer::parse(Path::new("f"), text).unwrap_err().to_string();
    issuer.issue(&pair, &subject(), now).unwrap();
    let leaf = [fs::read(&pair.certificate).unwrap(), fs::read(&pair.key).unwrap()].concat();
    assert_eq!(refusal(&leaf), "f: its first certificate is not that of an authority (CA:TRUE)");
    let whole = authority(Some(&issuer)).to_pem();
    for length in 0..whole.trim_end().len() {
        assert!(refusal(&whole.as_bytes()[..length]).starts_with("f: "));
    }
}

#[test]
fn a_host_signs_neither_for_a_client_nor_for_another_host_below_a_common_name() {
    let directory = tempfile::tempdir().unwrap();
    let [own, others] = [["m1.db.test", "db.test"], ["m2.db.test", "db.test"]].map(|it| it.map(str::to_owned).into());
    let holder = Holder::parse("host/m1/1").unwrap();
    let host = authority(None).for_host(&holder, &own, &others, HostIssuer::Client, DAY).unwrap();
    let signs = |name: &str| {
        let subject = Subject { hosts: name.split_whitespace().map(str::to_owned).collect(), ..subject() };
        host.issue(&pair(directory.path(), "a"), &subject, SystemTime::now()).is_ok()
    };
    assert!(signs("m1.db.test db.test localhost 127.0.0.1 ::1"));
    assert_eq!(["m2.db.test", "other.test", "10.0.0.1", ""].map(signs), [false; 4]);
}

#[test]
fn only_the_generated_authority_itself_can_sign_a_notice() {
    let directory = tempfile::tempdir().unwrap();
    let holder = Holder::new(HolderKind::Host, "m1", 1).unwrap();
    let names = BTreeSet::from_iter(["m1.test".to_owned()]);
    let host = |issuer: &Issuer| issuer.for_host(&holder, &names, &BTreeSet::new(), HostIssuer::Peer, DAY).unwrap();
    let successor = |old: Issuer| {
        let mut new = authority(None);
        new.add_notices(&[old], &[]).unwrap();
        new
    };
    let stops = |new: &Issuer, trusted: &str| {
        let pair = pair(directory.path(), "a");
        let subject = Subject { hosts: vec!["m1.test".to_owned()], ..subject() };
        host(new).issue(&pair, &subject, SystemTime::now()).unwrap();
        assert!(is_trusted(&pair, &new.root_pem()) && !new.has_predecessor());
        notices(&pair.read().unwrap().0[1..], &Roots::from_pem(trusted.as_bytes()).unwrap()) == [Notice::OwnCluster]
    };

    let first = authority(None);
    let trusted = first.root_pem();
    assert!(!stops(&successor(host(&first)), &trusted), "a stolen host cannot stop its cluster");
    assert!(!stops(&successor(authority(None)), &trusted));

    let second = successor(first);
    assert!(stops(&second, &trusted) && !stops(&second, &second.root_pem()));

    let mut rotated = authority(Some(&second));
    rotated.retire(&[], b"");
    assert!(stops(&rotated, &trusted), "a rotation keeps the notice");
    assert!(stops(&successor(second), &trusted));
}

#[test]
fn an_authority_that_may_serve_other_clusters_names_the_replaced_one() {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut parameters = rcgen::CertificateParams::default();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let trusted = parameters.self_signed(&key).unwrap().pem();
    let old = [Issuer::among(Path::new("issuer.pem"), &trusted, &key.serialize_pem()).unwrap()];
    let roots = Roots::from_pem(trusted.as_bytes()).unwrap();
    let shown = |member_ids: &[u64]| {
        let mut new = authority(None);
        new.add_notices(&old, member_ids).unwrap();
        notices(&new.chain, &roots)
    };

    assert_eq!(shown(&[]), []);
    assert_eq!(shown(&[0xab, 0xcd]), [0xab, 0xcd].map(Notice::ClusterOf));

    let unnamed = leaf_parameters("this cluster is replaced", &[], SystemTime::now(), DAY).unwrap();
    assert_eq!(notices(&[old[0].certify(&unnamed, &key).unwrap()], &roots), []);
}

/// `etcdutl cluster restore` has written the chain, from folders with that authority.
#[test]
fn the_first_format_of_a_notice_is_recognised() {
    let roots = Roots::from_pem(include_bytes!("../../testdata/replaced-ca.pem")).unwrap();
    let chain = certificates(include_bytes!("../../testdata/restored-chain.pem"));
    assert_eq!(notices(&chain, &roots), [Notice::OwnCluster]);
}
