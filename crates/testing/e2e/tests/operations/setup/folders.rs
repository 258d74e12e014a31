//! Which folders `renew` and `rotate` update, and mistakes in copying and editing them.

use super::{Setup, connect};
use testkit::certificates::client_tls;
use testkit::until;

#[tokio::test]
async fn each_step_of_a_rotation_can_be_repeated_also_after_a_restore() {
    let setup = Setup::start("setup-repeat", 1, "").await;
    // A restored cluster has another token.
    setup.page.run("sed -i '/^initial-cluster-token/s/:.*/: restored/' cluster/m1/etcd.yaml").await;
    let read = "diff -r cluster/admin/hosts/m1/authority cluster/m1/authority; cksum cluster/m1/authority/*";
    for step in ["rotate", "rotate --finish"] {
        let before = setup.admin(read).await;
        // The step is interrupted before it reaches the member's folder.
        setup.admin(&format!("mv cluster/m1 .; etcdutl cluster {step}; mv m1 cluster")).await;
        let master = setup.admin("cksum cluster/admin/authority/*").await;
        setup.admin(&format!("etcdutl cluster {step}")).await;
        assert_eq!(setup.admin("cksum cluster/admin/authority/*").await, master);
        assert_ne!(setup.admin(read).await, before);
        setup.update_host(0).await;
    }
}

#[tokio::test]
async fn a_rotation_does_not_end_until_a_host_has_all_files() {
    let setup = Setup::start("setup-partial", 1, "").await;
    let copy = "cp cluster/m1/authority/{client-*,peer-issuer.pem} hosts/m1/authority/";
    setup.admin(&format!("etcdutl cluster rotate; {copy}")).await;
    setup.refused("etcdutl cluster rotate --finish", "missing on m1 (only some of its files are new)").await;
    setup.update_host(0).await;

    setup.admin(&format!("etcdutl cluster rotate --finish; {copy}")).await;
    let old_files = async || {
        let page = setup.cluster.members[0].client().metrics().await.expect("the metrics");
        page.lines().filter(|it| it.starts_with("quorate_tls_rotation_in_progress{") && it.ends_with(" 1")).count()
    };
    until("only peer-ca.pem has an old authority", async || (old_files().await == 1).then_some(())).await;
    setup.refused("etcdctl doctor --production", "rotation of the authorities is not finished").await;
    setup.update_host(0).await;
    until("no file has an old authority", async || (old_files().await == 0).then_some(())).await;
}

#[tokio::test]
async fn an_edited_folder_gains_nothing_from_a_renewal() {
    let setup = Setup::start("setup-edited", 1, "").await;
    let edit = "etcdutl cluster add-client app --prefix /app/; cd cluster
        cp app/cert.pem ../old.pem; sed -i 's/user app/user root/' app/env
        mkdir -p fake/authority; cp m1/etcd.yaml fake; cp m1/authority/*-ca.pem fake/authority
        cp app/ca.pem fake/authority/client-issuer.pem
        cp -r app borrowed; cp admin/cert.pem borrowed
        cp -r app linked; ln -sf ../admin/cert.pem ../admin/key.pem linked
        mkdir -p linker/authority; ln -s ../../m1/authority/client-issuer.pem linker/authority";
    setup.admin(edit).await;
    let read = "cksum cluster/fake/authority/* cluster/borrowed/*";
    let before = setup.admin(read).await;
    let output = setup.admin("etcdutl cluster renew").await;
    for folder in ["fake", "borrowed", "linked", "linker"] {
        assert!(output.contains(&format!("{folder} is skipped")), "{output}");
        setup.refused(&format!("etcdutl cluster renew cluster/{folder}"), "has no certificate and key").await;
    }
    assert_eq!(setup.admin(read).await, before);
    setup.refused("cmp old.pem cluster/app/cert.pem", "differ").await;
    let refusal = setup.try_as("app", "etcdctl user list").await.expect_err("the user is still app");
    assert!(refusal.contains("permission denied"), "{refusal}");
}

#[tokio::test]
async fn an_outdated_admin_folder_does_not_undo_a_rotation() {
    let setup = Setup::start("setup-outdated", 1, "").await;
    setup.admin("cp -r cluster/admin cluster/copy; etcdutl cluster rotate").await;
    let output = setup.admin("etcdutl cluster renew --admin cluster/copy").await;
    assert!(output.contains("m1 is skipped"), "{output}");
    setup.refused("etcdutl cluster renew --admin cluster/copy cluster/m1", "outdated copy").await;
    setup.admin("diff -r cluster/admin/hosts/m1/authority cluster/m1/authority").await;

    setup.admin("etcdutl cluster add-client app --prefix /app/; cp -r cluster/admin cluster/halfway").await;
    setup.update_host(0).await;
    // The member reports its authorities before it reads its files again.
    setup.admin("etcdutl cluster renew").await;
    setup.update_host(0).await;
    setup.refused("etcdutl cluster rotate --admin cluster/copy", "probably an outdated copy").await;
    setup.admin("etcdutl cluster rotate --finish").await;
    setup.update_host(0).await;
    setup.refused("etcdutl cluster renew --admin cluster/halfway cluster/app", "outdated copy").await;
    let old = connect(
        setup.cluster.members[0].client_url(),
        client_tls(setup.path("cluster/copy/ca.pem"), &setup.pair("cluster/app")),
    );
    until("the member has dropped the cross-certificate", async || old.version_page().await.err()).await;
    setup.refused("etcdutl cluster rotate --admin cluster/copy", "probably an outdated copy").await;
    setup.admin("test ! -e cluster/copy/previous").await;
}

#[tokio::test]
async fn the_operators_tunnel_is_not_given_to_applications() {
    let setup = Setup::start("setup-tunnel", 1, "").await;
    let url = setup.cluster.members[0].client_url();
    let commands = format!(
        "sed -i 's,$,/,' cluster/admin/endpoints; etcdutl cluster add-client app --prefix /app/; etcdutl cluster renew
        test $(cat cluster/admin/endpoints) = {url}/; test $(cat cluster/app/endpoints) = {url}"
    );
    let output = setup.admin(&commands).await;
    assert!(output.contains("those of the running cluster"), "{output}");
    assert!(output.contains("admin/endpoints names no member") && !output.contains("app/endpoints"), "{output}");

    let restore = format!(
        "etcdutl cluster add-client far --prefix /far/; cp cluster/admin/endpoints cluster/far
        etcdctl --endpoints {url} snapshot save s.db; etcdutl cluster restore s.db --output new -y m1=127.0.0.2
        cmp new/far/endpoints new/app/endpoints; test $(cat new/app/endpoints) = https://127.0.0.2:2379"
    );
    assert!(setup.admin(&restore).await.contains("a single member tolerates no failure"));
}

#[tokio::test]
async fn mistakes_in_arguments_and_files_are_refused() {
    let mut setup = Setup::start("setup-mistakes", 1, "").await;
    let add = format!("etcdutl cluster add-member m2=127.0.0.1:{}", setup.cluster.ports.port(2));
    let with_empty = |file: &str| format!("cp -r cluster/admin {file}; : >{file}/{file}; {add} --admin {file}");
    for (commands, cause) in [
        ("etcdutl cluster init --output new --archive m1=127.0.0.1 m2=127.0.0.2".to_owned(), "looks like a member"),
        ("etcdutl cluster init --output=~/new m1=127.0.0.1".to_owned(), "write $HOME"),
        (with_empty("endpoints"), "endpoints is empty"),
        (with_empty("common.yaml"), "has no TLS settings"),
    ] {
        setup.refused(&commands, cause).await;
    }
    assert_eq!(setup.admin("test ! -e new; test ! -e m2; etcdctl member list").await.lines().count(), 1);

    setup.configure(0, "audit-log: true\n");
    let member = &mut setup.cluster.members[0];
    member.crash();
    member.start();
    let stopped = member.ended().await;
    assert!(!stopped.status.success());
    assert!(stopped.tail(3).contains("--audit-log takes a path"), "{}", stopped.tail(3));
}

#[tokio::test]
async fn an_edited_configuration_is_updated_and_keeps_its_comments() {
    let setup = Setup::start("setup-comments", 1, "").await;
    setup.page.run("sed -i -E 's/^(name|initial-cluster-state):.*/&  # a comment/' cluster/m1/etcd.yaml").await;
    let text = setup.admin("etcdutl cluster renew >/dev/null; cat cluster/m1/etcd.yaml").await;
    for start in ["name: \"m1\"", "initial-cluster-state: existing"] {
        assert!(text.lines().any(|line| line.starts_with(start) && line.ends_with("# a comment")), "{text}");
    }
}

#[tokio::test]
async fn a_host_whose_folder_is_elsewhere_gets_its_files_from_the_admin_folder() {
    let setup = Setup::start("setup-elsewhere", 1, "").await;
    for step in ["rotate", "rotate --finish"] {
        setup.admin(&format!("rm -r cluster/m1; etcdutl cluster {step}; cp -r cluster/admin/hosts/m1 cluster")).await;
        setup.update_host(0).await;
    }
    setup.expect_access("admin").await;
}
