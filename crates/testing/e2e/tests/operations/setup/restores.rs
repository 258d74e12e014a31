//! `etcdutl cluster restore`, and folders that would begin an empty cluster instead.

use super::archiver::{expect_archived, start};
use super::{Setup, mint};
use crate::guide::archive::stored;
use testkit::{Cluster, damage, until};

/// Loses the hosts, restores with these arguments, and starts the result. Returns the output, the cluster id and the
/// revision. The former folders are in `old`.
pub(super) async fn restore(setup: &mut Setup, arguments: &str) -> (String, u64, i64) {
    setup.cluster.crash_all();
    let lose = "rm -rf old hosts/*; mv cluster old";
    let output = setup.page.run(&format!("{lose}; etcdutl cluster restore {arguments} --output cluster --yes")).await;
    (0..setup.cluster.members.len()).for_each(|number| setup.install(number));
    setup.start_all().await;
    let header = setup.cluster.members[0].client().status().await.expect("a status").header.expect("a header");
    (output, header.cluster_id, header.revision)
}

#[tokio::test]
async fn an_archive_returns_with_the_old_folders_and_then_without_them() {
    let mut setup = Setup::plan("restore-archive", &["127.0.0.1"], "--archive backup --unencrypted").await;
    // Only the host has this line, so the retention must come from the archive.
    setup.configure(0, "archive-args: [--retain=90d]\n");
    setup.start_all().await;
    setup
        .admin("etcdutl cluster add-client app --prefix /app/; etcdctl put /app/k kept; etcdctl put /app/k undone")
        .await;
    expect_archived(&setup).await;
    setup.refused("etcdutl cluster restore backup --output new", "This restores revision 4").await;
    setup.admin("etcdutl cluster restore backup --output new --dry-run; test ! -e new").await;
    setup.refused("etcdutl cluster restore backup --output cluster --yes", "keep them").await;
    setup.refused("etcdutl cluster restore backup --output hosts --yes", "not empty").await;

    let (output, first_id, first) = restore(&mut setup, "backup --rev 2 --admin old/admin").await;
    assert!(output.contains(&format!("continues at revision {first}.")) && first > 1_000_000_000, "{output}");
    // The old certificate still works.
    setup.try_as("../old/admin", "etcdctl put /app/k later").await.expect("a put");
    expect_archived(&setup).await;
    let history = setup.admin("etcdctl history /app/k --archive backup 2>/dev/null").await;
    assert!(history.contains("kept") && history.contains("later") && !history.contains("undone"), "{history}");

    let host = format!("m1=127.0.0.1:{}", setup.cluster.members[0].client_port);
    let (_, id, revision) = restore(&mut setup, &format!("backup {host}")).await;
    assert!(id != first_id && revision > first + 2);
    setup
        .admin("etcdutl cluster add-client app --prefix /app/; grep -q '^archive-retain: 90d' cluster/m1/etcd.yaml")
        .await;
    assert_eq!(setup.try_as("app", "etcdctl get /app/k").await.expect("a value"), "/app/k\nlater\n");
}

#[tokio::test]
async fn a_snapshot_returns_twice_with_a_higher_revision_and_at_a_new_address() {
    let mut setup = start("restore-snapshot", 1).await;
    setup
        .admin("etcdutl cluster add-client app --prefix /app/; etcdctl put /app/k v; etcdctl snapshot save s.db")
        .await;
    setup.admin("echo 'max-txn-ops: 77' >>cluster/m1/etcd.yaml; echo KEY=1 >>cluster/m1/etcd.default").await;
    setup.refused("etcdutl cluster restore s.db --output new --time '1m ago'", "need an archive").await;
    expect_archived(&setup).await;
    let (_, first_id, _) = restore(&mut setup, "s.db --admin old/admin").await;
    let seen = setup.cluster.members[0].client().kv().put("/app/k", "undone").await.expect("a put");

    let port = setup.cluster.ports.port(4);
    setup.cluster.members[0].client_port = port;
    let (_, id, revision) = restore(&mut setup, &format!("s.db --admin old/admin m1=127.0.0.1:{port}")).await;
    assert!(id != first_id && revision > seen);
    expect_archived(&setup).await;
    setup.admin("etcdctl history /app/k --archive backup").await;
    assert_eq!(setup.try_as("app", "etcdctl get /app/k").await.expect("a value"), "/app/k\nv\n");
    setup.admin("grep -q 'max-txn-ops: 77' cluster/m1/etcd.yaml; grep -q KEY=1 cluster/m1/etcd.default").await;
    let renamed = setup.admin("etcdutl cluster restore s.db --output new -y n1=127.0.0.1; cat new/n1/etcd.*").await;
    assert!(
        ["name: \"n1\"", "max-txn-ops: 77", "KEY=1", "=/var/lib/etcd/n1/"].iter().all(|it| renamed.contains(it)),
        "{renamed}"
    );
}

#[tokio::test]
async fn no_empty_cluster_begins_beside_its_archive_unless_that_is_wanted() {
    let mut setup = start("restore-refusal", 1).await;
    expect_archived(&setup).await;
    let wipe = |setup: &mut Setup| {
        setup.cluster.crash_all();
        damage::wipe(&setup.cluster.members[0].data);
    };
    wipe(&mut setup);
    let start = format!("{} --config-file hosts/m1/etcd.yaml", testkit::our_program().display());
    for advice in ["etcdutl cluster restore", "begin-anew"] {
        setup.refused(&start, advice).await;
    }

    testkit::archiver::toggle_outage(&setup.path("backup"));
    setup.refused(&start, "may have data of this cluster, and cannot be read").await;
    setup.configure(0, "begin-anew: true\n");
    setup.start_all().await;
    let finds = async || {
        setup
            .try_as("admin", "etcdctl doctor --production")
            .await
            .err()
            .filter(|it| it.contains("archiver of m1 fails"))
    };
    assert!(until("doctor reports the archiver", finds).await.contains("backup"));
    wipe(&mut setup);
    testkit::archiver::toggle_outage(&setup.path("backup"));
    setup.start_all().await;
    setup.refused("etcdctl doctor --production", "--begin-anew").await;
    let finds = async || setup.admin("etcdctl doctor || true").await.contains("lacks an earlier history").then_some(());
    until("doctor names the history that was left behind", finds).await;
}

#[tokio::test]
async fn an_initial_member_that_starts_late_or_has_lost_its_data_joins_despite_the_archive() {
    let mut setup = Setup::plan("restore-join", &["127.0.0.1"; 3], "--archive backup --unencrypted").await;
    setup.page.run("sed -i /^strict-first-start/d hosts/*/etcd.yaml").await;
    setup.cluster.members[..2].iter_mut().for_each(testkit::Member::start);
    expect_archived(&setup).await;
    for _ in 0..2 {
        setup.cluster.members[2].start();
        until("it has the key", async || setup.cluster.members[2].client().kv().get("key").await.ok()?).await;
        setup.cluster.members[2].crash();
        damage::wipe(&setup.cluster.members[2].data);
    }
}

#[tokio::test]
async fn restored_folders_begin_only_once_but_a_member_may_start_late() {
    let mut setup = start("restore-once", 3).await;
    expect_archived(&setup).await;
    setup.cluster.crash_all();
    setup.page.run("mv cluster old; etcdutl cluster restore backup --admin old/admin --output cluster --yes").await;
    let install = async |setup: &mut Setup| {
        setup.cluster.crash_all();
        setup.page.run("rm -r hosts/*").await;
        (0..3).for_each(|number| setup.install(number));
    };
    install(&mut setup).await;
    // A trial without a quorum does not use the data up.
    setup.cluster.members[2].start();
    setup.cluster.members[2].logged("serving peer traffic").await;
    setup.cluster.crash_all();
    setup.page.run("rm -r cluster/m3/data; cp -r hosts/m3/data cluster/m3").await;
    setup.cluster.members[..2].iter_mut().for_each(testkit::Member::start);
    expect_archived(&setup).await;
    setup.cluster.members[1].crash();
    setup.cluster.members[2].start();
    let revision = until("a write", async || setup.cluster.members[2].client().kv().put("k", "v").await.ok()).await;
    stored(&setup.page, "backup", revision).await;

    // m2 has missed the run of m3, so only the archive shows it. m1 knows, and `begin-anew` does not overrule a peer.
    setup.cluster.crash_all();
    setup.page.run("rm -r hosts/m3").await;
    setup.install(2);
    let start = |name: &str| format!("{} --config-file hosts/{name}/etcd.yaml", testkit::our_program().display());
    for (number, setting, cause) in [(1, "", "the archive has"), (0, "begin-anew: true\n", "the cluster has gone on")] {
        setup.configure(2, setting);
        setup.cluster.members[number].start();
        until("the survivor answers", async || setup.cluster.members[number].status().await).await;
        setup.refused(&start("m3"), cause).await;
    }

    let program = start("m1");
    install(&mut setup).await;
    setup.refused(&program, "the data of an earlier restore").await;
    setup.configure(0, "force-new-cluster: true\n");
    setup.refused(&program, "etcdutl cluster restore").await;
    setup.page.run("diff -r cluster/m1/data hosts/m1/data; sed -i /^force-new/d hosts/m1/etcd.yaml").await;
    (0..3).for_each(|number| setup.configure(number, "begin-anew: true\n"));
    setup.start_all().await;
    let asks = async || setup.try_as("admin", "etcdutl cluster restore backup --output new --dry-run").await.err();
    assert!(until("the archive has both starts", asks).await.contains("several histories"));
}

#[tokio::test]
async fn a_backup_without_authentication_is_not_served_unprotected() {
    let mut setup = Setup::start("restore-unprotected", 1, "").await;
    let plain = Cluster::start("restore-plain", 1, &[]).await;
    let save = "etcdctl role add unused; etcdctl snapshot save role.db";
    setup.page.run(&format!("ETCDCTL_ENDPOINTS={}; {save}", plain.members[0].endpoint())).await;
    setup.admin("etcdctl auth disable; etcdctl snapshot save disabled.db; cp -r cluster/admin nobody").await;
    mint::client(&setup.path("cluster/admin"), "nobody", &setup.pair("nobody"));
    let url = setup.cluster.members[0].peer_url();
    let flags =
        format!("--data-dir hosts/m1/data --name m1 --initial-cluster m1={url} --initial-advertise-peer-urls {url}");
    for backup in ["role.db", "disabled.db"] {
        setup.cluster.crash_all();
        setup.page.run(&format!("rm -r hosts/m1/data; etcdutl snapshot restore {backup} {flags}")).await;
        setup.cluster.start_all();
        let refusal = setup.try_as("../nobody", "etcdctl put key value").await.expect_err(backup);
        assert!(refusal.contains("permission denied"), "{backup}: {refusal}");
    }

    setup.admin("etcdctl auth disable").await;
    setup.restart().await;
    setup.expect_access("../nobody").await;
}
