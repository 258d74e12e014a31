//! Runs the commands that a member and `etcdutl` advise, as printed, on clusters with TLS and users.

use crate::guide::secured;
use crate::guide::{configure, has, set};
use crate::import::refused;
use testkit::manual::{self, Page, advised};
use testkit::{Cluster, put, until};

/// Repeats a change of the members while the cluster counts as unhealthy.
async fn change(page: &Page, command: &str) -> String {
    until(command, async || {
        page.try_run(command).await.inspect_err(|error| assert!(error.contains("unhealthy cluster"), "{error}")).ok()
    })
    .await
}

async fn expect_data(cluster: &mut Cluster) {
    cluster.start_all();
    cluster.leader().await;
    for member in &cluster.members {
        assert!(has(&member.client(), "before").await);
    }
}

#[tokio::test]
async fn a_member_that_is_lost_unknown_or_moved() {
    let (mut cluster, page) = secured::start(Cluster::plan("advice-members", 3, &[])).await;
    cluster.make_leader(0).await;
    put(&cluster.client(), "before", "v").await;
    cluster.wait_for_membership().await;
    cluster.members[2].crash();
    page.run("rm -r m3").await;
    let lost = refused(&mut cluster.members[2]).await;
    change(&page, advised(&lost, "member remove")).await;
    cluster.wait_for_membership().await;

    let member = &mut cluster.members[2];
    set(member, "--initial-cluster-state", "existing");
    let add = advised(&refused(member).await, "member add").to_owned();
    assert_eq!(add, advised(&lost, "member add"));
    configure(member, &change(&page, &add).await);
    expect_data(&mut cluster).await;

    let member = &mut cluster.members[2];
    member.terminate().await;
    let url = format!("https://127.0.0.1:{}", cluster.ports.port(7));
    member.flags(&["--listen-peer-urls", &url, "--initial-advertise-peer-urls", &url]);
    member.start();
    let output = member.logged("member update").await;
    change(&page, advised(&output, "member update")).await;
    expect_data(&mut cluster).await;
    assert!(page.run("etcdctl member list").await.contains(&url));
}

#[tokio::test]
async fn moving_the_log_and_exporting() {
    let (mut cluster, page) = secured::start(Cluster::plan("advice-files", 1, &[])).await;
    put(&cluster.client(), "before", "v").await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    page.run("mkdir -p 'the wal/log/@eaDir'").await;
    set(member, "--wal-dir", &cluster.directory.join("the wal").display().to_string());
    page.run(advised(&refused(member).await, "cp -a")).await;
    expect_data(&mut cluster).await;

    let member = &mut cluster.members[0];
    member.terminate().await;
    let migrated = page.try_run("etcdutl migrate --data-dir m1 --target-version 3.6").await.expect_err("it fails");
    assert!(migrated.contains("nothing was changed") && !migrated.contains("up-to-date"), "{migrated}");
    page.run(advised(&migrated, "export")).await;
    // This is the state before the last step of an export.
    page.run("mv m1/member/snap/db m1/member/snap/db.exported").await;
    let export = advised(&refused(member).await, "export").to_owned();
    let dry_run = page.try_run("etcdutl import --dry-run --data-dir m1 --wal-dir 'the wal'").await;
    page.run(advised(&dry_run.expect_err("it is refused"), "export")).await;
    page.run("mv m1/member/snap/db m1/member/snap/db.exported").await;
    assert!(page.run(&export).await.contains("Finished an interrupted export"));
    expect_data(&mut cluster).await;

    let member = &mut cluster.members[0];
    let output = member.terminate().await.log;
    let imported = output.lines().find(|line| line.contains("took over")).expect("the import is logged");
    assert!(page.run(advised(imported, "export")).await.contains("Start etcd"));
    expect_data(&mut cluster).await;
}

#[tokio::test]
async fn a_downgrade_and_a_discovery_service_without_a_size() {
    let (service, mut page) = secured::start(Cluster::plan("advice-service", 1, &[])).await;
    until("the downgrade begins", async || page.try_run("etcdctl downgrade enable 3.6").await.ok()).await;
    let refusal = page.try_run("etcdctl migration finish").await.expect_err("it is refused");
    page.run(advised(&refusal, "downgrade cancel")).await;

    let mut cluster = Cluster::plan("advice-discovery", 1, &["--discovery-token", "a token"]);
    let member = &mut cluster.members[0];
    let at = member.arguments.iter().position(|flag| flag == "--initial-cluster").expect("the flag");
    member.arguments.drain(at..at + 2);
    member.flags(&["--discovery-endpoints", &service.members[0].client_url()]);
    for (flag, file) in [("cacert", "ca.pem"), ("cert", "root.pem"), ("key", "root-key.pem")] {
        member.flags(&[&format!("--discovery-{flag}={}", service.directory.join(file).display())]);
    }
    page.environment.push(("ETCDCTL_ENDPOINTS".to_owned(), member.endpoint()));
    page.run(advised(&refused(member).await, "etcdctl put")).await;
    member.start();
    member.logged("waiting for peers").await;
}

#[tokio::test]
async fn unpacking_a_backup() {
    for program in ["bzip2", "lz4", "unzip", "zip", "zstd"] {
        manual::require(program, program);
    }
    manual::require("xz", "xz-utils");
    let (_cluster, page) = secured::start(Cluster::plan("advice-packed", 1, &[])).await;
    let refusal = async || page.try_run("etcdutl snapshot status 'a backup'").await.expect_err("it is no snapshot");
    page.run("touch 'a backup'").await;
    page.run(advised(&refusal().await, "snapshot save")).await;
    page.run("echo good > 'a backup.db'").await;
    for (number, pack) in (2..).zip(["gzip -c", "xz -c", "zstd -c", "bzip2 -c", "lz4 -c", "base64"]) {
        page.run(&format!("{pack} FILE > 'a backup'")).await;
        page.run(&format!("{}; cmp FILE 'a backup.{number}.db'", advised(&refusal().await, " < "))).await;
    }
    assert_eq!(page.run("cat 'a backup.db'").await, "good\n");
    for (pack, dir) in [("tar -cf", "a backup.d"), ("tar -czf", "a backup.2.d")] {
        page.run(&format!("{pack} 'a backup' FILE")).await;
        page.run(&format!("{}; cmp FILE '{dir}/FILE'", advised(&refusal().await, "tar -xf"))).await;
    }
    page.run("zip - FILE > 'a backup'; rm FILE").await;
    page.run(&format!("{}; etcdutl snapshot status FILE", advised(&refusal().await, "unzip "))).await;
}

#[tokio::test]
async fn only_the_own_wal_dir_is_cleared() {
    let mut cluster = Cluster::plan("advice-wal-dir", 1, &[]);
    let [own, other] = ["own", "other"].map(|name| cluster.directory.join(name).display().to_string());
    set(&mut cluster.members[0], "--wal-dir", &own);
    let (mut cluster, page) = secured::start(cluster).await;
    put(&cluster.client(), "before", "v").await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    page.run("mkdir other; touch {own,other}/0000000000000000-0000000000000000.wal").await;
    let refusal = page.try_run("etcdutl export --data-dir m1 --wal-dir other").await.expect_err("it is refused");
    assert!(refusal.contains("may belong to another member") && !refusal.contains("mv "), "{refusal}");
    set(member, "--wal-dir", &other);
    assert!(!refused(member).await.contains("*.wal"));
    set(member, "--wal-dir", &own);
    page.run(advised(&refused(member).await, "*.wal")).await;
    expect_data(&mut cluster).await;
}

#[tokio::test]
async fn moved_and_linked_directories_and_the_note_of_the_guard() {
    let (mut cluster, page) = secured::start(Cluster::plan("advice-operands", 1, &[])).await;
    put(&cluster.client(), "before", "v").await;
    let member = &mut cluster.members[0];
    page.run("mv m1 moved").await;
    let output = member.logged("`mv -T").await;
    page.run(advised(&output, "mv")).await;
    page.run("$(grep -o 'etcdctl .*' m1/member/README.txt)").await;
    member.terminate().await;
    page.run("mv m1/member/store store; ln -s $PWD/store m1/member").await;
    expect_data(&mut cluster).await;

    cluster.members[0].terminate().await;
    let refusal = page.try_run("cp -a m1 copy; etcdutl defrag --data-dir copy").await.expect_err("the store is shared");
    page.run(&format!("{}; etcdutl defrag --data-dir copy.new", advised(&refusal, "cp"))).await;
    page.run("mv copy.new DIR; $(grep -o 'etcdutl .*' m1/member/README.txt)").await;
}
