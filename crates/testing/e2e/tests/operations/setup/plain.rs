//! Plain certificates for the client port, which need no name constraints.
//!
//! The release 72e1f2da has written the folders in `released-72e1f2da`, with `init m1=127.0.0.1:23790`. Their
//! authorities last until January 2037.

use super::{Setup, mint, released};
use tls::Issuer;

/// Asserts that the folder of a host has no key to sign for the client port, and that its certificate ends with the
/// authority.
fn expect_plain(setup: &Setup, host: &str) {
    let read = |folder: &str| Issuer::read(&mint::issuer(&setup.path(folder), "client").key).expect("an issuer");
    let (own, authority) = (read(host), read(&format!("{host}/../admin")));
    assert!(own.is_finished(), "{host}");
    assert_eq!(own.not_after(), authority.not_after(), "{host}");
}

#[tokio::test]
async fn they_are_the_default_and_every_command_keeps_them() {
    let mut setup = Setup::start("plain-default", 1, "").await;
    expect_plain(&setup, "cluster/m1");
    setup.expect_resolved("name-constraints").await;

    let second = super::plan_member(&mut setup.cluster, "127.0.0.1");
    setup.admin("etcdctl snapshot save s.db").await;
    for (command, host) in [
        ("renew --cert-lifetime 3mo", "cluster/m1"),
        ("restore s.db --output new --yes n1=127.0.0.1", "new/n1"),
        (&format!("add-member {second}"), "cluster/m2"),
        ("rotate", "cluster/m1"),
    ] {
        let output = setup.admin(&format!("etcdutl cluster {command}")).await;
        assert!(!output.contains("BoringSSL") && !output.contains("cannot renew"), "{output}");
        assert_eq!(output.contains("does not apply to the hosts"), command.contains("--cert-lifetime"), "{output}");
        expect_plain(&setup, host);
    }
}

#[tokio::test]
async fn released_folders_renew_themselves_until_one_command_makes_them_plain() {
    let mut setup = released::plan("released-72e1f2da").await;
    let output = setup.admin("etcdutl cluster renew --cert-lifetime 1y").await;
    assert!(output.contains("BoringSSL") && output.contains("set issued-cert-lifetime"), "{output}");
    setup.start_all().await;
    setup.admin("etcdutl cluster add-client app --prefix /app/; cp -r cluster/app old; cp -r cluster/admin copy").await;
    let finding = setup.expect_finding("", "name-constraints").await;
    assert!(finding.contains("Python") && finding.contains("renew --plain-certs"), "{finding}");

    let output = setup.admin("etcdutl cluster renew --plain-certs").await;
    assert!(output.contains("Give each host") && !output.contains("BoringSSL"), "{output}");
    setup.update_host(0).await;
    setup.expect_resolved("name-constraints").await;
    setup.expect_access("../old").await;

    // An older copy of the admin folder does not undo it.
    setup.admin("rm -r cluster/admin; mv copy cluster/admin; etcdutl cluster renew").await;
    expect_plain(&setup, "cluster/m1");
}
