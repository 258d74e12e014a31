//! Folders whose hosts have the keys of the authorities, and the upgrade from the last release.
//!
//! The release a493e012 has written the folders in `released`, with `init m1=127.0.0.1:23790` and `add-client app`. Their
//! client certificates have expired, and their authorities last until November 2035.

use super::hosts::{copy_host, credentials, expect_all_refused};
use super::restores::restore;
use super::{Setup, mint, probe};
use testkit::project_root;

/// Plans the member whose folders are in this directory.
pub(super) async fn plan(directory: &str) -> Setup {
    let folders = project_root().join("crates/testing/e2e/tests/operations/setup").join(directory);
    Setup::plan_with("setup-released", &["127.0.0.1"], |cluster| {
        let (client, peer) = (cluster.members[0].client_port, cluster.members[0].peer_port);
        let ports = format!("sed -i 's/:23790/:{client}/; t; s/:23791/:{peer}/' cluster/*/endpoints cluster/m1/*.yaml");
        format!("umask 77; cp -r '{}' cluster; {ports}", folders.display())
    })
    .await
}

#[tokio::test]
async fn its_folders_work_and_one_rotation_takes_the_keys_from_the_hosts() {
    let mut setup = plan("released").await;
    // Like those of the release, these certificates have only a common name.
    setup.page.run("cp -r cluster/app old; cp -r cluster/app gone").await;
    for (user, folder) in [("root", "cluster/admin"), ("app", "old"), ("gone", "gone")] {
        mint::client(&setup.path("hosts/m1"), user, &setup.pair(folder));
    }
    setup.start_all().await;
    let port = setup.cluster.members[0].client_port;
    setup
        .admin("for it in app gone; do etcdctl user add $it --no-password; etcdctl user grant-role $it root; done")
        .await;
    setup.admin("etcdutl cluster renew --cert-lifetime 365d").await;
    for folder in ["../old", "../gone", "app"] {
        setup.expect_access(folder).await;
    }
    setup.admin("etcdutl cluster remove-client gone; etcdutl cluster add-client gone --root").await;
    probe::expect_refused(port, &setup.pair("gone"), "revoked").await;
    setup.refused("etcdutl cluster remove-member m1", "rotate").await;
    let finding = setup.expect_finding("--production", "shared-keys").await;
    assert!(finding.contains("etcdutl cluster rotate"), "{finding}");

    copy_host(&setup, "m1", "before").await;
    setup.admin("etcdutl cluster renew").await;
    expect_no_key_of_an_authority(&setup).await;
    setup.update_host(0).await;
    setup.restart().await;
    setup.expect_finding("--production", "shared-keys").await;

    setup.admin("etcdutl cluster rotate").await;
    setup.expect_access("app").await;
    setup.update_host(0).await;
    setup.expect_access("../old").await;
    setup.expect_access("app").await;
    setup.expect_event("m1 trusts the authorities").await;

    setup.admin("etcdutl cluster rotate --finish").await;
    setup.update_host(0).await;
    setup.expect_access("app").await;
    setup.expect_event("m1 trusts only the authority").await;
    expect_separate_keys(&setup).await;
}

#[tokio::test]
async fn a_restore_from_its_folders_gives_no_host_the_keys() {
    let mut setup = plan("released").await;
    mint::client(&setup.path("hosts/m1"), "root", &setup.pair("cluster/admin"));
    setup.start_all().await;
    setup.admin("etcdctl put k kept; etcdctl snapshot save s.db").await;

    restore(&mut setup, "s.db --admin old/admin").await;
    assert_eq!(setup.try_as("../old/admin", "etcdctl get k").await.expect("a value"), "k\nkept\n");
    expect_no_key_of_an_authority(&setup).await;
    // The old hosts still have them.
    setup.expect_finding("--production", "shared-keys").await;
}

/// Asserts that for the folder of m1. The key is the end of an issuer's file.
async fn expect_no_key_of_an_authority(setup: &Setup) {
    for side in ["peer", "client"] {
        let key =
            async |folder: &str| setup.admin(&format!("tail -n 4 cluster/{folder}/authority/{side}-issuer.pem")).await;
        assert_ne!(key("m1").await, key("admin").await);
    }
}

/// Asserts that neither the files in `stolen` nor the current ones of m1 give a client's access.
async fn expect_separate_keys(setup: &Setup) {
    setup.expect_resolved("shared-keys").await;
    copy_host(setup, "m1", "after").await;
    expect_all_refused(setup.cluster.members[0].client_port, &credentials(setup, &[mint::named("root")]).await).await;
}

#[cfg(feature = "all")]
mod with_tools {
    use super::super::certificates::rotate;
    use super::Setup;
    use quorate_client::{Client, Config};
    use std::cell::Cell;
    use std::path::PathBuf;
    use testkit::{Member, TIMEOUT, our_program, released};

    /// The application connects again after this many writes, with the files that it then has.
    const WRITES_PER_CLIENT: usize = 20;

    #[tokio::test]
    async fn no_request_fails_during_an_upgrade_a_rotation_and_a_rollback() {
        let cluster = format!("'{}' cluster", released("etcdutl").display());
        let init = format!("{cluster} init --output cluster \"$@\"");
        let mut setup = Setup::plan_with("setup-upgrade", &["127.0.0.1"; 3], |_| init).await;
        setup.cluster.members.iter_mut().for_each(|member| member.program = released("etcd"));
        setup.start_all().await;
        setup.admin(&format!("{cluster} add-client app --prefix /app/; cp -r cluster/app hosts")).await;
        setup.cluster.wait_for_membership().await;

        let urls = setup.cluster.members.iter().map(Member::client_url);
        let config = Config::to(urls).with_tls(setup.tls("hosts/app")).with_timeout(TIMEOUT);
        let is_done = Cell::new(false);
        let load = async {
            while !is_done.get() {
                let client = Client::new(config.clone()).expect("the files are valid");
                for _ in 0..WRITES_PER_CLIENT {
                    let revision = client.kv().put("/app/key", "value").await.expect("no write fails");
                    let read = client.kv().get("/app/key").await.expect("no read fails");
                    assert_eq!(read.expect("the key").mod_revision, revision);
                }
            }
        };
        let operate = async {
            setup.admin("cp -rp cluster copy; . copy/admin/env; etcdutl cluster rotate").await;
            setup.refused(". copy/admin/env; etcdutl cluster rotate --finish", "Upgrade it first").await;

            switch_to(&mut setup, our_program()).await;
            rotate(&setup).await;
            switch_to(&mut setup, released("etcd")).await;
            is_done.set(true);
        };
        tokio::join!(load, operate);
        setup.cluster.wait_until_consistent().await;
    }

    /// Restarts one member after the other with a program.
    async fn switch_to(setup: &mut Setup, program: PathBuf) {
        for number in 0..3 {
            let member = &mut setup.cluster.members[number];
            member.terminate().await;
            member.program.clone_from(&program);
            setup.start_all().await;
        }
    }
}
