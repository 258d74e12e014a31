//! Other implementations of TLS with the issued certificates, and a clock that jumps.

use super::{Setup, mint};
use testkit::{clock, manual, project_root, until};

const VERIFY: &str = "openssl verify -x509_strict";

#[tokio::test]
async fn curl_and_openssl_accept_the_certificates_throughout_a_rotation() {
    manual::require("curl", "curl");
    manual::require("openssl", "openssl");
    let setup = Setup::start("setup-openssl", 1, "").await;
    setup
        .throughout_a_rotation(async |folder| {
            let commands = format!(
                "verify() {{ {VERIFY} -purpose $1 -CAfile $2 -untrusted $3 $3; }}
                 verify sslclient hosts/m1/authority/client-ca.pem $ETCDCTL_CERT
                 verify sslserver $ETCDCTL_CACERT hosts/m1/tls/server.pem
                 verify sslclient cluster/m1/authority/peer-ca.pem hosts/m1/tls/peer.pem
                 verify sslserver hosts/m1/authority/peer-ca.pem hosts/m1/tls/peer.pem
                 curl -sS --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY $ETCDCTL_ENDPOINTS/health"
            );
            let output = setup.try_as(folder, &commands).await.expect(folder);
            assert!(output.contains(r#""health":"true""#), "{folder}: {output}");
        })
        .await;
}

#[tokio::test]
async fn gnutls_java_and_node_accept_the_certificates_throughout_a_rotation() {
    manual::require("gnutls-cli", "gnutls-bin");
    manual::require("javac", "openjdk-25-jdk-headless");
    manual::require("node", "nodejs");
    manual::require("openssl", "openssl");
    let setup = Setup::start("setup-libraries", 1, "").await;
    let sources = project_root().join("crates/testing/e2e/tests/operations/setup/with_tools");
    setup.page.run(&format!("cp '{}'/* .; javac Health.java", sources.display())).await;
    setup
        .throughout_a_rotation(async |folder| {
            let output = setup.try_as(folder, "sh -e health.sh").await.expect(folder);
            assert_eq!(output.matches(r#""health":"true""#).count(), 6, "{folder}: {output}");
        })
        .await;
}

#[tokio::test]
async fn openssl_refuses_a_client_certificate_from_a_host() {
    manual::require("openssl", "openssl");
    let setup = Setup::plan("setup-openssl-minted", &["127.0.0.1"], "").await;
    let verify = "openssl verify -purpose sslclient -CAfile cluster/admin/ca.pem -untrusted cert.pem cert.pem";
    mint::client(&setup.path("cluster/admin"), "root", &setup.pair("."));
    setup.admin(verify).await;
    mint::client(&setup.path("hosts/m1"), "root", &setup.pair("."));
    setup.refused(verify, "certificate purpose").await;
}

#[tokio::test]
async fn a_cluster_starts_after_two_years_switched_off() {
    testkit::tier::require("with_tools");
    let mut setup = Setup::start("setup-years", 3, "").await;
    setup.admin("etcdctl put key value").await;
    setup.cluster.crash_all();
    let offset = setup.path("offset");
    setup.cluster.members.iter_mut().for_each(|member| clock::attach(member, &offset));
    clock::set(&offset, 2 * 365 * 24 * 60 * 60).expect("the directory can be written");
    setup.page.environment = setup.cluster.members[0].environment.clone();
    setup.cluster.start_all();

    let renew = &setup.page.commands("Renew certificates")[0];
    setup.page.run(renew).await;
    let read = until("the cluster serves", async || setup.try_as("admin", "etcdctl get key").await.ok()).await;
    assert_eq!(read, "key\nvalue\n");
}
