//! The names and addresses for which a member has certificates.

use super::{Setup, connect, expect_logged};

/// Whether the member's certificate fits this name.
async fn fits(setup: &Setup, name: &str) -> bool {
    let mut tls = setup.tls("cluster/admin");
    tls.server_name = Some(name.to_owned());
    connect(setup.cluster.members[0].client_url(), tls).version_page().await.is_ok()
}

/// Adds a URL at this address to a setting on the host.
async fn add_url(setup: &Setup, setting: &str, address: &str) {
    let port = setup.cluster.members[0].client_port;
    setup.page.run(&format!("sed -i '/^{setting}:/s|$|,https://{address}:{port}|' hosts/m1/etcd.yaml")).await;
}

#[tokio::test]
async fn the_certificate_fits_a_tunnel_on_localhost() {
    let mut setup = Setup::plan("setup-localhost", &["127.0.0.2"], "").await;
    setup.cluster.start_all();
    setup.expect_access("admin").await;
    for name in ["localhost", "127.0.0.1", "::1"] {
        let mut tls = setup.tls("cluster/admin");
        tls.server_name = Some(name.to_owned());
        let url = format!("https://127.0.0.2:{}", setup.cluster.members[0].client_port);
        connect(url, tls).version_page().await.expect(name);
    }
}

#[tokio::test]
async fn a_new_address_needs_the_command_that_the_error_names() {
    let mut setup = Setup::plan("setup-new-name", &["127.0.0.1"], "").await;
    add_url(&setup, "listen-client-urls", "127.0.0.2").await;
    setup.start_all().await;
    expect_logged(&setup.cluster.members[0], &["--add-name", "127.0.0.2"]).await;
    let finding = setup.expect_finding("", "certificate").await;
    assert!(finding.contains("--add-name 127.0.0.2"), "{finding}");
    assert!(!fits(&setup, "127.0.0.2").await);

    setup.cluster.crash_all();
    add_url(&setup, "advertise-client-urls", "127.0.0.2").await;
    let start = format!("{} --config-file hosts/m1/etcd.yaml", testkit::our_program().display());
    setup.refused(&start, "--add-name 127.0.0.2").await;
    setup.admin("etcdutl cluster renew cluster/m1 --add-name 127.0.0.2; cp -r cluster/m1/authority hosts/m1").await;
    setup.start_all().await;
    setup.expect_resolved("certificate").await;

    // The name of a load balancer is in no URL. It needs no restart, and a rotation keeps it.
    for command in ["renew cluster/m1 --add-name etcd.example.test", "rotate"] {
        setup.admin(&format!("etcdutl cluster {command}")).await;
        setup.update_host(0).await;
        for name in ["127.0.0.2", "etcd.example.test"] {
            testkit::until(&format!("{name} fits"), async || fits(&setup, name).await.then_some(())).await;
        }
    }
}
