//! `remove-client` and `user delete`, and what their revocations survive.

use super::restores::restore;
use super::{Setup, expect_logged, members, probe};
use proto::etcdserverpb::PutResponse;
use proto::methods::path;
use testkit::{http2, put_request, until};

const ADD: &str = "etcdutl cluster add-client app --prefix /app/";

async fn expect_revoked(setup: &Setup, folder: &str) {
    for member in &setup.cluster.members {
        probe::expect_refused(member.client_port, &setup.pair(folder), "revoked").await;
    }
}

#[tokio::test]
async fn a_removed_application_is_cut_off_at_all_members_and_is_not_revived() {
    let mut setup = members::start("setup-revoked", 3).await;
    setup.cluster.make_leader(0).await;
    setup.admin(&format!("{ADD}; etcdctl put key value")).await;
    for (old, removal) in [("first", "etcdutl cluster remove-client app"), ("second", "etcdctl user delete app")] {
        // The reads make each member apply the new user.
        setup.cluster.wait_for_membership().await;
        let (pair, mut open) = (setup.pair("cluster/app"), Vec::new());
        for member in &setup.cluster.members {
            let stream = probe::handshake(member.client_port, &pair, &["h2"]).await.expect("a handshake");
            let mut grpc = http2::Client::new(stream).await;
            let _: PutResponse = grpc.unary(path::PUT, put_request("/app/k", "")).await;
            open.push((grpc, probe::open(member.client_port, &pair).await.expect("a connection")));
        }
        setup.admin(&format!("{removal}; mv cluster/app {old}")).await;
        for (grpc, stream) in open {
            until("the gRPC connection is closed", async || grpc.h2.clone().ready().await.err()).await;
            probe::expect_closed(stream).await;
        }
        setup.admin(ADD).await;
        setup.cluster.wait_for_membership().await;
        setup.expect_access("app").await;
        expect_revoked(&setup, old).await;
    }
    expect_logged(&setup.cluster.members[0], &["app", "is revoked"]).await;
    setup.expect_event("the certificates of the client app were revoked").await;

    // The folder on this host is older than the revocations, so they must come from the cluster.
    setup.cluster.members[2].crash();
    setup.page.run("rm -r hosts/m3/data hosts/m3/tls").await;
    members::join(&mut setup, 2).await;
    expect_revoked(&setup, "first").await;
    expect_revoked(&setup, "second").await;
}

#[tokio::test]
async fn a_revocation_cannot_be_undone() {
    let mut setup = Setup::start("setup-irrevocable", 1, "").await;
    setup.admin(&format!("{ADD}; etcdutl cluster remove-client app; etcdutl cluster remove-client app")).await;
    setup.refused("etcdutl cluster remove-client root", "rotate").await;
    setup.refused("etcdctl role get app", "not found").await;
    assert_eq!(setup.admin("etcdctl user list").await, "root\n");
    let delete = "etcdctl role delete $(etcdctl role list | grep quorate/revoked/client/app/ | tail -1)";
    setup.refused(delete, "records a revocation").await;
    setup.admin("etcdctl user add app --no-password; etcdctl del '' --from-key; etcdctl auth disable").await;
    setup.refused(delete, "records a revocation").await;
    setup.admin("etcdutl cluster renew").await;

    // The data and the member's copy each suffice, from the first connection on.
    for lost in ["tls", "data"] {
        until("the member has a copy", async || setup.page.try_run("grep app hosts/m1/tls/ledger").await.ok()).await;
        setup.cluster.crash_all();
        setup.page.run(&format!("rm -r hosts/m1/{lost}")).await;
        setup.start_all().await;
        assert!(probe::open(setup.cluster.members[0].client_port, &setup.pair("cluster/app")).await.is_err(), "{lost}");
        expect_recorded(&setup).await;
    }
}

async fn expect_recorded(setup: &Setup) {
    let find = async || setup.try_as("admin", "etcdctl role list | grep quorate/revoked/client/app/").await.ok();
    until("the cluster has the revocation", find).await;
}

#[tokio::test]
async fn a_restore_of_an_older_backup_applies_a_revocation_again_or_warns() {
    let mut setup = Setup::start("setup-older-backup", 1, "").await;
    setup.admin(&format!("{ADD}; etcdutl cluster add-client kept --prefix /app/; etcdctl snapshot save s.db")).await;
    setup.admin("etcdutl cluster remove-client app").await;
    let output = setup.page.run("etcdutl snapshot restore s.db --data-dir plain").await;
    assert!(output.contains("lacks later revocations"), "{output}");

    let (output, ..) = restore(&mut setup, "s.db --admin old/admin").await;
    assert!(output.contains("app is skipped, because") && !setup.path("cluster/app").exists(), "{output}");
    assert!(probe::open(setup.cluster.members[0].client_port, &setup.pair("old/app")).await.is_err());
    setup.expect_access("../old/kept").await;
    setup.expect_event("m1 started from a backup").await;
    expect_recorded(&setup).await;
}

#[tokio::test]
async fn a_restore_brings_back_no_removed_user_and_trusts_no_old_host() {
    let mut setup = Setup::start("setup-removed-users", 1, "").await;
    setup.admin("for it in app gone; do etcdutl cluster add-client $it --root; done; etcdctl snapshot save s.db").await;
    setup
        .admin(&format!("etcdutl cluster remove-client app; rm -r cluster/app; {ADD}; etcdctl user delete gone"))
        .await;
    let (output, ..) = restore(&mut setup, "s.db --admin old/admin").await;
    assert!(output.contains("lacks the user app") && output.contains("gone is skipped"), "{output}");
    assert_eq!(setup.admin("etcdctl user list").await, "root\n");
    setup.refused("cmp old/m1/authority/peer-ca.pem cluster/m1/authority/peer-ca.pem", "differ").await;
    setup.refused("etcdutl cluster renew old/m1", "another cluster").await;
}

#[tokio::test]
async fn a_deletion_revokes_a_user_without_its_role_and_one_that_deletes_itself() {
    let setup = Setup::start("setup-deletions", 1, "").await;
    setup.admin(&format!("{ADD} --gateway; etcdctl role delete app; etcdctl user delete app")).await;
    expect_revoked(&setup, "cluster/app").await;
    setup
        .admin("etcdutl cluster add-client ops --root; etcdctl user add brief:secret; etcdctl user delete brief")
        .await;
    let member = &setup.cluster.members[0];
    let open = probe::open(member.client_port, &setup.pair("cluster/ops")).await.expect("a connection");
    assert_eq!(setup.try_as("ops", "etcdctl user delete ops").await.expect("a response"), "User ops deleted\n");
    // In the other order, an interruption between the two would leave the certificate valid.
    let deletion = r#""deleted a user","user-name":"ops""#;
    let log = member.log.through(deletion, |line| line.contains(deletion)).await;
    assert!(log.split_once(deletion).unwrap().0.contains("quorate/revoked/client/ops/"));
    probe::expect_closed(open).await;
    expect_revoked(&setup, "cluster/ops").await;
    assert_eq!(setup.admin("etcdctl user list").await, "root\n");
    assert!(!setup.admin("etcdctl role list").await.contains("brief"));
    setup.refused(&format!("etcdctl role add quorate/revoked/client/app/{}", u64::MAX), "too high").await;
}

#[tokio::test]
async fn the_connection_of_a_user_that_deleted_itself_does_not_act_as_its_successor() {
    let setup = Setup::start("setup-successor", 1, "").await;
    setup.admin("etcdutl cluster add-client ops --root; etcdctl user add x:y; etcdctl user grant-role x root").await;
    let stream = probe::handshake(setup.cluster.members[0].client_port, &setup.pair("cluster/ops"), &["h2"]).await;
    let mut grpc = http2::Client::new(stream.expect("a handshake")).await;
    let _: PutResponse = grpc.unary(path::PUT, put_request("k", "")).await;
    setup.try_as("ops", "etcdctl --user x:y user delete ops").await.expect("a response");

    setup.admin("etcdctl user add ops --no-password").await;
    let request = http2::grpc_request(path::PUT).body(()).unwrap();
    assert!(async { grpc.h2.send_request(request, true)?.0.await }.await.is_err(), "the connection is closed");
}

#[tokio::test]
async fn a_repeated_deletion_records_the_revocation_for_a_restore() {
    let mut setup = Setup::start("setup-repeated-deletion", 1, "").await;
    setup.admin(&format!("{ADD}; etcdutl cluster add-client ops --root; etcdctl snapshot save s.db")).await;
    // Like an interrupted command, this one does not write to the admin folder.
    setup.try_as("ops", "etcdctl user delete app").await.expect("a response");
    setup.refused("etcdctl user delete app", "user name not found").await;
    let (output, ..) = restore(&mut setup, "s.db --admin old/admin").await;
    assert!(output.contains("app is skipped"), "{output}");
}

#[tokio::test]
async fn a_revocation_in_the_archive_outlasts_a_restore_with_an_older_admin_folder() {
    let mut setup = super::archiver::start("setup-older-admin", 1).await;
    let archived = async |text: &str| {
        let line = format!("rm -f s.db; etcdutl archive restore backup --output s.db; grep -aq {text} s.db");
        until("the archive has the roles", async || setup.page.try_run(&line).await.ok()).await;
    };
    setup.admin(&format!("{ADD}; etcdctl role add last-role; cp -r cluster older")).await;
    archived("last-role").await;
    // A removal has several steps. The role shows that a snapshot is from after the last one.
    setup.admin("etcdctl put first 1; etcdctl put second 2; etcdutl cluster remove-client app").await;
    setup.admin("etcdctl role add final-role").await;
    archived("final-role").await;

    let (output, ..) = restore(&mut setup, "backup --rev 2 --admin older/admin").await;
    assert!(output.contains("app is skipped"), "{output}");
    assert_eq!(setup.admin("etcdctl user list").await, "root\n");
    expect_revoked(&setup, "older/app").await;
}
