//! `cluster restore --rehearsal`

use super::Setup;
use super::archiver::expect_archived;
use super::restores::restore;

#[tokio::test]
async fn a_rehearsal_uses_neither_the_addresses_nor_the_archive_of_its_original() {
    let mut setup = Setup::start("rehearsal", 1, "--archive backup --retain 30d --unencrypted").await;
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
    setup.cluster.members[0].terminate().await;
    assert_eq!(setup.page.run(list).await, before);
}
