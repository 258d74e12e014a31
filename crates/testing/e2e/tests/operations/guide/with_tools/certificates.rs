//! The certificates of the guides and of Quorate pass OpenSSL's strict checks, which Python 3.13 enables.

use crate::guide::secured::create_certificates;
use testkit::Cluster;
use testkit::certificates::{authority, sign};
use testkit::manual::{self, Page};

const VERIFY: &str = "openssl verify -x509_strict -CAfile";

#[tokio::test]
async fn those_of_the_guides() {
    let cluster = Cluster::plan("strict-guide", 1, &[]);
    let page = Page::read(&cluster);
    create_certificates(&page).await;
    let verify = format!("{VERIFY} ca.pem -purpose sslserver m?.pem; {VERIFY} ca.pem -purpose sslclient client.pem");
    page.run(&verify).await;

    page.run("openssl req -x509 -key ca-key.pem -subj '/CN=etcd authority' -out ca.pem").await;
    let refusal = page.try_run(&verify).await.expect_err("there is no key usage");
    assert!(refusal.contains("CA cert does not include key usage extension"), "{refusal}");
    page.run(&page.commands("Add a key usage to the authority")[0]).await;
    page.run(&verify).await;

    page.run(&page.commands("Revoke a certificate")[0]).await;
    page.run(&format!("{VERIFY} ca.pem -crl_check -CRLfile crl.pem m1.pem")).await;
    page.run(&page.commands("A lost root password")[0].replace("/etc/etcd/", "./")).await;
    page.run(&format!("{VERIFY} rescue.pem rescue.pem")).await;
}

#[tokio::test]
async fn those_of_the_playground_and_of_auto_tls() {
    manual::require("openssl", "openssl");
    let cluster = Cluster::plan("strict-generated", 1, &[]);
    sign(&authority(&cluster.directory), "member", &["localhost"]);
    tls::self_signed(&cluster.directory, &["localhost".to_owned()], 1).expect("a certificate");
    Page::read(&cluster).run(&format!("{VERIFY} ca.pem member.pem; {VERIFY} cert.pem cert.pem")).await;
}
