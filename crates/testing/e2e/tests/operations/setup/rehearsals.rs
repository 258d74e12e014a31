//! `cluster restore --rehearsal`

use super::Setup;
use super::archiver::expect_archived;
use super::restores::restore;

#[tokio::test]
async fn a_rehearsal_uses_neither_the_addresses_nor_the_archive_of_its_original() {
    let mut setup = Setup::start("rehearsal", 1, "--archive backup --retain 30d --unencrypted").await;
    setup.admin("etcdutl cluster add-client app --prefix /app/").await;
    expect_archived(&setup).await;
    setup.cluster.members[0].terminate().await;
    let list = "find backup -type f | sort";
    let before = setup.page.run(&format!("ln -s backup link; {list}")).await;

    let (own, spare) = (setup.cluster.members[0].client_port, setup.cluster.ports.port(4));
    let command = "etcdutl cluster restore backup --output copy --yes --rehearsal";
    setup.refused(command, "Give spare hosts").await;
    setup.refused(&format!("ETCDUTL_ADMIN= {command} n1=localhost:{own}"), "Give spare hosts").await;
    for archive in ["backup/", "link", "./backup/inner", "s3://other/name"] {
        setup.refused(&format!("{command} m1=127.0.0.1:{spare} --archive {archive}"), "must not write").await;
    }
    setup.page.run(&format!("{command} m1=127.0.0.1:{spare}; ! grep -r ^archive- copy")).await;

    setup.cluster.members[0].client_port = spare;
    let (output, ..) = restore(&mut setup, &format!("backup --admin old/admin --rehearsal m1=127.0.0.1:{spare}")).await;
    assert!(output.contains("makes no backup"), "{output}");
    assert_eq!(setup.admin("etcdctl get key; ! grep -r ^archive- cluster").await, "key\nvalue\n");

    // No private key of the original is in the copy, and the original's certificates do not work there.
    let keys = |folder| format!("<(grep -rhI -B1 'END.*PRIVATE KEY' {folder} | grep -v ^-- | sort -u)");
    assert_eq!(setup.page.run(&format!("comm -12 {} {}", keys("old"), keys("cluster"))).await, "");
    let original = "--cert old/admin/cert.pem --key old/admin/key.pem";
    setup.refused(&format!("env -u ETCDCTL_CERT -u ETCDCTL_KEY etcdctl {original} get key"), "certificate").await;
    setup.admin("etcdutl cluster add-client app --keep-roles; . cluster/app/env; etcdctl put /app/a b").await;

    setup.cluster.members[0].terminate().await;
    assert_eq!(setup.page.run(list).await, before);
}
