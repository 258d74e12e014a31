//! Clusters below the authority of a company.

use super::hosts::{copy_host, credentials, expect_all_refused};
use super::{Setup, connect, mint, probe};
use rcgen::BasicConstraints::{self, Constrained, Unconstrained};
use rcgen::{CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose};
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};
use testkit::until;
use tls::Pair;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

fn authority(name: &str, length: BasicConstraints) -> CertificateParams {
    let mut parameters = mint::named(name);
    // A name can have an attribute twice, as those of Active Directory do.
    parameters.distinguished_name.push(DnType::OrganizationalUnitName, "one");
    parameters.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 11]), "two");
    parameters.is_ca = IsCa::Ca(length);
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    parameters.extended_key_usages.clear();
    parameters
}

/// Writes `NAME.pem` for a root, and for each of its intermediates in the form that `--authority` takes.
fn write_company(directory: &Path, root: &str, intermediates: &[&str], length: Option<u8>) {
    let write = |name: &str, text: String| fs::write(directory.join(format!("{name}.pem")), text).expect("a file");
    let new_key = || KeyPair::generate().expect("a key");
    let issuer = CertifiedIssuer::self_signed(authority(root, Unconstrained), new_key()).expect("a root");
    write(root, issuer.pem());
    for &name in intermediates {
        let (key, parameters) = (new_key(), authority(name, length.map_or(Unconstrained, Constrained)));
        let certificate = parameters.signed_by(&key, &issuer).expect("a certificate");
        write(name, certificate.pem() + &issuer.pem() + &key.serialize_pem());
    }
}

async fn start(title: &str, length: Option<u8>, flags: &str) -> Setup {
    let mut setup = Setup::plan_with(title, &["127.0.0.1"], |cluster| {
        write_company(&cluster.directory, "root", &["first", "second"], length);
        write_company(&cluster.directory, "other-root", &["foreign"], length);
        format!("etcdutl cluster init --output cluster --authority first.pem {flags} \"$@\"")
    })
    .await;
    setup.start_all().await;
    setup
}

async fn use_and_rotate(title: &str, length: Option<u8>, finish: &str) {
    let setup = start(title, length, "").await;
    let member = &setup.cluster.members[0];
    setup.admin("etcdutl cluster add-client app --prefix /app/; cp -r cluster/app old").await;
    copy_host(&setup, "m1", "m1").await;
    let trusts_root = setup.tls("cluster/admin").with_authorities(setup.path("root.pem"));
    connect(member.client_url(), trusts_root.clone()).version_page().await.expect("the root suffices");
    // Neither the host nor another intermediate of the company can issue a client's certificate.
    setup.page.run("cp second.pem stolen").await;
    expect_all_refused(member.client_port, &credentials(&setup, &[mint::named("root")]).await).await;

    let read = "find cluster -name '*.pem' | sort | xargs cksum";
    let before = setup.admin(read).await;
    setup.refused("etcdutl cluster rotate", "--authority").await;
    setup.refused("etcdutl cluster rotate --authority foreign.pem", "nothing was changed").await;
    assert_eq!(setup.admin(read).await, before);

    setup.admin("etcdutl cluster rotate --authority second.pem").await;
    setup.update_host(0).await;
    setup.expect_access("../old").await;
    setup.expect_access("app").await;
    setup.admin(&format!("etcdutl cluster rotate {finish}")).await;
    setup.update_host(0).await;
    setup.expect_access("app").await;
    probe::expect_refused(member.client_port, &setup.pair("old"), "").await;
    connect(member.client_url(), trusts_root).version_page().await.expect("the root suffices");
    setup.expect_resolved("rotation").await;
}

#[tokio::test]
async fn an_authority_without_a_path_length_is_retired_also_by_force() {
    use_and_rotate("company-unlimited", None, "--finish --force").await;
}

#[tokio::test]
async fn an_authority_that_allows_one_intermediate_is_rotated() {
    use_and_rotate("company-one", Some(1), "--finish").await;
}

#[tokio::test]
async fn an_authority_that_allows_no_intermediate_is_rotated() {
    use_and_rotate("company-none", Some(0), "--finish").await;
}

#[tokio::test]
async fn without_an_intermediate_the_operator_is_warned_and_renews_the_hosts() {
    let setup = start("company-renewal", Some(0), "--cert-lifetime 3d").await;
    setup.expect_finding("", "certificate").await;
    setup.admin("etcdutl cluster renew --cert-lifetime 365d").await;
    setup.update_host(0).await;
    let file = |name: &str| setup.path(&format!("hosts/m1/tls/{name}.pem"));
    let pair = Pair { certificate: file("server"), key: file("server-key") };
    let lifetime = until("the files match", async || pair.lifetime()).await;
    assert!(lifetime.as_secs() > 360 * 24 * 60 * 60, "{lifetime:?}");
    setup.expect_access("admin").await;
}

#[tokio::test]
async fn a_forced_change_to_a_generated_authority_keeps_the_operator_in_and_can_be_finished() {
    for (title, length) in [("company-left", None), ("company-left-none", Some(0))] {
        let setup = start(title, length, "").await;
        let output = setup.admin("etcdutl cluster rotate --force").await;
        assert_eq!(output.contains("cannot connect to a host"), length.is_some(), "{output}");
        setup.expect_access("admin").await;
        setup.update_host(0).await;
        setup.admin("etcdutl cluster rotate --finish").await;
    }
}

#[tokio::test]
async fn plain_certificates_can_be_chosen_and_keep_their_lifetime() {
    let setup = start("company-plain", Some(1), "--plain-certs --cert-lifetime 6mo").await;
    let own = mint::issuer(&setup.path("hosts/m1"), "client");

    assert!(tls::Issuer::read(&own.key).expect("an issuer").is_finished());
    assert_eq!(own.lifetime(), Some(180 * DAY));
}

#[tokio::test]
async fn a_certificate_that_ends_with_its_authority_needs_a_rotation() {
    let mut setup = Setup::plan_with("company-ending", &["127.0.0.1"], |cluster| {
        let (key, mut parameters) = (KeyPair::generate().expect("a key"), authority("ending", Unconstrained));
        parameters.not_after = (SystemTime::now() + 9 * DAY).into();
        let text = parameters.self_signed(&key).expect("a certificate").pem() + &key.serialize_pem();
        fs::write(cluster.directory.join("ending.pem"), text).expect("a file");
        "etcdutl cluster init --output cluster --authority ending.pem --plain-certs \"$@\"".to_owned()
    })
    .await;
    setup.start_all().await;

    let added = setup.admin("etcdutl cluster add-client app --prefix /app/").await;
    for advice in [added, setup.expect_finding("", "client-certificate").await] {
        assert!(advice.contains("cluster rotate") && !advice.contains("cluster renew"), "{advice}");
    }
}
