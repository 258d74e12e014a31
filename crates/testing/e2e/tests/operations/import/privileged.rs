//! Tools that root runs in a directory of another user.

use crate::import::expect_etcdutl;
use testkit::manual::{Page, advised};
use testkit::{Cluster, command};

const NOBODY: &str = "65534";

#[tokio::test]
async fn the_new_files_get_the_owner_of_the_directory() {
    testkit::tier::require("privileged");
    let other_disk = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    let wal = other_disk.path().join("wal").display().to_string();
    let mut cluster = Cluster::start("export-by-root", 1, &["--wal-dir", &wal]).await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    command::succeed(command::new("chown").args(["-R", NOBODY, &wal]).arg(&member.data), b"");
    expect_etcdutl(member, &["export", "--wal-dir", &wal], 0, "/wal/log/before-export");
    let mut find = command::new("find");
    find.arg(&member.data).args([&wal, "!", "-uid", NOBODY]);
    assert_eq!(command::succeed(&mut find, b""), "");

    // The operator deletes the archive with its parent.
    std::fs::remove_dir_all(format!("{wal}/log")).expect("it can be removed");
    member.start();
    cluster.leader().await;
}

/// A stopped member of another user, with space to reclaim, below a directory that only root can enter.
async fn of_nobody(title: &str) -> (Cluster, Page) {
    testkit::tier::require("privileged");
    let mut cluster = Cluster::start(title, 1, &[]).await;
    let page = Page::read(&cluster);
    page.run(
        "for n in 1 2 3; do seq 50000 | etcdctl put key; done; etcdctl compaction 4; etcdctl snapshot save backup.db",
    )
    .await;
    cluster.members[0].terminate().await;
    page.run(&format!("mkdir new; chown -R {NOBODY}:{NOBODY} m1 new; chmod 700 .")).await;
    (cluster, page)
}

async fn of_root(page: &Page, dirs: &str) -> String {
    page.run(&format!("find {dirs} -uid 0 -o -gid 0")).await
}

#[tokio::test]
async fn every_tool_keeps_the_owner() {
    // A container may lack these capabilities.
    for prefix in ["", "setpriv --bounding-set -dac_read_search", "setpriv --bounding-set -setuid"] {
        let (_cluster, page) = of_nobody("tools-by-root").await;
        for tool in [
            "etcdutl hashkv m1",
            "etcdutl du m1",
            "etcdutl compare m1",
            "etcdutl snapshot status m1",
            "etcdutl migrate --data-dir m1 --target-version 3.7",
            "etcdutl defrag --data-dir m1",
            "etcdctl defrag --data-dir m1",
            "etcdutl snapshot restore m1 --data-dir new --wal-dir logs/new",
            "etcdutl export --data-dir m1",
            "etcdutl import --dry-run --data-dir m1",
        ] {
            page.run(&format!("{prefix} {tool}")).await;
            assert_eq!(of_root(&page, "m1 new").await, "", "{prefix} {tool}");
        }
        assert_eq!(of_root(&page, "logs").await, "");
    }
}

#[tokio::test]
async fn a_killed_tool_keeps_the_owner() {
    let (_cluster, page) = of_nobody("killed-by-root").await;
    // The test needs the capability to pass through this directory otherwise.
    page.run("chmod 755 .").await;
    for tool in [
        "export --data-dir m1",
        "defrag --data-dir m1",
        "snapshot restore backup.db --data-dir new",
        "snapshot restore m1 --data-dir new",
    ] {
        let output = page.run(&format!("prlimit --core=0 --fsize=1000 etcdutl {tool} || kill -l $?")).await;
        assert!(output.contains("XFSZ"), "{tool}: {output}");
        assert_eq!(of_root(&page, "m1 new").await, "", "{tool}");
    }
}

#[tokio::test]
async fn earlier_files_of_root_change_their_owner_but_the_targets_of_links_do_not() {
    let (_cluster, page) = of_nobody("links-by-root").await;
    page.run("mkdir other; touch other/{a,b}; ln -s $PWD/other $PWD/other/a m1/member; ln other/b m1/member").await;
    page.run("chown 0 m1/member/store/*; etcdutl defrag --data-dir m1; etcdutl export --data-dir m1").await;
    assert_eq!(of_root(&page, "m1").await, "m1/member/b\n");
    assert_eq!(page.run("find other ! -uid 0").await, "");
}

#[tokio::test]
async fn a_restore_changes_only_directories_that_it_has_created() {
    let (_cluster, page) = of_nobody("parents-by-root").await;
    page.run("mkdir -p o/old; touch o/a o/old/b").await;
    page.run("etcdutl snapshot restore backup.db --data-dir new --wal-dir o/miss/../old/wal").await;
    assert_eq!(page.run("find new o -uid 0 | sort").await, "o\no/a\no/old\no/old/b\n");
}

#[tokio::test]
async fn the_store_determines_the_owner() {
    let link = "mv m1/member/store .; ln -s $PWD/store m1/member";
    let shared = "chown 0 m1/member; chmod 2775 m1/member";
    for prefix in ["", "setpriv --bounding-set -setuid"] {
        for (layout, kept) in [(link, ""), (shared, "m1/member\n")] {
            let (_cluster, page) = of_nobody("store-by-root").await;
            page.run(&format!("{layout}; chown 0 m1/member/store/*")).await;
            for tool in ["defrag", "export"] {
                page.run(&format!("{prefix} etcdutl {tool} --data-dir m1")).await;
                assert_eq!(of_root(&page, "-L m1").await, kept, "{layout}; {prefix} {tool}");
            }
        }
    }
}

#[tokio::test]
async fn a_restore_by_root_without_access_to_files_of_others() {
    let (_cluster, page) = of_nobody("limited-root").await;
    page.run("chmod 755 .; chmod 777 new; chown -R 0 m1; (head -c -32 backup.db; printf %32s) > damaged.db").await;
    for more in ["", ",-setuid"] {
        let restore = format!(
            "setpriv --bounding-set -dac_override,-dac_read_search{more} etcdutl snapshot restore --data-dir new"
        );
        let refusal = page.try_run(&format!("{restore} damaged.db --wal-dir logs/new")).await;
        assert!(refusal.expect_err("the hash is wrong").contains("sha256"));
        assert_eq!(page.run("test ! -e logs; ls new").await, "");
        for source in ["backup.db", "m1"] {
            page.try_run(&format!("prlimit --core=0 --fsize=1000 {restore} {source}")).await.expect_err("it is killed");
            page.run(&format!("{restore} {source} --wal-dir logs/new")).await;
            assert_eq!(of_root(&page, "new logs").await, "", "{restore} {source}");
            assert_eq!(page.run("rm -r new/member logs; ls new").await, "");
        }
    }
}

#[tokio::test]
async fn the_advised_change_of_the_owner_lets_the_member_start() {
    let restore = "etcdutl snapshot restore backup.db --data-dir m1 --wal-dir 'the wal'";
    for by_root in [restore, "mkdir -p m1/lost+found", "true"] {
        let (cluster, page) = of_nobody("chown-by-root").await;
        page.run(&format!("chmod 755 .; cp '{}' etcd; rm -r m1; {by_root}", testkit::ours("etcd").display())).await;
        let flags = cluster.members[0].arguments.join(" ");
        let start = format!(
            "exec setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups ./etcd {flags} --wal-dir 'the wal' 2>&1"
        );
        page.run(advised(&page.try_run(&start).await.expect_err("the files are root's"), NOBODY)).await;
        page.begin(&start).until("ready to serve client requests").await;
    }
}
